// Builds the responses from a frame. `scope` is the clusters that the caller is limited to, or `null`.
import {
  type NodeStatus,
  type Problem,
  type ProxyStatus,
  type ShardMember,
  type Traffic as MonitoredTraffic,
} from '@undermoon/admin';
import {
  addProblemHosts,
  describeAccess,
  formatOutage,
  formatReplicaSync,
  getProxyHealth,
  isSpare,
  judgeCluster,
  selectVisibleProblems,
} from '@undermoon/admin/internal';
import { SLOT_COUNT } from '@undermoon/slots';

import type * as Api from './api-types.ts';
import type { ClusterFrame, Frame } from './collector.ts';
import { BUCKET_COUNT } from './heat.ts';
import type { KeySample } from './key-sampler.ts';
import { toKeysView } from './keys-view.ts';
import { round } from './round.ts';

type Scope = readonly string[] | null;

const LIST_LENGTH_MAX = 100;
const URGENCY = { ok: 0, warning: 1, critical: 2 };

/** Checks whether a caller may see a cluster. `null` stands for the spares and the installation as a whole. */
function isVisible(scope: Scope, cluster: string | null): boolean {
  return scope === null || (cluster !== null && scope.includes(cluster));
}

/** Builds the overview, without the operations. */
export function buildOverview(
  frame: Frame,
  scope: Scope,
  isStandby: boolean,
): Omit<Api.Overview, 'operations'> {
  const proxies = frame.snapshot.proxies.filter(({ cluster }) => isVisible(scope, cluster));
  const problems = selectVisibleProblems(frame.problems, scope);
  const clusters = [...frame.clusters].filter(([name]) => isVisible(scope, name));
  const changing = findChangingClusters(frame);
  const severities = proxies.map((proxy) => getProxySeverity(proxy, changing));
  return {
    time: frame.time,
    health: getHealth(problems),
    problems: toProblemViews(frame, problems),
    problemCount: problems.filter(({ severity }) => severity !== 'info').length,
    notices: listNotices(frame, proxies, isStandby),
    clusters: clusters
      .map(([, cluster]) => summarize(frame, cluster))
      .toSorted((a, b) => URGENCY[b.health] - URGENCY[a.health]),
    proxies: {
      total: proxies.length,
      healthy: severities.filter((severity) => severity === 'ok').length,
      spare: proxies.filter(isSpare).length,
      failed: proxies.filter(({ isFailed, isReported }) => isFailed || isReported).length,
      critical: severities.filter((severity) => severity === 'critical').length,
    },
    drainedProxies: proxies.flatMap(({ address, isDrained }) => (isDrained ? address : [])),
    margin: scope === null ? frame.margin : null,
    hostCount: new Set(proxies.map(({ host }) => host)).size,
  };
}

/** Selects the operations within the scope, without those on a former cluster of the same name. */
export function listOperations(
  { clusters }: Frame,
  scope: Scope,
  operations: readonly Api.Operation[],
): Api.Operation[] {
  return operations.filter(
    ({ cluster, endedAt }) =>
      isVisible(scope, cluster) &&
      (endedAt ?? Infinity) >= (clusters.get(cluster ?? '')?.createdAt ?? 0),
  );
}

/** Lists the proxies within the scope. */
export function buildTopology(frame: Frame, scope: Scope): Api.Topology {
  const { time, snapshot } = frame;
  const changing = findChangingClusters(frame);
  const proxies = snapshot.proxies
    .filter(({ cluster }) => isVisible(scope, cluster))
    .map((proxy): Api.ProxyView => {
      const { address, host, zone, cluster, isDrained, isFailed } = proxy;
      return {
        address,
        host,
        zone,
        cluster,
        health: getProxySeverity(proxy, changing),
        status: getProxyHealth(proxy),
        isSpare: isSpare(proxy),
        assignedTo: proxy.assignedTo ?? null,
        isDrained,
        isFailed,
        servers: proxy.nodes.map((node) => toServerView(node, proxy)),
      };
    });
  return { time, proxies };
}

