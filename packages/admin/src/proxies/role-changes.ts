import { BrokerClientError, type BrokerClient } from '@undermoon/broker-api/client';
import {
  getReplicaState,
  getSyncState,
  type NodeAddress,
  type NodeMeta,
} from '@undermoon/cluster-meta';

import { isDeepEqual } from '@undermoon/runtime/node';
import { sleep, throwIfAborted } from '../abort.ts';
import {
  checkNonNegative,
  runOperation,
  toAddress,
  toClusterName,
  type AdminOptions,
  type ClusterOptions,
  type ProxyOptions,
} from '../context.ts';
import { AdminError } from '../errors.ts';
import { fetchBackends } from '../status/collect/broker-relay.ts';

/** The option of operations that the broker rejects if they could lose data. */
export interface ForceOption {
  /** Proceeds despite `DATA_LOSS_RISK`. Writes that a replica lacks are lost. */
  readonly force?: boolean | undefined;
}

/** Options of `drainProxy`. */
export interface DrainOptions extends ProxyOptions {
  /** How long to retry while a replica is not in sync or the broker is unavailable. Default: 0. */
  readonly waitMs?: number | undefined;
  /** Called once if masters without replicas are being copied to free servers. `waitMs` does not limit that. */
  readonly onMove?: (() => void) | undefined;
}

/** Options of `failOverProxy`. */
export interface FailoverOptions extends ProxyOptions, ForceOption {
  /** The address of one Redis master of the proxy. Only its shard fails over, and the proxy stays in service. */
  readonly node?: string | undefined;
}

/** The result of `failOverProxy`. */
export interface FailoverResult {
  /** The proxy was marked as failed. Otherwise it keeps its place in the cluster, for now at least. */
  readonly isOutOfService: boolean;
  /** The spare proxy that took its place in a chunk. Always `null` outside chunks, where servers are replaced one by one. */
  readonly replacement: string | null;
}

/** The result of `recoverMetadata`. */
export interface RecoveryResult {
  readonly epoch: number;
  /** Whether any cluster's members, roles, slots or settings have changed. */
  readonly isChanged: boolean;
  /** Proxies that did not reply. */
  readonly unreachable: readonly string[];
}

/** The pause between two attempts to drain a proxy. */
export const RETRY_INTERVAL_MS = 500;
/** The broker keeps the old masters until their successors have reported, which takes about one lease. */
const TAKEOVER_WAIT_MS = 10_000;
/** Outlasts a stall of the old master, with the default timeouts. */
const SWITCHOVER_WAIT_MS = 30_000;
const DEMOTION_WAIT_MS = 10_000;
const TAKEOVER_POLL_MS = 100;
const DATA_LOSS_CODES: ReadonlySet<string> = new Set([
  'FAILOVER_BLOCKED',
  'PROXY_NOT_SYNC',
  'ROLES_DIFFER',
]);

/**
 * Promotes the replicas of a proxy's masters, so that its host can be restarted. The proxy has only
 * replicas until `undrainProxy` is called. In a cluster without replicas, its masters move to free servers.
 * Resolves once all new masters have taken over, and the old ones follow them or have had 10 s to do so.
 * @throws AdminError DATA_LOSS_RISK if a replica is not in sync, REFUSED if no server can take over, or TIMEOUT if the
 * last one has not done so after 30 s
 */
export function drainProxy(options: DrainOptions): Promise<void> {
  return runOperation(options, ['address', 'waitMs', 'onMove'], async ({ broker, signal }) => {
    const address = toAddress(options.address);
    checkNonNegative('waitMs', options.waitMs);
    const deadline = performance.now() + (options.waitMs ?? 0);
    let hasMoved = false;
    for (; ; await sleep(RETRY_INTERVAL_MS, signal)) {
      throwIfAborted(signal);
      try {
        await broker.drainProxy(address);
        // A former master still grants a lease until it has left its shard.
        if (hasMoved && (await isMovingMasters(broker, address))) continue;
        const fetchNodes = async () => (await broker.proxy(address))?.nodes ?? [];
        const nodes = await waitForTakeovers(fetchNodes, signal);
        // A switchover is reversed if the successor seems to fail.
        const master = nodes.find(({ role, slots }) => role === 'master' && slots.length > 0);
        const message = master
          ? `${master.address} is a master again, because its switchover was reversed. Run "undermoon status", and try again`
          : await describeNeededReplica(broker, nodes);
        if (message === null) break;
        if (performance.now() >= deadline)
          throw new AdminError(master ? 'REFUSED' : 'DATA_LOSS_RISK', message);
      } catch (error) {
        if (!(error instanceof BrokerClientError)) throw error;
        const isMoving =
          error.code === 'PROXY_NOT_SYNC' &&
          (await isMovingMasters(broker, address).catch(() => hasMoved));
        if (isMoving && !hasMoved) options.onMove?.();
        hasMoved ||= isMoving;
        const mayRecover =
          isRetryable(error) &&
          !(error.code === 'NO_AVAILABLE_RESOURCE' && (await hasNoReplicas(broker, address)));
        if (!isMoving && (!mayRecover || performance.now() >= deadline)) rethrowRejection(error);
      }
    }
    await waitForDemotions(broker, address, signal);
  });
}

