import type { Epoch, KeyTraffic, NodeAddress } from '@undermoon/cluster-meta';
import type { ClientFilter } from '../session/client-filter.ts';
import { type DenialEntry, mergeDenied } from '../auth/denial-log.ts';
import { type LatencyEvent, mergeLatency } from '../stats/latency-events.ts';
import type { PortKind } from '../routing/connection-label.ts';
import type { TopicKind } from '../session/subscriptions.ts';
import type { SlowCommand, SlowLogSettings } from '../stats/slow-log.ts';

/**
 * A query or action that is broadcast to every event loop of the proxy. It is cloned between threads, so it must be
 * plain data and must not contain views of larger buffers.
 */
export type LoopRequest =
  | { readonly kind: 'list'; readonly filter: ClientFilter }
  /**
   * CLIENT KILL. `callerId` identifies the client that sent it, which is counted if it matches but is not closed
   * here.
   */
  | { readonly kind: 'kill'; readonly filter: ClientFilter; readonly callerId: number }
  /** Closes a client after its pending replies. */
  | { readonly kind: 'end'; readonly client: number }
  /** Counts the standalone clients that can follow `MOVING`. */
  | { readonly kind: 'movable' }
  | MoveRequest
  | { readonly kind: 'pause'; readonly isForAll: boolean; readonly forMs: number }
  | { readonly kind: 'unpause' }
  | {
      readonly kind: 'unblock';
      readonly client: number;
      readonly reason: 'TIMEOUT' | 'ERROR';
      /** The port that the client must be connected to, or `null` for any port. */
      readonly port: PortKind | null;
    }
  /** Delivers a key invalidation to a client (see `invalidation.ts`). `count` is 1 if the client was found. */
  | {
      readonly kind: 'invalidate';
      readonly client: number;
      /** The key prefix of the sender's tenant. The target may have logged in as another one since it was chosen. */
      readonly tenant: string | null;
      readonly payload: Uint8Array;
    }
  /** Announces that the script was loaded into all servers. */
  | { readonly kind: 'script-loaded'; readonly digest: string; readonly body: Uint8Array }
  /** Looks up the body of a script. */
  | { readonly kind: 'script-body'; readonly digest: string }
  /** SLOWLOG GET: returns the newest entries. */
  | { readonly kind: 'slow-log'; readonly count: number }
  | { readonly kind: 'slow-log-clear' }
  /** UMCTL SLOTSTATS TRAFFIC: `counts` has the key accesses of each slot so far. */
  | { readonly kind: 'slot-traffic' }
  /** UMCTL KEYSTATS: returns `traffic`. */
  | { readonly kind: 'key-traffic'; readonly includeNames: boolean }
  /** UMCTL KEYSTATS SCAN: returns `sampledKeys`. */
  | { readonly kind: 'sampled-keys' }
  /** Applies the settings after CONFIG SET. */
  | { readonly kind: 'settings'; readonly settings: LiveSettings }
  /** LATENCY: returns all events. */
  | { readonly kind: 'latency' }
  /** LATENCY RESET: removes the named events, or all if `names` is `null`, and returns them. */
  | { readonly kind: 'latency-reset'; readonly names: readonly string[] | null }
  /** ACL LOG: returns the entries. */
  | { readonly kind: 'denied' }
  | { readonly kind: 'denied-clear' }
  /** Adjusts the number of MONITOR clients by `change`, which may be negative. */
  | { readonly kind: 'monitors'; readonly change: number }
  /** Delivers lines to MONITOR clients. */
  | { readonly kind: 'monitored'; readonly lines: Uint8Array }
  /**
   * Waits until no command is routed by an older table and `server` has replied to everything sent so far. If
   * `server` is `null`, waits only for the table. `count` is the number of connections for which this could not be
   * confirmed.
   */
  | { readonly kind: 'settle'; readonly server: NodeAddress | null }
  /**
   * Returns the number of replies pending from `master`. With `isNow`, also abandons them and stops using the
   * master until metadata with this epoch arrives.
   */
  | {
      readonly kind: 'leave';
      readonly master: NodeAddress;
      readonly epoch: Epoch;
      readonly isNow: boolean;
    }
  /** Announces that functions were loaded into or deleted from the servers. */
  | { readonly kind: 'functions-changed' }
  /** Counts the event loops that have run a function as a script. */
  | { readonly kind: 'functions-converted' }
  /** Announces that all scripts were flushed from every server. */
  | { readonly kind: 'scripts-flushed' }
  /** PUBSUB CHANNELS and SHARDCHANNELS: returns the names that have subscribers. */
  | {
      readonly kind: 'topics';
      readonly of: TopicKind;
      readonly pattern: string | null;
      /** Counts only clients of this port, or all clients if `null`. */
      readonly port: PortKind | null;
    }
  /** PUBSUB NUMSUB and SHARDNUMSUB: returns the number of subscribers for each name. */
  | {
      readonly kind: 'subscribers';
      readonly of: TopicKind;
      readonly names: readonly string[];
      readonly port: PortKind | null;
    }
  /**
   * PUBLISH and SPUBLISH. `counts` has the number of receivers for each channel, then for each shard channel. `count` is
   * the number of channels to which another proxy has subscribed here.
   */
  | {
      readonly kind: 'receivers';
      readonly channels: readonly string[];
      readonly shardChannels: readonly string[];
    };

