import {
  findBackendInfo,
  parseNodeAddress,
  type ShardSync,
  type SyncState,
  UNTRACKED,
} from '@undermoon/cluster-meta';
import type { RespValue } from '@undermoon/resp';
import { expect, test } from 'vitest';
import { parseHistory, type ServerContents, UNKNOWN_CONTENTS } from './history.ts';
import {
  chooseComparison,
  isUncontested,
  judgeMaster,
  type StartedMaster,
} from './restarted-master.ts';

const [master, replica] = ['10.0.0.1:7001', '10.0.0.2:7002'].map((text) => {
  const address = parseNodeAddress(text);
  if (address === null) throw new Error(`${text} is no address`);
  return address;
});

function createReplicaReply(...lines: readonly string[]): RespValue {
  const all = [
    'role:replica',
    `node_address:${replica}`,
    `master:${master}@10.0.0.1:6001`,
    ...lines,
  ];
  const items = all.map((value): RespValue => ({ type: 'simple', value }));
  return { type: 'array', items: [{ type: 'array', items }] };
}

const [OLD, NEW, OTHER] = ['a', 'b', 'c'].map((letter) => letter.repeat(40));
/** Started from a snapshot of the old history, and has had a new replication ID since. */
const SNAPSHOT = { id: NEW!, offset: 500, older: { id: OLD!, offset: 500 } };

const MARKER = { master: master!, version: 7, timeMs: 1000, sequence: 2 };
const MASTERS = {
  empty: { keyCount: 0, hasAof: true },
  snapshot: { keyCount: 3, history: SNAPSHOT },
  'AOF without a marker': { keyCount: 3, hasAof: true },
  AOF: { keyCount: 3, hasAof: true, marker: MARKER },
  'AOF with an async marker': { keyCount: 3, hasAof: true, marker: { ...MARKER, isAsync: true } },
  unreadable: { hasAof: true },
} satisfies Record<string, Partial<ServerContents>>;
type MasterKind = keyof typeof MASTERS;

/** The replica's lines in INFOREPL, of which the first with each name counts. `recorded` is the broker's process. */
const USUAL = ['down_for_ms:0', 'keys:5', 'sampled_ago_ms:50', 'run_id:restarted'];
const KEPT = 'run_id:recorded';

test.each<[SyncState, MasterKind, string[], string | undefined]>([
  ['in-sync', 'AOF', [KEPT, `marker:1000-2:7@${master}`], 'lost'],
  ['in-sync', 'AOF without a marker', [KEPT, 'sampled_ago_ms:900'], 'lost'],
  ['in-sync', 'snapshot', [KEPT, 'keys:0'], 'lost'],
  ['in-sync', 'unreadable', [KEPT], 'lost'],
  ['promoting', 'AOF', [KEPT], 'lost'],
  ['lagging', 'empty', [KEPT, 'sampled_ago_ms:900'], 'lost'],
  ['lagging', 'AOF', [KEPT, `marker:999-9:7@${master}`], 'serve'],
  ['lagging', 'AOF', [KEPT, `marker:1000-3:7@${master}`], 'lost'],
  ['lagging', 'snapshot', [KEPT, `history:${OLD}:501`], 'lost'],
  ['lagging', 'snapshot', [KEPT, `history:${OLD}:499`], 'serve'],
  ['in-sync', 'AOF', [KEPT, 'down_for_ms:12'], 'unknown'],
  ['in-sync', 'unreadable', [`marker:999-9:7@${master}`], 'unknown'],
  ['in-sync', 'AOF', ['keys:-1', 'sampled_ago_ms:-1'], 'unknown'],
  ['in-sync', 'AOF', ['keys:-1', 'loading:1'], undefined],
  ['in-sync', 'snapshot', ['keys:0'], 'serve'],
  // It had no keys before the master stopped, and may have received some since.
  ['out-of-sync', 'snapshot', ['keys:0', 'sampled_ago_ms:900'], undefined],
  ['out-of-sync', 'empty', [], 'lost'],
  ['out-of-sync', 'empty', ['state:not-reset'], 'rival'],
  ['out-of-sync', 'snapshot', [`history:${OLD}:500`, 'has_synced:1'], 'serve'],
  // It was the master until recently.
  ['out-of-sync', 'snapshot', [`history:${OTHER}:800:${OLD}:600`], 'lost'],
  // It diverged before the snapshot, so each has writes that the other lacks.
  ['out-of-sync', 'snapshot', [`history:${OTHER}:800:${OLD}:400`, 'has_synced:1'], 'lost'],
  ['out-of-sync', 'snapshot', [`history:${OTHER}:800`], 'rival'],
  // Both started from snapshots, and the histories between the two are forgotten.
  ['in-sync', 'snapshot', [`history:${OTHER}:800:${NEW}:800`], 'lost'],
  ['in-sync', 'snapshot', [`history:${OTHER}:400:${NEW}:400`], 'serve'],
  ['out-of-sync', 'AOF', [`marker:1000-3:7@${master}`], 'lost'],
  ['out-of-sync', 'AOF', [`marker:1000-2:7@${master}`], 'serve'],
  ['out-of-sync', 'AOF', ['has_synced:1'], 'serve'],
  // It was the master before, with a clock that is ahead.
  ['out-of-sync', 'AOF', [`marker:5000-0:6@${replica}`], 'serve'],
  // It has been the master since, of this shard or of another.
  ['out-of-sync', 'AOF', [`marker:500-0:8@${replica}`], 'rival'],
])('%s, master %s, replica %j: %s', (state, kind, lines, expected) => {
  const info = findBackendInfo(createReplicaReply(...lines, ...USUAL), replica!);
  expect(judgeMaster(createMaster(state, kind), info, 100)?.kind).toBe(expected);
});

