import { mayServe } from '@undermoon/broker-api/internal';
import { BrokerClientError } from '@undermoon/broker-api/client';
import type { ClusterName, NodeAddress } from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';

import { sleep, throwIfAborted, unlessAborted } from '../abort.ts';
import { findOlderBrokers } from '../broker-releases.ts';
import {
  checkPositiveInteger,
  invalidArgument,
  runOperation,
  toClusterName,
  type ClusterOptions,
  type Context,
} from '../context.ts';
import { AdminError } from '../errors.ts';
import { withProbe, type NodeAccess } from '../node-probe.ts';
import { waitForHandover } from '../proxies/role-changes.ts';
import { withMonitor, type ClusterMonitor } from '../monitor/cluster-monitor.ts';
import { findBlocker, MAINTENANCE_EXEMPTIONS } from '../status/judge/health.ts';
import { isStandby } from '../status/judge/roles.ts';
import {
  isUnresponsive,
  isUnused,
  type NodeStatus,
  type ProxyStatus,
  type Snapshot,
} from '../status/snapshot.ts';

/** Progress of `upgradeCluster`. A proxy stays drained from its `drained` until its `undrain` step. */
export interface UpgradeEvent {
  /**
   * `unreachable` is the only step of a spare that is left out because it or one of its Redis servers is down.
   * `downtime` is reported before the first restart, for each proxy that `allowDowntime` applies to.
   */
  readonly step: 'downtime' | 'drain' | 'drained' | 'restart' | 'sync' | 'undrain' | 'unreachable';
  readonly address: string;
  /** The position of this proxy, from 1 to `total`. */
  readonly position: number;
  readonly total: number;
}

/** Options of `upgradeCluster`. */
export interface UpgradeOptions extends ClusterOptions {
  /** Restarts the proxy at `address`, its Redis servers, or both. It must also start those that are stopped. */
  readonly restart: (address: string) => Promise<void>;
  /** Addresses of proxies that are already upgraded. */
  readonly skip?: readonly string[] | undefined;
  /** Restarts only these members or spares, even a spare that is down. Default: all members and spares. */
  readonly only?: readonly string[] | undefined;
  /**
   * Restarts masters that have neither a replica nor a free server to move to. Their slots are down meanwhile, and
   * without persistence their data is lost. Default: false.
   */
  readonly allowDowntime?: boolean | undefined;
  /**
   * Drains under this name of up to 64 characters, and ends only such drains, so that an operator's drain stays.
   * Default: also ends a drain that it did not start.
   */
  readonly drainOwner?: string | undefined;
  /** Time limit for each wait. Default: 600,000. */
  readonly timeoutMs?: number | undefined;
  /** Called for each step of the upgrade. */
  readonly onProgress?: ((event: UpgradeEvent) => void) | undefined;
}

interface Upgrade extends Context {
  readonly monitor: ClusterMonitor;
  readonly timeoutMs: number;
  readonly drainOwner: string | undefined;
}

/** The `run_id` of each process that has replied, by address. It is `undefined` for one that has none, such as a proxy of 0.6. */
type RunIds = ReadonlyMap<NodeAddress, string | undefined>;

const POLL_INTERVAL_MS = 500;
/** Outlasts a leader change, but reports a wrong broker address soon. */
const FIRST_CONTACT_MS = 30_000;
/** A replica is not in sync yet, its proxy was just reported, or the broker is restarting or changing its leader. */
const RETRYABLE_CODES: ReadonlySet<string> = new Set([
  'PROXY_NOT_SYNC',
  'NO_AVAILABLE_RESOURCE',
  'NODE_NUMBER_CHANGING',
  'RETRY',
  'BROKER_UNREACHABLE',
  'BROKER_TIMEOUT',
  'EXTERNAL_TIMEOUT',
]);

/**
 * Performs a rolling restart: drains each proxy in turn, calls `restart`, waits until its replicas
 * are in sync, and gives it masters again. Spares come last. It stops at the first failure, which
 * may leave that proxy drained. The next run restarts a drained proxy even if it is down.
 * @returns The addresses of the restarted proxies.
 * @throws AdminError REFUSED if the cluster or a proxy is unknown or a password is missing, or if a broker runs an earlier
 * release than this library, INSUFFICIENT_SERVERS before any restart if one would cause downtime, TIMEOUT or INTERRUPTED, or the error of `restart`
 */
