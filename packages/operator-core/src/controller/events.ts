import { type BrokerClient, BrokerClientError } from '@undermoon/broker-api/client';
import { TIMELINE_EVENTS_MAX } from '@undermoon/broker-api/internal';
import { KINDS, type KubernetesClient, KubernetesError } from '@undermoon/kubernetes-client';
import { formatTime, type Logger } from '@undermoon/runtime';
import { buildObject } from '../core/names.ts';
import type { ObservedState } from '../core/plan/observed-state.ts';
import { UNDERMOON, type Undermoon } from '../core/resource.ts';
import { FIELD_MANAGER } from './object-sync.ts';

/** How long Kubernetes keeps an Event by default. An older failover may have had its Event already. */
const EVENT_TTL_MS = 3_600_000;

/**
 * Records an Event, which `kubectl describe` shows, unless the resource already has one with this `id`. `time` is in Unix
 * milliseconds.
 */
export async function recordEvent(
  kubernetes: KubernetesClient,
  { name, namespace, uid }: Undermoon,
  event: { id: string; time: number; reason: string; message: string },
): Promise<void> {
  const { id, time, reason, message } = event;
  const fields = {
    involvedObject: {
      apiVersion: UNDERMOON.apiVersion,
      kind: UNDERMOON.kind,
      name,
      namespace,
      uid,
    },
    type: ['Degraded', 'Failover'].includes(reason) ? 'Warning' : 'Normal',
    reason,
    message,
    source: { component: FIELD_MANAGER },
    firstTimestamp: formatTime(time, 'seconds'),
    lastTimestamp: formatTime(time, 'seconds'),
    count: 1,
  };
  const object = buildObject('v1', 'Event', { name: `${name}.${id}`, namespace }, fields);
  await kubernetes.create(KINDS.event, object).catch((error: unknown) => {
    if (!(error instanceof KubernetesError) || error.status !== 409) throw error;
  });
}

/**
 * Copies the failovers in the broker's timeline to Events. Each is named after its ID in the timeline, so a new leader
 * adds those that happened while there was none, and repeats no other.
 */
export class FailoverEvents {
  #cursor = '0';

  /** A failed request is logged, and left to the next pass: nothing else depends on it. */
  async run(
    kubernetes: KubernetesClient,
    broker: BrokerClient,
    { resource, now }: ObservedState,
    logger: Logger,
  ): Promise<void> {
    const query = { cursor: this.#cursor, since: now - EVENT_TTL_MS, limit: TIMELINE_EVENTS_MAX };
    try {
      const { events, cursor } = await broker.events(query);
      for (const { id, time, shard, message } of events.filter(({ kind }) => kind === 'failover')) {
        const event = { time, reason: 'Failover', message: `Shard ${shard}: ${message}` };
        await recordEvent(kubernetes, resource, { ...event, id: `failover-${id}` });
      }
      this.#cursor = cursor;
    } catch (error) {
      if (!(error instanceof BrokerClientError || error instanceof KubernetesError)) throw error;
      logger.warn({ reason: error.message }, 'failed to record failovers as events');
    }
  }
}
