import { DEFAULT_CLUSTER_CONFIG } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';

import { KeyList } from '../import/key-list.ts';
import { findSettingChanges, findUserChanges } from './archived-config.ts';
import { findDifferences, type RestorePlan } from './plan.ts';

it('accounts for keys that expire after the plan', () => {
  const plan = {
    before: null,
    keys: 10,
    expiredKeys: 2,
    leftOut: [],
    databases: [{ skippedKeys: 5 }],
  };
  const count = (result: object): number =>
    findDifferences(plan as unknown as RestorePlan, {
      keys: 10,
      skippedKeys: 5,
      expiredKeys: 2,
      leftOut: [],
      evictedKeys: 0,
      missing: new KeyList(),
      unwritten: new KeyList(),
      ...result,
    }).length;
  expect(count({ keys: 8, skippedKeys: 4, expiredKeys: 5 })).toBe(0);
  expect(count({ keys: 8 })).toBe(1);
  expect(count({ keys: 11, skippedKeys: 4 })).toBe(1);
  expect(count({ keys: 9, leftOut: [{}] })).toBe(1);
});

it('names only the first keys that an undo did not write', () => {
  const unwritten = new KeyList();
  for (let n = 0; n < 1000; n++) unwritten.add({ database: 0, key: `k${n}` });
  const plan = { keys: 1000, before: '1', databases: [], leftOut: [] } as unknown as RestorePlan;
  const result = { keys: 0, skippedKeys: 0, expiredKeys: 1000, evictedKeys: 0, leftOut: [] };
  expect(findDifferences(plan, { ...result, missing: new KeyList(), unwritten })).toEqual([
    expect.stringMatching(/: "k0", .* "k9" in database 0, and 990 more$/),
  ]);
});

const createUser = (name: string, rules: string) => ({
  name,
  rules,
  maxConnections: 0,
  maxCommandsPerSecond: 0,
});

it.each([
  ['on #a ~*', 'on #a #b ~*', ['passwords'], false],
  ['on #a #b ~*', 'on #a ~*', ['passwords'], true],
  ['on nopass ~*', 'on #a ~*', ['passwords'], true],
  ['on #a ~*', 'off #a ~x', ['state', 'permissions'], true],
  ['off #a ~*', 'on #b ~*', ['passwords', 'state'], false],
])('compares the user "%s" with "%s"', (from, to, replaced, endsLogins) => {
  expect(findUserChanges([createUser('app', to)], [createUser('app', from)])).toEqual([
    { name: 'app', isNew: false, replaced, endsLogins },
  ]);
});

it("warns that a stored default user replaces the proxies' password", () => {
  expect(findUserChanges([createUser('default', 'on #a ~* &* +@all')], [])).toEqual([
    { name: 'default', isNew: false, replaced: ['passwords'], endsLogins: true },
  ]);
});

it('restores async durability, which an archive omits', () => {
  const target = { ...DEFAULT_CLUSTER_CONFIG, durability: 'replicated' } as const;
  const { changes } = findSettingChanges({ settings: {}, users: [] }, target, () => undefined);
  expect(changes).toEqual([{ name: 'durability', from: 'replicated', to: 'async' }]);
});
