import { expect, test } from 'vitest';
import { CopiedKeys } from './copied-keys.ts';
import { suggestPrefix } from './suggest-prefix.ts';

test.each([
  [['jobs:mail:id', 'jobs:mail:7'], 'jobs:mail:'],
  [['app1:user:17:a', 'app1:user:17:b'], 'app1:user:'],
  [['jobs:wait', 'jobs:work'], 'jobs:'],
  [['jobs:{a}', 'jobs:{b}'], null],
  [['todo', 'done'], null],
  [[], null],
])('the rule for %j is %s', (keys, prefix) => {
  expect(suggestPrefix(keys)).toBe(prefix);
});

test('a key is costly from its second large copy, until a minute after its last', () => {
  const keys = new CopiedKeys();
  const copy = (name: string, bytes: number, nowMs: number): void =>
    keys.add(name, { bytes, isRefused: false }, ['a:1', name], nowMs);
  copy('a:2', 3e6, 0);
  expect(keys.listCostly(0)).toEqual([]);
  copy('a:2', 3e6, 1000);
  expect(keys.listCostly(60_000)).toMatchObject([{ key: 'a:2', copyCount: 2, prefix: 'a:' }]);
  for (let i = 0; i < 100; i++) copy('a:rare', 100_000, 61_000 + 30_000 * i);
  expect(keys.listCostly(61_000 + 30_000 * 99)).toEqual([]);
});

test('remembers a limited number of keys', () => {
  const keys = new CopiedKeys();
  for (let i = 0; i < 400; i++) keys.add(`${i >> 1}`, { bytes: 1, isRefused: true }, [], 0);
  expect(keys.listCostly(0)).toHaveLength(64);
});
