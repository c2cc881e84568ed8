import { BrokerClientError } from '@undermoon/broker-api/client';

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

/** The option of operations that the broker rejects if they could lose data. */
export interface ForceOption {
  /** Proceeds despite `DATA_LOSS_RISK`. Writes that a replica lacks are lost. */
  readonly force?: boolean | undefined;
}

/** Options of `drainProxy`. */
export interface DrainOptions extends ProxyOptions {
  /** How long to retry while a replica is not in sync or the broker is unavailable. Default: 0. */
  readonly waitMs?: number | undefined;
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
  /** The address of the spare that replaced it, or `null` if there is none. */
  readonly replacement: string | null;
}

/** The result of `recoverMetadata`. */
export interface RecoveryResult {
  readonly epoch: number;
  /** Proxies that did not reply. */
  readonly unreachable: readonly string[];
}

const RETRY_INTERVAL_MS = 500;
/** The broker keeps the old masters until their successors have reported, which takes about one lease. */
const TAKEOVER_WAIT_MS = 10_000;
const TAKEOVER_POLL_MS = 100;
const DATA_LOSS_CODES: ReadonlySet<string> = new Set([
  'FAILOVER_BLOCKED',
  'PROXY_NOT_SYNC',
  'ROLES_DIFFER',
]);

/**
 * Promotes the replicas of a proxy's masters, so that its host can be restarted. The proxy has only
 * replicas until `undrainProxy` is called.
 * @throws AdminError DATA_LOSS_RISK if a replica is not in sync
 */
export function drainProxy(options: DrainOptions): Promise<void> {
  return runOperation(options, ['address', 'waitMs'], async ({ broker, signal }) => {
    const address = toAddress(options.address);
    checkNonNegative('waitMs', options.waitMs);
    const deadline = performance.now() + (options.waitMs ?? 0);
    for (;;) {
      try {
        return await broker.drainProxy(address);
      } catch (error) {
        // A status below 409 means that the request itself is wrong.
        const isRetryable =
          error instanceof BrokerClientError && (error.status === null || error.status >= 409);
        if (!isRetryable || performance.now() >= deadline) rethrowRejection(error);
      }
      await sleep(RETRY_INTERVAL_MS, signal);
      throwIfAborted(signal);
    }
  });
}

/** Allows a drained proxy to have masters again. Coordinators rebalance the roles later. */
export function undrainProxy(options: ProxyOptions): Promise<void> {
  return runOperation(options, ['address'], ({ broker }) =>
    broker.undrainProxy(toAddress(options.address)),
  );
}

/**
 * Promotes the replicas of a proxy's masters. Once the new masters are serving, it takes the proxy out of service
 * and replaces it with a spare. With `node`, it only promotes the replica of that master.
 * @throws AdminError DATA_LOSS_RISK, or REFUSED if `node` is a replica
 */
export function failOverProxy(options: FailoverOptions): Promise<FailoverResult> {
  return runOperation(options, ['address', 'node', 'force'], async ({ broker, signal }) => {
    const address = toAddress(options.address);
    const isForced = options.force === true;
    if (options.node !== undefined) {
      const node = toAddress(options.node);
      // The broker accepts a replica without doing anything, because coordinators repeat their requests.
      const server = (await broker.proxy(address))?.nodes.find((each) => each.address === node);
      if (server?.role === 'replica') {
        const [peer] = server.peers;
        const hint = peer
          ? `. Its master is ${peer.nodeAddress} on proxy ${peer.proxyAddress}`
          : '';
        throw new AdminError('REFUSED', `cannot fail over ${node}: it is a replica${hint}`);
      }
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
      if (!isReplaceable || performance.now() >= deadline) {
        return { isOutOfService: false, replacement: null };
      }
      await sleep(TAKEOVER_POLL_MS, signal);
      throwIfAborted(signal);
    }
  });
}

/**
 * Restores one master per proxy after a failover.
 * @throws AdminError DATA_LOSS_RISK
 */
export function balanceMasters(options: ClusterOptions & ForceOption): Promise<void> {
  return runOperation(options, ['cluster', 'force'], ({ broker }) =>
    broker
      .balanceCluster(toClusterName(options.cluster), { isForced: options.force === true })
      .catch(rethrowRejection),
  );
}

/**
 * Rebuilds the broker's metadata from the proxies, after it was lost or restored from a backup.
 * @throws AdminError DATA_LOSS_RISK if the two conflict
 */
export function recoverMetadata(options: AdminOptions & ForceOption): Promise<RecoveryResult> {
  return runOperation(options, ['force'], async ({ broker }) => {
    const { failedAddresses } = await broker
      .recoverEpochs({ isForced: options.force === true })
      .catch(rethrowRejection);
    return { epoch: await broker.epoch(), unreachable: failedAddresses };
  });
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