export function upgradeCluster(options: UpgradeOptions): Promise<readonly string[]> {
  const own = [
    'cluster',
    'restart',
    'skip',
    'only',
    'allowDowntime',
    'drainOwner',
    'timeoutMs',
    'onProgress',
  ] as const;
  return runOperation(options, own, async (context) => {
    const { restart, only, timeoutMs = 600_000, onProgress } = options;
    const cluster = toClusterName(options.cluster);
    checkPositiveInteger('timeoutMs', timeoutMs);
    if (typeof restart !== 'function') throw invalidArgument('restart', 'a function', restart);
    return withMonitor(context, async (monitor) => {
      const upgrade = { ...context, monitor, timeoutMs, drainOwner: options.drainOwner };
      const first = { ...upgrade, timeoutMs: Math.min(timeoutMs, FIRST_CONTACT_MS) };
      const { snapshot } = await poll(first, null, () => monitor.next({ skipProbes: true }));
      const proxies = selectProxies(snapshot, cluster, options);
      await requireUpgradedBrokers(upgrade);
      const undrainable = await findUndrainable(upgrade, snapshot, proxies);
      if (undrainable.length > 0 && options.allowDowntime !== true)
        throw createDowntimeError(undrainable, cluster);
      for (const proxy of undrainable) {
        const position = proxies.indexOf(proxy) + 1;
        onProgress?.({ step: 'downtime', address: proxy.address, position, total: proxies.length });
      }
      const restarted: string[] = [];
      for (const [index, { address }] of proxies.entries()) {
        const report = (step: UpgradeEvent['step']): void =>
          onProgress?.({ step, address, position: index + 1, total: proxies.length });
        const proxy = await waitUntilAvailable(upgrade, address, { mayBeDown: true });
        if (proxy.cluster === null && isDown(proxy) && !proxy.isDrained && only === undefined) {
          report('unreachable');
          continue;
        }
        // A standby serves nothing, so it needs no drain.
        if (
          isStandby(snapshot, proxy.cluster) ||
          undrainable.some((each) => each.address === address)
        ) {
          await restartProxy(upgrade, proxy, await fetchRunIds(upgrade, proxy), restart, report);
        } else await upgradeProxy(upgrade, proxy, restart, report);
        restarted.push(address);
      }
      return restarted;
    });
  });
}

async function requireUpgradedBrokers(upgrade: Upgrade): Promise<void> {
  const { broker } = upgrade;
  const running = await poll(upgrade, null, () => broker.runningBrokers());
  const older = await findOlderBrokers(broker, running);
  if (older.length === 0) return;
  throw new AdminError(
    'REFUSED',
    `nothing was restarted, because the broker at ${older.join(' and ')} runs an earlier release than this program. ` +
      'Upgrade every broker first. To roll back, use the command of the earlier release',
  );
}

/** Drained members come first, because the cluster may not be healthy until they have been restarted. */
function selectProxies(
  snapshot: Snapshot,
  cluster: ClusterName,
  { only, skip = [] }: UpgradeOptions,
): ProxyStatus[] {
  if (only === undefined && !snapshot.clusters.includes(cluster)) {
    throw new AdminError('REFUSED', `cluster ${cluster} not found`);
  }
  const all = snapshot.proxies.filter((proxy) => mayServe(proxy, cluster));
  const rank = (proxy: ProxyStatus): number =>
    proxy.cluster === null ? 2 : Number(!proxy.isDrained);
  return (only?.map((address) => requireProxy(all, address)) ?? all)
    .filter(({ address }) => !skip.includes(address))
    .toSorted((a, b) => rank(a) - rank(b));
}

/** Lists the proxies whose masters have no replicas by design, and cannot be moved to free servers. */
async function findUndrainable(
  upgrade: Upgrade,
  snapshot: Snapshot,
  proxies: readonly ProxyStatus[],
): Promise<ProxyStatus[]> {
  const { broker } = upgrade;
  const undrainable: ProxyStatus[] = [];
  for (const proxy of proxies) {
    const { address, cluster: name, nodes } = proxy;
    if (name === null || isStandby(snapshot, name) || !nodes.some(isShardMaster)) continue;
    const members = snapshot.proxies.filter(({ cluster }) => cluster === name);
    if (members.some((each) => each.nodes.some(({ role }) => role === 'replica'))) continue;
    const canMove = await poll(upgrade, address, async () => {
      if ((await broker.clusterInfo(name)).shape?.desiredReplicas !== 0) return true;
      try {
        await broker.previewChange({ kind: 'changeShape', name, vacate: [address] });
        return true;
      } catch (error) {
        if (error instanceof BrokerClientError && error.code === 'NO_AVAILABLE_RESOURCE')
          return false;
        throw error;
      }
    });
    if (!canMove) undrainable.push(proxy);
  }
  return undrainable;
}

