import * as z from 'zod';
import { listOf, listOfValid, orNull, typed } from '../payloads/codecs.ts';
import {
  clusterNameSchema,
  countSchema,
  countTextSchema,
  limitUpTo,
} from '../payloads/primitives.ts';
import { storedObject, wireObject, type RequestValue } from '../payloads/wire-object.ts';
import { defineRoutes } from './route.ts';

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
  'proxy-unusable',
  'proxy-evacuated',
  'proxy-usable',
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
  'cluster-converted',
  'shape-requested',
  'shape-replanned',
  'shape-cancelled',
  'shape-reached',
  'shard-added',
  'shard-removed',
  'shard-recreated',
  'server-added',
  'server-removed',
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
  'problem-started',
  'problem-changed',
  'problem-ended',
  'outage',
  'commands-failed',
  'direct-change',
] as const;

/** The kind of a timeline event. */
export type TimelineEventKind = (typeof TIMELINE_EVENT_KINDS)[number];

/** Maximum number of events in the timeline, and so in a page. */
export const TIMELINE_EVENTS_MAX = 1000;

/** Half the range of a `Date`, so that readers can also format the sum of a time and a duration. */
const MILLISECONDS_MAX = 4.32e15;
const millisecondsSchema = countSchema.refine((ms) => ms <= MILLISECONDS_MAX, 'out of range');

const timelineProblemSchema = storedObject({
  code: z.string(),
  subject: z.string(),
  /** Unix milliseconds. */
  startedAt: millisecondsSchema.describe('Unix milliseconds.'),
  /** `null` for `problem-started`. */
  durationMs: millisecondsSchema.nullable(),
  /** The proxy that `subject` is or belongs to. */
  proxy: z.string().optional(),
  /** The hosts at fault, if they are known. */
  hosts: listOf<string>(z.string()).optional(),
  /** The IDs of the affected shards, if they are known. */
  shards: listOf<number>(countSchema).optional(),
  /** Present if probes found that clients cannot use `shards`: what fails. */
  access: z.enum(['all', 'reads', 'writes']).optional(),
  /** For `commands-failed`, their number. */
  count: countSchema.optional(),
  /** For `problem-ended`: `subject` was down, and was removed from the installation instead of coming back. */
  isRemoved: z.boolean().optional(),
});

/** The problem or outage that an event is about. */
export interface TimelineProblem extends z.output<typeof timelineProblemSchema> {}

export const timelineEventSchema = storedObject({
  /** Increases with each event. IDs are not consecutive. */
  id: millisecondsSchema,
  /** Unix milliseconds, by the clock of the broker that recorded the event. */
  time: millisecondsSchema.describe('Unix milliseconds.'),
  /** A later version of the broker may send kinds that this one does not know. */
  kind: typed<TimelineEventKind | (string & {})>(
    z.string().meta({ examples: [...TIMELINE_EVENT_KINDS] }),
  ),
  severity: z.enum(['info', 'warning', 'critical']),
  /** One sentence that describes the event, including its cluster and proxy but not its actor. */
  message: z.string(),
  /** It becomes `null` when the cluster has been deleted and another one takes its name. */
  cluster: z.string().nullable(),
  /** The `host:port` of the proxy that the event is about. */
  proxy: z.string().nullable(),
  /**
   * The caller, as in the audit log: `token:<name>`, `user:<name>`, `bootstrap`, `application` or `anonymous`. It is
   * `proxy:<address>` for an ACL command sent to a proxy, and `null` if the system acted on its own, as in an automatic
   * failover.
   */
  actor: z.string().nullable(),
  /** The global epoch after the change. */
  epoch: countSchema,
  /**
   * The `host:port` of the shard's master before the event. Present for `failover`, `failover-blocked`,
   * `failover-unblocked`, `master-restarted` and the `replica-*` kinds, unless one event summarizes many replicas.
   */
  master: z.string().optional(),
  /** The permanent ID of the shard, as in `undermoon status` and the metrics. Present together with `master`, and for `shard-*` and `server-*`. */
  shard: countSchema.optional(),
  /** The `host:port` of the replica that a `failover` promoted, or that a `replica-*` event with a `master` is about. */
  replica: z.string().optional(),
  /** For `failover-blocked`, a `BlockedReasonCode`. */
  reason: z.string().optional(),
  /** For a failover to a lagging replica, the writes that may have been lost, in words. */
  loss: z.string().optional(),
  /** For `failover`, the cluster's `durability` at that time. */
  durability: z.string().optional(),
  /** The host of `proxy` or `server`. */
  host: z.string().optional(),
  /** The `host:port` of the Redis server of `server-added`, `server-removed` or `shard-recreated`. */
  server: z.string().optional(),
  /** For `proxy-replaced`, the `host:port` of the spare. */
  replacement: z.string().optional(),
  /** Present for the kinds that a monitor records, some time after they happen: `problem-*`, `outage`, `commands-failed` and `direct-change`. */
  problem: z.optional<z.ZodType<TimelineProblem>>(timelineProblemSchema),
});

