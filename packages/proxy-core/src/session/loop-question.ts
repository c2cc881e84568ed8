import type { Epoch, NodeAddress } from '@undermoon/cluster-meta';
import type { ClientFilter } from './client-filter.ts';
import { type DeniedLogin, mergeDenied } from '../auth/denied-logins.ts';
import { type LatencyEvent, mergeLatency } from '../stats/latency-events.ts';
import type { Passwords } from '../auth/passwords.ts';
import type { PortKind } from '../routing/connection-label.ts';
import type { TopicKind } from './subscriptions.ts';
import type { SlowCommand, SlowLogSettings } from '../stats/slow-log.ts';

/**
 * A question to every event loop of the proxy, or something that every loop has to do. It travels between threads, so
 * it is plain data in memory of its own.
 */
export type LoopQuestion =
  | { readonly kind: 'list'; readonly filter: ClientFilter }
  /** CLIENT KILL. `asker`: the id of the client that asks. It is counted, but not closed. */
  | { readonly kind: 'kill'; readonly filter: ClientFilter; readonly asker: number }
  | { readonly kind: 'pause'; readonly isForAll: boolean; readonly forMs: number }
  | { readonly kind: 'unpause' }
  | {
      readonly kind: 'unblock';
      readonly client: number;
      readonly reason: 'TIMEOUT' | 'ERROR';
      /** The port that the client has to be connected to, or null for any. */
      readonly port: PortKind | null;
    }
  /** Tells a client which keys have changed: see `invalidation.ts`. The answer is 1 if the client is on that loop. */
  | {
      readonly kind: 'invalidate';
      readonly client: number;
      readonly payload: Uint8Array;
    }
  /** All servers have this script now. */
  | { readonly kind: 'script-loaded'; readonly digest: string; readonly body: Uint8Array }
  /** Asks for the text of a script. */
  | { readonly kind: 'script-body'; readonly digest: string }
  /** SLOWLOG: asks for the newest commands. */
  | { readonly kind: 'slow-log'; readonly count: number }
  | { readonly kind: 'slow-log-clear' }
  /** CONFIG SET has changed some of these. */
  | { readonly kind: 'settings'; readonly settings: LiveSettings }
  /** LATENCY: asks for all events. */
  | { readonly kind: 'latency' }
  /** LATENCY RESET. The answer has the events that were removed; null: all of them. */
  | { readonly kind: 'latency-reset'; readonly names: readonly string[] | null }
  /** ACL SETUSER: clients log in with one of these from now on. */
  | { readonly kind: 'passwords'; readonly passwords: Passwords }
  /** ACL LOG: asks for the failed logins. */
  | { readonly kind: 'denied' }
  | { readonly kind: 'denied-clear' }
  /** There are so many clients more with MONITOR. The number may be negative. */
  | { readonly kind: 'monitors'; readonly change: number }
  /** Lines for the clients with MONITOR. */
  | { readonly kind: 'monitored'; readonly lines: Uint8Array }
  /**
   * Waits until this server has answered everything that was sent before, and no command is routed by an earlier
   * table any more. The answer is the number of connections for which that is not sure. Null: only the table matters.
   */
  | { readonly kind: 'settle'; readonly server: NodeAddress | null }
  /**
   * Asks how many replies this master still owes. `isNow`: those are given up, and the master is not used any more
   * until there is metadata of this epoch.
   */
  | {
      readonly kind: 'leave';
      readonly master: NodeAddress;
      readonly epoch: Epoch;
      readonly isNow: boolean;
    }
  /** Functions were loaded into the servers, or removed from them. */
  | { readonly kind: 'functions-changed' }
  /** All scripts were removed from every server. */
  | { readonly kind: 'scripts-flushed' }
  /** PUBSUB CHANNELS and its like: asks what clients subscribed to. */
  | {
      readonly kind: 'topics';
      readonly of: TopicKind;
      readonly pattern: string | null;
      /** Only clients of this port count; null: all clients do. */
      readonly port: PortKind | null;
    }
  /** PUBSUB NUMSUB and its like: asks how many clients subscribed. */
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

/** The settings that CONFIG SET can change while the proxy runs. */
export interface LiveSettings extends SlowLogSettings {
  readonly clientsMax: number;
  /** Clients that are silent for longer are closed; 0: never. */
  readonly sessionTimeoutMs: number;
  /** How long servers may take to answer. */
  readonly backendTimeoutMs: number;
  /** 0: the latency monitor is off. */
  readonly latencyMonitorThresholdMs: number;
  /** How many failed logins are kept. */
  readonly aclLogEntriesMax: number;
}

export interface ClientLine {
  readonly id: number;
  readonly line: string;
}

/** The answer of one event loop, or of all together. Only the fields that the question is about are filled in. */
export interface LoopAnswer {
  /** Clients that were closed, told something or unblocked; or replies that are owed. */
  readonly count: number;
  /** Whether the client that asks is among those to be closed. */
  readonly isAskerIn: boolean;
  readonly lines: readonly ClientLine[];
  /** The text of a script; null: it is not known. */
  readonly body: Uint8Array | null;
  /** Each channel or pattern is listed once. */
  readonly topics: readonly string[];
  /** One number for each name that was asked for. */
  readonly counts: readonly number[];
  readonly slow: readonly SlowCommand[];
  /** Each event is listed once. */
  readonly latency: readonly LatencyEvent[];
  /** The latest comes first. */
  readonly denied: readonly DeniedLogin[];
}

/** The answer to something that only has to be done. */
export const DONE: LoopAnswer = {
  count: 0,
  isAskerIn: false,
  lines: [],
  body: null,
  topics: [],
  counts: [],
  slow: [],
  latency: [],
  denied: [],
};

/** Joins the answers of all event loops. */
export function mergeAnswers(answers: readonly LoopAnswer[]): LoopAnswer {
  return {
    count: answers.reduce((sum, { count }) => sum + count, 0),
    isAskerIn: answers.some(({ isAskerIn }) => isAskerIn),
    lines: answers.flatMap(({ lines }) => lines),
    body: answers.find(({ body }) => body !== null)?.body ?? null,
    topics: [...new Set(answers.flatMap(({ topics }) => topics))],
    counts: answers.reduce<number[]>((sums, { counts }) => {
      counts.forEach((count, i) => {
        sums[i] = (sums[i] ?? 0) + count;
      });
      return sums;
    }, []),
    slow: answers.flatMap(({ slow }) => slow),
    latency: mergeLatency(answers.flatMap(({ latency }) => latency)),
    denied: mergeDenied(answers.map(({ denied }) => denied)),
  };
}

/** The text of CLIENT LIST: the clients with these ids, in this order, or all clients by id. */
export function clientListOf(lines: readonly ClientLine[], ids: readonly number[] | null): string {
  const byId = new Map(lines.map(({ id, line }) => [id, line]));
  const order = ids ?? [...byId.keys()].toSorted((a, b) => a - b);
  return order.map((id) => (byId.has(id) ? `${byId.get(id)}\n` : '')).join('');
}
