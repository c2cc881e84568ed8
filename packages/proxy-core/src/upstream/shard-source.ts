import type { NodeAddress } from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';
import type { Topology, TopologySource } from './topology-source.ts';

/**
 * Divides the slots into equal ranges, in the order of the addresses. The addresses themselves have no influence, so
 * a shard can be replaced. Changing this rule would make existing keys unreachable.
 */
export function divideSlots(addresses: readonly NodeAddress[]): Topology {
  const getStart = (index: number): number => Math.floor((index * SLOT_COUNT) / addresses.length);
  return {
    kind: 'servers',
    masters: addresses.map((address, i) => ({
      address,
      slots: [[getStart(i), getStart(i + 1) - 1]],
    })),
  };
}

/** Creates the source for one server or a list of shards, whose topology never changes. */
export function createShardSource(addresses: readonly NodeAddress[]): TopologySource {
  return {
    start(onTopology) {
      onTopology(divideSlots(addresses));
      return Promise.resolve();
    },
    refresh() {},
    stop() {},
  };
}
