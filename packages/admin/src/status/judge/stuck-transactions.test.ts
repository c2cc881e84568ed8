import { expect, test } from 'vitest';

import { DEMO } from '../../../test/snapshots.ts';
import { findCostlyTransactions } from '../../doctor/costly-transactions.ts';
import type { ProxyStatus, Snapshot } from '../snapshot.ts';
import { findStuckTransactions } from './stuck-transactions.ts';

function createProxy(transactions: object): ProxyStatus {
  const master = { address: 'b:2', role: 'master', shard: 2, slots: '100-200', peers: [] };
  const counts = { startedTotal: 0, conflictsTotal: 0, borrowedBytesTotal: 0, stuck: [] };
  const report = { cluster: DEMO, transactions: { ...counts, ...transactions } };
  return { address: 'b:1', cluster: DEMO, epoch: null, nodes: [master], report } as never;
}

test('status names the shard that transactions wait for', () => {
  const stuck = [
    { server: 'a:2', keyCount: 2, waitedMs: 12_000, awaitedSlot: 100 },
    { server: 'a:2', keyCount: 1, waitedMs: 3000, awaitedSlot: 200 },
  ];
  const findings = findStuckTransactions([createProxy({ stuck })], DEMO);
  expect(findings.map(({ message }) => message)).toEqual([
    expect.stringMatching(/up to 12 ?s for shard 2 \(Redis server b:2\), and keep 3 keys .* a:2$/),
  ]);
});

test.each([
  [{ startedTotal: 999, conflictsTotal: 999 }, []],
  [{ startedTotal: 2000, conflictsTotal: 100 }, []],
  [{ startedTotal: 2000, conflictsTotal: 500 }, [expect.stringContaining('25% of cases')]],
  [{ startedTotal: 1000, borrowedBytesTotal: 1e9 }, [expect.stringContaining('on average')]],
])('doctor judges %j', (counts, expected) => {
  const snapshot = { proxies: [createProxy(counts)] } as unknown as Snapshot;
  expect(findCostlyTransactions(snapshot).map(({ message }) => message)).toEqual(expected);
});
