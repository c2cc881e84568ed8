import {
  BrokerClientError,
  type BrokerClient,
  type StopBlocker,
} from '@undermoon/broker-api/client';
import { isRetryable, isRouteMissing, pollBroker } from '@undermoon/broker-api/internal';
import {
  getSyncState,
  isShardMaster,
  type NodeAddress,
  type NodeMeta,
} from '@undermoon/cluster-meta';

import { isDeepEqual } from '@undermoon/runtime/node';
import { sleep, throwIfAborted } from '../abort.ts';
import { rethrowUnconfirmed } from '../clusters/wait-for-proxies.ts';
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
import { findKeptServers } from './kept-servers.ts';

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
const RETRY_INTERVAL_MS = 500;
/** The broker keeps the old masters until their successors have reported, which takes about one lease. */
const TAKEOVER_WAIT_MS = 10_000;
/** Outlasts a stall of the old master, with the default timeouts. */
const SWITCHOVER_WAIT_MS = 30_000;
const DEMOTION_WAIT_MS = 10_000;
const TAKEOVER_POLL_MS = 100;
const STILL_IN_SERVICE: FailoverResult = { isOutOfService: false, replacement: null };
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
    await requireDrainRoutes(broker, address);
    let hasMoved = false;
    let isStored = false;
    for (; ; await sleep(RETRY_INTERVAL_MS, signal)) {
      throwIfAborted(signal);
      try {
        await broker.drainProxy(address);
        isStored = true;
        const blocker = await waitForHandover(broker, address, signal);
        if (blocker === null) return;
        const { reason, message } = blocker;
        if (reason === 'taking-over' && !hasMoved) throw new AdminError('TIMEOUT', message);
        if (reason !== 'taking-over' && performance.now() >= deadline)
          throw new AdminError(reason === 'last-replica' ? 'DATA_LOSS_RISK' : 'REFUSED', message);
      } catch (error) {
        if (!(error instanceof BrokerClientError)) throw error;
        const isMoving: boolean =
          error.code === 'PROXY_NOT_SYNC' && (hasMoved || (await hasNoReplicas(broker, address)));
        if (isMoving && !hasMoved) options.onMove?.();
        hasMoved ||= isMoving;
        const mayRecover =
          isRetryable(error) &&
          !(error.code === 'NO_AVAILABLE_RESOURCE' && (await hasNoReplicas(broker, address)));
        if (!isMoving && (!mayRecover || performance.now() >= deadline))
          rethrowRejection(error, isStored);
      }
    }
  });
}

/** Fails before the drain if the leading broker could not say when it has finished. The drain reports other errors. */
async function requireDrainRoutes(broker: BrokerClient, address: NodeAddress): Promise<void> {
  await broker.call('stopBlocker', { params: { address } }).catch((error: unknown) => {
    if (!(error instanceof BrokerClientError && isRouteMissing(error.code))) return;
    const message = `cannot drain ${address}: a broker runs an earlier release than this program. Upgrade every broker first`;
    throw new AdminError('REFUSED', message, { cause: error });
  });
}

/**
 * Waits up to 30 s for the successors of a drained proxy's masters to take over, and returns what still keeps its host
 * from stopping. No data depends on a demotion, so that counts for only 10 s. Rejected writes are what
 * `replicated_strict` asks for, and no wait would prevent them.
 */
