// The contract between the console's server and its page. It imports only types, so that the browser can share it.
//
// - URLs are relative to the page, because the console can be mounted under any path.
// - The page sends its token as `Authorization: Bearer <token>`. There are no cookies.
// - The page polls the views that it shows, once per second. Responses have an `ETag`; with `If-None-Match`, an
//   unchanged view is a 304. Every request is authorized, so the next poll after a revocation is a 401.
// - Every API response has the header `X-Undermoon-Time`, the server's clock.
// - Times are Unix milliseconds. `null` means unknown, never zero.
// - Key names, prefixes, user names and slow log arguments come from clients. Render them as text.

import type { Incident, Margin, Problem, SettingStatus } from '@undermoon/admin';
import type { ClusterAccess } from '@undermoon/admin/internal';
import type { Durability } from '@undermoon/cluster-meta';

/** The routes of the console's API. `:name` is a cluster. A failure has the body `ApiError`. */
export interface ConsoleRoutes {
  /** 401 means that the page must ask for a token. Without broker tokens, it succeeds without one. */
  'GET api/session': { response: Session };
  'GET api/overview': { response: Overview };
  'GET api/topology': { response: Topology };
  /** `limit` counts an incident with its events as one. Without it, all that the broker keeps. */
  'GET api/events': { query: { limit?: number }; response: Timeline };
  'GET api/clusters/:name': { response: ClusterView };
  /** Without `shard`: the cluster's totals and up to eight shards. With it: the totals and that shard. */
  'GET api/clusters/:name/history': {
    query: { range?: HistoryRange; shard?: number };
    response: History;
  };
  'GET api/clusters/:name/heat': { response: SlotHeat };
  'GET api/clusters/:name/settings': { response: Settings };
  /** Needs `Session.canSeeKeys`. */
  'GET api/clusters/:name/keys': { response: KeysView };
  /** Needs `Session.canSeeKeys`. */
  'GET api/clusters/:name/slowlog': { response: SlowLog };
  /** Changes nothing. A rebalance by traffic takes several seconds, because it measures first. */
  'POST api/previews': { body: Action; response: Preview };
  /** Starts the previewed action, which continues if the page closes. Follow it in `Overview.operations`. */
  'POST api/operations': { body: Confirmation; response: Operation };
}

/** The routes of the console of a proxy in upstream mode. */
export interface UpstreamRoutes {
  'GET api/upstream': { response: UpstreamView };
  'GET api/upstream/history': {
    query: { range?: HistoryRange };
    response: Pick<History, 'stepMs' | 'times' | 'total'>;
  };
  /** Without big keys and memory, which would need a scan of the servers. */
  'GET api/upstream/keys': { response: KeysView };
  /** Without values. */
  'GET api/upstream/slowlog': { response: SlowLog };
}

/** A proxy in upstream mode. Traffic is that of its own clients, and usage is what the servers report. */
export interface UpstreamView {
  /** The URL to which clients connect. */
  readonly url: string;
  /** `false` if there is no login. */
  readonly isAuthenticated: boolean;
  /** `false` until a client has sent a command. */
  readonly hasTraffic: boolean;
  readonly clientCount: number;
  readonly traffic: Traffic | null;
  readonly commands: ClusterView['commands'];
  /** The masters. */
  readonly servers: readonly (Usage & {
    readonly address: string;
    readonly isUp: boolean;
    /** Such as `redis 8.0.2`; `null` if the server does not reply to `INFO`. */
    readonly version: string | null;
    readonly opsPerSecond: number | null;
  })[];
}

/** The body of a response with a status of 400 or above. */
export interface ApiError {
  /**
   * A stable code, such as `UNAUTHORIZED` (401), `FORBIDDEN` (403), `CLUSTER_NOT_FOUND` (404), `PREVIEW_EXPIRED` (409)
   * or `LOADING` (503: no data has been collected yet).
   */
  readonly error: string;
  /** What failed, why, and what to do. */
  readonly message: string;
}