/** Sends `MOVING` to standalone clients. `count` is the number of those that have been sent it and are still connected. */
export interface MoveRequest {
  readonly kind: 'move';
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

/** The response of one event loop, or the merged response of all. Fields that do not apply to the request are empty. */
export interface LoopResponse {
  /** Depending on the request, the number of clients killed, notified or unblocked, or of pending replies. */
  readonly count: number;
  /** Set if the client that sent CLIENT KILL matches its own filter. */
  readonly includesCaller: boolean;
  readonly lines: readonly ClientLine[];
  /** The body of the script, or `null` if it is unknown. */
  readonly body: Uint8Array | null;
  /** Channels or patterns, without duplicates. */
  readonly topics: readonly string[];
  /** One count for each requested name. */
  readonly counts: readonly number[];
  readonly slow: readonly SlowCommand[];
  /** One entry for each event name. */
  readonly latency: readonly LatencyEvent[];
  /** Newest first. */
  readonly denied: readonly DenialEntry[];
  /** One entry for each event loop. */
  readonly traffic: readonly KeyTraffic[];
  /** Stored names in Latin-1, without duplicates. */
  readonly sampledKeys: readonly string[];
}

/** The response to a request that returns no data. */
export const EMPTY_RESPONSE: LoopResponse = {
  count: 0,
  includesCaller: false,
  lines: [],
  body: null,
  topics: [],
  counts: [],
  slow: [],
  latency: [],
  denied: [],
  traffic: [],
  sampledKeys: [],
};

/** Merges the responses of several event loops. */
export function mergeResponses(responses: readonly LoopResponse[]): LoopResponse {
  return {
    count: responses.reduce((sum, { count }) => sum + count, 0),
    includesCaller: responses.some(({ includesCaller }) => includesCaller),
    lines: responses.flatMap(({ lines }) => lines),
    body: responses.find(({ body }) => body !== null)?.body ?? null,
    topics: [...new Set(responses.flatMap(({ topics }) => topics))],
    counts: responses.reduce<number[]>((sums, { counts }) => {
      counts.forEach((count, i) => {
        sums[i] = (sums[i] ?? 0) + count;
      });
      return sums;
    }, []),
    slow: responses.flatMap(({ slow }) => slow),
    latency: mergeLatency(responses.flatMap(({ latency }) => latency)),
    denied: mergeDenied(responses.map(({ denied }) => denied)),
    traffic: responses.flatMap(({ traffic }) => traffic),
    sampledKeys: [...new Set(responses.flatMap(({ sampledKeys }) => sampledKeys))],
  };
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