/**
 * Says why a drained proxy should keep running, or returns `null`: it has the last replica of a shard that is in sync,
 * and another one can catch up. That happens in a rolling restart with two replicas.
 */
async function describeNeededReplica(
  broker: BrokerClient,
  nodes: readonly NodeMeta[],
): Promise<string | null> {
  const last = nodes.filter(
    ({ address, sync }) => sync?.inSync.length === 1 && sync.inSync[0]?.node === address,
  );
  if (last.length === 0) return null;
  const [{ clusters }, ...down] = await Promise.all([
    broker.topology(),
    broker.failures(),
    broker.failedProxies(),
  ]);
  for (const { master, servers, sync } of [...clusters.values()].flatMap(({ shards }) => shards)) {
    const own = last.find((node) => servers.some(({ address }) => address === node.address));
    const behind = servers.find(
      ({ address, proxy }) =>
        address !== master &&
        !down.flat().includes(proxy) &&
        getReplicaState(sync, address) === 'out-of-sync',
    );
    if (own && behind)
      return `${own.proxyAddress} is drained, but has the only replica of ${master} that is in sync. Keep it running until ${behind.address} has caught up`;
  }
  return null;
}

/**
 * Checks whether a server of a drained proxy still runs as a master. It would need a full sync if it stopped now, although
 * its shard's record may already list it as in sync.
 */
export async function isDemoting(broker: BrokerClient, address: NodeAddress): Promise<boolean> {
  const backends = await fetchBackends(broker, address);
  return backends.some(
    ({ peers, status }) => peers.length > 0 && status?.observedRole === 'master',
  );
}

/** Waits while `isDemoting`. No data depends on this wait, so it ends after 10 s without an error. */
export async function waitForDemotions(
  broker: BrokerClient,
  address: NodeAddress,
  signal: AbortSignal,
): Promise<void> {
  const deadline = performance.now() + DEMOTION_WAIT_MS;
  while (performance.now() < deadline && (await isDemoting(broker, address))) {
    await sleep(TAKEOVER_POLL_MS, signal);
    throwIfAborted(signal);
  }
}

/** Waits until the new masters in the shards of these servers have reported that they have taken over. Returns the servers. */
async function waitForTakeovers(
  fetchNodes: () => Promise<readonly NodeMeta[]>,
  signal: AbortSignal,
): Promise<readonly NodeMeta[]> {
  const deadline = performance.now() + SWITCHOVER_WAIT_MS;
  for (; ; await sleep(TAKEOVER_POLL_MS, signal)) {
    throwIfAborted(signal);
    const isLate = performance.now() >= deadline;
    try {
      const nodes = await fetchNodes();
      const pending = nodes.find(({ sync }) => getSyncState(sync) === 'promoting');
      if (pending === undefined) return nodes;
      const message = `the switchover in the shard of ${pending.address} has not finished, so its old master is still needed. Run "undermoon status" to see why`;
      if (isLate) throw new AdminError('TIMEOUT', message);
    } catch (error) {
      if (isLate || !(error instanceof BrokerClientError && isRetryable(error))) throw error;
    }
  }
}

/** Checks whether a failed request may succeed later. A status below 409 means that the request itself is wrong. */
export function isRetryable({ status }: BrokerClientError): boolean {
  return status === null || status >= 409;
}

/** Throws if the target of a failover is a replica. The broker would accept it as a repeated request, and do nothing. */
export function rejectReplica(server: NodeMeta | undefined): void {
  if (server?.role !== 'replica') return;
  const [peer] = server.peers;
  const hint = peer ? `. Its master is ${peer.nodeAddress} on proxy ${peer.proxyAddress}` : '';
  throw new AdminError('REFUSED', `cannot fail over ${server.address}: it is a replica${hint}`);
}

/** Checks whether a proxy's cluster is known to have no replicas, so that there is none to wait for. */
async function hasNoReplicas(broker: BrokerClient, address: NodeAddress): Promise<boolean> {
  const topology = await broker.topology().catch(() => null);
  const name = topology?.proxies.get(address)?.cluster ?? null;
  return name !== null && topology?.clusters.get(name)?.replicas === 0;
}

/** Checks whether a drained proxy of a cluster without replicas still has a server in a shard. */
export async function isMovingMasters(
  broker: BrokerClient,
  address: NodeAddress,
): Promise<boolean> {
  const { proxies, clusters } = await broker.topology();
  const { isDrained = false, cluster: name = null } = proxies.get(address) ?? {};
  const cluster = isDrained && name !== null ? clusters.get(name) : undefined;
  if (cluster?.replicas !== 0) return false;
  return cluster.shards.some(({ servers }) => servers.some(({ proxy }) => proxy === address));
}

/** Allows a drained or recently failed proxy to have masters again. Coordinators rebalance the roles later. */
export function undrainProxy(options: ProxyOptions): Promise<void> {
  return runOperation(options, ['address'], ({ broker }) =>
    broker.undrainProxy(toAddress(options.address)),
  );
}

