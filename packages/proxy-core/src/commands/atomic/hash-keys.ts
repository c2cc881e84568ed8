import type { KeyMarks } from '../../event-loop/key-marks.ts';

/** Holds the key that is being hashed, unless it is longer. */
const SCRATCH = Buffer.allocUnsafeSlow(1024);

/** Returns the numbers that stand for Latin-1 keys in a server's marks and locks. */
export function hashKeys(marks: KeyMarks, keys: readonly string[]): number[] {
  return keys.map((key) => {
    if (key.length > SCRATCH.length) return marks.hash(Buffer.from(key, 'latin1'), 0, key.length);
    for (let i = 0; i < key.length; i++) SCRATCH[i] = key.charCodeAt(i);
    return marks.hash(SCRATCH, 0, key.length);
  });
}
