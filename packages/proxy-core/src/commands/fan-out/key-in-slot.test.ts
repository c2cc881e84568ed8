import { Buffer } from 'node:buffer';
import { keySlot } from '@undermoon/slots';
import { expect, test } from 'vitest';
import { keyInSlotOf } from './key-in-slot.ts';

const slotOf = (key: Uint8Array): number => keySlot(key, 0, key.length);

test.each(['a', 'rq:queue:{default}', '{a}{b}', 'a{b', '{}a{', 'x{}y', '{{a}'])(
  'beside %j is a key of the same slot',
  (text) => {
    const key = Buffer.from(text);
    const beside = keyInSlotOf(key, 'moving:1');
    if (beside !== null) expect(slotOf(beside)).toBe(slotOf(key));
    expect(beside === null).toBe(text === '{}a{' || text === 'x{}y');
  },
);

test('there is none beside the empty key', () => {
  expect(keyInSlotOf(Buffer.alloc(0), 'moving:1')).toBeNull();
});
