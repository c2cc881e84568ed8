import { cpSync, existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { createHash } from 'node:crypto';
import { tmpdir } from 'node:os';
import { onTestFinished } from 'vitest';

const FOLDER = import.meta.dirname;

/** The builds that src/previous-release/record.ts has recorded. */
export const BUILDS: readonly string[] = readdirSync(FOLDER).filter((name) =>
  existsSync(`${FOLDER}/${name}/cluster`),
);

/** Copies the fixtures of a build to a directory that lasts until the end of the test. */
export function copyRecording(build: string): string {
  const copy = mkdtempSync(`${tmpdir()}/release-`);
  onTestFinished(() => rmSync(copy, { recursive: true }));
  cpSync(`${FOLDER}/${build}`, copy, { recursive: true });
  return copy;
}

/** Adds the header of a broker's metadata file, with a field that it does not know. */
export function formatStoreFile(body: string): string {
  const checksum = createHash('sha256').update(body).digest('hex');
  return `undermoon-store 1 sha256=${checksum} bytes=${Buffer.byteLength(body)} newer=1\n${body}`;
}
