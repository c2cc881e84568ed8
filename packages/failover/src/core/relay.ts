// Relays the sync requests in heartbeats to the broker, one batch at a time. Clients may be waiting for
// them, so nothing suspends this. It needs no retries, because a proxy repeats a request in every heartbeat.
//
// Changes to ACL users are relayed separately, so that they never delay a failover.

import type { NodeAddress, SyncRequest, UserRequest } from '@undermoon/cluster-meta';
import type { Step } from '@undermoon/runtime';
import { notify, type CoordinatorEffect } from './effect.ts';
import type { CoordinatorEvent } from './event.ts';
import { withEntries } from './schedule.ts';

export interface RelayState {
  /** The latest unsent request of each master. The key includes its proxy, so that no other can displace it. */
  readonly queued: ReadonlyMap<string, SyncRequest>;
  readonly runningId: number | null;
  /** The error code of the last batch, which is not announced again. */
  readonly code: string | null;
  readonly nextId: number;
  /** The proxies whose user request is in flight. */
  readonly relayingUsers: ReadonlySet<NodeAddress>;
  /** Like `code`, for user requests. */
  readonly userCode: string | null;
}

type RelayStep = Step<RelayState, CoordinatorEffect>;
type RelayResult = Extract<CoordinatorEvent, { kind: 'shards-synced' | 'shard-sync-failed' }>;

const BATCH_SIZE_MAX = 128;

/** Creates the initial state. */
export function newRelay(): RelayState {
  return {
    queued: new Map(),
    runningId: null,
    code: null,
    nextId: 1,
    relayingUsers: new Set(),
    userCode: null,
  };
}

/** Queues requests, and sends the next batch unless one is in flight. */
export function relayRequests(state: RelayState, requests: readonly SyncRequest[]): RelayStep {
  const entries = requests.map(
    (request) => [`${request.proxy} ${request.master}`, request] as const,
  );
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

/** Sends a proxy's user request, unless one is in flight. It is not queued, because the proxy may withdraw it. */
export function relayUserRequest(
  state: RelayState,
  address: NodeAddress,
  request: UserRequest | undefined,
): RelayStep {
  if (request === undefined || state.relayingUsers.has(address)) return { state, effects: [] };
  return {
    state: { ...state, relayingUsers: new Set([...state.relayingUsers, address]) },
    effects: [{ kind: 'relay-user-request', address, request }],
  };
}

/** Reads the cluster that a user request has changed. */
export function applyUserRelayResult(
  state: RelayState,
  { address, cluster, code }: Extract<CoordinatorEvent, { kind: 'user-request-relayed' }>,
): RelayStep {
  const relayingUsers = new Set([...state.relayingUsers].filter((other) => other !== address));
  const effects: CoordinatorEffect[] =
    cluster === null ? [] : [{ kind: 'read-cluster', name: cluster, first: [] }];
  if (code !== null && code !== state.userCode)
    effects.push(notify({ kind: 'user-relay-failed', address, code }));
  return { state: { ...state, relayingUsers, userCode: code }, effects };
}
