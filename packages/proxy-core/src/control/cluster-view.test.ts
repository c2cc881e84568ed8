import { parseClusterName, parseEpoch, parseNodeAddress } from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { buildClusterView, findSlotOwners, type ClusterView } from './cluster-view.ts';
import {
  EMPTY_TABLE,
  toPeerIndex,
  SLOT_UNCOVERED,
  type RoutingTable,
} from '../routing/routing-table.ts';

const SELF = parseNodeAddress('10.0.0.1:6001')!;
const PEERS = ['10.0.0.2:6001', '10.0.0.3:6001', '[::1]:6001'].map((text) => ({
  address: parseNodeAddress(text)!,
  movedSuffix: new Uint8Array(),
}));

function createTable(segments: readonly { length: number; value: number }[]): RoutingTable {
  const slots = new Int16Array(SLOT_COUNT).fill(SLOT_UNCOVERED);
  let slot = 0;
  for (const { length, value } of segments) {
    slots.fill(value, slot, slot + length);
    slot += length;
  }
  const localNodes = ['10.0.0.1:7001', '10.0.0.1:7002'].map((text) => parseNodeAddress(text)!);
  const clusterName = parseClusterName('c');
  const epoch = parseEpoch(7)!;
  return { ...EMPTY_TABLE, epoch, clusterName, slots, localNodes, peerStart: 2, peers: PEERS };
}

function buildView(table: RoutingTable, idOf: (address: string) => string): ClusterView {
  return buildClusterView({ table, self: SELF, links: [], idOf });
}

test('property: ranges are sorted, merged and agree with the table for every slot', async () => {
  const piece = fc.record({
    length: fc.integer({ min: 1, max: 3000 }),
    value: fc.integer({ min: -4, max: 1 }),
  });
  await fc.assert(
    fc.property(fc.array(piece, { maxLength: 20 }), (segments) => {
      const table = createTable(segments);
      const view = buildView(table, (text) => `id of ${text}`);
      const owners: string[] = Array.from({ length: SLOT_COUNT }, () => 'nobody');
      let last = { end: -1, id: '' };
      for (const { start, end, owner } of view.ranges) {
        expect(start).toBeGreaterThan(last.end);
        expect(start === last.end + 1 && owner.nodeId === last.id).toBe(false);
        owners.fill(owner.nodeId, start, end + 1);
        last = { end, id: owner.nodeId };
      }
      const expected = [...table.slots].map((value) => {
        if (value === SLOT_UNCOVERED) return 'nobody';
        return `id of ${value >= 0 ? SELF : PEERS[toPeerIndex(value)]!.address}`;
      });
      expect(owners).toEqual(expected);
      expect(findSlotOwners(table, SELF).coveredCount).toBe(
        owners.filter((owner) => owner !== 'nobody').length,
      );
      for (const member of view.members) {
        const own = view.ranges.filter(({ owner }) => owner === member);
        expect(member.ranges).toEqual(own.map(({ start, end, owner }) => ({ start, end, owner })));
      }
    }),
    { numRuns: 50 },
  );
});

test('lists this proxy and all peers by address, with or without slots', () => {
  const view = buildView(createTable([]), (text) => text);
  expect(view.members.map(({ nodeId }) => nodeId)).toEqual([
    '10.0.0.1:6001',
    '10.0.0.2:6001',
    '10.0.0.3:6001',
    '[::1]:6001',
  ]);
  expect(view.members.at(-1)).toMatchObject({ host: '::1', port: 6001 });
  expect(view.ranges).toEqual([]);
});

test('lists an address as a replica only if it has no slots and its master has some', () => {
  const half = SLOT_COUNT / 2;
  const table = createTable([
    { length: half, value: 0 },
    { length: half, value: -2 },
  ]);
  const [peer, empty] = PEERS.map(({ address }) => address);
  const links = [
    { master: SELF, address: parseNodeAddress('10.0.0.2:6002')! },
    { master: peer!, address: parseNodeAddress('10.0.0.1:6002')! },
    // The first has slots itself; the second replicates a proxy without slots.
    { master: SELF, address: peer! },
    { master: empty!, address: parseNodeAddress('10.0.0.4:6002')! },
  ];
  const source = {
    table: { ...table, listed: links },
    self: SELF,
    links,
    idOf: (address: string) => address,
  };
  const view = buildClusterView(source);
  expect(view.members.map(({ nodeId, masterId }) => [nodeId, masterId])).toEqual([
    ['10.0.0.1:6001', null],
    ['10.0.0.1:6002', '10.0.0.2:6001'],
    ['10.0.0.2:6001', null],
    ['10.0.0.2:6002', '10.0.0.1:6001'],
    ['10.0.0.3:6001', null],
    ['[::1]:6001', null],
  ]);
  const [self, , other] = view.members;
  expect(self?.replicas).toEqual([view.members[3]]);
  expect(other?.replicas).toEqual([view.members[1]]);
  expect(other?.ranges).toMatchObject([{ start: half, end: SLOT_COUNT - 1 }]);
});
