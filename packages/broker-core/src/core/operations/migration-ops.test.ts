import assert from 'node:assert/strict';
import { MIGRATION_TASK_CODEC, readJson, type MigrationTask } from '@undermoon/cluster-meta';
import { describe, expect, test } from 'vitest';
import {
  address,
  CheckedStore,
  DEMO,
  EXPANDING_DUMP,
  forceFailover,
} from '../../../test/store-fixture.ts';
import { parseDump } from '../state/restore.ts';

function expandingStore(): CheckedStore {
  const parsed = parseDump(EXPANDING_DUMP);
  assert(parsed.ok);
  return new CheckedStore(parsed.value);
}

function task(
  change: { ranges?: unknown; epoch?: number; tag?: string; cluster?: string } = {},
): MigrationTask {
  const { ranges = [[4096, 8191]], epoch = 7, tag = 'Migrating', cluster = 'demo' } = change;
  const parsed = readJson(MIGRATION_TASK_CODEC, {
    cluster_name: cluster,
    slot_range: {
      range_list: ranges,
      tag: {
        [tag]: {
          epoch,
          src_proxy_address: '10.0.1.1:6001',
          src_node_address: '10.0.1.1:7001',
          dst_proxy_address: '10.0.1.3:6001',
          dst_node_address: '10.0.1.3:7001',
        },
      },
    },
  });
  assert(parsed.ok, JSON.stringify(parsed));
  return parsed.value;
}

describe('commitMigration', () => {
  test.each(['Migrating', 'Importing'])('accepts a report from the %s side', (tag) => {
    const store = expandingStore();
    store.must({ kind: 'commit-migration', task: task({ tag }) });
    expect(store.epochs).toEqual([8, 8]);
    expect(store.cluster.migrations).toMatchObject([{ from: 2, to: 4 }]);
    expect(store.cluster.shards.map(({ slots }) => slots)).toEqual([
      [[0, 4095]],
      [[8192, 12287]],
      [[4096, 8191]],
      [],
    ]);
    expect(store.code({ kind: 'commit-migration', task: task({ tag }) })).toBe(
      'MIGRATION_TASK_NOT_FOUND',
    );
  });

  test('ends the expansion once all migrations are committed', () => {
    const store = expandingStore();
    store.must({ kind: 'commit-migration', task: task({ ranges: [[12288, 16383]] }) });
    store.must({ kind: 'commit-migration', task: task() });
    expect(store.cluster.shards.slice(2).map(({ slots }) => slots)).toEqual([
      [[4096, 8191]],
      [[12288, 16383]],
    ]);
    expect(store.epochs).toEqual([9, 9]);
  });

  test.each([
    { what: 'other slots', change: { ranges: [[4096, 8190]] } },
    { what: 'another epoch', change: { epoch: 6 } },
  ])('does not find a task with $what', ({ change }) => {
    const store = expandingStore();
    const { state } = store;
    expect(store.code({ kind: 'commit-migration', task: task(change) })).toBe(
      'MIGRATION_TASK_NOT_FOUND',
    );
    expect(store.state).toBe(state);
  });

  test('rejects an unknown cluster', () => {
    expect(expandingStore().code({ kind: 'commit-migration', task: task({ cluster: 'x' }) })).toBe(
      'CLUSTER_NOT_FOUND',
    );
  });

  test('rejects a task with the addresses from before a failover', () => {
    const store = expandingStore();
    store.run(forceFailover(address('10.0.1.3:6001')));
    expect(store.code({ kind: 'commit-migration', task: task() })).toBe('MIGRATION_TASK_NOT_FOUND');
    store.must({ kind: 'commit-migration', task: task({ epoch: 8 }) });
    expect(store.state.clusters.get(DEMO)?.epoch).toBe(9);
  });
});
