// Replies to `UMCTL REPORT` without a proxy.
import {
  LATENCY_BOUNDS_MS,
  type BackendTraffic,
  type ClusterName,
  type Epoch,
  type NodeMeta,
  type ProxyReport,
  type ServerReport,
  type ServerUsage,
} from '@undermoon/cluster-meta';

/** The run ID of every Redis server in a report. */
export const RUN_ID: string = '0'.repeat(40);

const GIB = 2 ** 30;
const USAGE: ServerUsage = {
  engine: 'redis',
  version: '7.2.4',
  uptimeSeconds: 60,
  keyCount: 10,
  usedBytes: GIB / 4,
  startupBytes: 0,
  residentBytes: GIB / 4,
  maxBytes: GIB,
  systemBytes: 8 * GIB,
  evictionPolicy: 'noeviction',
  evictedKeysTotal: 0,
  expiredKeysTotal: 0,
  hitsTotal: 0,
  missesTotal: 0,
  hasAof: true,
  databases: 17,
  save: '',
  hasSaveError: false,
};

/** Creates counters for commands that all took up to `boundMs`. */
export function createTraffic(requestsTotal: number, boundMs = 1): BackendTraffic {
  const counts = [...LATENCY_BOUNDS_MS, Infinity].map((each) =>
    each === boundMs ? requestsTotal : 0,
  );
  return { requestsTotal, errorsTotal: 0, latency: { counts, sumMs: 0 } };
}

/** Differences from the report of a healthy, idle and secured proxy. `usage` and `traffic` apply to its masters. */
export interface ReportChange extends Partial<ProxyReport> {
  readonly usage?: Partial<ServerUsage>;
  readonly traffic?: BackendTraffic;
}

interface ProxyAssignment {
  readonly cluster: ClusterName | null;
  readonly desiredEpoch: number;
  readonly nodes: readonly NodeMeta[];
}

/** Creates the report of a proxy that has applied its assignment. */
export function createReport(
  { cluster, desiredEpoch, nodes }: ProxyAssignment,
  { usage, traffic = createTraffic(0), ...change }: ReportChange = {},
): ProxyReport {
  const servers = nodes.map(({ address: node, role, peers }): ServerReport => ({
    address: node,
    role,
    peer: peers[0]?.nodeAddress ?? null,
    slotCount: 0,
    slotRanges: [],
    observedRole: role,
    link: role === 'master' ? 'none' : 'connected',
    state: 'ok',
    downForMs: 0,
    runId: RUN_ID,
    hasSynced: role === 'replica',
    mode: role === 'master' ? 'lease' : 'replica',
    sync: 'in-sync',
    lagMs: role === 'master' ? 0 : null,
    usage: role === 'master' ? { ...USAGE, ...usage } : USAGE,
    traffic: role === 'master' ? traffic : createTraffic(0),
  }));
  return {
    bootId: '0'.repeat(40),
    version: '0.1.0',
    uptimeMs: 0,
    cluster,
    epoch: desiredEpoch as Epoch,
    coveredSlots: 16_384,
    unavailableSlots: cluster === null ? null : 0,
    peers: [],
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
