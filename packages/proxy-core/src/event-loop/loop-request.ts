// The requests that go to every event loop (thread) of a proxy, because each loop has only its own clients, connections
// and statistics.

import type { LockScope } from './key-locks.ts';
import type {
  CopiedKey,
  SpreadScript,
  Deadlines,
  Epoch,
  KeyTraffic,
  NodeAddress,
  SlowEntry,
} from '@undermoon/cluster-meta';
import type { ClientLimits } from '../options/client-limits.ts';
import type { ClientFilter } from '../session/client-filter.ts';
import { type DenialEntry, mergeDenied } from '../auth/denial-log.ts';
import { type LatencyEvent, mergeLatency } from '../stats/latency-events.ts';
import type { PortKind } from '../routing/connection-label.ts';
import type { TopicKind } from '../session/subscriptions.ts';
import type { SlowCommand, SlowLogSettings } from '../stats/slow-log.ts';

/** One kind of request. Its value is the function that merges the responses of the event loops. */
interface Query<Response, Fields = unknown> {
  (responses: readonly Response[]): Response;
  /** Never set. It carries the type of the request's fields. */
  readonly fields?: Fields;
}

type ListQuery<Item, Fields = unknown> = Query<readonly Item[], Fields>;
type Action<Fields = unknown> = Query<void, Fields>;
/** Limits a request to the clients of one port, unless that is `null`. */
type OnPort<Fields> = Fields & { port: PortKind | null };

type Lists<Item> = readonly (readonly Item[])[];

const ignore = (): void => undefined;
const sum = (counts: readonly number[]): number => counts.reduce((a, b) => a + b, 0);
const some = (flags: readonly boolean[]): boolean => flags.includes(true);
const findFirst = <T>(all: readonly T[]): T | null => all.find((each) => each !== null) ?? null;
const concat = <T>(lists: Lists<T>): readonly T[] => lists.flat();
const union = <T>(lists: Lists<T>): readonly T[] => [...new Set(lists.flat())];
const mergeEvents = (all: Lists<LatencyEvent>): readonly LatencyEvent[] => mergeLatency(all.flat());

