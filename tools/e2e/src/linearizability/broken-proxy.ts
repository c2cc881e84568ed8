import assert from 'node:assert/strict';
import { cpSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { programFile } from '../programs.ts';

/** Text of the built proxy, and what replaces it. */
const DEFECTS = {
  /** The method of `UnconfirmedKeys` that decides whether the replies to reads are checked. */
  'unchecked-reads': ['needsChecks() {', 'needsChecks() { return false;'],
  /** The method of `ReplicaReceipts` that says which receipts have arrived. */
  'no-receipts': ['getArrived(stream = -1) {', 'getArrived(stream = -1) { return Infinity;'],
  /** An internal limit, which the proxy has no setting for. */
  'no-relock': ['relocksTransactions: 1', 'relocksTransactions: 0'],
} as const;

/** Copies the built proxy into a new directory, gives it a defect, and returns the copy's entry point. */
export function createBrokenProxy(directory: string, defect: keyof typeof DEFECTS): string {
  const [text, replacement] = DEFECTS[defect];
  const original = programFile('undermoon-proxy');
  const dist = path.join(directory, 'dist');
  cpSync(path.dirname(original), dist, { recursive: true });
  for (const name of ['package.json', 'node_modules'])
    symlinkSync(path.join(original, '../..', name), path.join(directory, name));
  let matches = 0;
  for (const name of readdirSync(dist).filter((file) => file.endsWith('.js'))) {
    const parts = readFileSync(path.join(dist, name), 'utf8').split(text);
    matches += parts.length - 1;
    writeFileSync(path.join(dist, name), parts.join(replacement));
  }
  assert.equal(matches, 1, `the built proxy must contain "${text}" exactly once`);
  return path.join(dist, path.basename(original));
}
