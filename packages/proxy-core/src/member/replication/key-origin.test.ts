import {
  parseEpoch,
  parseSetCluster,
  parseSetRepl,
  type Epoch,
  UNTRACKED,
} from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import {
  getInitialOrigin,
  getMasterUse,
  updateOrigin,
  resolveOrigin,
  type KeyOrigin,
} from './key-origin.ts';
import type { NodeAssignment } from './replication.ts';

function createEntry(role: string, cluster: string): NodeAssignment {
  const parsed = parseSetRepl(['1', 'NOFLAG', role, cluster, '10.0.0.1:7001', '0']);
  if (!parsed.ok) throw new Error(parsed.message);
  return { ...parsed.value.entries[0]!, leaseMs: 1000, durability: null, maxLossMs: 0 };
}

function toEpoch(value: number): Epoch {
  const epoch = parseEpoch(value);
  if (epoch === null) throw new RangeError(`${value} is no epoch`);
  return epoch;
}

const CLEAN = { mustEmpty: false, freeUntil: null };
const FREE = createEntry('master', '');
const MASTER = createEntry('master', 'db');
const REPLICA = createEntry('replica', 'db');
const OTHER = createEntry('master', 'other');
const RESTORED: NodeAssignment = { ...MASTER, sync: { ...UNTRACKED, isTracked: true } };
const RESTORED_REPLICA: NodeAssignment = { ...RESTORED, role: 'replica' };
const IN_SYNC = {
  ...UNTRACKED,
  isTracked: true,
  requestId: 'request',
  inSync: [{ node: REPLICA.nodeAddress, runId: 'recorded' }],
};
const PEER = { nodeAddress: MASTER.nodeAddress, proxyAddress: MASTER.nodeAddress };

function inShard(entry: NodeAssignment, shard: number): NodeAssignment {
  return { ...entry, shard };
}

function withId(clusterId: string): NodeAssignment {
  return { ...MASTER, clusterId, sync: { ...UNTRACKED, isNew: true } };
}

test.each([
  ['a new cluster has the same name', [withId('a'), FREE, FREE, withId('b'), withId('b')], true],
  ['a dump has another ID', [withId('a'), FREE, { ...RESTORED, clusterId: 'b' }], false],
  ['a replica joins another shard', [inShard(REPLICA, 1), FREE, FREE, inShard(REPLICA, 2)], true],
  ['it is not freed between two shards', [inShard(MASTER, 1), inShard(REPLICA, 2)], true],
  ['it returns to its shard', [inShard(MASTER, 1), FREE, inShard(REPLICA, 1)], false],
  [
    'it is promoted by force in its next shard',
    [inShard(REPLICA, 1), inShard(REPLICA, 2), inShard(RESTORED, 2)],
    false,
  ],
  ['its shard is renumbered', [1, 2].map((shard) => ({ ...REPLICA, shard, peers: [PEER] })), false],
  ['a free server becomes a master', [FREE, MASTER], true],
  ['it is told so again before it was emptied', [FREE, MASTER, MASTER], true],
  ['the proxy does not know what it was before', [MASTER], false],
  ['a free server becomes a replica', [FREE, REPLICA], true],
  ['it is promoted before it was emptied', [OTHER, FREE, REPLICA, RESTORED], true],
  [
    'restored metadata names it as an in-sync replica',
    [FREE, { ...REPLICA, sync: IN_SYNC }],
    false,
  ],
  ['a replica of a new shard is promoted by force', [FREE, REPLICA, RESTORED], true],
  ['a restored replica is promoted by force', [FREE, RESTORED_REPLICA, RESTORED], false],
  ['it is back in its cluster as a replica', [MASTER, FREE, REPLICA], false],
  ['it is not freed between two clusters', [MASTER, OTHER], true],
  ['its cluster is renamed by hand', [MASTER, { ...OTHER, leaseMs: null }], false],
  ['it was to be emptied, but is free again', [FREE, MASTER, FREE], false],
  ['it was free until the metadata of its cluster was restored', [FREE, RESTORED], false],
  ['it was used by another cluster before that', [OTHER, FREE, RESTORED], true],
  ['it is back where it was', [MASTER, FREE, MASTER], false],
  ['it goes from one cluster to another', [MASTER, FREE, OTHER], true],
] as const)('%s', (_, entries, mustEmpty) => {
  const [first, ...others] = entries;
  let from: NodeAssignment = first;
  let origin: KeyOrigin = { cluster: from.clusterName, mustEmpty: false, freeUntil: null };
  for (const to of others) {
    origin = resolveOrigin(updateOrigin(origin, from, to, toEpoch(1)), 'owner');
    from = to;
  }
  expect(origin).toMatchObject({ mustEmpty, freeUntil: null });
});

