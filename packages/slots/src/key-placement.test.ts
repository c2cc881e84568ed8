import { Buffer } from 'node:buffer';
import { expect, test } from 'vitest';
import { isKeyPrefix, KeyPlacement } from './key-placement.ts';
import { keySlot } from './key-slot.ts';

const placement = new KeyPlacement(['bull:', 'rq:']);

test.each([
  ['bull:mail:1', 'bull:'],
  ['bull:', 'bull:'],
  ['rq:job:1', 'rq:'],
  ['bull:{}:1', 'bull:'],
  ['bull:{}{mail}', 'bull:'],
  ['bull:{mail', 'bull:'],
  ['bull:{mail}:1', null],
  ['{bull:mail}:1', null],
  ['bull', null],
  ['bulb:1', null],
  ['a:bull:1', null],
  ['', null],
])('%s follows the rule %s', (key, prefix) => {
  const slot = keySlot(prefix === null ? key : `{${prefix}}`);
  const framed = Buffer.from(`{x}${key}:{y}`);
  expect(placement.getKeySlot(key)).toBe(slot);
  expect(placement.getLatin1Slot(key)).toBe(slot);
  expect(placement.getSlot(framed, 3, 3 + key.length)).toBe(slot);
  expect(placement.findPrefix(framed, 3, 3 + key.length)).toBe(prefix);
});

test('rules apply to database 0 only', () => {
  expect(placement.getKeySlot('bull:1', 2)).toBe(keySlot('2'));
});

test.each(['', 'a b', '{a', 'a}', 'a*', 'a\n', 'é', 'a'.repeat(129)])('%j is no prefix', (text) => {
  expect(isKeyPrefix(text)).toBe(false);
  expect(() => new KeyPlacement([text])).toThrow('prefixes: expected an array of key prefixes');
});