/** Describes the shards, problems and migrations of a cluster. */
export function buildClusterView(
  frame: Frame,
  cluster: ClusterFrame,
  isSharded: boolean,
): Api.ClusterView {
  const { name, shape, shards } = cluster.monitored;
  const desired = shape?.replicas ?? 0;
  const isChanging = judgeCluster(frame.problems, name).health === 'changing';
  const proxies = new Map(frame.snapshot.proxies.map((proxy) => [proxy.address, proxy]));
  const toView = (server: ShardMember): Api.ServerView =>
    toServerView(server, proxies.get(server.proxy));
  return {
    time: frame.time,
    summary: summarize(frame, cluster),
    problems: toProblemViews(
      frame,
      frame.problems.filter((problem) => problem.cluster === name),
    ),
    shards: shards.map((shard): Api.ShardView => {
      const master = toView(shard.master);
      const replicas = shard.replicas.map(toView);
      const { slots, slotCount } = shard.master;
      const { keys, memoryBytes, maxMemoryBytes } = master;
      const isComplete =
        replicas.length >= desired &&
        replicas.every(({ state }) => state === 'ok' || state === 'joining');
      const health = master.state === 'ok' && isComplete ? 'ok' : 'warning';
      const { reads, writes, failures } = shard.service;
      const isDown = failures.length > 0 || (slotCount > 0 && isFailing(master.state));
      return {
        shard: shard.id,
        slots,
        slotCount,
        health: isChanging ? 'ok' : isDown ? 'critical' : health,
        reads,
        writes,
        master,
        masterProxy: shard.master.proxy,
        replicas,
        sync: formatReplicaSync(shard, desired),
        keys,
        memoryBytes,
        maxMemoryBytes,
        ...toTraffic(shard.traffic),
      };
    }),
    migrations: cluster.migration?.migrations.slice(0, LIST_LENGTH_MAX) ?? [],
    ...describeAccess(frame.snapshot, name, isSharded),
    commands: cluster.monitored.commands,
    backup: findBackup(frame, name),
  };
}

function findBackup({ snapshot }: Frame, name: string): Api.Backup | null {
  const backup = snapshot.backups?.find(({ cluster }) => cluster === name);
  if (backup === undefined) return null;
  const { ageMs, report, damage, sampleAgeMs, verificationAgeMs } = backup;
  return {
    location: report?.location ?? null,
    keyFile: report?.keyFile ?? null,
    ageMs,
    keyCounts: report?.keyCounts ?? [],
    periods: report?.periods ?? [],
    isDamaged: damage.length > 0,
    sampleAgeMs,
    verificationAgeMs,
  };
}

/** Builds the heat map of a cluster. */
export function buildSlotHeat(cluster: ClusterFrame): Api.SlotHeat {
  const { heat } = cluster.sampler;
  return {
    slotsPerBucket: SLOT_COUNT / BUCKET_COUNT,
    times: heat.map(({ time }) => time),
    rows: heat.map(({ rates }) => Array.from(rates, Math.ceil)),
    owners: listOwners(cluster),
  };
}

/** Lists the hot keys, the big keys, and the usage by user and by prefix. */
export function buildKeysView(cluster: ClusterFrame, sample: KeySample): Api.KeysView {
  return toKeysView(sample, listOwners(cluster));
}

function listOwners({ monitored }: ClusterFrame): Api.SlotHeat['owners'] {
  return monitored.shards
    .flatMap(({ id: shard, master }) =>
      [...master.slots.matchAll(/(\d+)(?:-(\d+))?/g)].map(([, start, end = start]) => ({
        start: Number(start),
        end: Number(end),
        shard,
      })),
    )
    .toSorted((a, b) => a.start - b.start);
}

function summarize(frame: Frame, cluster: ClusterFrame): Api.ClusterSummary {
  const { name, shape, shards, freeServers, traffic, keyCount, memoryBytes } = cluster.monitored;
  const limit = shards.reduce((sum, { master }) => sum + (master.maxMemoryBytes ?? NaN), 0);
  return {
    name,
    health: getHealth(frame.problems.filter((problem) => problem.cluster === name)),
    outage: formatOutage(cluster.monitored),
    shardCount: shards.length,
    replicas: shape?.replicas ?? 1,
    plannedShardCount: shape?.plannedShardCount ?? null,
    freeServerCount: freeServers.length,
    proxyCount: frame.snapshot.proxies.filter((proxy) => proxy.cluster === name).length,
    migration: cluster.migration?.summary ?? null,
    sparkline: cluster.history.readSparkline(),
    keys: keyCount,
    memoryBytes,
    maxMemoryBytes: round(limit),
    ...toTraffic(traffic),
  };
}

function toTraffic(traffic: MonitoredTraffic | null): Api.Traffic {
  return {
    opsPerSecond: round(traffic?.opsPerSecond),
    errorsPerSecond: round(traffic?.errorsPerSecond),
    p50Ms: round(traffic?.p50Ms),
    p99Ms: round(traffic?.p99Ms),
  };
}