/**
 * Promotes the replicas of a proxy's masters. Once the new masters are serving, it takes the proxy out of service
 * and replaces it with a spare. With `node`, it only promotes the replica of that master.
 * With `force`, each of its shards serves the best reachable copy. The proxy stays in service if that is one of its own.
 * @throws AdminError DATA_LOSS_RISK, or REFUSED if `node` is a replica without `force`
 */
export function failOverProxy(options: FailoverOptions): Promise<FailoverResult> {
  return runOperation(options, ['address', 'node', 'force'], async ({ broker, signal }) => {
    const address = toAddress(options.address);
    const isForced = options.force === true;
    if (options.node !== undefined) {
      const node = toAddress(options.node);
      if (!isForced)
        rejectReplica((await broker.proxy(address))?.nodes.find((each) => each.address === node));
      await broker.failover(address, { isForced, node }).catch(rethrowRejection);
      return { isOutOfService: false, replacement: null };
    }
    const isMarked = async (): Promise<boolean> => (await broker.failedProxies()).includes(address);
    const deadline = performance.now() + TAKEOVER_WAIT_MS;
    for (;;) {
      const replacement = await broker
        .failover(address, { isForced })
        .catch(async (error: unknown) => {
          const hasNoSpare =
            error instanceof BrokerClientError && error.code === 'NO_AVAILABLE_RESOURCE';
          return hasNoSpare && (await isMarked()) ? null : rethrowRejection(error);
        });
      if (replacement !== null) return { isOutOfService: true, replacement: replacement.address };
      if (await isMarked()) return { isOutOfService: true, replacement: null };
      const { proxies, enableOrderedProxy } = await broker.topology();
      // Free proxies, and those of an ordered cluster, are never replaced.
      const isReplaceable = !enableOrderedProxy && Boolean(proxies.get(address)?.cluster);
      // A forced call does all that it can at once.
      if (!isReplaceable || isForced || performance.now() >= deadline) {
        return { isOutOfService: false, replacement: null };
      }
      await sleep(TAKEOVER_POLL_MS, signal);
      throwIfAborted(signal);
    }
  });
}

/**
 * Moves masters back to their preferred servers after a failover. Resolves once they have taken over.
 * With `skipDamped`, a proxy that has failed recently gets none.
 * @throws AdminError DATA_LOSS_RISK, or TIMEOUT if the last one has not done so after 30 s
 */
export function balanceMasters(
  options: ClusterOptions & ForceOption & { readonly skipDamped?: boolean | undefined },
): Promise<void> {
  return runOperation(options, ['cluster', 'force', 'skipDamped'], async ({ broker, signal }) => {
    const name = toClusterName(options.cluster);
    const { force, skipDamped } = options;
    await broker
      .balanceCluster(name, { isForced: force === true, skipDamped })
      .catch(rethrowRejection);
    // A shard whose master is still displaced is failing over, which this call did not cause.
    const fetchReturned = async (): Promise<NodeMeta[]> =>
      (await broker.cluster(name))?.nodes.filter(
        ({ role, isDisplaced }) => role === 'master' && isDisplaced !== true,
      ) ?? [];
    await waitForTakeovers(fetchReturned, signal);
  });
}

/**
 * Rebuilds the broker's metadata from the proxies, after it was lost or restored from a backup.
 * @throws AdminError DATA_LOSS_RISK if the two conflict
 */
export function recoverMetadata(options: AdminOptions & ForceOption): Promise<RecoveryResult> {
  return runOperation(options, ['force'], async ({ broker }) => {
    const before = await fetchRecoverableState(broker);
    const { failedAddresses } = await broker
      .recoverEpochs({ isForced: options.force === true })
      .catch(rethrowRejection);
    const isChanged = !isDeepEqual(before, await fetchRecoverableState(broker));
    return { epoch: await broker.epoch(), isChanged, unreachable: failedAddresses };
  });
}

/** Fetches the members, roles, slots and settings of all clusters, without the epochs, which every recovery raises. */
async function fetchRecoverableState(broker: BrokerClient): Promise<unknown> {
  return [...(await broker.topology()).clusters.values()].map(({ config, shards }) => ({
    config,
    shards: shards.map(({ servers, master, slots }) => ({ servers, master, slots })),
  }));
}

/** Keeps the broker's own explanation, since these codes mean something else when scaling. */
function rethrowRejection(error: unknown): never {
  if (!(error instanceof BrokerClientError) || error.explanation === null) throw error;
  const { code, explanation, differences } = error;
  const risksDataLoss = DATA_LOSS_CODES.has(code);
  if (!risksDataLoss && code !== 'NO_AVAILABLE_RESOURCE') throw error;
  const details = differences.length === 0 ? explanation : ['', ...differences].join('\n- ');
  const advice =
    code === 'PROXY_NOT_SYNC' ? '. Try again when "undermoon status" reports no problems' : '';
  const message = `the broker rejected the request: ${code}: ${details}${advice}`;
  throw new AdminError(risksDataLoss ? 'DATA_LOSS_RISK' : 'REFUSED', message, { cause: error });
}
