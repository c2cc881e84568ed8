import {
  BrokerClientError,
  TIMELINE_EVENTS_MAX,
  type BrokerClient,
} from '@undermoon/broker-api/client';

import { sleep, unlessAborted } from '../abort.ts';
import { runOperation, toClusterName, type ClusterOptions } from '../context.ts';
import { AdminError } from '../errors.ts';
import { HealthTracker, type ClusterChange, type ClusterEvent } from './cluster-events.ts';
import { Inspector } from './inspector.ts';
import { orElse } from './metadata.ts';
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
const CHANGES: readonly ClusterChange['event'][] = [
  'cluster-created',
  'cluster-deleted',
  'cluster-balanced',
  'failover',
  'proxy-drained',
  'proxy-replaced',
  'server-added',
  'server-removed',
  'shard-added',
  'shard-removed',
];

/** Polls a cluster twice a second and reports what changed. Resolves when the signal is aborted. */
export async function watchCluster(options: WatchClusterOptions): Promise<void> {
  const { signal, onEvent, onSnapshot } = options;
  if (signal.aborted) return;
  await runOperation(options, ['cluster', 'onEvent', 'onSnapshot'], async (context) => {
    const cluster = toClusterName(options.cluster);
    const inspector = new Inspector(context.broker, context.access);
    const health = new HealthTracker(cluster);
    const readChanges = followTimeline(context.broker, cluster);
    // The timeline is read last, so that it has the causes of what the snapshot shows.
    const read = async () => [await inspector.snapshot(), await readChanges()] as const;
    let isBrokerDown = false;
    try {
      // Find the end of the timeline now, because the first snapshot can take a second. The loop reports a failure.
      await poll(readChanges, signal);
      for (; !signal.aborted; await sleep(POLL_INTERVAL_MS, signal)) {
        const result = await poll(read, signal);
        if (signal.aborted) return;
        if (result instanceof Error) {
          if (!isBrokerDown) onEvent({ event: 'broker-unreachable', reason: result.message });
          isBrokerDown = true;
          onSnapshot?.(null);
          continue;
        }
        if (isBrokerDown) onEvent({ event: 'broker-reachable' });
        isBrokerDown = false;
        const [snapshot, changes] = result;
        onSnapshot?.(snapshot);
        for (const event of [...changes, ...health.update(snapshot, Date.now())]) onEvent(event);
      }
    } finally {
      inspector.close();
    }
  });
}

/** Returns a function that reads the changes since its last successful call. A broker of undermoon 0.6 reports none. */
function followTimeline(broker: BrokerClient, cluster: string): () => Promise<ClusterChange[]> {
  let cursor: string | null = null;
  return async () => {
    const page = await orElse(null, broker.events({ cluster, cursor, limit: TIMELINE_EVENTS_MAX }));
    // Without a usable cursor, the page has past events.
    const events = page === null || page.isReset || cursor === null ? [] : page.events;
    cursor = page?.cursor ?? null;
    return events.flatMap(({ kind, proxy, message }) => {
      const event = CHANGES.find((each) => each === kind);
      return event === undefined ? [] : { event, cluster, proxy, message };
    });
  };
}

async function poll<T>(read: () => Promise<T>, signal: AbortSignal): Promise<T | Error> {
  try {
    return await unlessAborted(signal, 'aborted', read);
  } catch (error) {
    if (error instanceof BrokerClientError || error instanceof AdminError) return error;
    throw error;
  }
}
