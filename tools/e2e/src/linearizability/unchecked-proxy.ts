import assert from 'node:assert/strict';
import { cpSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { programFile } from '../programs.ts';

/** The method of `UnconfirmedKeys` that decides whether the replies to reads are checked. */
const METHOD = 'needsChecks() {';

/** Copies the built proxy into a new directory, removes the check of reads, and returns the copy's entry point. */
export function createUncheckedProxy(directory: string): string {
  const original = programFile('undermoon-proxy');
  const dist = path.join(directory, 'dist');
  cpSync(path.dirname(original), dist, { recursive: true });
  for (const name of ['package.json', 'node_modules'])
    symlinkSync(path.join(original, '../..', name), path.join(directory, name));
  let matches = 0;
  for (const name of readdirSync(dist).filter((file) => file.endsWith('.js'))) {
    const parts = readFileSync(path.join(dist, name), 'utf8').split(METHOD);
    matches += parts.length - 1;
    writeFileSync(path.join(dist, name), parts.join(`${METHOD} return false;`));
  }
  assert.equal(matches, 1, `the built proxy must contain "${METHOD}" exactly once`);
  return path.join(dist, path.basename(original));
}