export async function waitForHandover(
  broker: BrokerClient,
  address: NodeAddress,
  signal: AbortSignal,
): Promise<StopBlocker | null> {
  const fetchBlocker = async (): Promise<StopBlocker | null> => {
    throwIfAborted(signal);
    return (await broker.call('stopBlocker', { params: { address } })).blocker;
  };
  const waitWhile = (reason: StopBlocker['reason'], timeoutMs: number) =>
    pollBroker(fetchBlocker, timeoutMs, (blocker) => blocker?.reason === reason);
  const first = await waitWhile('taking-over', SWITCHOVER_WAIT_MS);
  const last = first?.reason === 'demoting' ? await waitWhile('demoting', DEMOTION_WAIT_MS) : first;
  return last?.reason === 'demoting' || last?.reason === 'blocks-writes' ? null : last;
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

/** Allows a drained or recently failed proxy to have masters again. Coordinators rebalance the roles later. */
export function undrainProxy(options: ProxyOptions): Promise<void> {
  return runOperation(options, ['address'], ({ broker }) =>
    broker.undrainProxy(toAddress(options.address)),
  );
}

/**
 * Promotes the replicas of a proxy's masters. Once the new masters are serving, it takes the proxy out of service
 * and replaces it with a spare. A healthy proxy keeps its replicas instead, unless it is in a chunk and there is a spare.
 * With `node`, it only promotes the replica of that master. Unless the proxy is reported as down, the new masters stay
 * until `balanceMasters` or `undrainProxy` is called.
 * With `force`, each of its shards serves the best reachable copy. The proxy stays in service if that is one of its own.
 * @throws AdminError DATA_LOSS_RISK, REFUSED if `node` is a replica without `force`, or TIMEOUT if a healthy master's
 * successor has not taken over after 30 s
 */
export function failOverProxy(options: FailoverOptions): Promise<FailoverResult> {
  return runOperation(options, ['address', 'node', 'force'], async ({ broker, signal }) => {
    const address = toAddress(options.address);
    const isForced = options.force === true;
    const node = options.node === undefined ? null : toAddress(options.node);
    if (node !== null && isForced) {
      await broker.failover(address, { isForced, node }).catch(rethrowRejection);
      return STILL_IN_SERVICE;
    }
    if (node !== null) {
      rejectReplica((await broker.proxy(address))?.nodes.find((each) => each.address === node));
      await demoteServers(broker, address, [node], signal);
      return STILL_IN_SERVICE;
    }
    const kept = isForced ? null : await findKeptServers(broker, address);
    if (kept !== null) {
      await demoteServers(broker, address, kept, signal);
      return STILL_IN_SERVICE;
    }
    const isMarked = async (): Promise<boolean> => (await broker.failedProxies()).includes(address);
    const deadline = performance.now() + TAKEOVER_WAIT_MS;
    for (let isStored = false; ; isStored = true) {
      const replacement = await broker
        .failover(address, { isForced })
        .catch(async (error: unknown) => {
          const hasNoSpare =
            error instanceof BrokerClientError && error.code === 'NO_AVAILABLE_RESOURCE';
          return hasNoSpare && (await isMarked()) ? null : rethrowRejection(error, isStored);
        });
      if (replacement !== null) return { isOutOfService: true, replacement: replacement.address };
      if (await isMarked().catch(rethrowUnconfirmed))
        return { isOutOfService: true, replacement: null };
      const { proxies, enableOrderedProxy } = await broker.topology().catch(rethrowUnconfirmed);
      // Free proxies, and those of an ordered cluster, are never replaced.
      const isReplaceable = !enableOrderedProxy && Boolean(proxies.get(address)?.cluster);
      // A forced call does all that it can at once.
      if (!isReplaceable || isForced || performance.now() >= deadline) return STILL_IN_SERVICE;
      await sleep(TAKEOVER_POLL_MS, signal);
      throwIfAborted(signal);
    }
  });
}

/** Makes servers of a proxy replicas, one at a time, and waits until their successors have taken over. */
async function demoteServers(
  broker: BrokerClient,
  address: NodeAddress,
  servers: readonly NodeAddress[],
  signal: AbortSignal,
): Promise<void> {
  for (const [index, node] of servers.entries()) {
    await broker
      .failover(address, { node })
      .catch((error: unknown) => rethrowRejection(error, index > 0));
    const fetchServer = async (): Promise<NodeMeta | undefined> => {
      throwIfAborted(signal);
      return (await broker.proxy(address))?.nodes.find((each) => each.address === node);
    };
    const isPending = (server: NodeMeta | undefined): boolean =>
      getSyncState(server?.sync) === 'promoting';
    const server = await pollBroker(fetchServer, SWITCHOVER_WAIT_MS, isPending).catch(
      rethrowUnconfirmed,
    );
    if (isPending(server) || (server !== undefined && isShardMaster(server))) {
      const message = `the failover of ${node} has not finished, or was reversed. Run "undermoon status" to see why`;
      throw new AdminError('TIMEOUT', message);
    }
  }
}

/**
 * Moves masters back to their preferred servers after a failover. Resolves once they have taken over.
 * With `skipDamped`, a proxy that has failed recently gets none, and the masters that a requested failover has chosen stay.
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
    const findPending = async (): Promise<NodeMeta | undefined> => {
      throwIfAborted(signal);
      return (await broker.cluster(name))?.nodes.find(
        ({ role, isDisplaced, sync }) =>
          role === 'master' && isDisplaced !== true && getSyncState(sync) === 'promoting',
      );
    };
    const pending = await pollBroker(findPending, SWITCHOVER_WAIT_MS, Boolean).catch(
      rethrowUnconfirmed,
    );
    if (pending === undefined) return;
    const message = `the switchover to ${pending.address} has not finished. Run "undermoon status" to see why`;
    throw new AdminError('TIMEOUT', message);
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

/**
 * Keeps the broker's own explanation, since these codes mean something else when scaling.
 * @param isStored An earlier request of the operation has succeeded.
 */
function rethrowRejection(error: unknown, isStored = false): never {
  if (isStored && error instanceof BrokerClientError && !error.explanation)
    rethrowUnconfirmed(error);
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
