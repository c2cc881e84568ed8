import { randomBytes } from 'node:crypto';
import type { Random } from '../random.ts';

/** The system's randomness. `hex` is cryptographically secure; `next` is not. */
export const systemRandom: Random = {
  next: () => Math.random(),
  hex: (byteCount) => randomBytes(byteCount).toString('hex'),
};
