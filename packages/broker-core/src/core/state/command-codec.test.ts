import { parseMigrationTask, type MigrationTask } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import {
  address,
  buildStatuses,
  buildSyncRequest,
  storeWithCluster,
  DEMO,
  forceBalance,
} from '../../../test/store-fixture.ts';
import { commandToJson, parseCommand } from './command-codec.ts';
import type { StoreCommand } from './command.ts';
import { listShards } from './shard.ts';

function task(text: string): MigrationTask {
  const parsed = parseMigrationTask(text);
  if (!parsed.ok) throw new Error(parsed.message);
  return parsed.value;
}

const AGREED = task('demo MIGRATING 2 0-99 200-299 7 a:1 a:2 b:1 b:2');
const STORE = storeWithCluster(2, 4);
const SHARD = listShards(STORE.chunk())[0]!;

test.each<StoreCommand>([
  { kind: 'create-cluster', name: DEMO, nodeNumber: 4, durability: 'replicated' },
  {
    kind: 'move-slots',
    name: DEMO,
    moves: [{ from: address('a:1'), to: address('b:1'), ranges: [[0, 9]] }],
  },
  { kind: 'cancel-migrations', name: DEMO },
  { kind: 'cancel-migrations', name: DEMO, agreed: [] },
  { kind: 'cancel-migrations', name: DEMO, agreed: [AGREED] },
  forceBalance(DEMO),
  {
    kind: 'balance',
    name: DEMO,
    statuses: [{ proxy: address('10.0.0.1:6001'), servers: null }],
    isForced: false,
  },
  {
    kind: 'failover',
    address: SHARD.masterProxy,
    node: SHARD.master,
    statuses: buildStatuses(STORE.state),
    isForced: false,
  },
  {
    kind: 'sync-shards',
    requests: [
      buildSyncRequest(SHARD, 'mark-out-of-sync'),
      buildSyncRequest(SHARD, 'mark-in-sync'),
    ],
  },
  { kind: 'commit-migration', task: AGREED },
])('round-trips %j', (command) => {
  const logged: unknown = JSON.parse(JSON.stringify(commandToJson(command)));
  expect(parseCommand(logged)).toEqual({ ok: true, value: command });
});