function toServerView(node: NodeStatus, proxy: ProxyStatus | undefined): Api.ServerView {
  const { address, role, shard, keyCount: keys, memoryBytes, maxMemoryBytes } = node;
  const [state, lagMs] = [
    getServerState(node, proxy),
    role === 'replica' ? round(node.lagMs) : null,
  ];
  return { address, role, shard, state, lagMs, keys, memoryBytes, maxMemoryBytes };
}

function isFailing(state: Api.ServerView['state']): boolean {
  return state !== 'ok' && state !== 'unknown';
}

function getServerState(node: NodeStatus, proxy: ProxyStatus | undefined): Api.ServerView['state'] {
  const { role, replication, condition } = node;
  // Loading is a normal part of a replica's full sync.
  if (condition !== undefined && (condition !== 'loading' || role === 'master')) return condition;
  // A proxy that rejects the broker's password or certificate says nothing about its servers.
  if (replication === null)
    return proxy?.tlsProblem === null && !proxy.requiresAuth ? 'down' : 'unknown';
  if (node.shard === null) return 'ok';
  if (role === 'replica') {
    if (node.isIncoming) return 'joining';
    if (node.lagging) return 'lagging';
    return node.isOutOfSync || replication.role !== role || !replication.isLinkUp
      ? 'syncing'
      : 'ok';
  }
  const isWaiting = node.mode === 'waiting' && node.slotCount > 0;
  if (isWaiting || node.hasDataLoss || replication.role !== role) return 'waiting';
  return node.isFull ? 'full' : 'ok';
}

function findChangingClusters({ snapshot, problems }: Frame): ReadonlySet<string | null> {
  return new Set(
    snapshot.clusters.filter((name) => judgeCluster(problems, name).health === 'changing'),
  );
}

function getProxySeverity(proxy: ProxyStatus, changing: ReadonlySet<string | null>): Api.Health {
  const status = getProxyHealth(proxy);
  if (status === 'ok' || status === 'drained') return 'ok';
  if (changing.has(proxy.cluster) && proxy.epoch !== null) return 'ok';
  const hasOutage = proxy.nodes.some(
    (node) => node.slotCount > 0 && isFailing(getServerState(node, proxy)),
  );
  return hasOutage ? 'critical' : 'warning';
}

function getHealth(problems: readonly Pick<Problem, 'severity'>[]): Api.Health {
  if (problems.some(({ severity }) => severity === 'critical')) return 'critical';
  return problems.some(({ severity }) => severity === 'warning') ? 'warning' : 'ok';
}

function toProblemViews(frame: Frame, problems: readonly Problem[]): Api.ProblemView[] {
  return addProblemHosts(frame.snapshot, problems.slice(0, LIST_LENGTH_MAX)).map((problem) => ({
    ...problem,
    action: suggestAction(frame, problem),
  }));
}

// A forced failover is never suggested: waiting for the master may save its data.
function suggestAction(
  frame: Frame,
  { code, subject, cluster, remediation }: Problem,
): Api.Action | null {
  if (code === 'PROXY_DRAINED' && remediation === null) return { kind: 'undrain', proxy: subject };
  if (cluster === null || (code !== 'MEMORY_FULL' && code !== 'MEMORY_HIGH')) return null;
  const { shape, shards = [] } = frame.clusters.get(cluster)?.monitored ?? {};
  if (shape?.layout !== 'shards' || shape.plannedShardCount !== null) return null;
  return { kind: 'scale', cluster, shards: shards.length + 1, replicas: shape.replicas };
}

function listNotices(frame: Frame, proxies: readonly ProxyStatus[], isStandby: boolean): string[] {
  const notices: string[] = [];
  if (isStandby) {
    notices.push('This broker is a standby. Open the console of the primary to make changes.');
  }
  if (proxies.some(({ requiresAuth }) => requiresAuth)) {
    notices.push(
      'The broker cannot log in to some proxies, so their data is missing. Set its control_password to that of the proxies.',
    );
  }
  if (proxies.some(({ tlsProblem }) => tlsProblem !== null)) {
    notices.push(
      'The broker cannot establish TLS with some proxies, so their data is missing. Check its tls_mode and tls_ca_file.',
    );
  }
  if (frame.brokerError !== null) {
    notices.push('The broker cannot read its metadata, so roles and slots may be outdated.');
  }
  return notices;
}
