import { Buffer } from 'node:buffer';
import { keySlot } from '@undermoon/slots';
import { expect, test } from 'vitest';
import { createKeyInSameSlot } from './key-in-slot.ts';

const getSlot = (key: Uint8Array): number => keySlot(key, 0, key.length);

test.each(['a', 'rq:queue:{default}', '{a}{b}', 'a{b', '{}a{', 'x{}y', '{{a}', 'a}b', ''])(
  'creates a key in the same slot as %j',
  (text) => {
    const key = Buffer.from(text);
    expect(getSlot(createKeyInSameSlot(key, 'moving:1'))).toBe(getSlot(key));
  },
);