/** Something that happened to a cluster, a proxy or the broker's metadata. It never contains secrets. */
export interface TimelineEvent extends z.output<typeof timelineEventSchema> {}

/** Returns what the events of one problem have in common, and those of any other problem do not. */
export function getProblemKey({
  cluster,
  problem,
}: Pick<TimelineEvent, 'cluster' | 'problem'>): string {
  const failure =
    problem?.access === undefined ? '' : ` ${problem.access} ${problem.shards?.join()}`;
  return `${problem?.code} ${problem?.subject} ${cluster}${failure}`;
}

/** With `warning`, something failed or redundancy is reduced. With `critical`, data is unavailable or may be lost. */
export type TimelineSeverity = TimelineEvent['severity'];

const timelinePageSchema = wireObject(
  {
    /** Oldest first. */
    events: listOfValid<TimelineEvent>(timelineEventSchema).describe('Oldest first.'),
    /** Pass this opaque value as `cursor` to get the events that follow. */
    cursor: z.string().describe('Selects the events that follow this page.'),
    /**
     * True if the cursor in the request is unusable, for example because it came from a broker whose clock was ahead.
     * The page is then the same as without a cursor. Cursors stay valid across restarts, leader changes and restores.
     */
    isReset: z.boolean().describe('The given cursor was unusable and has been ignored.'),
  },
  { isReset: 'reset' },
);

/** Response of `GET /events`. */
export interface TimelinePage extends z.output<typeof timelinePageSchema> {}

const timelineQuerySchema = wireObject({
  /** Returns the oldest events after this cursor. Without one, the newest events are returned at once. */
  cursor: orNull(z.string().min(1).max(64)),
  /** Returns only the events of this cluster. */
  cluster: orNull(clusterNameSchema),
  /** Returns only events at or after this time, in Unix milliseconds. */
  since: orNull(countTextSchema),
  /** Maximum number of events, from 1 to `TIMELINE_EVENTS_MAX`. Defaults to 100. */
  limit: orNull(limitUpTo(TIMELINE_EVENTS_MAX)),
  /** With a cursor, how long to wait for a matching event (long polling). Defaults to 0. */
  waitMs: orNull(countTextSchema),
});

/** Selects events from the timeline. */
export interface TimelineQuery extends RequestValue<typeof timelineQuerySchema> {}

const serviceFailureSchema = wireObject({
  shard: countSchema,
  /** What fails. */
  access: z.enum(['all', 'reads', 'writes']),
  /** The kind of port that was probed, or `null` for errors that real clients got. */
  port: z.enum(['cluster', 'standalone', 'replica']).nullable(),
  /** The `host:port` of that port, or else of the master's proxy. */
  address: z.string(),
  error: z.string(),
  /** The port itself cannot be used, whatever the state of the shard. */
  isPortDown: z.boolean(),
  /** The vantage point, in words. */
  seenBy: z.string(),
  /** When it was first seen, in Unix milliseconds. */
  since: countSchema,
});

/** Something that the clients of a shard cannot do. */
export interface ServiceFailure extends z.output<typeof serviceFailureSchema> {}

const problemSchema = wireObject({
  code: z.string(),
  severity: z.enum(['info', 'warning', 'critical']),
  subject: z.string(),
  cluster: clusterNameSchema.nullable(),
  message: z.string(),
  remediation: z.string().nullable(),
  fix: z.string(),
  /** Present for a normal stage of planned work or of a role change. */
  isProgress: z.optional(z.boolean()),
  /** Present for `SHARD_UNAVAILABLE`. */
  failures: z.optional(listOf<ServiceFailure>(serviceFailureSchema)),
});

/** A `Problem` of `@undermoon/admin`, as a broker's monitor has found it. */
export interface ReportedProblem extends z.output<typeof problemSchema> {}

/** The routes of the timeline and of the current problems. */
export const TIMELINE_ROUTES = defineRoutes('broker', {
  events: {
    method: 'GET',
    path: '/api/v3/events',
    role: 'read',
    scope: 'filtered',
    summary:
      'Returns the timeline of failovers, migrations and other changes, or waits for the next event.',
    query: timelineQuerySchema,
    response: timelinePageSchema,
    codes: ['OVERLOADED', 'SHUTTING_DOWN'],
  },
  problems: {
    method: 'GET',
    path: '/api/v3/problems',
    role: 'read',
    scope: 'filtered',
    summary:
      'Lists the current problems, even while the storage is down, or null if the broker has no monitor or no data yet.',
    response: wireObject({ problems: listOf<ReportedProblem>(problemSchema).nullable() }),
  },
});
