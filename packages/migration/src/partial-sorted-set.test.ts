import { COMMAND_ID } from '@undermoon/commands';
import { expect, it } from 'vitest';
import { PartialSortedSet } from './partial-sorted-set.ts';
import { frameOf } from './restated-writes.ts';

it.each([
  ['ZADD', '1 NX', 'forward'],
  ['ZADD', 'xx ch inf a', 'forward'],
  ['ZREM', 'a', 'forward'],
  ['ZADD', 'nx 1 a', 'unclear'],
  ['ZADD', 'CH GT 1 a', 'unclear'],
  ['ZADD', 'LT 1 a', 'unclear'],
  ['ZADD', 'INCR 1 a', 'unclear'],
  ['ZINCRBY', '1 a', 'unclear'],
] as const)('after %s %s, the verdict on a range of scores is %s', (name, rest, verdict) => {
  const set = new PartialSortedSet();
  expect(set.judge(COMMAND_ID[name], frameOf([name, 'key', ...rest.split(' ')]))).toBe('forward');
  const trim = frameOf(['ZREMRANGEBYSCORE', 'key', '0', '5']);
  expect(set.judge(COMMAND_ID.ZREMRANGEBYSCORE, trim)).toBe(verdict);
});