/** The caller and its rights. */
export interface Session {
  /** The name in the timeline, such as `token:alice`. */
  readonly actor: string;
  readonly role: string;
  /** The clusters that the token is limited to, or `null` for all. */
  readonly clusters: readonly string[] | null;
  /** `false` if the broker has no tokens, so that there is no login. */
  readonly isAuthenticated: boolean;
  /** The actions to offer. Empty for a `read` token. */
  readonly actions: readonly ActionKind[];
  /** Hot keys, big keys and the slow log are available. */
  readonly canSeeKeys: boolean;
}

/** How urgent a problem or an event is. */
export type Severity = 'critical' | 'warning' | 'info';

/** The worst severity among some problems. Those with `info` do not count. */
export type Health = 'ok' | 'warning' | 'critical';

/** Something that is wrong, and its fix. */
export interface ProblemView extends Problem {
  /** The fix as an action, if there is one. Offer it only if `Session.actions` has its kind. */
  readonly action: Action | null;
}

/** Current traffic. All fields are `null` until two samples exist. */
export interface Traffic {
  readonly opsPerSecond: number | null;
  readonly errorsPerSecond: number | null;
  readonly p50Ms: number | null;
  readonly p99Ms: number | null;
}

/** Stored data. For a shard or a cluster, only masters count. */
export interface Usage {
  readonly keys: number | null;
  readonly memoryBytes: number | null;
  /** `null` also if there is no limit. */
  readonly maxMemoryBytes: number | null;
}

/** A cluster in one line. */
export interface ClusterSummary extends Traffic, Usage {
  readonly name: string;
  readonly health: Health;
  /** What clients cannot do, such as `writes fail in shard 1`, or `null`. */
  readonly outage: string | null;
  readonly shardCount: number;
  /** The desired number of replicas per shard. */
  readonly replicas: number;
  /** The number of shards after the change of shape in progress, or `null` if there is none. */
  readonly plannedShardCount: number | null;
  /** The number of its proxies' servers that are in no shard. */
  readonly freeServerCount: number;
  readonly proxyCount: number;
  /** `null` if no slots are migrating. */
  readonly migration: MigrationSummary | null;
  /** Up to 60 recent values of `opsPerSecond`, oldest first. */
  readonly sparkline: readonly (number | null)[];
}

/** The answer to "is everything all right?". */
export interface Overview {
  /** When the data was collected. */
  readonly time: number;
  readonly health: Health;
  /** The most severe first, at most 100. */
  readonly problems: readonly ProblemView[];
  /** The number of problems that affect `health`. */
  readonly problemCount: number;
  /** Why data is missing or stale, such as a missing password for the proxies, with the fix. */
  readonly notices: readonly string[];
  /** The least healthy first. */
  readonly clusters: readonly ClusterSummary[];
  readonly proxies: {
    readonly total: number;
    readonly healthy: number;
    readonly spare: number;
    readonly failed: number;
    /** Those with a master that does not serve its slots. */
    readonly critical: number;
  };
  readonly hostCount: number;
  /** The addresses of the proxies that are drained. */
  readonly drainedProxies: readonly string[];
  /** What could fail now without an outage. `null` if unknown, or if the caller is limited to clusters. */
  readonly margin: Margin | null;
  /** Running and recent actions of this console, newest first. */
  readonly operations: readonly Operation[];
}

/** A Redis server. */
export interface ServerView extends Usage {
  readonly address: string;
  readonly role: 'master' | 'replica';
  /** The permanent ID of its shard, or `null` if it is in none. */
  readonly shard: number | null;
  /** `syncing`: a replica that cannot be promoted yet. `joining`: one that is being moved in, which is no problem. `lagging`: one that is behind, but can be. `waiting`: a master that is not serving. `busy`, `loading` and `write-error`: it replies BUSY, LOADING or MISCONF. `denied`: it rejects its proxy's login. */
  readonly state:
    | 'ok'
    | 'down'
    | 'syncing'
    | 'joining'
    | 'lagging'
    | 'waiting'
    | 'full'
    | 'busy'
    | 'loading'
    | 'write-error'
    | 'denied'
    | 'unknown';
  /** For a replica, the age of the oldest write that it has not confirmed. */
  readonly lagMs: number | null;
}

