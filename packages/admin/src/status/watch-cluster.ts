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
/** A healthy cluster is idle after this many polls without a change. */
const IDLE_AFTER_POLLS = 6;
const IDLE_INTERVAL_MS = 5000;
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

/**
 * Polls a cluster twice a second and reports what changed. While it is healthy and its number of keys is constant, it is
 * polled every five seconds, and as soon as its metadata changes or a process disconnects. Resolves when the signal is aborted.
 */
export async function watchCluster(options: WatchClusterOptions): Promise<void> {
  const { signal, onEvent, onSnapshot } = options;
  if (signal.aborted) return;
  await runOperation(options, ['cluster', 'onEvent', 'onSnapshot'], async (context) => {
    const cluster = toClusterName(options.cluster);
    const idle = new IdleWait(context.broker);
    const onDown = (): void => idle.reset();
    const { tls, proxies, servers } = context.access;
    const access = { tls, proxies: { ...proxies, onDown }, servers: { ...servers, onDown } };
    const inspector = new Inspector(context.broker, access);
    signal.addEventListener('abort', onDown);
    const health = new HealthTracker(cluster);
    const readChanges = followTimeline(context.broker, cluster);
    // The timeline is read last, so that it has the causes of what the snapshot shows.
    const read = async () => [await inspector.snapshot(), await readChanges()] as const;
    let isBrokerDown = false;
    try {
      // Find the end of the timeline now, because the first snapshot can take a second. The loop reports a failure.
      await poll(readChanges, signal);
      for (; !signal.aborted; await sleep(POLL_INTERVAL_MS, signal)) {
        await idle.wait();
        const result = await poll(read, signal);
        if (signal.aborted) return;
        if (result instanceof Error) {
          if (!isBrokerDown) onEvent({ event: 'broker-unreachable', reason: result.message });
          isBrokerDown = true;
          idle.reset();
          onSnapshot?.(null);
          continue;
        }
        if (isBrokerDown) onEvent({ event: 'broker-reachable' });
        isBrokerDown = false;
        const [snapshot, changes] = result;
        onSnapshot?.(snapshot);
        for (const event of [...changes, ...health.update(snapshot, Date.now())]) onEvent(event);
        idle.record(snapshot, health.isHealthy);
      }
    } finally {
      signal.removeEventListener('abort', onDown);
      inspector.close();
    }
  });
}

/** Delays the polls of an idle cluster. */
class IdleWait {
  readonly #broker: BrokerClient;
  #cursor: Parameters<BrokerClient['watch']>[0] = null;
  #waiting: AbortController | null = null;
  #summary = '';
  #unchangedCount = 0;

  constructor(broker: BrokerClient) {
    this.#broker = broker;
  }

  record(snapshot: Snapshot, isHealthy: boolean): void {
    const nodes = snapshot.proxies.flatMap((proxy) => proxy.nodes);
    const summary = [snapshot.epoch, ...nodes.map(({ keyCount }) => keyCount)].join();
    const isUnchanged = isHealthy && summary === this.#summary;
    this.#unchangedCount = isUnchanged ? this.#unchangedCount + 1 : 0;
    this.#summary = summary;
  }

  /** Ends the wait and the idleness. */
  reset(): void {
    this.#unchangedCount = 0;
    this.#waiting?.abort();
  }

  /** Resolves at once unless the cluster is idle. */
  async wait(): Promise<void> {
    if (this.#unchangedCount < IDLE_AFTER_POLLS) return;
    this.#waiting = new AbortController();
    const { signal } = this.#waiting;
    const options = { waitMs: IDLE_INTERVAL_MS - POLL_INTERVAL_MS, signal };
    // The next poll reports an outage. A broker of undermoon 0.6 cannot be watched.
    const changes = await poll(() => this.#broker.watch(this.#cursor, options), signal);
    this.#waiting = null;
    if (!(changes instanceof Error))
      this.#cursor = { epoch: changes.epoch, stream: changes.stream };
  }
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