test('empties a spare replica that is promoted in a shard without slots', () => {
  const joined = updateOrigin({ cluster: null, ...CLEAN }, FREE, RESTORED_REPLICA, toEpoch(1));
  const promoted = updateOrigin(joined, RESTORED_REPLICA, RESTORED, toEpoch(2));
  expect(resolveOrigin(promoted, 'new').mustEmpty).toBe(true);
});

test.each([
  ['a new shard', inShard(MASTER, 2), 'new', true],
  ['a renumbered shard with slots', inShard(MASTER, 2), 'owner', false],
  ['a restored shard that is importing', inShard(RESTORED, 2), 'new', false],
  ['the same shard, which is importing', inShard(MASTER, 1), 'new', false],
] as const)('a master that is named in %s without being freed', (_, to, use, mustEmpty) => {
  const before = { cluster: MASTER.clusterName, ...CLEAN };
  const origin = updateOrigin(before, inShard(MASTER, 1), to, toEpoch(1));
  expect(resolveOrigin(origin, use).mustEmpty).toBe(mustEmpty);
});

test.each([
  ['a new shard', inShard(MASTER, 2), 'new', true],
  ['a shard with slots but no record', inShard(MASTER, 2), 'owner', false],
  ['a shard with a record', inShard(RESTORED, 2), 'new', false],
  ['a shard without leases', { ...inShard(MASTER, 2), leaseMs: null }, 'new', false],
] as const)('a proxy that starts with the master of %s', (_, first, use, mustEmpty) => {
  expect(resolveOrigin(getInitialOrigin(first, toEpoch(1)), use).mustEmpty).toBe(mustEmpty);
});

const NODE = MASTER.nodeAddress;
const MOVE = '10.0.0.9:7001 10.0.0.9:6001 10.0.0.1:7000';

test.each([
  ['without slots', 6, '', 'new'],
  ['with slots', 6, `${NODE} 1 0-99`, 'owner'],
  ['whose slots come from elsewhere', 6, `${NODE} IMPORTING 1 0-99 6 ${MOVE} ${NODE}`, 'new'],
  ['that may have taken slots before', 6, `${NODE} IMPORTING 1 0-99 4 ${MOVE} ${NODE}`, 'owner'],
  ['whose slots are not known yet', 5, '', 'unknown'],
] as const)('a master that rejoins its cluster, %s', (_, epoch, slots, use) => {
  const words = ['v2', `${epoch}`, 'NOFLAG', 'db', ...slots.split(' ').filter(Boolean)];
  const parsed = parseSetCluster(words);
  if (!parsed.ok) throw new Error(parsed.message);
  const metadata = { epoch: toEpoch(epoch), meta: parsed.value };
  const known = { metadata, replicationEpoch: toEpoch(6) };
  expect(getMasterUse(known, NODE, toEpoch(4))).toBe(use);
  const back = updateOrigin({ cluster: MASTER.clusterName, ...CLEAN }, FREE, MASTER, toEpoch(4));
  const origin = { mustEmpty: use === 'new', freeUntil: use === 'unknown' ? toEpoch(4) : null };
  expect(resolveOrigin(back, use)).toMatchObject(origin);
});

test.each([null, MASTER.clusterName, OTHER.clusterName])(
  'empties a server with keys of %s once when a shard is recreated on it',
  (cluster) => {
    const sync = { ...UNTRACKED, isTracked: true, term: toEpoch(5), isRecreated: true };
    const recreated = { ...MASTER, sync };
    const due = updateOrigin({ ...CLEAN, cluster }, FREE, recreated, toEpoch(4));
    expect(due.mustEmpty).toBe(true);
    expect(updateOrigin(due, recreated, recreated, toEpoch(5)).mustEmpty).toBe(true);
    const emptied = { ...CLEAN, cluster: MASTER.clusterName };
    expect(updateOrigin(emptied, recreated, recreated, toEpoch(5))).toEqual(emptied);
  },
);
