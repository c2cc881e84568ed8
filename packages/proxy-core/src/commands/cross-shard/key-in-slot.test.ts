import { Buffer } from 'node:buffer';
import { KeyPlacement } from '@undermoon/slots';
import { expect, test } from 'vitest';
import { createKeyInSameSlot } from './key-in-slot.ts';

const placement = new KeyPlacement(['rq:']);
const getSlot = (key: Uint8Array): number => placement.getKeySlot(key);

test.each(['a', 'rq:a', 'rq:queue:{default}', '{a}{b}', 'a{b', '{}a{', 'x{}y', '{{a}', 'a}b', ''])(
  'creates a key in the same slot as %j',
  (text) => {
    const key = Buffer.from(text);
    expect(getSlot(createKeyInSameSlot(key, 'moving:1', placement))).toBe(getSlot(key));
  },
);
