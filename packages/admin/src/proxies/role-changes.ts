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

/** The result of `recoverMetadata`. */
export interface RecoveryResult {
  readonly epoch: number;
  /** Proxies that did not reply. */
  readonly unreachable: readonly string[];
}

const RETRY_INTERVAL_MS = 500;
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
 * Takes a failed proxy out of service and promotes its partner's replicas.
 * @returns The address of the spare proxy that replaces it, or `null` if there is none.
 * @throws AdminError DATA_LOSS_RISK
 */
export function failOverProxy(options: ProxyOptions & ForceOption): Promise<string | null> {
  return runOperation(options, ['address', 'force'], async ({ broker }) => {
    const address = toAddress(options.address);
    try {
      return (
        (await broker.failover(address, { isForced: options.force === true }))?.address ?? null
      );
    } catch (error) {
      // The partner is promoted even if no spare proxy is available.
      const hasNoSpare =
        error instanceof BrokerClientError && error.code === 'NO_AVAILABLE_RESOURCE';
      if (hasNoSpare && (await broker.failedProxies()).includes(address)) return null;
      return rethrowRejection(error);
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
  const message = `the broker rejected the request: ${code}: ${details}`;
  throw new AdminError(risksDataLoss ? 'DATA_LOSS_RISK' : 'REFUSED', message, { cause: error });
}
