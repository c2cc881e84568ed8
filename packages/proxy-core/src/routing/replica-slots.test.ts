import {
  DEFAULT_CLUSTER_CONFIG,
  parseClusterName,
  parseEpoch,
  parseNodeAddress,
  parseNodeSlots,
  type AddressSlots,
  type Epoch,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { type RespValue, RespWriter, ValueDecoder } from '@undermoon/resp';
import type { SlotRanges } from '@undermoon/slots';
import { describe, expect, test } from 'vitest';
import {
  carryOverNodeSlots,
  isSameReplicas,
  type LocalReplica,
  type NodeSlots,
  findReplicaSlots,
  buildReadonlyTable,
  writeNodeSlots,
} from './replica-slots.ts';
import { buildRoutingTable, type RoutingTable } from './routing-table.ts';

function must<T>(value: T | null): T {
  if (value === null) throw new TypeError('a constant of the test is not what it should be');
  return value;
}

const at = (port: number): NodeAddress => must(parseNodeAddress(`10.0.0.1:${port}`));
const toEpoch = (value: number): Epoch => must(parseEpoch(value));
const PROXY = at(1);
const MASTER: LocalReplica = { node: at(21), master: at(11), masterProxy: PROXY };
const OTHER: LocalReplica = { node: at(22), master: at(12), masterProxy: PROXY };

function createTable(
  epoch: number,
  peers: readonly (readonly [NodeAddress, SlotRanges])[],
  local: readonly (readonly [NodeAddress, SlotRanges])[] = [],
): RoutingTable {
  const slotsOf = ([address, ranges]: readonly [NodeAddress, SlotRanges]): AddressSlots => ({
    address,
    slots: [{ ranges, tag: { kind: 'none' } }],
  });
  return buildRoutingTable({
    epoch: toEpoch(epoch),
    force: false,
    clusterName: parseClusterName('test'),
    local: local.map(slotsOf),
    peers: peers.map(slotsOf),
    replicas: null,
    config: DEFAULT_CLUSTER_CONFIG,
    configWarning: null,
  });
}

function createNodeSlots(
  epoch: number,
  ...nodes: (readonly [NodeAddress, SlotRanges])[]
): NodeSlots {
  return { epoch: toEpoch(epoch), nodes: new Map(nodes) };
}

const found = (table: RoutingTable, replicas: readonly LocalReplica[], by: NodeSlots) =>
  findReplicaSlots(table, replicas, new Map([[PROXY, by]]));

describe('slots readable from local replicas', () => {
  const table = createTable(7, [[PROXY, [[0, 9]]]], [[at(31), [[10, 12]]]]);

  test('include the slots of a replicated master that its proxy owns in this epoch', () => {
    const by = createNodeSlots(7, [at(11), [[0, 4]]], [at(12), [[5, 12]]]);
    const replicas = found(table, [MASTER, OTHER], by);
    expect(replicas?.nodes).toEqual([at(21), at(22)]);
    expect([...(replicas?.slots.subarray(0, 14) ?? [])]).toEqual([
      0, 0, 0, 0, 0, 1, 1, 1, 1, 1, -1, -1, -1, -1,
    ]);
    const { slots, localNodes } = buildReadonlyTable({ ...table, replicas });
    expect(localNodes).toEqual([at(31), at(21), at(22)]);
    expect([...slots.subarray(0, 14)]).toEqual([1, 1, 1, 1, 1, 2, 2, 2, 2, 2, 0, 0, 0, -1]);
    expect(isSameReplicas(replicas, found(table, [MASTER, OTHER], by))).toBe(true);
    expect(isSameReplicas(replicas, found(table, [MASTER], by))).toBe(false);
    expect(isSameReplicas(replicas, null)).toBe(false);
  });

  test('exclude other epochs, other servers, and slots that the proxy does not own', () => {
    expect(found(table, [MASTER], createNodeSlots(6, [at(11), [[0, 4]]]))).toBeNull();
    expect(found(table, [MASTER], createNodeSlots(8, [at(11), [[0, 4]]]))).toBeNull();
    expect(found(table, [MASTER], createNodeSlots(7, [at(13), [[0, 4]]]))).toBeNull();
    expect(found(table, [MASTER], createNodeSlots(7, [at(11), [[10, 20]]]))).toBeNull();
    expect(findReplicaSlots(table, [MASTER], new Map())).toBeNull();
    expect(buildReadonlyTable(table)).toBe(table);
  });
});

describe('after a metadata update', () => {
  const all: SlotRanges = [[0, 9]];
  const before = createTable(7, [[PROXY, all]]);

  test('keeps the slots of a single server while its proxy owns the same slots', () => {
    const kept = carryOverNodeSlots(
      createNodeSlots(7, [at(11), all]),
      PROXY,
      before,
      createTable(9, [[PROXY, all]]),
    );
    expect(kept).toEqual(createNodeSlots(9, [at(11), all]));
  });

  test('discards them after a migration to another server of that proxy', () => {
    const ends = { srcProxyAddress: PROXY, dstProxyAddress: PROXY };
    const meta = { ...ends, epoch: toEpoch(7), srcNodeAddress: at(11), dstNodeAddress: at(12) };
    const slots = (['migrating', 'importing'] as const).map((kind) => ({
      ranges: all,
      tag: { kind, meta },
    }));
    const during = buildRoutingTable({ ...must(before.meta), peers: [{ address: PROXY, slots }] });
    const report = createNodeSlots(7, [at(11), all]);
    expect(carryOverNodeSlots(report, PROXY, during, createTable(9, [[PROXY, all]]))).toBeNull();
  });

  test.each([
    ['the proxy has less', createNodeSlots(7, [at(11), all]), createTable(9, [[PROXY, [[0, 8]]]])],
    ['the proxy has more', createNodeSlots(7, [at(11), all]), createTable(9, [[PROXY, [[0, 10]]]])],
    ['it is another proxy', createNodeSlots(7, [at(11), all]), createTable(9, [[at(2), all]])],
    [
      'there are two servers',
      createNodeSlots(7, [at(11), [[0, 4]]], [at(12), [[5, 9]]]),
      createTable(9, [[PROXY, all]]),
    ],
    ['it was said of less', createNodeSlots(7, [at(11), [[0, 4]]]), createTable(9, [[PROXY, all]])],
    [
      'it was said by older metadata',
      createNodeSlots(6, [at(11), all]),
      createTable(9, [[PROXY, all]]),
    ],
  ])('discards the reported slots when %s', (_, what, after) => {
    expect(carryOverNodeSlots(what, PROXY, before, after)).toBeNull();
  });
});

describe('UMCTL NODESLOTS', () => {
  test('reports the epoch and the slots of each local server', () => {
    const table = createTable(
      7,
      [[PROXY, [[5, 6]]]],
      [
        [at(31), [[0, 4]]],
        [
          at(32),
          [
            [7, 7],
            [9, 16_383],
          ],
        ],
      ],
    );
    const writer = new RespWriter();
    writeNodeSlots(writer, table);
    const decoder = new ValueDecoder();
    decoder.push(writer.take());
    const { epoch, nodes } = parseNodeSlots(decoder.next()!)!;
    expect({ epoch, nodes }).toEqual(
      createNodeSlots(
        7,
        [at(31), [[0, 4]]],
        [
          at(32),
          [
            [7, 7],
            [9, 16_383],
          ],
        ],
      ),
    );
  });

  const bulk = (text: string): RespValue => ({ type: 'bulk', value: Buffer.from(text) });
  const reply = (epoch: string, address: string, ranges: string): RespValue => ({
    type: 'array',
    items: [
      bulk(epoch),
      { type: 'array', items: [{ type: 'array', items: [bulk(address), bulk(ranges)] }] },
    ],
  });

  test.each<[string, RespValue]>([
    ['an error', { type: 'error', value: 'Invalid sub command' }],
    ['no list', { type: 'array', items: [bulk('1')] }],
    ['no epoch', reply('x', '10.0.0.1:1', '0-1')],
    ['no address', reply('1', 'nowhere', '0-1')],
    ['no ranges', reply('1', '10.0.0.1:1', '')],
    ['a range that ends before it begins', reply('1', '10.0.0.1:1', '2-1')],
    ['a slot too high', reply('1', '10.0.0.1:1', '16384')],
  ])('parses as null if the reply is %s', (_, value) => {
    expect(parseNodeSlots(value)).toBeNull();
  });
});
