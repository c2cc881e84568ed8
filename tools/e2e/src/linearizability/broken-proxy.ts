import assert from 'node:assert/strict';
import { cpSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { programFile } from '../programs.ts';

/** Text that must occur exactly once in the built proxy, and what replaces it. */
export type Patch = readonly [text: string, replacement: string];

/** Copies the built proxy into a new directory, patches it, and returns the copy's entry point. */
export function createBrokenProxy(directory: string, patches: readonly Patch[]): string {
  const original = programFile('undermoon-proxy');
  const dist = path.join(directory, 'dist');
  cpSync(path.dirname(original), dist, { recursive: true });
  for (const name of ['package.json', 'node_modules'])
    symlinkSync(path.join(original, '../..', name), path.join(directory, name));
  for (const [text, replacement] of patches) {
    let matches = 0;
    for (const name of readdirSync(dist).filter((file) => file.endsWith('.js'))) {
      const parts = readFileSync(path.join(dist, name), 'utf8').split(text);
      matches += parts.length - 1;
      if (parts.length > 1) writeFileSync(path.join(dist, name), parts.join(replacement));
    }
    assert.equal(matches, 1, `the built proxy must contain "${text}" exactly once`);
  }
  return path.join(dist, path.basename(original));
}
