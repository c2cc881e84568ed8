import { COMMAND_ID } from '@undermoon/commands';
import { expect, it } from 'vitest';
import { PartialSortedSet } from './partial-sorted-set.ts';
import { encodeFrame } from '../ordering/command-rewrites.ts';

it.each([
  ['ZADD', '1 NX', 'forward'],
  ['ZADD', 'xx ch inf a', 'forward'],
  ['ZREM', 'a', 'forward'],
  ['ZADD', 'nx 1 a', 'recopy'],
  ['ZADD', 'CH GT 1 a', 'recopy'],
  ['ZADD', 'LT 1 a', 'recopy'],
  ['ZADD', 'INCR 1 a', 'recopy'],
  ['ZINCRBY', '1 a', 'recopy'],
] as const)('after %s %s, the action for ZREMRANGEBYSCORE is %s', (name, rest, action) => {
  const set = new PartialSortedSet();
  expect(set.classifyWrite(COMMAND_ID[name], encodeFrame([name, 'key', ...rest.split(' ')]))).toBe(
    'forward',
  );
  const trim = encodeFrame(['ZREMRANGEBYSCORE', 'key', '0', '5']);
  expect(set.classifyWrite(COMMAND_ID.ZREMRANGEBYSCORE, trim)).toBe(action);
});

it.each([
  ['-0.0', 'recopy'],
  ['-0.5', 'forward'],
])('the action for a ZADD with the score %s is %s', (score, action) => {
  const frame = encodeFrame(['ZADD', 'key', score, 'a']);
  expect(new PartialSortedSet().classifyWrite(COMMAND_ID.ZADD, frame)).toBe(action);
});