/** A proxy and its Redis servers. */
export interface ProxyView {
  readonly address: string;
  readonly host: string;
  readonly zone: string | null;
  /** `null` for a spare, and for a failed proxy that was replaced. */
  readonly cluster: string | null;
  readonly health: Health;
  /** A few words, as in `undermoon status`: `ok`, `unreachable`, `failed`, `drained`, `Redis down`, … */
  readonly status: string;
  readonly isSpare: boolean;
  /** The only cluster that may use this spare, if any. */
  readonly assignedTo: string | null;
  readonly isDrained: boolean;
  readonly isFailed: boolean;
  readonly servers: readonly ServerView[];
}

/** All proxies, sorted by address. */
export interface Topology {
  readonly time: number;
  readonly proxies: readonly ProxyView[];
}

/** A master and its replicas. */
export interface ShardView extends Traffic, Usage {
  readonly shard: number;
  /** Slot ranges, such as `0-8191`. */
  readonly slots: string;
  readonly slotCount: number;
  readonly health: Health;
  /** Whether a new client can read it. `writes` is the same for writes. */
  readonly reads: 'ok' | 'failing' | 'unknown';
  readonly writes: 'ok' | 'failing' | 'unknown';
  readonly master: ServerView;
  readonly masterProxy: string;
  readonly replicas: readonly ServerView[];
  /** Such as `1 of 2 replicas in sync`. */
  readonly sync: string;
}

/** The progress of all migrations of a cluster, since the first of them was planned. */
export interface MigrationSummary {
  /** From 0 to 1. */
  readonly done: number;
  readonly slotsLeft: number;
  /** An estimate from the rate so far; `null` while there is none, and unless it is running. */
  readonly remainingMs: number | null;
  /** `stalled`: the proxies have reported no progress for a while, or only a problem. */
  readonly state: 'running' | 'paused' | 'stalled';
}

/** A planned or running slot migration. */
export interface MigrationView {
  readonly slots: string;
  readonly slotCount: number;
  /** The addresses of the Redis servers. */
  readonly from: string;
  readonly to: string;
  /** `pending`, `starting`, or the phase that the proxy reports. */
  readonly state: string;
  /** From 0 to 1. */
  readonly done: number;
  readonly keys: number;
  readonly bytes: number;
  /** The latest problem that delayed it. */
  readonly problem: string | null;
}

/** One cluster in detail. */
export interface ClusterView extends ClusterAccess {
  readonly time: number;
  readonly summary: ClusterSummary;
  readonly problems: readonly ProblemView[];
  readonly shards: readonly ShardView[];
  /** The most frequent first. */
  readonly commands: readonly { readonly name: string; readonly perSecond: number }[];
  /** Running ones first, at most 100. */
  readonly migrations: readonly MigrationView[];
  /** `null` if the cluster has no archive. */
  readonly backup: Backup | null;
}

/** What the archivers of a cluster have reported. */
export interface Backup {
  readonly location: string | null;
  /** The path of the key on the archiver's machine. */
  readonly keyFile: string | null;
  /** The age of the newest restorable point. */
  readonly ageMs: number | null;
  /** The number of keys around its largest changes, oldest first. */
  readonly keyCounts: readonly { readonly time: number; readonly keys: number }[];
  /** The newest 100 restorable periods, oldest first. */
  readonly periods: readonly { readonly from: number; readonly to: number }[];
  /** True if objects are known to be missing or altered, so that some of those points cannot be restored. */
  readonly isDamaged: boolean;
  /** The time since an archiver verified a sample of the objects. */
  readonly sampleAgeMs: number | null;
  /** The time since `backup verify` read all of them. */
  readonly verificationAgeMs: number | null;
}

/** How far back a history goes. Default: `5m`. */
export type HistoryRange = '5m' | '1h' | '24h';

/**
 * Columns with one value per entry of `History.times`, to three digits. `null` is a gap. `opsPerSecond` and `hitRate`
 * are the means of a step, and the others its peaks.
 */
