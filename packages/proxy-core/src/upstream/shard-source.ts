import type { NodeAddress } from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';
import type { SourceContext, Topology, TopologySource } from './topology-source.ts';
import { AddressFollower } from './address-follower.ts';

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

/** Creates the source for one server or a list of shards. Only the server behind an address can change. */
export function createShardSource(context: SourceContext): TopologySource {
  let followers: readonly AddressFollower[] = [];
  return {
    start(onTopology) {
      const publish = (): void => onTopology(divideSlots(followers.map(({ address }) => address)));
      followers = context.upstream.seeds.map(
        ({ address }) => new AddressFollower(context, address, publish),
      );
      publish();
      return Promise.resolve();
    },
    refresh: (demoted) => followers.forEach((follower) => follower.refresh(demoted)),
    stop: () => followers.forEach((follower) => follower.stop()),
  };
}
