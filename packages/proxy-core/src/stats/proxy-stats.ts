import type { CallStats, Lookups } from './traffic-counters.ts';

/** The name-value pairs of an INFO section. */
export type Fields = readonly (readonly [name: string, value: string | number])[];

/** Statistics about the connections to one backend. */
export interface BackendStats {
  /** The backend's address as "host:port". */
  readonly address: string;
  /** True for another proxy, false for a Redis server. */
  readonly isProxy: boolean;
  /** 'up' if a connection is open, 'down' if the last attempt failed, and 'idle' if no command has needed one. */
  readonly state: 'up' | 'down' | 'connecting' | 'idle';
  /** Number of open connections that clients share. */
  readonly connectionCount: number;
  /** Number of commands in flight. */
  readonly pendingCount: number;
}

/** Statistics about backend connections that are dedicated to a single client. */
export interface DedicatedStats {
  /** Number of connections that clients are using. The idle ones are open and wait for reuse. */
  readonly reservedCount: number;
  readonly idleCount: number;
  /** Number of clients in a blocking command. */
  readonly blockedCount: number;
  /** Number of clients with CLIENT TRACKING on. */
  readonly trackingCount: number;
  /** Number of requests for a dedicated connection that were rejected since startup because the pool was full. */
  readonly refusedCount: number;
}

export const NO_DEDICATED: DedicatedStats = {
  reservedCount: 0,
  idleCount: 0,
  blockedCount: 0,
  trackingCount: 0,
  refusedCount: 0,
};

export interface PubsubStats {
  /**
   * Number of channels, patterns and shard channels with subscribers. A name counts once per event loop that uses
   * it.
   */
  readonly channelCount: number;
  readonly patternCount: number;
  readonly shardChannelCount: number;
  readonly clientCount: number;
  /** Number of pub/sub connections to servers and other proxies: in total, and ready. */
  readonly linkCount: number;
  readonly readyLinkCount: number;
}

export const NO_PUBSUB: PubsubStats = {
  channelCount: 0,
  patternCount: 0,
  shardChannelCount: 0,
  clientCount: 0,
  linkCount: 0,
  readyLinkCount: 0,
};

/** The source of INFO and `stats()`. Cumulative values count from startup or from the last CONFIG RESETSTAT. */
export interface StatsSource {
  /** Reads a counter. The indexes are in `loop-counters.ts`. */
  readonly count: (counter: number) => number;
  readonly calls: CallStats;
  /** Returns the lookups in the counters of a local server that no client has asked for. */
  readonly countOwnLookups: (server: string) => Lookups;
  readonly uptimeSeconds: number;
  readonly connectedClients: number;
  readonly dedicated: DedicatedStats;
  readonly connectionsMax: number;
  readonly connectionsReceived: number;
  readonly connectionsRejected: number;
  readonly pubsub: PubsubStats;
  /** The configured limits by setting name. */
  readonly limits: readonly (readonly [name: string, value: number])[];
  readonly backends: readonly BackendStats[];
  /** The current number of clients on each event loop. */
  readonly loopClients: readonly number[];
}

/** Merges the statistics of all event loops by backend, in order of first appearance. */
export function mergeBackends(
  loops: readonly (readonly BackendStats[])[],
): readonly BackendStats[] {
  const merged = new Map<string, BackendStats>();
  for (const backend of loops.flat()) {
    const existing = merged.get(backend.address);
    merged.set(backend.address, existing === undefined ? backend : combineStats(existing, backend));
  }
  return [...merged.values()];
}

function combineStats(left: BackendStats, right: BackendStats): BackendStats {
  const states = [left.state, right.state];
  return {
    address: left.address,
    isProxy: left.isProxy,
    state:
      (['up', 'down', 'connecting'] as const).find((state) => states.includes(state)) ?? 'idle',
    connectionCount: left.connectionCount + right.connectionCount,
    pendingCount: left.pendingCount + right.pendingCount,
  };
}

/** Adds two sets of counts, field by field. */
export function addCounts<Name extends string>(
  left: Readonly<Record<Name, number>>,
  right: Readonly<Record<Name, number>>,
): Record<Name, number> {
  const sums: Record<Name, number> = { ...left };
  for (const name in sums) sums[name] += right[name];
  return sums;
}
