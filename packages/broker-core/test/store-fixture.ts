import assert from 'node:assert/strict';
import { metaStoreToJson, type StoredCluster } from '@undermoon/broker-api';
import {
  clusterConfigFields,
  DEFAULT_CLUSTER_CONFIG,
  parseClusterName,
  parseEpoch,
  parseNodeAddress,
  type ClusterName,
  type Epoch,
  type NodeAddress,
  type SyncRequest,
} from '@undermoon/cluster-meta';
import { unionRanges, type SlotRanges } from '@undermoon/slots';
import { apply } from '../src/core/operations/apply.ts';
import type {
  ApplyContext,
  StoreCommand,
  StoreOutcome,
  StoreStep,
} from '../src/core/state/command.ts';
import { storeViolations, transitionViolations } from '../src/core/state/invariants.ts';
import type { ReportedRoles, RoleReport } from '../src/core/state/reported-roles.ts';
import { listShards, type Shard } from '../src/core/state/shard.ts';
import { clusterView, proxyView } from '../src/core/state/query.ts';
import type { ProxyStatus, BackendStatus } from '../src/core/state/proxy-status.ts';
import { emptyStore, withCluster, type StoreState } from '../src/core/state/model.ts';

export const CONTEXT: ApplyContext = {
  nowSeconds: 1_000_000,
  failureTimeoutMs: 5000,
  replacementDelayMs: 0,
  failureTtlSeconds: 60,
  failureQuorum: 1,
  reporters: null,
  migrationLimit: 0,
  hostMigrationLimit: 0,
  defaultClusterConfig: DEFAULT_CLUSTER_CONFIG,
};

export function address(text: string): NodeAddress {
  const parsed = parseNodeAddress(text);
  assert(parsed !== null, text);
  return parsed;
}

export function clusterName(text: string): ClusterName {
  const parsed = parseClusterName(text);
  assert(parsed !== null, text);
  return parsed;
}

export function epoch(value: number): Epoch {
  const parsed = parseEpoch(value);
  assert(parsed !== null, String(value));
  return parsed;
}

export const DEMO: ClusterName = clusterName('demo');

/** Builds the registration of `10.0.0.<n>:6001` with nodes on ports 7001 and 7002. */
export function addProxyCommand(
  n: number,
  host = `host-${n}`,
  index: number | null = null,
  labels: {
    readonly zone?: string;
    readonly weight?: number;
    readonly replicaAddress?: string;
  } = {},
): StoreCommand {
  return {
    kind: 'add-proxy',
    address: proxyAt(n),
    nodeAddresses: [address(`10.0.0.${n}:7001`), address(`10.0.0.${n}:7002`)],
    host,
    index,
    zone: labels.zone ?? null,
    weight: labels.weight ?? null,
    replicaAddress: labels.replicaAddress === undefined ? null : address(labels.replicaAddress),
  };
}

export function proxyAt(n: number): NodeAddress {
  return address(`10.0.0.${n}:6001`);
}

/** Builds a forced failover of a whole proxy, with no reply from its partner. */
export function forceFailover(proxy: NodeAddress): StoreCommand {
  return { kind: 'failover', address: proxy, node: null, statuses: [], isForced: true };
}

export function forceBalance(name: ClusterName): StoreCommand {
  return { kind: 'balance', name, statuses: [], isForced: true };
}

/** Returns the run ID of a server that has never restarted. */
export function getRunId(node: NodeAddress): string {
  return `run-${node.replaceAll(/\W/g, '-')}`;
}

export type SyncChange = 'mark-in-sync' | 'mark-out-of-sync' | 'lease';

/** Builds the request that the master of a shard would send for its current record, by default about all replicas. */
export function buildSyncRequest(
  shard: Shard,
  change: SyncChange,
  replicas: readonly NodeAddress[] = shard.replicas.map((replica) => replica.address),
): SyncRequest {
  const { masterProxy: proxy, master } = shard;
  const { version } = shard.sync;
  return {
    id: `${change}-${version}`,
    proxy,
    master,
    version,
    masterRunId: getRunId(master),
    inSync:
      change === 'mark-out-of-sync'
        ? []
        : replicas.map((node) => ({ node, runId: getRunId(node) })),
    brokerLeaseMs: change === 'lease' ? 3000 : 0,
  };
}

/**
 * Builds healthy statuses for all cluster members. `change` overrides fields, or returns `null` to make the proxy
 * unreachable.
 */
export function buildStatuses(
  state: StoreState,
  change: (status: BackendStatus) => Partial<BackendStatus> | null = () => ({}),
): readonly ProxyStatus[] {
  return [...state.clusters.values()].flatMap((cluster) => {
    const { nodes } = clusterView(state, cluster, 0);
    return cluster.proxies.map((proxy): ProxyStatus => {
      const servers = nodes
        .filter(({ proxyAddress }) => proxyAddress === proxy)
        .map(({ address: node, role, peers }) => {
          const isReplica = role === 'replica';
          const status: BackendStatus = {
            node,
            master: isReplica ? (peers[0]?.nodeAddress ?? null) : null,
            isManaged: true,
            isUp: true,
            runId: getRunId(node),
            hasSynced: isReplica,
            isLinked: isReplica,
            keyCount: null,
          };
          const changed = change(status);
          return changed === null ? null : { ...status, ...changed };
        });
      return {
        proxy,
        servers: servers.includes(null) ? null : servers.filter((each) => each !== null),
      };
    });
  });
}

