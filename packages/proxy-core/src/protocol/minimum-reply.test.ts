import { expect, test } from 'vitest';
import { mergeByMinimum } from './minimum-reply.ts';

test.each([
  [[':3'], ':3'],
  [[':3', ':0', ':2'], ':0'],
  [['*2\r\n:1\r\n:5', '*2\r\n:0\r\n:7'], '*2\r\n:0\r\n:5'],
  [[':1', '-ERR no', ':0'], '-ERR no'],
])('takes the minimum of %j', (replies, least) => {
  expect(mergeByMinimum(replies)).toBe(least);
});
