import { Buffer } from 'node:buffer';
import { keySlot } from '@undermoon/slots';
import { expect, test } from 'vitest';
import { createKeyInSameSlot } from './key-in-slot.ts';

const getSlot = (key: Uint8Array): number => keySlot(key, 0, key.length);

test.each(['a', 'rq:queue:{default}', '{a}{b}', 'a{b', '{}a{', 'x{}y', '{{a}'])(
  'creates a key in the same slot as %j',
  (text) => {
    const key = Buffer.from(text);
    const beside = createKeyInSameSlot(key, 'moving:1');
    if (beside !== null) expect(getSlot(beside)).toBe(getSlot(key));
    expect(beside === null).toBe(text === '{}a{' || text === 'x{}y');
  },
);

test('returns null for the empty key', () => {
  expect(createKeyInSameSlot(Buffer.alloc(0), 'moving:1')).toBeNull();
});
