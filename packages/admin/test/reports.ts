import {
  LATENCY_BOUNDS_MS,
  UNTRACKED,
  type BackendTraffic,
  type ClusterMeta,
  type Epoch,
  type NodeMeta,
  type ProxyReport,
  type ServerReport,
  type ServerUsage,
} from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';

import { buildSnapshot } from '../src/status/build-snapshot.ts';
import type { Assignment, Failures, Layout } from '../src/status/metadata.ts';
import { toObservation } from '../src/status/observe.ts';
import { numberShards } from '../src/status/shards.ts';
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

const GIB = 2 ** 30;
const USAGE: ServerUsage = {
  engine: 'redis',
  version: '7.2.4',
  uptimeSeconds: 60,
  keyCount: 10,
  usedBytes: GIB / 4,
  residentBytes: GIB / 4,
  maxBytes: GIB,
  systemBytes: 8 * GIB,
  evictionPolicy: 'noeviction',
  evictedKeysTotal: 0,
  expiredKeysTotal: 0,
  hitsTotal: 0,
  missesTotal: 0,
  hasAof: true,
  save: '',
  hasSaveError: false,
};

/** Creates one cluster at epoch 5. Proxy `i` is `<network>.<i + 1>:6001`, with a master on port 7001 and a replica on 7002. */
export function createLayout(proxyCount: number, network = '10.0.0'): Layout {
  const at = (index: number, port: number) => address(`${network}.${index + 1}:${port}`);
  const firstSlot = (index: number): number => Math.floor((index * SLOT_COUNT) / proxyCount);
  const proxies = Array.from({ length: proxyCount }, (_, index): Assignment => {
    const createNode = (port: number, peerPort: number) => ({
      address: at(index, port),
      proxyAddress: at(index, 6001),
      peers: [{ nodeAddress: at(index ^ 1, peerPort), proxyAddress: at(index ^ 1, 6001) }],
      sync: { ...UNTRACKED, state: 'in-sync', replicaRunId: 'run' } as const,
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
    clusters: new Map([[DEMO, {} as ClusterMeta]]),
    proxies,
    shards: numberShards(proxies.flatMap(({ nodes }) => nodes)),
  };
}

/** Creates counters for commands that all took up to `boundMs`. */
export function createTraffic(requestsTotal: number, boundMs = 1): BackendTraffic {
  const counts = [...LATENCY_BOUNDS_MS, Infinity].map((each) =>
    each === boundMs ? requestsTotal : 0,
  );
  return { requestsTotal, errorsTotal: 0, latency: { counts, sumMs: 0 } };
}

/** Differences from the report of a healthy, idle and secured proxy. `usage` and `traffic` apply to its master. */
export interface ReportChange extends Partial<ProxyReport> {
  readonly usage?: Partial<ServerUsage>;
  readonly traffic?: BackendTraffic;
}

/** Creates the report of a proxy that has applied its assignment. */
export function createReport(
  { cluster, desiredEpoch, nodes }: Assignment,
  { usage, traffic = createTraffic(0), ...change }: ReportChange = {},
): ProxyReport {
  const servers = nodes.map(({ address: node, role, peers }): ServerReport => ({
    address: node,
    role,
    peer: peers[0]?.nodeAddress ?? null,
    slotCount: 0,
    observedRole: role,
    link: role === 'master' ? 'none' : 'connected',
    state: 'ok',
    downForMs: 0,
    runId: 'run',
    hasSynced: role === 'replica',
    mode: role === 'master' ? 'lease' : 'replica',
    sync: 'in-sync',
    lagMs: role === 'master' ? 0 : null,
    usage: role === 'master' ? { ...USAGE, ...usage } : USAGE,
    traffic: role === 'master' ? traffic : createTraffic(0),
  }));
  return {
    bootId: 'boot',
    version: '0.1.0',
    uptimeMs: 0,
    cluster,
    epoch: desiredEpoch as Epoch,
    coveredSlots: SLOT_COUNT,
    coordinatorSeenMs: 100,
    threadCount: 1,
    residentBytes: 0,
    cpuSeconds: 0,
    openFilesMax: 65_536,
    clientCount: 3,
    clientsMax: 10_000,
    hasPassword: true,
    hasControlPassword: true,
    hasBackendPassword: true,
    tlsMode: 'require',
    certificateExpiresAt: null,
    requests: { string: traffic.requestsTotal },
    errors: {},
    latency: traffic.latency,
    servers,
    migrations: [],
    settingProblems: [],
    ...change,
  };
}

/** Creates a snapshot in which the report of the first proxy has some changes. */
export function observeLayout(layout: Layout, change: ReportChange = {}): Snapshot {
  const proxies = layout.proxies.map(
    (proxy, index) =>
      [proxy.address, toObservation(createReport(proxy, index === 0 ? change : {}))] as const,
  );
  return buildSnapshot({ time: 0, layout, failures: NO_FAILURES, proxies: new Map(proxies) });
}
