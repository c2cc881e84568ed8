import { parseNodeAddress, parseSetCluster } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import { MasterChanges } from './master-changes.ts';
import { buildRoutingTable, EMPTY_TABLE, type RoutingTable } from './routing-table.ts';
import { fromSharedTable, shareTable } from './shared-table.ts';

function build(text: string, runId?: string | null): RoutingTable {
  const meta = parseSetCluster(`v2 1 NOFLAG test ${text}`.split(' '));
  if (!meta.ok) throw new Error(meta.message);
  const runs = new Map(runId === undefined ? [] : [[parseNodeAddress('a:2')!, runId]]);
  return fromSharedTable(shareTable({ ...buildRoutingTable(meta.value), runs }));
}

const LOCAL = 'a:2 1 0-9';
const MIGRATING = build('a:2 MIGRATING 1 0-9 1 a:1 a:2 b:1 b:2');
const [AT_B, AT_C] = [build('PEER b:1 1 0-9'), build('PEER c:1 1 0-9')];

test.each([
  ['a failover', ['a:2'], [build(LOCAL), AT_B]],
  ['a failover and its reversal', [null], [AT_B, AT_C, AT_B]],
  ['a failover during a migration', ['a:2'], [MIGRATING, AT_C]],
  ['a restart', [null], [build(LOCAL, 'x'), build(LOCAL, null), build(LOCAL, 'y')]],
  ['a start of the proxy', [null], [EMPTY_TABLE, build(LOCAL)]],
  [
    'a migration to a new proxy',
    [],
    [EMPTY_TABLE, build('a:2 IMPORTING 1 0-9 1 b:1 b:2 a:1 a:2'), build(LOCAL)],
  ],
  ['a failover and a migration', [null], [AT_C, MIGRATING, AT_B]],
  ['a migration', [], [MIGRATING, AT_B]],
  ['the first check of a server', [], [build(LOCAL), build(LOCAL, 'x')]],
  ['a time without an owner', [], [AT_B, build('PEER b:1 1 20-29'), AT_B]],
  ['joining a cluster', [], [build(LOCAL), EMPTY_TABLE, AT_B]],
])('lists the former masters after %s', (_, expected, tables) => {
  const changes = new MasterChanges();
  for (const [nowMs, table] of tables.entries()) changes.useTable(table, nowMs);
  expect(changes.list([[9, 9]], 0.5, false).map(({ from }) => from)).toEqual(expected);
  expect(changes.list([[10, 10]], -1000, false)).toEqual([]);
  expect(changes.list([[9, 9]], tables.length, false)).toEqual([]);
});