/** Every kind of request, with its merge function, the type of its response, and its fields. */
const KINDS = {
  /** CLIENT LIST. */
  list: concat as ListQuery<ClientLine, { filter: ClientFilter }>,
  /** CLIENT KILL. The client that sent it is counted if it matches, but is not closed here. */
  kill: mergeKilled as Query<KilledClients, { filter: ClientFilter; callerId: number }>,
  /** Closes a client after its pending replies. */
  end: ignore as Action<{ client: number }>,
  /** Closes the oldest half-closed client of the event loop with this index. */
  'make-room': ignore as Action<{ loop: number }>,
  /** Counts the standalone clients that can follow `MOVING`, the push that asks a client to reconnect elsewhere. */
  movable: sum as Query<number>,
  /** Sends `MOVING` to standalone clients, and counts those that have been sent it and are still connected. */
  move: sum as Query<number, MoveRequest>,
  /** CLIENT PAUSE: delays all commands if `isForAll` is set, and otherwise only writes. */
  pause: ignore as Action<{ isForAll: boolean; forMs: number }>,
  unpause: ignore as Action,
  /** CLIENT UNBLOCK: counts the clients that were unblocked. */
  unblock: sum as Query<number, OnPort<{ client: number; reason: 'TIMEOUT' | 'ERROR' }>>,
  /**
   * Delivers a key invalidation (see `invalidation.ts`), and returns whether the client was found. `tenant` is the key
   * prefix of the sender's tenant. The target may have logged in as another one since it was chosen.
   */
  invalidate: some as Query<
    boolean,
    { client: number; tenant: string | null; payload: Uint8Array }
  >,
  /** Announces that the script was loaded into some or all servers. */
  'script-loaded': ignore as Action<{ digest: string; body: Uint8Array; isOnAll: boolean }>,
  /** Returns the body of a script, or `null` if it is unknown. */
  'script-body': findFirst as Query<Uint8Array | null, { digest: string }>,
  /** Announces that all scripts were flushed from every server. */
  'scripts-flushed': ignore as Action,
  /** Announces that functions were loaded into or deleted from the servers. */
  'functions-changed': ignore as Action,
  /** Checks whether an FCALL has been converted to a script, in which case a running script may be a function. */
  'functions-converted': some as Query<boolean>,
  /** SLOWLOG GET: returns the newest entries of each event loop. */
  'slow-log': concat as ListQuery<SlowCommand, { count: number }>,
  /** Finds the clients of this proxy that sent these slow commands. A server's log names only the proxy. */
  'slow-callers': concat as ListQuery<SlowEntry, { entries: readonly SlowEntry[] }>,
  'slow-log-clear': ignore as Action,
  /** UMCTL SLOTSTATS TRAFFIC: returns the key accesses of each slot so far. */
  'slot-traffic': sumByIndex as ListQuery<number>,
  /** UMCTL KEYSTATS: returns one entry for each event loop. */
  'key-traffic': concat as ListQuery<KeyTraffic, { includeNames: boolean }>,
  /** UMCTL KEYSTATS SCAN: returns the keys that traffic sampling has seen, in the form that `parseKeyId` reads. */
  'sampled-keys': union as ListQuery<string>,
  /** UMCTL KEYSTATS SPREAD. An event loop that cannot measure the keys of its scripts returns `null` as their entry. */
  'copied-keys': concat as ListQuery<CopiedKey>,
  'spread-scripts': concat as ListQuery<SpreadScript | null>,
  /** Applies the settings after CONFIG SET. */
  settings: ignore as Action<{ settings: LiveSettings }>,
  'client-limits': ignore as Action<{ limits: ClientLimits }>,
  /** Applies the coordinators' failure timeout. */
  deadlines: ignore as Action<{ deadlines: Deadlines }>,
  /** LATENCY: returns one entry for each event name. */
  latency: mergeEvents as ListQuery<LatencyEvent>,
  /** LATENCY RESET: removes the named events, or all if `names` is `null`, and returns them. */
  'latency-reset': mergeEvents as ListQuery<LatencyEvent, { names: readonly string[] | null }>,
  /** ACL LOG: returns the entries, newest first. */
  denied: mergeDenied as ListQuery<DenialEntry>,
  'denied-clear': ignore as Action,
  /** Adjusts the number of MONITOR clients by `change`, which may be negative. */
  monitors: ignore as Action<{ change: number }>,
  /** Delivers lines to MONITOR clients. */
  monitored: ignore as Action<{ lines: Uint8Array }>,
  /**
   * Waits until no command is routed by an older table and `server` has replied to everything sent so far. If
   * `server` is `null`, waits only for the table. Counts the connections for which this could not be confirmed.
   */
  settle: sum as Query<number, { server: NodeAddress | null }>,
  /** Counts the clients that may still use a key that this change of the prefix rules moves. See `prefix-pause.ts`. */
  'moving-keys': sum as Query<number, { change: string }>,
  /**
   * Counts the replies pending from `master`. With `isNow`, also abandons them and stops using the master until
   * metadata with this epoch arrives.
   */
  leave: sum as Query<number, { master: NodeAddress; epoch: Epoch; isNow: boolean }>,
  /** Resumes the commands that have waited for the permit (the lease) of `master`. */
  permitted: ignore as Action<{ master: NodeAddress }>,
  /** Passes a message of UMCTL COMMIT to the event loop that manages the locks, and returns its response. */
  commit: findFirst as Query<Uint8Array | null, { message: Uint8Array }>,
  /** Adds locks, and returns those that forbid a command which is under way. See `key-locks.ts`. */
  lock: union as ListQuery<
    number,
    { server: NodeAddress; locks: readonly (readonly [number, LockScope])[] }
  >,
  /** Waits for those commands of one lock. */
  'await-lock': ignore as Action<{ number: number }>,
  unlock: ignore as Action<{ numbers: readonly number[] }>,
  /** Lets commands reach a master whose prepared transactions are locked again. */
  relocked: ignore as Action<{ server: NodeAddress; tenure: string }>,
  /** Keeps commands from a server whose locks are about to be dropped. */
  'tenure-ended': ignore as Action<{ server: NodeAddress; hadLocks: boolean }>,
  /** Grants no new lock on a server until the present ones have ended, or one is stale. */
  'pause-locks': ignore as Action<{ server: NodeAddress }>,
  /** Waits until a server's disk has everything that it has written, if it keeps an AOF. `false` if that has failed. */
  'sync-disk': some as Query<boolean, { server: NodeAddress }>,
  /** PUBSUB CHANNELS and SHARDCHANNELS: returns the names that have subscribers. */
  topics: union as ListQuery<string, OnPort<{ of: TopicKind; pattern: string | null }>>,
  /** PUBSUB NUMSUB and SHARDNUMSUB: returns the number of subscribers for each name. */
  subscribers: sumByIndex as ListQuery<number, OnPort<{ of: TopicKind; names: readonly string[] }>>,
  /** Waits until the subscribers have the messages that the servers of these proxies have published. */
  flush: ignore as Action<{ proxies: readonly string[] }>,
};