export type Series = Readonly<
  Record<
    | 'opsPerSecond'
    | 'lowestOpsPerSecond'
    | 'highestOpsPerSecond'
    | 'errorsPerSecond'
    | 'p99Ms'
    | 'memoryBytes'
    // For a shard, those of its master's proxy.
    | 'connections'
    // From 0 to 1.
    | 'hitRate'
    // From 0 to 1: the busiest thread of a shard's master's proxy, or of any proxy for the total.
    | 'proxyCpu'
    // The share of one core that the busiest server uses.
    | 'serverCpu'
    | 'evictionsPerSecond'
    | 'lagMs',
    readonly (number | null)[]
  >
>;

/** The error replies of one type in a period. */
export interface ErrorView {
  readonly type: string;
  /** An estimate. */
  readonly count: number;
  /** Up to eight seconds after the last one. */
  readonly lastAt: number;
  /** The name of a command that failed. */
  readonly sample: string | null;
  /** At most 8, the most recently affected first, like `shards`. */
  readonly users: readonly string[];
  readonly shards: readonly number[];
}

/** A cluster over time. */
export interface History {
  /** The samples within one step are merged into one point. */
  readonly stepMs: number;
  /** Ascending, and not evenly spaced. */
  readonly times: readonly number[];
  readonly total: Series;
  /** The number of shards in the period. */
  readonly shardCount: number;
  /** The 8 with the most errors and then the most traffic in the period, in shard order. */
  readonly shards: readonly (Series & { readonly shard: number })[];
  /** Of all shards, the most frequent first. */
  readonly errors: readonly ErrorView[];
}

/** Key accesses by slot over the last hour. */
export interface SlotHeat {
  /** Bucket `i` covers the slots from `i * slotsPerBucket`. */
  readonly slotsPerBucket: number;
  /** Ascending, at most 120, and not evenly spaced. */
  readonly times: readonly number[];
  /** One row per time, with the estimated accesses per second of each bucket. */
  readonly rows: readonly (readonly number[])[];
  /** The current owners, in slot order. */
  readonly owners: readonly {
    readonly start: number;
    readonly end: number;
    readonly shard: number;
  }[];
}

/** A key. Bytes that are not printable are escaped as `\xNN`. */
export interface KeyView {
  readonly key: string;
  readonly slot: number;
  readonly shard: number | null;
}

/** The traffic and memory of a user or of a key prefix. */
export interface GroupUsage {
  readonly name: string;
  readonly opsPerSecond: number;
  readonly memoryBytes: number | null;
}

/** Estimates from sampling on all proxies of a cluster. Every list is sorted, largest first. */
export interface KeysView {
  readonly time: number;
  /** `share` is the key's part of all accesses, from 0 to 1. */
  readonly hotKeys: readonly (KeyView & {
    readonly opsPerSecond: number;
    readonly share: number;
  })[];
  readonly bigKeys: readonly (KeyView & { readonly bytes: number; readonly type: string | null })[];
  readonly users: readonly GroupUsage[];
  readonly prefixes: readonly GroupUsage[];
  /** Why the lists are incomplete, such as proxies that did not reply. */
  readonly notices: readonly string[];
}

/** The slow commands of all proxies of a cluster, newest first, at most 200. */
export interface SlowLog {
  readonly time: number;
  readonly entries: readonly {
    readonly time: number;
    readonly durationMs: number;
    /** The command and its arguments, possibly shortened. */
    readonly args: readonly string[];
    readonly proxy: string;
    /** Its address, and its name in parentheses. */
    readonly client: string | null;
    readonly user: string | null;
  }[];
  readonly notices: readonly string[];
}

/** The latest events of the broker's timeline, newest first. */
export interface Timeline {
  /** The incidents that `events` belong to. The pinned ones are among them whatever the limit. */
  readonly incidents: readonly IncidentView[];
  readonly events: readonly {
    readonly id: number;
    readonly time: number;
    readonly type: string;
    readonly severity: Severity;
    readonly cluster: string | null;
    /** Who caused it, if known. */
    readonly actor: string | null;
    readonly message: string;
    /** The ID of the incident that it belongs to, if any. */
    readonly incident: number | null;
  }[];
}

