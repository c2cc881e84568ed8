import type { NodeAddress } from '@undermoon/cluster-meta';

/** The connections to one Redis server behind the proxy. */
export interface BackendStats {
  readonly address: NodeAddress;
  readonly state: 'up' | 'connecting' | 'idle';
  readonly connectionCount: number;
  /** How many commands have no reply yet. */
  readonly pendingCount: number;
}

/** Connections to Redis servers that are reserved for single clients. */
export interface DedicatedStats {
  readonly reservedCount: number;
  readonly idleCount: number;
  /** How many clients have a command that waits on its server. */
  readonly blockedCount: number;
  readonly trackingCount: number;
  /** How many clients got no connection since the start, because there were too many. */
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
   * How many channels, patterns and shard channels have subscribers. One that is used on two event loops counts
   * twice.
   */
  readonly channelCount: number;
  readonly patternCount: number;
  readonly shardChannelCount: number;
  readonly clientCount: number;
  /** How many connections to servers and other proxies there are for this, and how many of them are ready. */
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

/** All figures count from the start, or from the last CONFIG RESETSTAT. */
export interface ProxyStats {
  /** The value of a counter: see `loop-counters.ts`. */
  readonly count: (counter: number) => number;
  readonly uptimeSeconds: number;
  readonly connectedClients: number;
  readonly dedicated: DedicatedStats;
  readonly connectionsMax: number;
  readonly connectionsReceived: number;
  readonly connectionsRejected: number;
  readonly pubsub: PubsubStats;
  readonly limits: readonly (readonly [name: string, value: number])[];
  readonly backends: readonly BackendStats[];
  /** The present number of clients on each event loop. */
  readonly loopClients: readonly number[];
}

/** Adds up what all event loops know about each server. Servers stay in the order in which they are first named. */
export function mergeBackends(
  loops: readonly (readonly BackendStats[])[],
): readonly BackendStats[] {
  const merged = new Map<NodeAddress, BackendStats>();
  for (const backend of loops.flat()) {
    const known = merged.get(backend.address);
    merged.set(backend.address, known === undefined ? backend : together(known, backend));
  }
  return [...merged.values()];
}

function together(left: BackendStats, right: BackendStats): BackendStats {
  const states = [left.state, right.state];
  return {
    address: left.address,
    state: states.includes('up') ? 'up' : states.includes('connecting') ? 'connecting' : 'idle',
    connectionCount: left.connectionCount + right.connectionCount,
    pendingCount: left.pendingCount + right.pendingCount,
  };
}

/** Adds up counts, field by field. */
export function addCounts<Name extends string>(
  left: Readonly<Record<Name, number>>,
  right: Readonly<Record<Name, number>>,
): Record<Name, number> {
  const sums: Record<Name, number> = { ...left };
  for (const name in sums) sums[name] += right[name];
  return sums;
}
