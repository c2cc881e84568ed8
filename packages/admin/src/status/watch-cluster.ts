import { BrokerClientError } from '@undermoon/broker-api/client';

import { sleep, unlessAborted } from '../abort.ts';
import { runOperation, toClusterName, type ClusterOptions } from '../context.ts';
import { AdminError } from '../errors.ts';
import { diffMetadata, HealthTracker, type ClusterEvent } from './cluster-events.ts';
import { Inspector } from './inspector.ts';
import type { Snapshot } from './snapshot.ts';

/** Options of `watchCluster`. */
export interface WatchClusterOptions extends ClusterOptions {
  /** Ends the watch. */
  readonly signal: AbortSignal;
  /** Called for each change of the cluster. */
  readonly onEvent: (event: ClusterEvent) => void;
  /** Called after every poll, with `null` if the broker could not be queried. */
  readonly onSnapshot?: ((snapshot: Snapshot | null) => void) | undefined;
}

const POLL_INTERVAL_MS = 500;

/** Polls a cluster twice a second and reports what changed. Resolves when the signal is aborted. */
export async function watchCluster(options: WatchClusterOptions): Promise<void> {
  const { signal, onEvent, onSnapshot } = options;
  if (signal.aborted) return;
  await runOperation(options, ['cluster', 'onEvent', 'onSnapshot'], async (context) => {
    const cluster = toClusterName(options.cluster);
    const inspector = new Inspector(context.broker, context.access);
    const health = new HealthTracker(cluster);
    let previous: Snapshot | null = null;
    let isBrokerDown = false;
    try {
      for (; !signal.aborted; await sleep(POLL_INTERVAL_MS, signal)) {
        const result = await poll(inspector, signal);
        if (signal.aborted) return;
        if (result instanceof Error) {
          if (!isBrokerDown) onEvent({ event: 'broker-unreachable', reason: result.message });
          isBrokerDown = true;
          onSnapshot?.(null);
          continue;
        }
        if (isBrokerDown) onEvent({ event: 'broker-reachable' });
        isBrokerDown = false;
        onSnapshot?.(result);
        const changes = previous === null ? [] : diffMetadata(previous, result, cluster);
        for (const event of [...changes, ...health.update(result, Date.now())]) onEvent(event);
        previous = result;
      }
    } finally {
      inspector.close();
    }
  });
}

async function poll(inspector: Inspector, signal: AbortSignal): Promise<Snapshot | Error> {
  try {
    return await unlessAborted(signal, 'aborted', () => inspector.snapshot());
  } catch (error) {
    if (error instanceof BrokerClientError || error instanceof AdminError) return error;
    throw error;
  }
}
