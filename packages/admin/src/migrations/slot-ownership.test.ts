import {
  parseNodeAddress,
  type NodeAddress,
  type NodeMeta,
  type TaggedSlots,
} from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';

import { isSlotOwnedBy } from './slot-ownership.ts';

const at = (port: number): NodeAddress => parseNodeAddress(`10.0.0.1:${port}`)!;

function master(port: number, slots: readonly TaggedSlots[]): NodeMeta {
  const peers = [{ nodeAddress: at(port + 1000), proxyAddress: at(port + 2000) }];
  return { address: at(port), proxyAddress: at(port + 3000), slots, role: 'master', peers };
}

const rest = (start: number, end: number): TaggedSlots => ({
  ranges: [[start, end]],
  tag: { kind: 'none' },
});

test('treats a slot as unmoved if the promoted replica owns it', () => {
  const nodes = [master(1, [rest(0, 99)]), master(2, [rest(100, 16_383)])];
  expect([1, 1001, 2].map((port) => isSlotOwnedBy(nodes, 50, at(port)))).toEqual([
    true,
    true,
    false,
  ]);
});
