import { expect, test } from 'vitest';
import { analyzeScript } from './script-facts.ts';
import { PART } from './script-policy.ts';
import { buildInline } from './wrapper.ts';

test.each([
  ["redis.call('GET', ARGV[1]) return redis.pcall('del', 'a', 'b')", false],
  ["redis.call('GET', 'a') redis.call('MSET', 'a', 1)", true],
  ["redis.call('get' .. ARGV[1], 'a')", true],
  ["local run = redis.call run(ARGV[1], 'get')", true],
  ["redis.call('JSON.GET', 'a')", true],
])('%s needs the checks for any command: %s', (source, isNeeded) => {
  expect(
    buildInline(PART.GUARD, source, analyzeScript(Buffer.from(source))).includes('swapdb'),
  ).toBe(isNeeded);
});
