import { expect, it } from 'vitest';
import { estimateCopiedFraction } from './migration-progress.ts';

it.each([
  [{ keysListed: 50, bytesSent: 10, largeBytesLeft: 0 }, 0.5],
  [{ keysListed: 100, bytesSent: 10, largeBytesLeft: 30 }, 0.25],
  [{ keysListed: 100, bytesSent: 40, largeBytesLeft: 0 }, 0.99],
  [{ keysListed: 80, keysQueued: 30, bytesSent: 10, largeBytesLeft: 0 }, 0.2],
])('estimates the progress of %j as %d', (copy, done) => {
  expect(estimateCopiedFraction({ keysQueued: 0, ...copy, keysCopied: 10, keysTotal: 100 })).toBe(
    done,
  );
});