test('an empty master waits while a replaced replica may have the only copy', () => {
  const spare = findBackendInfo(createReplicaReply('keys:0', ...USUAL), replica!);
  const judge = (kind: MasterKind, hasFormerReplica: boolean): string | undefined => {
    const started = createMaster('out-of-sync', kind);
    return judgeMaster({ ...started, sync: { ...started.sync, hasFormerReplica } }, spare, 100)
      ?.kind;
  };
  expect([judge('empty', true), judge('empty', false), judge('AOF', true)]).toEqual([
    'unknown',
    'serve',
    'serve',
  ]);
});

test('waits for an unreachable proxy, but not for one of undermoon 0.6.2', () => {
  const started = createMaster('in-sync', 'AOF');
  expect(judgeMaster(started, null, 100)?.kind).toBe('unknown');
  const legacy = findBackendInfo(createReplicaReply(), replica!);
  expect(judgeMaster(started, legacy, 100)?.kind).toBe('serve');
});

test.each([
  ['in-sync', 'AOF without a marker', false],
  ['lagging', 'AOF without a marker', true],
  ['out-of-sync', 'AOF without a marker', true],
  ['out-of-sync', 'AOF with an async marker', true],
  ['out-of-sync', 'AOF', false],
  ['promoting', 'AOF without a marker', false],
  ['out-of-sync', 'empty', false],
  ['out-of-sync', 'unreadable', false],
  ['out-of-sync', 'snapshot', false],
] as const)('with `async` and %s, a master (%s) resumes alone: %s', (state, kind, expected) => {
  const started = { ...createMaster(state, kind), durability: 'async' } as const;
  expect(isUncontested(started)).toBe(false);
  expect(judgeMaster(started, null, 100)?.kind).toBe(expected ? 'serve' : 'unknown');
  expect(judgeMaster({ ...started, isDisputed: true }, null, 100)?.kind).toBe('unknown');
  expect(judgeMaster(createMaster(state, kind), null, 100)?.kind).toBe('unknown');
});

test.each<[MasterKind, string[], string | undefined]>([
  ['AOF', [`marker:1000-3:7@${master}`], 'lost'],
  ['AOF', ['keys:-1', 'loading:1'], undefined],
  ['AOF with an async marker', [`marker:1000-3:7@${master}`], 'lost'],
  ['AOF without a marker', [`marker:1000-3:7@${master}`], 'rival'],
  ['AOF without a marker', [`marker:1000-3:7@${replica}`, 'state:not-reset'], 'serve'],
  ['AOF without a marker', ['keys:-1', 'loading:1'], 'serve'],
  ['AOF without a marker', [], 'serve'],
])('with `async` and out-of-sync, master %s, replica %j: %s', (kind, lines, expected) => {
  const info = findBackendInfo(createReplicaReply(...lines, ...USUAL), replica!);
  const started = { ...createMaster('out-of-sync', kind), durability: 'async' } as const;
  expect(judgeMaster(started, info, 100)?.kind).toBe(expected);
});

test.each([{ isReplica: true }, { ranBeforeMs: 60_000 }])(
  'a new proxy trusts a master with %o only if no master has reported for the shard',
  (fields) => {
    const started = { ...createMaster('out-of-sync', 'empty'), ...fields };
    expect(isUncontested({ ...started, sync: UNTRACKED })).toBe(true);
    expect(isUncontested(started)).toBe(false);
  },
);

const cutOffAt = (fields: Partial<typeof MARKER>): Partial<StartedMaster> => ({
  peer: { address: replica!, cutoff: { marker: { ...MARKER, ...fields }, term: UNTRACKED.term } },
});

