// Relays the shrink and expand requests in heartbeats to the broker, one batch at a time. Clients may be waiting for
// them, so nothing suspends this. It needs no retries, because a proxy repeats a request in every heartbeat.

import type { NodeAddress, SyncRequest } from '@undermoon/cluster-meta';
import type { Step } from '@undermoon/runtime';
import type { CoordinatorEffect } from './effect.ts';
import { notify } from './effect.ts';
import type { CoordinatorEvent } from './event.ts';
import { withEntries } from './schedule.ts';

export interface RelayState {
  /** The latest request of each master that has not been sent yet. */
  readonly queued: ReadonlyMap<NodeAddress, SyncRequest>;
  readonly runningId: number | null;
  /** The error code of the last batch, which is not announced again. */
  readonly code: string | null;
  readonly nextId: number;
}

type RelayStep = Step<RelayState, CoordinatorEffect>;
type RelayResult = Extract<CoordinatorEvent, { kind: 'shards-synced' | 'shard-sync-failed' }>;

const BATCH_SIZE_MAX = 128;

/** Creates the initial state. */
export function newRelay(): RelayState {
  return { queued: new Map(), runningId: null, code: null, nextId: 1 };
}

/** Queues requests, and sends the next batch unless one is in flight. */
export function relayRequests(state: RelayState, requests: readonly SyncRequest[]): RelayStep {
  const entries = requests.map((request) => [request.master, request] as const);
  const queued = withEntries(state.queued, entries);
  if (state.runningId !== null || queued.size === 0) {
    return { state: { ...state, queued }, effects: [] };
  }
  const id = state.nextId;
  const rest = new Map([...queued].slice(BATCH_SIZE_MAX));
  return {
    state: { ...state, queued: rest, runningId: id, nextId: id + 1 },
    effects: [{ kind: 'sync-shards', id, requests: [...queued.values()].slice(0, BATCH_SIZE_MAX) }],
  };
}

/** Reads the clusters that a batch has changed, and sends the next one. */
export function applyRelayResult(state: RelayState, event: RelayResult): RelayStep {
  if (state.runningId !== event.id) return { state, effects: [] };
  const code = event.kind === 'shards-synced' ? null : event.code;
  const next = relayRequests({ ...state, runningId: null, code }, []);
  const effects: CoordinatorEffect[] =
    event.kind === 'shards-synced'
      ? event.clusters.map((name) => ({ kind: 'read-cluster', name, first: [] }))
      : [];
  if (code !== null && code !== state.code) effects.push(notify({ kind: 'relay-failed', code }));
  return { state: next.state, effects: [...effects, ...next.effects] };
}
