import { z } from 'zod';
import { clusterNameSchema, countSchema, countTextSchema } from './primitives.ts';
import { orNull } from './wire-names.ts';

/** The kinds of events that this version records. */
export const TIMELINE_EVENT_KINDS = [
  'failover',
  'failover-blocked',
  'failover-unblocked',
  'master-restarted',
  'replica-lagging',
  'replica-out-of-sync',
  'replica-in-sync',
  'proxy-added',
  'proxy-removed',
  'proxy-updated',
  'proxy-down',
  'proxy-up',
  'proxy-failed',
  'proxy-recovered',
  'proxy-replaced',
  'spare-missing',
  'proxy-drained',
  'proxy-undrained',
  'cluster-created',
  'cluster-deleted',
  'cluster-balanced',
  'config-changed',
  'user-set',
  'user-deleted',
  'nodes-added',
  'nodes-removed',
  'migration-started',
  'migration-paused',
  'migration-resumed',
  'migration-cancelled',
  'migration-finished',
  'roles-adopted',
  'epoch-set',
  'metadata-restored',
  'token-created',
  'token-revoked',
] as const;

/** The kind of a timeline event. */
export type TimelineEventKind = (typeof TIMELINE_EVENT_KINDS)[number];

/** With `warning`, something failed or redundancy is reduced. With `critical`, data is unavailable or may be lost. */
export type TimelineSeverity = 'info' | 'warning' | 'critical';

/** Something that happened to a cluster, a proxy or the broker's metadata. It never contains secrets. */
export interface TimelineEvent {
  /** Increases with each event. IDs are not consecutive. */
  readonly id: number;
  /** Unix milliseconds, by the clock of the broker that recorded the event. */
  readonly time: number;
  /** A later version of the broker may send kinds that this one does not know. */
  readonly kind: TimelineEventKind | (string & {});
  readonly severity: TimelineSeverity;
  /** One sentence that describes the event, including its cluster and proxy but not its actor. */
  readonly message: string;
  /** It becomes `null` when the cluster has been deleted and another one takes its name. */
  readonly cluster: string | null;
  /** The `host:port` of the proxy that the event is about. */
  readonly proxy: string | null;
  /**
   * The caller, as in the audit log: `token:<name>`, `user:<name>`, `bootstrap`, `application` or `anonymous`. It is
   * `proxy:<address>` for an ACL command sent to a proxy, and `null` if the system acted on its own, as in an automatic
   * failover.
   */
  readonly actor: string | null;
  /** The global epoch after the change. */
  readonly epoch: number;
  /** For a failover to a lagging replica, the writes that may have been lost, in words. */
  readonly loss?: string | undefined;
}

/** Response of `GET /events`. */
export interface TimelinePage {
  /** Oldest first. */
  readonly events: readonly TimelineEvent[];
  /** Pass this opaque value as `cursor` to get the events that follow. */
  readonly cursor: string;
  /**
   * True if the cursor in the request is unusable, for example because it came from a broker whose clock was ahead.
   * The page is then the same as without a cursor. Cursors stay valid across restarts, leader changes and restores.
   */
  readonly isReset: boolean;
}

/** Selects events from the timeline. */
export interface TimelineQuery {
  /** Returns the oldest events after this cursor. Without one, the newest events are returned at once. */
  readonly cursor?: string | null | undefined;
  /** Returns only the events of this cluster. */
  readonly cluster?: string | null | undefined;
  /** Returns only events at or after this time, in Unix milliseconds. */
  readonly since?: number | null | undefined;
  /** Maximum number of events, from 1 to `TIMELINE_EVENTS_MAX`. Defaults to 100. */
  readonly limit?: number | null | undefined;
  /** With a cursor, how long to wait for a matching event (long polling). Defaults to 0. */
  readonly waitMs?: number | null | undefined;
}

/** Maximum number of events in the timeline, and so in a page. */
export const TIMELINE_EVENTS_MAX = 1000;

/** Parses one event. */
export const timelineEventSchema: z.ZodType<TimelineEvent> = z.object({
  id: countSchema,
  time: countSchema.meta({ description: 'Unix milliseconds.' }),
  kind: z.string().meta({ examples: [...TIMELINE_EVENT_KINDS] }),
  severity: z.enum(['info', 'warning', 'critical']),
  message: z.string(),
  cluster: z.nullable(z.string()),
  proxy: z.nullable(z.string()),
  actor: z.nullable(z.string()),
  epoch: countSchema,
  loss: z.string().optional(),
});

/** Parses the response of `GET /events`. */
export const timelinePageSchema: z.ZodType<TimelinePage> = z
  .object({
    events: z.array(timelineEventSchema).meta({ description: 'Oldest first.' }),
    cursor: z.string().meta({ description: 'Selects the events that follow this page.' }),
    reset: z.boolean().meta({ description: 'The given cursor was unusable and has been ignored.' }),
  })
  .transform(({ reset: isReset, ...page }) => ({ ...page, isReset }));

/** Parses the query parameters of `GET /events`. */
export const timelineQuerySchema: z.ZodType<TimelineQuery> = z
  .object({
    cursor: orNull(z.string().min(1).max(64)),
    cluster: orNull(clusterNameSchema),
    since: orNull(countTextSchema),
    limit: orNull(
      countTextSchema.refine(
        (limit) => limit >= 1 && limit <= TIMELINE_EVENTS_MAX,
        `expected 1 to ${TIMELINE_EVENTS_MAX}`,
      ),
    ),
    wait_ms: orNull(countTextSchema),
  })
  .transform(({ wait_ms: waitMs, ...query }) => ({ ...query, waitMs }));

/** Converts a `TimelinePage` to its JSON form. */
export function timelinePageToJson({ isReset: reset, ...page }: TimelinePage): unknown {
  return { ...page, reset };
}
