import { BrokerClientError, type BrokerClient } from '@undermoon/broker-api/client';
import { TIMELINE_EVENTS_MAX } from '@undermoon/broker-api/internal';

import { unlessAborted } from '../abort.ts';
import { runOperation, toClusterName, type ClusterOptions } from '../context.ts';
import { AdminError } from '../errors.ts';
import { HealthTracker, type ClusterChange, type ClusterEvent } from './cluster-events.ts';
import type { Snapshot } from './snapshot.ts';
import { ClusterMonitor } from '../monitor/cluster-monitor.ts';
import type { MonitorView } from './view.ts';

/** Options of `watchCluster`. */
export interface WatchClusterOptions extends ClusterOptions {
  /** Ends the watch. */
  readonly signal: AbortSignal;
  /** Called for each change of the cluster. */
  readonly onEvent: (event: ClusterEvent) => void;
  /** Called with the result of the latest poll, or with `null` if the broker could not be queried. */
  readonly onSnapshot?: ((snapshot: Snapshot | null) => void) | undefined;
}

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

/** Monitors a cluster, and reports the changes of its health, masters and members. Resolves when the signal is aborted. */
export async function watchCluster(options: WatchClusterOptions): Promise<void> {
  const { signal, onEvent, onSnapshot } = options;
  if (signal.aborted) return;
  await runOperation(options, ['cluster', 'onEvent', 'onSnapshot'], async (context) => {
    const cluster = toClusterName(options.cluster);
    const health = new HealthTracker(cluster);
    const readChanges = followTimeline(context.broker, cluster);
    let isBrokerDown = false;
    const report = async (view: MonitorView): Promise<void> => {
      const { brokerError: reason } = view;
      // The timeline is read after the view, so that it has the causes of what the view shows.
      const changes = reason === null ? await tryReading(readChanges, signal) : [];
      if (signal.aborted) return;
      if (isBrokerDown !== (reason !== null))
        onEvent(
          reason === null ? { event: 'broker-reachable' } : { event: 'broker-unreachable', reason },
        );
      isBrokerDown = reason !== null;
      onSnapshot?.(isBrokerDown ? null : view.snapshot);
      for (const event of [...changes, ...health.update(view, view.time)]) onEvent(event);
    };
    // Find the end of the timeline now, because the first view can take a second.
    await tryReading(readChanges, signal);
    let reported = Promise.resolve();
    let latest: MonitorView | null = null;
    const monitor = new ClusterMonitor(context.broker, context.access, {
      onUpdate: (view) => {
        latest = view;
        // Skip views that were replaced while a slow broker held up a report, so that the reports do not fall behind.
        reported = reported.then(() => (view === latest ? report(view) : undefined));
        reported.catch(() => monitor.close());
      },
    });
    await monitor.run(signal);
    await reported;
  });
}

/** Returns a function that reads the changes since its last successful call. */
function followTimeline(broker: BrokerClient, cluster: string): () => Promise<ClusterChange[]> {
  let cursor: string | null = null;
  return async () => {
    const page = await broker.events({ cluster, cursor, limit: TIMELINE_EVENTS_MAX });
    // Without a usable cursor, the page has past events.
    const events = page.isReset || cursor === null ? [] : page.events;
    cursor = page.cursor;
    return events.flatMap(({ kind, proxy, message }) => {
      const event = CHANGES.find((each) => each === kind);
      return event === undefined ? [] : { event, cluster, proxy, message };
    });
  };
}

/** Returns no changes if the broker cannot be queried. The monitor reports that, and the next read catches up. */
async function tryReading(
  read: () => Promise<ClusterChange[]>,
  signal: AbortSignal,
): Promise<ClusterChange[]> {
  try {
    return await unlessAborted(signal, 'aborted', read);
  } catch (error) {
    if (error instanceof BrokerClientError || error instanceof AdminError) return [];
    throw error;
  }
}