/**
 * Builds the role reports of proxies that have the metadata of `state`. `change` overrides fields, or returns
 * `null` to make the proxy unreachable.
 */
export function buildRoleReports(
  state: StoreState,
  change: (
    metadata: ReportedRoles,
    proxy: NodeAddress,
  ) => Partial<ReportedRoles> | null = () => ({}),
): readonly RoleReport[] {
  return [...state.proxies.keys()].map((proxy): RoleReport => {
    const view = proxyView(state, proxy, 0);
    assert(view !== null);
    const metadata: ReportedRoles = {
      epoch: view.epoch,
      cluster: view.clusterName,
      moves: view.nodes.flatMap((node) =>
        node.slots
          .filter(({ tag }) => tag.kind !== 'none')
          .map((slots) => ({ clusterName: view.clusterName ?? DEMO, slots })),
      ),
      servers: view.nodes.map(({ address: node, role, peers, shard, slots, sync }) => {
        return {
          node,
          role,
          isManaged: sync !== undefined && !sync.isNew,
          peers,
          shard,
          slots: slots
            .filter(({ tag }) => tag.kind !== 'importing')
            .reduce<SlotRanges>((all, { ranges }) => unionRanges(all, ranges), []),
        };
      }),
      config: view.clusterConfig === null ? null : clusterConfigFields(view.clusterConfig),
    };
    const changed = change(metadata, proxy);
    return { proxy, metadata: changed === null ? null : { ...metadata, ...changed }, isNew: false };
  });
}

type RolePosition = 'Normal' | 'FirstChunkMaster' | 'SecondChunkMaster' | 'Swapped';

interface DumpedChunk {
  readonly role_position: RolePosition;
  readonly proxy_addresses: readonly [NodeAddress, NodeAddress];
  readonly hosts: readonly [string, string];
  readonly node_addresses: readonly [NodeAddress, ...NodeAddress[]];
}

/** Lists the shards of the cluster `demo`. */
export function listDemoShards({ clusters }: StoreState): Shard[] {
  const cluster = clusters.get(DEMO);
  return cluster === undefined ? [] : listShards(cluster);
}

/** A store that checks all invariants after every mutation. */
export class CheckedStore {
  state: StoreState;
  context: ApplyContext;

  constructor(state: StoreState = emptyStore(false), context: Partial<ApplyContext> = {}) {
    this.state = state;
    this.context = { ...CONTEXT, ...context };
  }

  run(command: StoreCommand): StoreOutcome {
    return this.step(command).outcome;
  }

  step(command: StoreCommand): StoreStep {
    const before = this.state;
    const step = apply(before, command, this.context);
    assert.deepEqual(storeViolations(step.state), [], `after ${JSON.stringify(command)}`);
    if (command.kind !== 'restore') {
      assert.deepEqual(transitionViolations(before, step.state, 0), []);
      assert.deepEqual(transitionViolations(before, step.state, 1), []);
    }
    this.state = step.state;
    return step;
  }

  /** Runs a mutation and asserts that it succeeds. */
  must(command: StoreCommand): void {
    const outcome = this.run(command);
    assert(outcome.ok, JSON.stringify(outcome));
  }

  /** Runs a mutation and returns its error code, or `null` on success. */
  code(command: StoreCommand): string | null {
    const outcome = this.run(command);
    return outcome.ok ? null : outcome.code;
  }

  pass(seconds: number): void {
    this.context = { ...this.context, nowSeconds: this.context.nowSeconds + seconds };
  }

  report(n: number, reporterId = 'r1'): void {
    this.must({ kind: 'report-failure', address: proxyAt(n), reporterId });
  }

  /** The cluster `demo`. */
  get cluster(): StoredCluster {
    const cluster = this.state.clusters.get(DEMO);
    assert(cluster !== undefined);
    return cluster;
  }

  /** Returns a chunk of `demo` as the dump has it. */
  chunk(index = 0) {
    const dump = metaStoreToJson(this.state) as { clusters: { demo: { chunks: DumpedChunk[] } } };
    const chunk = dump.clusters.demo.chunks[index];
    assert(chunk !== undefined);
    const { role_position: rolePosition, proxy_addresses: proxyAddresses } = chunk;
    return {
      rolePosition,
      proxyAddresses,
      hosts: chunk.hosts,
      nodeAddresses: chunk.node_addresses,
    };
  }

  get epochs(): readonly [global: number, cluster: number | null] {
    return [this.state.globalEpoch, this.state.clusters.get(DEMO)?.epoch ?? null];
  }
}

/** Creates a store with proxies 1…n, each on its own host, and an async cluster `demo` of `nodeNumber` nodes. */
export function storeWithCluster(proxyCount: number, nodeNumber: number): CheckedStore {
  const store = new CheckedStore();
  for (let n = 1; n <= proxyCount; n++) store.must(addProxyCommand(n));
  store.must({ kind: 'create-cluster', name: DEMO, nodeNumber, durability: 'async' });
  return store;
}