function createDowntimeError(proxies: readonly ProxyStatus[], cluster: ClusterName): AdminError {
  const outages = proxies.map(({ address, nodes }) => {
    const shards = nodes.filter(isShardMaster).map(({ shard }) => `shard ${shard}`);
    return `${shards.join(' and ')} on ${address}`;
  });
  return new AdminError(
    'INSUFFICIENT_SERVERS',
    `cluster ${cluster} has no replicas and too few free servers. A restart would take down ${outages.join(', ')}, and without persistence lose their data. ` +
      'Add servers with "undermoon proxy add <address> --redis <servers>"',
  );
}

/** A member's unused servers are listed as masters too. */
function isShardMaster({ role, shard, slotCount }: NodeStatus): boolean {
  return role === 'master' && (shard !== null || slotCount > 0);
}

function requireProxy(proxies: readonly ProxyStatus[], address: string): ProxyStatus {
  const proxy = proxies.find((each) => each.address === address);
  if (proxy !== undefined) return proxy;
  throw new AdminError('REFUSED', `${address} is neither a member of the cluster nor a spare`);
}

async function upgradeProxy(
  upgrade: Upgrade,
  proxy: ProxyStatus,
  restart: UpgradeOptions['restart'],
  report: (step: UpgradeEvent['step']) => void,
): Promise<void> {
  const { broker, drainOwner: owner } = upgrade;
  const { address } = proxy;
  // Fetched first, so that nothing slow comes between the last check and the restart.
  const before = await fetchRunIds(upgrade, proxy);
  report('drain');
  await poll(upgrade, address, () => broker.drainProxy(address, { owner }));
  report('drained');
  await poll(upgrade, address, async () => {
    const { reason, message } = (await waitForHandover(broker, address, upgrade.signal)) ?? {};
    // The other reasons do not end by themselves, and are refused below.
    return reason === 'taking-over' || reason === 'last-replica' ? message : null;
  });
  const mayBeDown = proxy.isDrained || proxy.cluster === null;
  const drained = await waitUntilAvailable(upgrade, address, { mayBeDown });
  if (!drained.isDrained || hasMasters(drained)) {
    throw new AdminError('REFUSED', `${address} was undrained or has masters again; try again`);
  }
  const { cluster } = await restartProxy(upgrade, proxy, before, restart, report);
  report('undrain');
  await poll(upgrade, address, () => broker.undrainProxy(address, { owner }));
  if (cluster === null) return;
  await poll(upgrade, address, () =>
    broker.balanceCluster(cluster, { skipDamped: true }).catch(ignoreMixedVersions),
  );
  await waitUntilAvailable(upgrade, address);
}

/** Restarts a proxy whose processes have the run IDs in `before`, and waits until its cluster is healthy again. */
async function restartProxy(
  upgrade: Upgrade,
  proxy: ProxyStatus,
  before: RunIds,
  restart: UpgradeOptions['restart'],
  report: (step: UpgradeEvent['step']) => void,
): Promise<ProxyStatus> {
  const { signal } = upgrade;
  const { address } = proxy;
  report('restart');
  await unlessAborted(signal, `aborted while restarting ${address}`, () => restart(address));
  await poll(upgrade, address, async () => {
    const now = await fetchRunIds(upgrade, proxy);
    if (now.size < before.size) return 'some of its servers are unreachable';
    const isUnchanged = [...now].every(([process, id]) => before.get(process) === id);
    return isUnchanged ? 'neither the proxy nor its Redis servers were restarted' : null;
  });
  report('sync');
  return waitUntilAvailable(upgrade, address);
}

// The shard is balanced once its other servers have been upgraded too.
function ignoreMixedVersions(error: unknown): void {
  if (!(error instanceof BrokerClientError && error.code === 'VERSIONS_DIFFER')) throw error;
}

/** The next restart must not take the only copy of a shard, which would then have to be loaded again. */
function findStandbyBlocker({ roles }: Snapshot, { cluster, epoch }: ProxyStatus): string | null {
  if (epoch === null) return 'it is unreachable';
  const { isRunning, lagMs, report } = roles?.find((each) => each.cluster === cluster) ?? {};
  const isComplete = lagMs !== null && report?.missingReplicas === 0;
  return isRunning === true && !isComplete ? 'not all servers of the standby follow yet' : null;
}

function isDown({ epoch, requiresAuth, nodes }: ProxyStatus): boolean {
  return (epoch === null && !requiresAuth) || nodes.some(isUnresponsive);
}

// A proxy that still follows old metadata may serve the masters that it had before.
function hasMasters({ cluster, nodes, epoch, desiredEpoch, coveredSlots }: ProxyStatus): boolean {
  const isBehind = coveredSlots === SLOT_COUNT && (epoch ?? 0) < desiredEpoch;
  return cluster !== null && (isBehind || nodes.some(isShardMaster));
}

