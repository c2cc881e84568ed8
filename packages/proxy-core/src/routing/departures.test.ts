import { parseNodeAddress } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import { findNewDepartures } from './departures.ts';
import { withMovedSlots } from './moved-slots.ts';
import { EMPTY_TABLE, type RoutingTable } from './routing-table.ts';

const RANGES = [[10, 19]] as const;
const LOCAL = '127.0.0.1:6379';
const [SOURCE, DESTINATION, SUCCESSOR] = ['127.0.0.1:7001', '127.0.0.1:7002', '127.0.0.1:7003'];

function routeTo(owner: string): RoutingTable {
  const kind = owner === LOCAL ? 'server' : 'proxy';
  const address = parseNodeAddress(owner)!;
  return withMovedSlots(EMPTY_TABLE, [{ ranges: RANGES, owner: { kind, address } }]);
}

test.each([
  ['a switchover', LOCAL, LOCAL, SUCCESSOR],
  ['a switchover of a source after the handover', LOCAL, DESTINATION, SUCCESSOR],
  ['a switchover of a destination after the handover', SOURCE, LOCAL, SOURCE],
])('%s causes one new departure', (_, metadata, table, to) => {
  const before = { metadata: routeTo(metadata), table: routeTo(table) };
  expect(findNewDepartures(before, routeTo(to))).toEqual([{ to, ranges: RANGES }]);
});

test.each([
  ['the commit of a migration', LOCAL, DESTINATION, DESTINATION],
  ['a switchover between two other proxies', SOURCE, SOURCE, SUCCESSOR],
])('%s causes no new departure', (_, metadata, table, to) => {
  const before = { metadata: routeTo(metadata), table: routeTo(table) };
  expect(findNewDepartures(before, routeTo(to))).toEqual([]);
});
