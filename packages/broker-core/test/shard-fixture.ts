import assert from 'node:assert/strict';
import { metaStoreToJson } from '@undermoon/broker-api';
import { UNTRACKED_RECORD } from '@undermoon/broker-api/internal';
import { SLOT_COUNT } from '@undermoon/slots';
import type { StoreCommand } from '../src/core/state/command.ts';
import {
  createEmptyCluster,
  emptyStore,
  withCluster,
  withMembership,
  type StoreState,
} from '../src/core/state/model.ts';
import type { BackendStatus } from '../src/core/state/proxy-status.ts';
import { clusterMigrations } from '../src/core/state/query.ts';
import { parseDump } from '../src/core/state/restore.ts';
import { listInSyncReplicas } from '../src/core/state/shard-record.ts';
import {
  addProxyCommand,
  address,
  buildStatuses,
  buildSyncRequest,
  CheckedStore,
  CONTEXT,
  DEMO,
  listDemoShards,
  proxyAt,
} from './store-fixture.ts';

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
  const unused = serverCounts.map((count, index) => {
    store.must(addServersCommand(index + 1, count));
    return [...store.state.proxies.get(proxyAt(index + 1))!.nodeAddresses];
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

/** Builds the registration of proxy n on a host of its own, with servers on the ports 7001 and up. */
export function addServersCommand(n: number, length: number): StoreCommand {
  const command = addProxyCommand(n, `host-${n}`, n - 1);
  assert(command.kind === 'add-proxy');
  const nodeAddresses = Array.from({ length }, (_, i) => address(`10.0.0.${n}:${7001 + i}`));
  return { ...command, nodeAddresses };
}

/** Creates a store with free proxies 1, 2, and so on, which have these numbers of servers. */
export function storeWithServers(counts: readonly number[], isOrdered = false): CheckedStore {
  const store = new CheckedStore(emptyStore(isOrdered));
  for (const [index, count] of counts.entries()) store.must(addServersCommand(index + 1, count));
  return store;
}

/** Overrides the status of a server, or returns `null` to make its proxy unreachable. */
export type StatusOverride = (status: BackendStatus) => Partial<BackendStatus> | null;

/** Builds what the broker would observe of `demo` if all reachable proxies had its metadata. */
export function buildReconcile(state: StoreState, override?: StatusOverride) {
  const statuses = buildStatuses(state, override);
  const epochs = statuses.map(
    ({ proxy, servers }) => [proxy, servers && state.globalEpoch] as const,
  );
  return { kind: 'reconcile', name: DEMO, statuses, epochs: Object.fromEntries(epochs) } as const;
}

/** Lets each master of `demo` report that all its replicas are in sync. */
export function syncReplicas(store: CheckedStore): void {
  const requests = listDemoShards(store.state)
    .filter(
      (shard) =>
        shard.sync.requestId === null || listInSyncReplicas(shard).length < shard.replicas.length,
    )
    .map((shard) => buildSyncRequest(shard, 'mark-in-sync'));
  store.must({ kind: 'sync-shards', requests });
}

/** Plays the proxies and the coordinator of `demo` for one step. Returns the broker's events. */
export function playRound(store: CheckedStore, override?: StatusOverride): string[] {
  syncReplicas(store);
  const running = clusterMigrations(store.cluster, 0).migrations.find((each) => each.isRunning);
  if (running) store.must({ kind: 'commit-migration', task: running.task });
  return store.step(buildReconcile(store.state, override)).events.map(({ kind }) => kind);
}

/** Plays rounds until nothing changes. Returns the broker's events. */
export function settle(store: CheckedStore, override?: StatusOverride): string[] {
  const events: string[] = [];
  let before: StoreState | null = null;
  for (let round = 0; before !== store.state; round++) {
    before = store.state;
    assert(round < 200, 'the cluster does not settle');
    events.push(...playRound(store, override));
  }
  return events;
}

/** Formats each shard of `demo` as the numbers of its proxies, with the master first. */
export function formatDemo({ state }: CheckedStore): string[] {
  return listDemoShards(state).map(({ masterProxy, replicas }) =>
    [masterProxy, ...replicas.map(({ proxy }) => proxy)]
      .map((each) => /(\d+):/.exec(each)?.[1])
      .join(''),
  );
}