/**
 * Waits until a proxy and its current cluster are healthy. With `mayBeDown`, the proxy's own problems do not count if
 * it is a spare, or drained and without masters.
 */
function waitUntilAvailable(
  upgrade: Upgrade,
  address: NodeAddress,
  { mayBeDown = false } = {},
): Promise<ProxyStatus> {
  return poll(upgrade, address, async () => {
    const view = await upgrade.monitor.next();
    const { snapshot } = view;
    const proxy = requireProxy(snapshot.proxies, address);
    if (isStandby(snapshot, proxy.cluster)) return findStandbyBlocker(snapshot, proxy) ?? proxy;
    const members = snapshot.proxies.filter(({ cluster }) => cluster && cluster === proxy.cluster);
    const isExempt =
      mayBeDown && (proxy.cluster === null || (proxy.isDrained && !hasMasters(proxy)));
    const checks = [...new Set([proxy, ...members])].map(async (each) => {
      const runIds = await fetchRunIds(upgrade, each);
      return isExempt && each === proxy ? null : findOutdatedReport(each, runIds);
    });
    const outdated = (await Promise.all(checks)).find((reason) => reason !== null);
    if (proxy.cluster === null)
      return isExempt || !isDown(proxy)
        ? (outdated ?? proxy)
        : 'some of its servers are unreachable';
    const subjects = isExempt ? [proxy, ...proxy.nodes].map((each) => each.address) : [];
    const codes = [...MAINTENANCE_EXEMPTIONS.codes];
    // With replicated_strict, writes can fail until the stopped replicas have been restarted.
    if (isExempt && isDown(proxy)) codes.push('SHARD_UNAVAILABLE');
    return findBlocker(view, proxy.cluster, { codes, subjects }) ?? outdated ?? proxy;
  });
}

/**
 * Says why a proxy's report no longer describes the running processes, or returns `null`. A proxy can take a second to
 * notice that a server has hung or restarted, and reports it as in sync until then.
 */
function findOutdatedReport(
  { address, nodes, report }: ProxyStatus,
  runIds: RunIds,
): string | null {
  if (!runIds.has(address)) return `proxy ${address} is unreachable`;
  for (const { address: server } of nodes.filter((node) => !isUnused(node))) {
    if (!runIds.has(server)) return `Redis server ${server} is unreachable`;
    const reported = report?.servers.find((each) => each.address === server)?.runId;
    if (reported && reported !== (runIds.get(server) ?? reported))
      return `Redis server ${server} has just restarted`;
  }
  return null;
}

/** Repeats `attempt` while it returns a string, which says what is wrong, or fails with a transient broker error. */
async function poll<T>(
  { timeoutMs, signal }: Upgrade,
  address: NodeAddress | null,
  attempt: () => Promise<T | string>,
): Promise<T> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    throwIfAborted(signal);
    const result = await attempt().catch((error: unknown) => {
      if (!(error instanceof BrokerClientError)) throw error;
      if (error.status === 503 || RETRYABLE_CODES.has(error.code)) return error.message;
      throw error;
    });
    if (typeof result !== 'string') return result;
    if (performance.now() >= deadline) {
      const prefix = address === null ? '' : `${address}: `;
      throw new AdminError('TIMEOUT', `${prefix}timed out after ${timeoutMs / 1000} s: ${result}`);
    }
    await sleep(POLL_INTERVAL_MS, signal);
  }
}

/**
 * Queries a proxy and its Redis servers directly, because the broker does not relay run IDs.
 * @throws AdminError REFUSED if a password is missing, which waiting would not supply
 */
async function fetchRunIds({ access }: Upgrade, proxy: ProxyStatus): Promise<RunIds> {
  const { relay: _, ...direct } = access.proxies;
  const runIds = new Map<NodeAddress, string | undefined>();
  const query = (address: NodeAddress, login: NodeAccess, variable: string): Promise<void> =>
    withProbe(address, login, async (probe) => {
      const info = await probe.queryFields('INFO', 'server');
      if (probe.requiresAuth)
        throw new AdminError('REFUSED', `${address} requires a password. Set ${variable}`);
      if (info !== null) runIds.set(address, info.get('run_id'));
    });
  await query(proxy.address, direct, 'UNDERMOON_CONTROL_PASSWORD');
  await Promise.all(
    proxy.nodes.map(({ address }) => query(address, access.servers, 'UNDERMOON_BACKEND_PASSWORD')),
  );
  return runIds;
}
