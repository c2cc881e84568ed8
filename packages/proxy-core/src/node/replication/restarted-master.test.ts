import { Buffer } from 'node:buffer';
import { findBackendInfo, parseNodeAddress, UNTRACKED } from '@undermoon/cluster-meta';
import type { RespValue } from '@undermoon/resp';
import { expect, test } from 'vitest';
import { parseHistory, type ServerContents, UNKNOWN_CONTENTS } from './history.ts';
import { type ReplicaState, classifyReplica, decideLocally } from './restarted-master.ts';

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

test.each([
  ['copy', ['down_for_ms:0', 'has_synced:1', 'keys:5', 'sampled_ago_ms:900']],
  ['no-copy', ['down_for_ms:0', 'keys:5', 'sampled_ago_ms:900']],
  ['no-copy', ['down_for_ms:0', 'has_synced:1', 'keys:0', 'sampled_ago_ms:50']],
  // It had no keys before the master stopped, and may have received some since.
  ['stale', ['down_for_ms:0', 'has_synced:1', 'keys:0', 'sampled_ago_ms:900']],
  ['silent', ['down_for_ms:12', 'has_synced:1', 'keys:5', 'sampled_ago_ms:900']],
  ['ahead', ['down_for_ms:0', 'keys:5', 'sampled_ago_ms:900', `history:${OLD}:501`]],
  // It was the master until recently.
  ['ahead', ['down_for_ms:0', 'keys:5', 'sampled_ago_ms:900', `history:${OTHER}:800:${OLD}:600`]],
  [
    'no-copy',
    ['down_for_ms:0', 'has_synced:1', 'keys:5', 'sampled_ago_ms:50', `history:${OLD}:500`],
  ],
  [
    'stale',
    ['down_for_ms:0', 'has_synced:1', 'keys:5', 'sampled_ago_ms:900', `history:${OLD}:500`],
  ],
  // It diverged before the snapshot, so each has writes that the other lacks.
  ['copy', ['down_for_ms:0', 'has_synced:1', 'keys:5', `history:${OTHER}:800:${OLD}:400`]],
  ['stale', ['down_for_ms:0', 'keys:-1', 'loading:1']],
  // Both started from snapshots, and the histories between the two are forgotten.
  ['ahead', ['down_for_ms:0', 'keys:5', `history:${OTHER}:800:${NEW}:800`]],
  ['no-copy', ['down_for_ms:0', 'keys:5', 'sampled_ago_ms:50', `history:${OTHER}:400:${NEW}:400`]],
  // The broker has recorded it as in sync, but it has not followed this master yet.
  ['copy', ['down_for_ms:0', 'run_id:recorded', 'keys:5', 'sampled_ago_ms:900']],
  ['untold', []],
])('classifies the replica of a master first seen 100 ms ago as %s given %s', (expected, lines) => {
  const contents = { keyCount: 3, isLoading: false, history: SNAPSHOT };
  expect(classify(lines, contents)).toBe(expected);
});

test('a replica that is out of sync and further along in an unknown history is a rival', () => {
  const lines = ['down_for_ms:0', 'keys:5', `history:${OTHER}:800`];
  expect(classify(lines, { keyCount: 3, isLoading: false, history: SNAPSHOT }, null)).toBe('rival');
});

test('a replica that was never in sync is ahead of an empty master', () => {
  const lines = ['down_for_ms:0', 'keys:5', 'sampled_ago_ms:900'];
  expect(classify(lines, { keyCount: 0, isLoading: false, history: null })).toBe('ahead');
});

test.each([
  ['ahead', `marker:1000-3:7@${master}`],
  ['no-copy', `marker:1000-2:7@${master}`],
  ['no-copy', `marker:999-9:7@${master}`],
  ['no-copy', 'has_synced:1'],
  // It was the master before, with a clock that is ahead.
  ['no-copy', `marker:5000-0:6@${replica}`],
  // It has been the master since, of this shard or of another.
  ['rival', `marker:500-0:8@${replica}`],
])(
  'classifies the out-of-sync replica of a master with an AOF as %s given %s',
  (expected, line) => {
    const marker = { master: master!, version: 7, timeMs: 1000, sequence: 2 };
    const lines = ['down_for_ms:0', 'keys:5', 'sampled_ago_ms:50', line];
    expect(classify(lines, { keyCount: 3, hasAof: true, marker }, null)).toBe(expected);
  },
);

test.each([{ isReplica: true }, { isOld: true }])(
  'a new proxy trusts a master with %o only if no master has reported for the shard',
  (fields) => {
    const usual = { isWatched: true, isFirstSeen: true, isFollowed: false, keyCount: 0 };
    const volatile = { durability: 'async', aof: 'none' } as const;
    const started = { ...usual, ...volatile, isReplica: false, isOld: false, ...fields };
    expect(decideLocally({ ...started, sync: UNTRACKED })).toBe('serve');
    const sync = { ...UNTRACKED, state: 'out-of-sync', requestId: 'shrink' } as const;
    expect(decideLocally({ ...started, sync })).toBe(null);
  },
);

test('parses the replication history from INFO', () => {
  const told = (lines: readonly string[]): RespValue => ({
    type: 'bulk',
    value: Buffer.from(['# Replication', ...lines, ''].join('\r\n')),
  });
  const own = [`master_replid:${NEW}`, 'master_repl_offset:500'];
  const begun = parseHistory(told([...own, `master_replid2:${OLD}`, 'second_repl_offset:501']));
  expect(begun).toEqual(SNAPSHOT);
  const first = parseHistory(
    told([...own, `master_replid2:${'0'.repeat(40)}`, 'second_repl_offset:-1']),
  );
  expect(first).toEqual({ id: NEW, offset: 500, older: null });
  expect(parseHistory({ type: 'error', value: 'LOADING' })).toBe(null);
});

function classify(
  lines: readonly string[],
  contents: Partial<ServerContents>,
  syncedRunId: string | null = 'recorded',
): ReplicaState {
  if (master === undefined || replica === undefined) throw new Error('no addresses');
  const info = findBackendInfo(createReplicaReply(...lines), replica);
  return classifyReplica(info, {
    master,
    syncedRunId,
    contents: { ...UNKNOWN_CONTENTS, ...contents },
    seenMs: 100,
  });
}