/** An `Incident` of `@undermoon/admin`, without its events. */
export interface IncidentView extends Omit<Incident, 'effect' | 'events'> {
  /** It is one of the few that matter most: they were critical, or their cause remains. */
  readonly isPinned: boolean;
  /** The effect on clients in words, or `none`. */
  readonly effect: string;
}

/** A cluster setting, or a Redis setting, whose `default` is `null`, like its `value` unless it is stored. */
export interface SettingView extends SettingStatus {
  /** The values that proxies and servers use, the most common first. Empty if none has reported. */
  readonly inForce: readonly {
    readonly value: string | null;
    /** The first addresses that have it, or `null` for all the others. */
    readonly where: string | null;
    /** Why the stored value is not in force there. */
    readonly problem: 'pending' | 'rejected' | 'drift' | null;
  }[];
}

/** The settings of a cluster. */
export interface Settings {
  readonly settings: readonly SettingView[];
  readonly notices: readonly string[];
}

/** The size of a cluster. */
export interface Size {
  readonly shards: number;
  readonly replicas: number;
}

/** A change to preview and then carry out. */
export type Action =
  | ({
      readonly kind: 'create';
      readonly cluster: string;
      readonly durability?: Durability | undefined;
      /** False needs one shard. Default: true. */
      readonly sharding?: boolean | undefined;
    } & Size)
  | ({ readonly kind: 'scale'; readonly cluster: string } & Size)
  | {
      readonly kind: 'rebalance';
      readonly cluster: string;
      /** `masters` moves no slots, but each master back to its preferred server. */
      readonly by: 'slots' | 'memory' | 'traffic' | 'masters';
    }
  /** The value `null` resets the setting. */
  | {
      readonly kind: 'configure';
      readonly cluster: string;
      readonly name: string;
      readonly value: string | null;
    }
  | { readonly kind: 'drain' | 'undrain'; readonly proxy: string }
  /** With `node`, only that master fails over, and the proxy stays in service. `force` accepts data loss. */
  | {
      readonly kind: 'failover';
      readonly proxy: string;
      readonly node?: string | undefined;
      readonly force?: boolean | undefined;
    }
  /** These apply to all slot migrations of the cluster. */
  | { readonly kind: 'pause' | 'resume' | 'cancel'; readonly cluster: string }
  | { readonly kind: 'delete'; readonly cluster: string };

/** The name of an action. */
export type ActionKind = Action['kind'];

/** What an action would do. An action that is not possible is an `ApiError` instead. */
export interface Preview {
  /** Pass it in a `Confirmation` within five minutes. `null` if there is nothing to do. */
  readonly id: string | null;
  readonly action: Action;
  /** One sentence. */
  readonly summary: string;
  /** One line per change, at most 50. */
  readonly steps: readonly string[];
  /** What can fail afterwards, one sentence each. Empty unless the action changes the shape of a cluster. */
  readonly tolerance: readonly string[];
  readonly warnings: readonly string[];
  /** The data that the action destroys or may lose. Show it prominently. */
  readonly dataLoss: string | null;
  /** The text that the user must type to confirm. It is set whenever `dataLoss` is. */
  readonly confirmText: string | null;
  /** The same action in the CLI. */
  readonly command: string;
}

/** Confirms a preview. It can be used once, by the caller that requested it. */
export interface Confirmation {
  readonly previewId: string;
  /** What the user typed, if the preview has a `confirmText`. */
  readonly confirmText?: string | undefined;
}

/** An action that is running or has ended. */
export interface Operation {
  readonly id: string;
  readonly action: Action;
  readonly cluster: string | null;
  /** The `summary` of its preview. */
  readonly summary: string;
  readonly actor: string;
  readonly state: 'running' | 'succeeded' | 'failed' | 'cancelled';
  /** The current step, the result, or the error. The progress of migrations is in `ClusterSummary.migration`. */
  readonly message: string;
  readonly startedAt: number;
  readonly endedAt: number | null;
}
