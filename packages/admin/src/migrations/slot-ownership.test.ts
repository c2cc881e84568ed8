import assert from 'node:assert/strict';
import {
  parseClusterName,
  parseEpoch,
  parseNodeAddress,
  type NodeAddress,
  type NodeMeta,
  type TaggedSlots,
} from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';

import { isSlotOwnedBy, countNodesAfterMigrations } from './slot-ownership.ts';

const clusterName = parseClusterName('demo')!;
const at = (port: number): NodeAddress => parseNodeAddress(`10.0.0.1:${port}`)!;

function master(port: number, slots: readonly TaggedSlots[]): NodeMeta {
  const peers = [{ nodeAddress: at(port + 1000), proxyAddress: at(port + 2000) }];
  return { address: at(port), proxyAddress: at(port + 3000), slots, role: 'master', peers };
}

function moving(from: number, to: number, range: readonly [number, number]): TaggedSlots {
  const epoch = parseEpoch(7);
  assert(epoch !== null);
  const meta = {
    epoch,
    srcProxyAddress: at(from + 3000),
    srcNodeAddress: at(from),
    dstProxyAddress: at(to + 3000),
    dstNodeAddress: at(to),
  };
  return { ranges: [range], tag: { kind: 'migrating', meta } };
}

const rest = (start: number, end: number): TaggedSlots => ({
  ranges: [[start, end]],
  tag: { kind: 'none' },
});

test('counts the nodes that own slots after scaling out or in', () => {
  const part = moving(1, 2, [100, 16_383]);
  const nodes = [master(1, [rest(0, 99), part]), master(2, [])];
  expect(countNodesAfterMigrations(nodes, [{ clusterName, slots: part }])).toBe(4);
  const all = moving(1, 2, [0, 16_383]);
  expect(
    countNodesAfterMigrations([master(1, [all]), master(2, [])], [{ clusterName, slots: all }]),
  ).toBe(2);
});

test('treats a slot as unmoved if the promoted replica owns it', () => {
  const nodes = [master(1, [rest(0, 99)]), master(2, [rest(100, 16_383)])];
  expect([1, 1001, 2].map((port) => isSlotOwnedBy(nodes, 50, at(port)))).toEqual([
    true,
    true,
    false,
  ]);
});