export type LoopKind = keyof typeof KINDS;
type RequestFields = { [Kind in LoopKind]: Readonly<NonNullable<(typeof KINDS)[Kind]['fields']>> };
type Responses = { [Kind in LoopKind]: ReturnType<(typeof KINDS)[Kind]> };

/**
 * A query or action that is broadcast to every event loop of the proxy. Requests and responses are cloned between
 * threads, so they must be plain data and must not contain views of larger buffers.
 */
export type LoopRequest<Kind extends LoopKind = LoopKind> = {
  [Each in Kind]: { readonly kind: Each } & RequestFields[Each];
}[Kind];

/** The response of one event loop, or the merged response of all. */
export type LoopResponse<Kind extends LoopKind = LoopKind> = Responses[Kind];
export type LoopCallback<Kind extends LoopKind = LoopKind> = (response: LoopResponse<Kind>) => void;

/** Sends a request to every event loop, and calls back with the merged response. */
export type QueryLoops = <Kind extends LoopKind>(
  request: LoopRequest<Kind>,
  callback: LoopCallback<Kind>,
) => void;

/** The parameters of one round of `MOVING` pushes, all of which carry its `id`. */
export interface MoveRequest {
  readonly id: number;
  /** The standalone addresses that clients may be sent to. */
  readonly targets: readonly NodeAddress[];
  /** Set if the standalone port no longer accepts connections. */
  readonly isClosing: boolean;
}

/** The settings that CONFIG SET can change at runtime. */
export interface LiveSettings extends SlowLogSettings {
  readonly clientsMax: number;
  /** Clients that are idle for longer than this are closed. 0 disables the timeout. */
  readonly sessionTimeoutMs: number;
  /** Maximum time to wait for a backend reply. */
  readonly backendTimeoutMs: number;
  /** 0 disables the latency monitor. */
  readonly latencyMonitorThresholdMs: number;
  /** Maximum number of ACL LOG entries. */
  readonly aclLogEntriesMax: number;
}

export interface ClientLine {
  readonly id: number;
  readonly line: string;
}

interface KilledClients {
  readonly count: number;
  /** Set if the client that sent CLIENT KILL matches its own filter. */
  readonly includesCaller: boolean;
}

/** Merges the responses of several event loops or proxies. Without any, returns the kind's empty response. */
export function mergeResponses<Kind extends LoopKind>(
  kind: Kind,
  responses: readonly LoopResponse<Kind>[],
): LoopResponse<Kind> {
  const merges: { [Each in LoopKind]: Query<LoopResponse<Each>> } = KINDS;
  return merges[kind](responses);
}

/** Stands in for the event loops when the control plane runs without any. */
export const queryNoLoops: QueryLoops = ({ kind }, callback) => callback(mergeResponses(kind, []));

function sumByIndex(lists: Lists<number>): readonly number[] {
  const length = Math.max(0, ...lists.map((list) => list.length));
  return Array.from({ length }, (_, i) => lists.reduce((total, list) => total + (list[i] ?? 0), 0));
}

function mergeKilled(all: readonly KilledClients[]): KilledClients {
  const includesCaller = all.some((killed) => killed.includesCaller);
  return { count: sum(all.map(({ count }) => count)), includesCaller };
}

/** Formats the CLIENT LIST reply: the clients in the order of `ids`, or all clients sorted by id if `ids` is `null`. */
export function formatClientList(
  lines: readonly ClientLine[],
  ids: readonly number[] | null,
): string {
  const byId = new Map(lines.map(({ id, line }) => [id, line]));
  const order = ids ?? [...byId.keys()].toSorted((a, b) => a - b);
  return order.map((id) => (byId.has(id) ? `${byId.get(id)}\n` : '')).join('');
}