test.each<[string, string, Partial<StartedMaster>]>([
  ['has reached the cutoff', 'serve', {}],
  ['has passed the cutoff', 'serve', cutOffAt({ master: replica!, version: 6 })],
  ['ends before the cutoff', 'unknown', cutOffAt({ sequence: 3 })],
  ['has the marker of another shard', 'unknown', cutOffAt({ master: replica! })],
  ['has no cutoff', 'unknown', { peer: { address: replica!, cutoff: undefined } }],
  [
    'was shut down cleanly',
    'serve',
    { peer: { address: replica!, cutoff: undefined }, isCleanRestart: true },
  ],
  ['has an in-sync replica', 'unknown', { sync: createRecord('in-sync'), isCleanRestart: true }],
  ['has lost a comparison', 'unknown', { isDisputed: true }],
])('a `replicated` master that cannot reach its replica and %s: %s', (_, expected, fields) => {
  const started = { ...createMaster('out-of-sync', 'AOF'), ...cutOffAt({}), ...fields };
  expect(judgeMaster(started, null, 100)?.kind).toBe(expected);
});

test('parses the replication history from INFO', () => {
  const told = (lines: readonly string[]): string => ['# Replication', ...lines, ''].join('\r\n');
  const own = [`master_replid:${NEW}`, 'master_repl_offset:500'];
  const begun = parseHistory(told([...own, `master_replid2:${OLD}`, 'second_repl_offset:501']));
  expect(begun).toEqual(SNAPSHOT);
  const first = parseHistory(
    told([...own, `master_replid2:${'0'.repeat(40)}`, 'second_repl_offset:-1']),
  );
  expect(first).toEqual({ id: NEW, offset: 500, older: null });
  expect(parseHistory('')).toBe(null);
});

function createRecord(state: SyncState): ShardSync {
  return {
    ...UNTRACKED,
    isTracked: state !== 'untracked',
    requestId: state === 'promoting' ? null : 'request',
    masterRunId: 'former',
    inSync: state === 'out-of-sync' ? [] : [{ node: replica!, runId: 'recorded' }],
    brokerLeaseMs: state === 'lagging' ? 3000 : 0,
  };
}

/** Returns a `replicated` master that was first seen at time 0. */
function createMaster(state: SyncState, kind: MasterKind): StartedMaster {
  return {
    nodeAddress: master!,
    leaseMs: 1000,
    durability: 'replicated',
    sync: createRecord(state),
    contents: { ...UNKNOWN_CONTENTS, ...MASTERS[kind] },
    isFirstSeen: true,
    isReplica: false,
    isFollowed: false,
    isDisputed: false,
    ranBeforeMs: 0,
    seenAt: 0,
  };
}

const DOWN = ['down_for_ms:12'];
const markedAt = (sequence: number): string[] => [`marker:1000-${sequence}:7@${master}`];

test.each<[string, MasterKind, string[], string[], string]>([
  ['kept its process', 'AOF', [KEPT], markedAt(9), 'lost'],
  ['kept its process, and the other is down', 'AOF', [KEPT], DOWN, 'lost'],
  ['is down, and the other is ahead', 'AOF', DOWN, markedAt(9), 'unknown'],
  ['is down, and the other is behind', 'AOF', DOWN, markedAt(1), 'unknown'],
  ['is the only one ahead', 'AOF', markedAt(3), markedAt(1), 'lost'],
  ['has the newest marker', 'AOF', markedAt(4), [...markedAt(3), `history:${OLD}:9`], 'lost'],
  ['has the highest offset', 'snapshot', [`history:${OLD}:502`], [`history:${OLD}:501`], 'lost'],
])('of two replicas, the one decides that %s', (_, kind, winner, other, expected) => {
  const started: StartedMaster = {
    nodeAddress: master!,
    leaseMs: 1000,
    durability: 'replicated',
    sync: createRecord('in-sync'),
    contents: { ...UNKNOWN_CONTENTS, ...MASTERS[kind] },
    isFirstSeen: false,
    isReplica: false,
    isFollowed: false,
    isDisputed: false,
    ranBeforeMs: 0,
    seenAt: 0,
  };
  const comparisons = [winner, other].map((lines) => {
    const info = findBackendInfo(createReplicaReply(...lines, ...USUAL), replica!);
    return { verdict: judgeMaster(started, info, 100), replica: info };
  });
  expect(comparisons[0]?.verdict?.kind).toBe(expected);
  expect(chooseComparison(comparisons)).toBe(comparisons[0]);
  expect(chooseComparison(comparisons.toReversed())).toBe(comparisons[0]);
});
