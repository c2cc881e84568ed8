import assert from 'node:assert/strict';
import { metaStoreToJson, UNTRACKED_RECORD } from '@undermoon/broker-api';
import { SLOT_COUNT } from '@undermoon/slots';
import { createEmptyCluster, withCluster, withMembership } from '../src/core/state/model.ts';
import { parseDump } from '../src/core/state/restore.ts';
import { addProxyCommand, address, CheckedStore, CONTEXT, DEMO, proxyAt } from './store-fixture.ts';

/**
 * Creates a store with a cluster `demo` of the layout `shards`, loaded from a dump. Each shard is given as the numbers
 * of its proxies, master first, and takes their next unused servers (ports 7001 and up).
 * @param serverCounts The number of servers of the members 1, 2, and so on, each of which is on its own host.
 */
export function storeWithShards(
  serverCounts: readonly number[],
  placement: readonly (readonly number[])[],
): CheckedStore {
  const store = new CheckedStore();
  const unused = serverCounts.map((length, index) => {
    const nodeAddresses = Array.from({ length }, (_, i) =>
      address(`10.0.0.${index + 1}:${7001 + i}`),
    );
    const command = addProxyCommand(index + 1);
    assert(command.kind === 'add-proxy');
    store.must({ ...command, nodeAddresses });
    return [...nodeAddresses];
  });
  const getStart = (index: number): number => Math.floor((index * SLOT_COUNT) / placement.length);
  const shards = placement.map((numbers, index) => {
    const servers = numbers.map((n) => ({
      address: unused[n - 1]!.shift()!,
      proxy: proxyAt(n),
      host: `host-${n}`,
    }));
    const slots = [[getStart(index), getStart(index + 1) - 1]] as const;
    return { id: index + 1, servers, master: servers[0]!.address, slots, ...UNTRACKED_RECORD };
  });
  const proxies = [...store.state.proxies.keys()];
  const state = withCluster(withMembership(store.state, proxies, DEMO), DEMO, {
    ...createEmptyCluster(DEMO, CONTEXT.defaultClusterConfig),
    epoch: store.state.globalEpoch,
    layout: 'shards',
    replicas: Math.min(3, ...placement.map(({ length }) => length)) - 1,
    proxies,
    shards,
    nextShardId: shards.length + 1,
  });
  const parsed = parseDump(JSON.parse(JSON.stringify(metaStoreToJson(state))));
  assert(parsed.ok, JSON.stringify(parsed));
  return new CheckedStore(parsed.value);
}

/** Shapes that chunks cannot have. */
export const SHAPES: Record<'ring' | 'noReplicas' | 'twoReplicas', () => CheckedStore> = {
  ring: () =>
    storeWithShards(
      [2, 2, 2],
      [
        [1, 2],
        [2, 3],
        [3, 1],
      ],
    ),
  noReplicas: () => storeWithShards([5], [[1], [1], [1], [1], [1]]),
  twoReplicas: () =>
    storeWithShards(
      [3, 2, 2, 1],
      [
        [1, 2, 3],
        [2, 3, 1],
      ],
    ),
};
