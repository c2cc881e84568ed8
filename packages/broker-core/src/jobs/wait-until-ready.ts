import { sleep, type Clock } from '@undermoon/runtime';
import { findReadinessBlocker } from '../core/operations/readiness.ts';
import type { ApplyContext } from '../core/state/command.ts';
import { BrokerError, validator } from '../errors.ts';
import { collectStatuses } from '../proxies/fetch-status.ts';
import { mapInBatches } from '../proxies/proxy-command.ts';
import type { ProxyGateway } from '../proxies/proxy-gateway.ts';
import type { StoreRunner } from '../store/store-runner.ts';

/** Options of `Broker.waitUntilReady`. */
export interface ReadyOptions {
  /** How long to keep checking, in milliseconds. A check that has begun is completed, so 0 checks once. Default: 60,000. */
  readonly timeoutMs?: number | undefined;
}

interface ReadyContext {
  readonly clock: Clock;
  readonly proxyGateway: ProxyGateway;
  /** Throws NOT_RUNNING before startup and after `close`. */
  readonly getRunning: () => { readonly runner: StoreRunner; applyContext(): ApplyContext };
}

const OPTIONS = { timeoutMs: { type: 'int', default: 60_000, doc: '' } } as const;
const INTERVAL_MS = 200;

/** Implements `Broker.waitUntilReady` by polling the cluster's proxies. */
export async function waitUntilReady(
  name: string,
  options: ReadyOptions,
  context: ReadyContext,
): Promise<void> {
  if (typeof name !== 'string') throw new BrokerError('INVALID_OPTION', 'cluster: expected a name');
  const { timeoutMs } = validator.resolve(OPTIONS, options, {});
  const { clock } = context;
  const deadline = clock.monotonicMs() + timeoutMs;
  for (; ; await sleep(clock, INTERVAL_MS)) {
    const blocker = await fetchBlocker(name, context);
    if (blocker === null) return;
    if (clock.monotonicMs() < deadline) continue;
    const message = `cluster ${name} is not ready after ${timeoutMs} ms: ${blocker}`;
    throw new BrokerError('NOT_READY', message);
  }
}

async function fetchBlocker(
  name: string,
  { proxyGateway, getRunning }: ReadyContext,
): Promise<string | null> {
  const running = getRunning();
  const getCluster = () => {
    const cluster = [...running.runner.state.clusters.values()].find((each) => each.name === name);
    if (cluster !== undefined) return cluster;
    throw new BrokerError('CLUSTER_NOT_FOUND', `cluster ${name} does not exist`);
  };
  const { failedProxies } = running.runner.state;
  const proxies = getCluster().proxies.filter((proxy) => !failedProxies.has(proxy));
  // Fetch the epochs first, so that each status reflects at least that metadata.
  const epochs = await mapInBatches(
    proxies,
    async (proxy) => [proxy, await proxyGateway.fetchEpoch(proxy)] as const,
  );
  const statuses = await collectStatuses(proxies, proxyGateway.fetchStatus);
  const observation = { epochs: Object.fromEntries(epochs), statuses };
  // If the cluster has changed meanwhile, these epochs are too low for it.
  return findReadinessBlocker(
    running.runner.state,
    getCluster(),
    observation,
    running.applyContext(),
  );
}