/** A dump during an expansion from one chunk to two, with both migrations running. */
export const EXPANDING_DUMP = JSON.parse(`{"version":"mem-broker-0.2","global_epoch":7,
 "clusters":{"demo":{"epoch":7,"name":"demo","chunks":[
  {"role_position":"Normal",
   "stable_slots":[{"range_list":[[0,4095]],"tag":"None"},{"range_list":[[8192,12287]],"tag":"None"}],
   "migrating_slots":[
    [{"range_list":[[4096,8191]],"is_migrating":true,"meta":{"epoch":7,"src_chunk_index":0,"src_chunk_part":0,"dst_chunk_index":1,"dst_chunk_part":0}}],
    [{"range_list":[[12288,16383]],"is_migrating":true,"meta":{"epoch":7,"src_chunk_index":0,"src_chunk_part":1,"dst_chunk_index":1,"dst_chunk_part":1}}]],
   "proxy_addresses":["10.0.1.1:6001","10.0.1.2:6001"],"hosts":["10.0.1.1","10.0.1.2"],
   "node_addresses":["10.0.1.1:7001","10.0.1.1:7002","10.0.1.2:7001","10.0.1.2:7002"]},
  {"role_position":"Normal","stable_slots":[null,null],
   "migrating_slots":[
    [{"range_list":[[4096,8191]],"is_migrating":false,"meta":{"epoch":7,"src_chunk_index":0,"src_chunk_part":0,"dst_chunk_index":1,"dst_chunk_part":0}}],
    [{"range_list":[[12288,16383]],"is_migrating":false,"meta":{"epoch":7,"src_chunk_index":0,"src_chunk_part":1,"dst_chunk_index":1,"dst_chunk_part":1}}]],
   "proxy_addresses":["10.0.1.3:6001","10.0.1.4:6001"],"hosts":["10.0.1.3","10.0.1.4"],
   "node_addresses":["10.0.1.3:7001","10.0.1.3:7002","10.0.1.4:7001","10.0.1.4:7002"]}],
  "config":{"compression_strategy":"disabled","migration_config":{"max_migration_time":10800,"max_blocking_time":10000,"scan_interval":500,"scan_count":16}}}},
 "all_proxies":{
  "10.0.1.1:6001":{"proxy_address":"10.0.1.1:6001","node_addresses":["10.0.1.1:7001","10.0.1.1:7002"],"host":"10.0.1.1","index":0,"cluster":"demo"},
  "10.0.1.2:6001":{"proxy_address":"10.0.1.2:6001","node_addresses":["10.0.1.2:7001","10.0.1.2:7002"],"host":"10.0.1.2","index":0,"cluster":"demo"},
  "10.0.1.3:6001":{"proxy_address":"10.0.1.3:6001","node_addresses":["10.0.1.3:7001","10.0.1.3:7002"],"host":"10.0.1.3","index":0,"cluster":"demo"},
  "10.0.1.4:6001":{"proxy_address":"10.0.1.4:6001","node_addresses":["10.0.1.4:7001","10.0.1.4:7002"],"host":"10.0.1.4","index":0,"cluster":"demo"}},
 "failed_proxies":[],"failures":{},"enable_ordered_proxy":false}`) as Record<string, unknown>;

/** Returns the state with a different role position for one chunk. */
export function withRoles(
  state: StoreState,
  index: number,
  rolePosition: RolePosition,
): StoreState {
  const cluster = state.clusters.get(DEMO);
  assert(cluster !== undefined);
  const moved = { Normal: [], FirstChunkMaster: [1], SecondChunkMaster: [0], Swapped: [0, 1] }[
    rolePosition
  ];
  const shards = cluster.shards.map((shard, i) => {
    const master = shard.servers[moved.some((part) => part === i % 2) ? 1 : 0]!.address;
    return i >> 1 === index ? { ...shard, master } : shard;
  });
  return withCluster(state, DEMO, { ...cluster, shards });
}

/** Creates a store with `counts[i]` proxies on host i. Proxies are numbered from 1 and hosts are named a, b, c, …. */
export function storeWithHosts(counts: readonly number[]): CheckedStore {
  const store = new CheckedStore();
  let n = 0;
  for (const [host, count] of counts.entries()) {
    for (let i = 0; i < count; i++)
      store.must(addProxyCommand(++n, String.fromCharCode(97 + host)));
  }
  return store;
}

/** Returns the pairs of proxies that a new cluster of chunks would get, or the error. */
export function allocateChunks(state: StoreState, count: number) {
  const name = clusterName('new');
  const step = apply(state, { kind: 'create-cluster', name, nodeNumber: 4 * count }, CONTEXT);
  if (!step.outcome.ok) return step.outcome;
  const proxies = step.state.clusters.get(name)!.proxies.map((each) => state.proxies.get(each)!);
  const pairs = proxies.flatMap((first, i) =>
    i % 2 === 0 ? [[first, proxies[i + 1]!] as const] : [],
  );
  return { ok: true, pairs } as const;
}
