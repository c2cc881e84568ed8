import {
  UNTRACKED,
  type ClusterMeta,
  type NodeAddress,
  type NodeMeta,
  type ShardSync,
} from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';
import { createReport, RUN_ID, type ReportChange } from '@undermoon/testkit/reports';

import { buildSnapshot } from '../src/status/collect/build-snapshot.ts';
import type { Assignment, Failures, Layout } from '../src/status/collect/metadata.ts';
import { toObservation } from '../src/status/collect/observe.ts';
import type { Snapshot } from '../src/status/snapshot.ts';
import { address, DEMO } from './snapshots.ts';

/** The broker knows of no failure. */
export const NO_FAILURES: Failures = {
  unreadiness: null,
  blocked: [],
  massFailures: [],
  differences: [],
  failed: new Set(),
  reported: new Set(),
};

/** Creates one cluster at epoch 5. Proxy `i` is `<network>.<i + 1>:6001`, with a master on port 7001 and a replica on 7002. */
export function createLayout(proxyCount: number, network = '10.0.0'): Layout {
  const at = (index: number, port: number) => address(`${network}.${index + 1}:${port}`);
  const firstSlot = (index: number): number => Math.floor((index * SLOT_COUNT) / proxyCount);
  const proxies = Array.from({ length: proxyCount }, (_, index): Assignment => {
    const createNode = (port: number, peerPort: number) => ({
      address: at(index, port),
      proxyAddress: at(index, 6001),
      shard: (port === 7001 ? index : index ^ 1) + 1,
      peers: [{ nodeAddress: at(index ^ 1, peerPort), proxyAddress: at(index ^ 1, 6001) }],
      sync: createRecord([at(port === 7001 ? index ^ 1 : index, 7002)]),
    });
    const ranges = [[firstSlot(index), firstSlot(index + 1) - 1]];
    const slots = [{ ranges, tag: { kind: 'none' } }] as unknown as NodeMeta['slots'];
    return {
      address: at(index, 6001),
      host: `host-${index + 1}`,
      zone: null,
      replicaAddress: null,
      cluster: DEMO,
      desiredEpoch: 5,
      isDrained: false,
      nodes: [
        { ...createNode(7001, 7002), role: 'master', slots },
        { ...createNode(7002, 7001), role: 'replica', slots: [] },
      ],
    };
  });
  return {
    epoch: 5,
    clusters: new Map([[DEMO, { config: {} } as ClusterMeta]]),
    proxies,
  };
}

/** A cluster with the layout `shards`. */
export interface ShapeSpec {
  readonly replicas: number;
  /** The number of servers on each host. A host without shards has a spare proxy. */
  readonly servers: readonly number[];
  /** The host numbers of each shard's master and replicas, as digits. */
  readonly shards: readonly string[];
  readonly incoming?: readonly string[];
  readonly isStrict?: boolean;
}

/** Creates a cluster of any shape. Host `i` has the proxy `10.0.0.<i>:6001`, and servers from port 7001. */
export function createShapeLayout(spec: ShapeSpec): Layout {
  const { replicas, servers, shards, incoming = [], isStrict = false } = spec;
  const at = (host: number, index: number) => ({
    nodeAddress: address(`10.0.0.${host}:${7001 + index}`),
    proxyAddress: address(`10.0.0.${host}:6001`),
  });
  const used = servers.map((): NodeMeta[] => []);
  const firstSlot = (index: number): number => Math.floor((index * SLOT_COUNT) / shards.length);
  for (const [index, digits] of shards.entries()) {
    const hosts = digits.split('').map(Number);
    const members = hosts.map((host) => at(host, used[host - 1]!.length));
    const ranges = [[firstSlot(index), firstSlot(index + 1) - 1]];
    const slots = [{ ranges, tag: { kind: 'none' } }] as unknown as NodeMeta['slots'];
    const sync = createRecord(members.slice(1).map(({ nodeAddress }) => nodeAddress));
    for (const [position, { nodeAddress, proxyAddress }] of members.entries()) {
      const role =
        position === 0
          ? ({ role: 'master', slots, peers: members.slice(1) } as const)
          : ({ role: 'replica', slots: [], peers: members.slice(0, 1) } as const);
      const node = { address: nodeAddress, proxyAddress, shard: index + 1, sync, ...role };
      used[hosts[position]! - 1]!.push(node);
    }
  }
  const proxies = used.map((own, index): Assignment => {
    const nodes = Array.from({ length: servers[index]! }, (_, position): NodeMeta => {
      const { nodeAddress, proxyAddress } = at(index + 1, position);
      return (
        own[position] ?? {
          address: nodeAddress,
          proxyAddress,
          role: 'master',
          slots: [],
          peers: [],
        }
      );
    });
    const cluster = own.length === 0 ? null : DEMO;
    return { ...createLayout(index + 1).proxies[index]!, cluster, nodes };
  });
  const shape = {
    cluster: DEMO,
    layout: 'shards',
    replicas,
    isStrict,
    displacedMasters: [],
  } as const;
  const plannedShardCount = incoming.length === 0 ? null : shards.length;
  const shapes = [{ ...shape, plannedShardCount, incomingServers: incoming.map(address) }];
  return { ...createLayout(0), proxies, shapes };
}

function createRecord(replicas: readonly NodeAddress[]): ShardSync {
  const inSync = replicas.map((node) => ({ node, runId: RUN_ID }));
  return { ...UNTRACKED, isTracked: true, requestId: 'request', inSync };
}

/** Creates a snapshot in which the report of the first proxy has some changes. */
export function observeLayout(layout: Layout, change: ReportChange = {}): Snapshot {
  const proxies = layout.proxies.map(
    (proxy, index) =>
      [proxy.address, toObservation(createReport(proxy, index === 0 ? change : {}))] as const,
  );
  return buildSnapshot({ time: 0, layout, failures: NO_FAILURES, proxies: new Map(proxies) });
}
