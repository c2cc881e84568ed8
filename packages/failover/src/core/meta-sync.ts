// Reconciles the desired metadata of each proxy with what it has acknowledged. A document is pushed when its epoch
// is above the acknowledged one.
//
// A restarted proxy has forgotten its epoch, so it would accept stale metadata and could demote the real master.
// Invariant: a push names a boot ID only if the proxy's document was read from the broker after that ID was first seen.

import {
  type ClusterName,
  type Epoch,
  type Heartbeat,
  type NodeAddress,
  type ProxyMeta,
  EPOCH_ZERO,
  NO_USERS,
} from '@undermoon/cluster-meta';
import type { Step } from '@undermoon/runtime';
import { isImporting, RANK_IMPORTING, RANK_OTHER, type RankedDocument } from './documents.ts';
import { notify, type CoordinatorEffect, type PushParts } from './effect.ts';
import type { CoordinatorEvent, PushReply } from './event.ts';
import { backoffMs, retarget, drawAt, withEntries } from './schedule.ts';
import type { CoordinatorSettings } from './settings.ts';

export interface SyncEntry {
  /** The process that replied to the last probe. Those of undermoon 0.6.2 have no boot ID. */
  readonly process: { readonly bootId: string | null } | null;
  /** True once `desired` is at least as new as the broker's document was when this process was first seen. */
  readonly isFresh: boolean;
  /** The read of the proxy's document that is in flight, and the earliest time for the next one. */
  readonly readId: number | null;
  readonly nextReadAt: number;
  readonly desired: ProxyMeta | null;
  readonly desiredAt: number;
  readonly rank: number;
  /** The highest epochs that the proxy is known to have, for each command. */
  readonly ackedRepl: Epoch;
  readonly ackedCluster: Epoch;
  readonly ackedAt: number;
  /** The epoch of the last push that the proxy applied. Pushes rejected with OLD_EPOCH do not count. */
  readonly appliedEpoch: Epoch;
  /** True once the first inspection has completed, successfully or not. Nothing is pushed before that. */
  readonly isInspected: boolean;
  readonly push: RunningPush | null;
  readonly attempts: number;
  readonly retryAt: number;
}

/** A push in flight. There is at most one per proxy. */
export interface RunningPush {
  readonly id: number;
  readonly epoch: Epoch;
  readonly startedAt: number;
}

export interface MetaSyncState {
  readonly entries: ReadonlyMap<NodeAddress, SyncEntry>;
  readonly nextId: number;
}

/** Inputs from the other state slices. */
export interface PushConditions {
  readonly isAlive: (address: NodeAddress) => boolean;
  readonly isBlocked: (address: NodeAddress) => boolean;
  /** Checks whether the proxy is waiting for the broker to confirm a request. It then waits for no other proxy. */
  readonly isUrgent: (address: NodeAddress) => boolean;
  /** The lease duration to push, or 0 for none. */
  readonly leaseMs: number;
  /** False for a broker of undermoon 0.6.2. */
  readonly storesUsers: boolean;
}

type SyncStep = Step<MetaSyncState, CoordinatorEffect>;
type Pushed = Extract<CoordinatorEvent, { kind: 'pushed' }>;
type PushFailed = Extract<CoordinatorEvent, { kind: 'push-failed' }>;
type ProxyDocument = Extract<CoordinatorEvent, { kind: 'proxy-document' }>;

const NOT_FRESH = { isFresh: false, readId: null, nextReadAt: -Infinity } as const;

const NEW_ENTRY: SyncEntry = {
  ...NOT_FRESH,
  process: null,
  desired: null,
  desiredAt: 0,
  rank: 0,
  ackedRepl: EPOCH_ZERO,
  ackedCluster: EPOCH_ZERO,
  ackedAt: -Infinity,
  appliedEpoch: EPOCH_ZERO,
  isInspected: false,
  push: null,
  attempts: 0,
  retryAt: 0,
};

export function newMetaSync(): MetaSyncState {
  return { entries: new Map(), nextId: 1 };
}

export function keepProxies(
  state: MetaSyncState,
  addresses: ReadonlySet<NodeAddress>,
): { readonly state: MetaSyncState; readonly gone: readonly NodeAddress[] } {
  const { map, gone } = retarget(state.entries, addresses, () => NEW_ENTRY);
  return { state: map === state.entries ? state : { ...state, entries: map }, gone };
}

/** Sets the desired metadata, ignoring documents older than the current ones. */
export function setDesiredDocuments(
  state: MetaSyncState,
  documents: readonly RankedDocument[],
  at: number,
): MetaSyncState {
  const changed: [NodeAddress, SyncEntry][] = [];
  for (const { meta, rank } of documents) {
    const entry = state.entries.get(meta.address);
    if (entry === undefined) continue;
    const desiredEpoch = entry.desired?.epoch ?? -1;
    if (meta.epoch < desiredEpoch) continue;
    const isNewer = meta.epoch > desiredEpoch;
    changed.push([
      meta.address,
      {
        ...entry,
        desired: meta,
        rank: Math.min(rank, isNewer ? computeRankLimit(entry, meta) : entry.rank),
        desiredAt: isNewer ? at : entry.desiredAt,
        attempts: isNewer ? 0 : entry.attempts,
        retryAt: isNewer ? at : entry.retryAt,
      },
    ]);
  }
  return { ...state, entries: withEntries(state.entries, changed) };
}

/**
 * Returns the upper bound for the rank of a document. A proxy whose replicas are being promoted is updated first,
 * so that it can demote the old masters and is ready before clients are redirected to it.
 */
function computeRankLimit(entry: SyncEntry, meta: ProxyMeta): number {
  const replicas = new Set(
    entry.desired?.nodes.filter(({ role }) => role === 'replica').map(({ address }) => address),
  );
  const isTakingOver = meta.nodes.some(
    ({ role, address }) => role === 'master' && replicas.has(address),
  );
  return isTakingOver ? RANK_IMPORTING : computeInheritedRank(entry);
}

/**
 * Returns the rank that the next document of a proxy inherits. A proxy that was importing slots may own them now,
 * so it stays first, whichever event delivers the document. An undelivered document also passes on its rank.
 */
function computeInheritedRank(entry: SyncEntry): number {
  const { desired, rank } = entry;
  if (desired === null) return Infinity;
  if (!isSettled(entry, desired)) return rank;
  return isImporting(desired.nodes) ? RANK_IMPORTING : Infinity;
}

/** Clears the desired metadata after the broker list changed. */
export function clearDesired(state: MetaSyncState): MetaSyncState {
  const entries = new Map<NodeAddress, SyncEntry>();
  for (const [address, entry] of state.entries) {
    entries.set(address, { ...entry, ...NOT_FRESH, desired: null });
  }
  return { ...state, entries };
}

/** Returns the epoch of the desired metadata of a proxy, or 0 if there is none. */
export function getDesiredEpoch(state: MetaSyncState, address: NodeAddress): Epoch {
  return state.entries.get(address)?.desired?.epoch ?? EPOCH_ZERO;
}

/** Cancels the retry backoff of a proxy that has recovered. */
export function resetBackoff(state: MetaSyncState, address: NodeAddress): MetaSyncState {
  const entry = state.entries.get(address);
  if (entry === undefined || entry.attempts === 0) return state;
  return withEntry(state, address, { ...entry, attempts: 0, retryAt: 0 });
}

/**
 * Checks whether a proxy is ahead of a desired document that it never applied, so that its metadata may be left
 * over from an earlier assignment. False above `epochMax`, where no document could replace it.
 */
export function hasLeftoverMetadata(
  state: MetaSyncState,
  address: NodeAddress,
  epochMax: Epoch,
): boolean {
  const entry = state.entries.get(address);
  const desired = entry?.desired ?? null;
  if (entry === undefined || desired === null || entry.push !== null) return false;
  if (entry.ackedCluster > epochMax) return false;
  return entry.ackedCluster > desired.epoch && entry.appliedEpoch < desired.epoch;
}

/** Reads the document of a proxy, unless a read is in flight. */
export function readDocument(state: MetaSyncState, address: NodeAddress): SyncStep {
  const entry = state.entries.get(address);
  if (entry?.readId !== null) return { state, effects: [] };
  const id = state.nextId;
  return {
    state: { ...withEntry(state, address, { ...entry, readId: id }), nextId: id + 1 },
    effects: [{ kind: 'read-proxy', id, address }],
  };
}

/** Applies the result of `readDocument`. A newer cached document is kept, since the broker may have been restored. */
export function applyDocument(
  state: MetaSyncState,
  settings: CoordinatorSettings,
  { id, address, document, at }: ProxyDocument,
): MetaSyncState {
  const entry = state.entries.get(address);
  if (entry?.readId !== id) return state;
  if (document === null) {
    return withEntry(state, address, { ...entry, readId: null, nextReadAt: at + settings.retryMs });
  }
  const read = withEntry(state, address, { ...entry, readId: null, isFresh: true });
  return setDesiredDocuments(read, [{ meta: document, rank: RANK_OTHER }], at);
}

/** Detects a new process, roles that came without a lease, and routing that came without users. `sentAt` is the time of the probe. */
export function observeHeartbeat(
  state: MetaSyncState,
  seen: {
    readonly address: NodeAddress;
    readonly heartbeat: Heartbeat | null;
    readonly sentAt: number;
    readonly leaseMs: number;
    readonly storesUsers: boolean;
  },
): SyncStep {
  const { address, heartbeat } = seen;
  const entry = state.entries.get(address);
  if (entry === undefined) return { state, effects: [] };
  const bootId = heartbeat?.bootId ?? null;
  if (entry.process?.bootId !== bootId) {
    const { desired, desiredAt, rank } = entry;
    const next = { ...NEW_ENTRY, desired, desiredAt, rank, process: { bootId } };
    const effects = entry.process === null ? [] : [notify({ kind: 'proxy-restarted', address })];
    return { state: withEntry(state, address, next), effects };
  }
  const { desired } = entry;
  if (heartbeat === null || desired === null || seen.sentAt <= entry.ackedAt)
    return { state, effects: [] };
  // A coordinator that sends no leases or no users delivered this epoch first.
  const { leaseEpoch, usersEpoch = desired.epoch } = heartbeat;
  const lacksLease =
    seen.leaseMs > 0 && entry.ackedRepl === desired.epoch && leaseEpoch < desired.epoch;
  const lacksUsers =
    seen.storesUsers &&
    desired.clusterName !== null &&
    entry.ackedCluster === desired.epoch &&
    usersEpoch < desired.epoch;
  if (!lacksLease && !lacksUsers) return { state, effects: [] };
  const next = {
    ...entry,
    ackedRepl: lacksLease ? leaseEpoch : entry.ackedRepl,
    ackedCluster: lacksUsers ? usersEpoch : entry.ackedCluster,
  };
  return { state: withEntry(state, address, next), effects: [] };
}

/** Compares the epoch that a proxy reports with its acknowledged one. `startedAt` is the time of the request. */
export function observeEpoch(
  state: MetaSyncState,
  seen: { readonly address: NodeAddress; readonly epoch: Epoch | null; readonly startedAt: number },
): SyncStep {
  const { address, epoch, startedAt } = seen;
  const entry = state.entries.get(address);
  if (entry === undefined) return { state, effects: [] };
  const inspected = { ...entry, isInspected: true };
  if (epoch === null || epoch === entry.ackedCluster) {
    return { state: withEntry(state, address, inspected), effects: [] };
  }
  if (epoch > entry.ackedCluster) {
    // Another coordinator pushed it. SETREPL is always sent first, so the proxy has that epoch for both commands.
    const ackedRepl = epoch > entry.ackedRepl ? epoch : entry.ackedRepl;
    const next = { ...inspected, ackedRepl, ackedCluster: epoch, ackedAt: startedAt };
    return { state: withEntry(state, address, next), effects: [] };
  }
  // The request predates the last acknowledgement, so this is a stale reply and not a restart.
  if (startedAt <= entry.ackedAt) {
    return { state: withEntry(state, address, inspected), effects: [] };
  }
  const next = { ...inspected, ackedRepl: EPOCH_ZERO, ackedCluster: epoch, retryAt: 0 };
  // With a boot ID, the next heartbeat announces the restart.
  const isLegacy = entry.process?.bootId === null;
  return {
    state: withEntry(state, address, { ...next, ackedAt: startedAt }),
    effects: isLegacy ? [notify({ kind: 'proxy-restarted', address })] : [],
  };
}

/** Reads the documents of new proxy processes, within the concurrency limit. */
export function planReads(
  state: MetaSyncState,
  settings: CoordinatorSettings,
  conditions: PushConditions,
  at: number,
): SyncStep {
  let capacity = settings.pushesMax;
  const due: NodeAddress[] = [];
  for (const [address, entry] of state.entries) {
    if (entry.readId !== null) capacity -= 1;
    else if (!mayPush(entry, conditions) && entry.nextReadAt <= at) due.push(address);
  }
  let next = state;
  const effects: CoordinatorEffect[] = [];
  for (const address of due.filter(conditions.isAlive).slice(0, Math.max(capacity, 0))) {
    const read = readDocument(next, address);
    next = read.state;
    effects.push(...read.effects);
  }
  return { state: next, effects };
}

/** Starts pushes to live proxies in rank order, one per proxy and within the concurrency limit. */
export function planPushes(
  state: MetaSyncState,
  settings: CoordinatorSettings,
  conditions: PushConditions,
  at: number,
): SyncStep {
  let running = 0;
  const ready: { address: NodeAddress; entry: SyncEntry; meta: ProxyMeta; rank: number }[] = [];
  const firstRanks = new Map<ClusterName | null, number>();
  for (const [address, entry] of state.entries) {
    // A push to a proxy that has stopped replying delays no other.
    if (!conditions.isAlive(address)) continue;
    if (entry.push !== null) running += 1;
    const meta = entry.desired;
    if (meta === null || isSettled(entry, meta)) continue;
    if (!entry.isInspected || !mayPush(entry, conditions) || conditions.isBlocked(address))
      continue;
    if (meta.clusterName !== null && at < entry.desiredAt + settings.pushOrderWaitMs) {
      const first = firstRanks.get(meta.clusterName) ?? entry.rank;
      firstRanks.set(meta.clusterName, Math.min(first, entry.rank));
    }
    const rank = conditions.isUrgent(address) ? Number.MIN_SAFE_INTEGER : entry.rank;
    if (entry.push === null && entry.retryAt <= at) ready.push({ address, entry, meta, rank });
  }
  const chosen = ready
    .filter(({ meta, rank }) => rank <= (firstRanks.get(meta.clusterName) ?? rank))
    .toSorted((a, b) => a.rank - b.rank)
    .slice(0, Math.max(settings.pushesMax - running, 0));
  return startPushes(state, chosen, conditions, at);
}

/** Handles a push that the proxy accepted, or that was redundant because it had newer metadata. */
export function pushDone(state: MetaSyncState, event: Pushed): SyncStep {
  const { entry, push } = runningPush(state, event);
  if (entry === null || push === null) return { state, effects: [] };
  const { address } = event;
  const next: SyncEntry = {
    ...entry,
    push: null,
    attempts: 0,
    ackedRepl: raise(entry.ackedRepl, push.epoch),
    ackedCluster: raise(entry.ackedCluster, push.epoch),
    ackedAt: event.at,
    appliedEpoch: event.cluster?.kind === 'old' ? entry.appliedEpoch : push.epoch,
  };
  const replies = [event.repl, event.cluster].filter((reply) => reply !== null);
  const effects = replies.flatMap((reply) => createWarning(reply, address, push.epoch));
  effects.push(
    notify({
      kind: 'metadata-pushed',
      address,
      clusterName: entry.desired?.clusterName ?? null,
      epoch: push.epoch,
      isNew: replies.some((reply) => reply.kind !== 'old'),
      tookMs: Math.round(event.at - push.startedAt),
    }),
  );
  return { state: withEntry(state, address, next), effects };
}

/** Schedules a retry of a rejected or lost push with backoff. A successful SETREPL is not repeated. */
export function pushFailed(
  state: MetaSyncState,
  settings: CoordinatorSettings,
  event: PushFailed,
): SyncStep {
  const { entry, push } = runningPush(state, event);
  if (entry === null || push === null) return { state, effects: [] };
  if (event.code === 'PROXY_RESTARTED') {
    // The next heartbeat has the new boot ID.
    const waiting = { ...entry, push: null, retryAt: event.at + settings.retryMs };
    return { state: withEntry(state, event.address, waiting), effects: [] };
  }
  const attempts = entry.attempts + 1;
  const limits = { minMs: settings.retryMs, maxMs: settings.backoffMaxMs };
  const retryInMs = backoffMs(attempts, limits, drawAt(event.draw, attempts));
  const next: SyncEntry = {
    ...entry,
    push: null,
    attempts,
    retryAt: event.at + retryInMs,
    ackedRepl: event.repl === null ? entry.ackedRepl : raise(entry.ackedRepl, push.epoch),
  };
  const { address, code } = event;
  const effects = event.repl === null ? [] : createWarning(event.repl, address, push.epoch);
  effects.push(notify({ kind: 'push-failed', address, epoch: push.epoch, code, retryInMs }));
  return { state: withEntry(state, address, next), effects };
}

function startPushes(
  state: MetaSyncState,
  chosen: readonly { address: NodeAddress; entry: SyncEntry; meta: ProxyMeta }[],
  { leaseMs, storesUsers }: PushConditions,
  at: number,
): SyncStep {
  let nextId = state.nextId;
  const effects: CoordinatorEffect[] = [];
  const entries = chosen.map(({ address, entry, meta }): [NodeAddress, SyncEntry] => {
    const id = nextId;
    nextId += 1;
    const parts: PushParts = {
      repl: meta.epoch > entry.ackedRepl,
      cluster: meta.epoch > entry.ackedCluster,
    };
    const bootId = entry.process?.bootId ?? null;
    const lease = bootId === null || leaseMs === 0 ? null : { bootId, leaseMs };
    const pushed = withPushedUsers(meta, storesUsers && bootId !== null);
    effects.push({ kind: 'push', id, address, meta: pushed, parts, lease });
    return [address, { ...entry, push: { id, epoch: meta.epoch, startedAt: at } }];
  });
  return { state: { entries: withEntries(state.entries, entries), nextId }, effects };
}

/** A member gets users even if there are none, which tells it that its changes must go through the broker. */
function withPushedUsers(meta: ProxyMeta, isSupported: boolean): ProxyMeta {
  const { users = NO_USERS, ...rest } = meta;
  return isSupported && meta.clusterName !== null ? { ...rest, users } : rest;
}

/** Without leases, a restarted proxy gets the cached document even while the broker is down, as in undermoon 0.6.2. */
function mayPush({ isFresh, process }: SyncEntry, { leaseMs }: PushConditions): boolean {
  return isFresh || leaseMs === 0 || process?.bootId === null;
}

function isSettled(entry: SyncEntry, meta: ProxyMeta): boolean {
  return meta.epoch <= entry.ackedRepl && meta.epoch <= entry.ackedCluster;
}

function runningPush(
  state: MetaSyncState,
  event: Pushed | PushFailed,
): { readonly entry: SyncEntry | null; readonly push: RunningPush | null } {
  const entry = state.entries.get(event.address) ?? null;
  const push = entry?.push ?? null;
  return { entry, push: push?.id === event.id ? push : null };
}

function raise(current: Epoch, epoch: Epoch): Epoch {
  return epoch > current ? epoch : current;
}

function createWarning(reply: PushReply, address: NodeAddress, epoch: Epoch): CoordinatorEffect[] {
  if (reply.kind !== 'warning') return [];
  return [notify({ kind: 'metadata-warning', address, epoch, text: reply.text })];
}

function withEntry(state: MetaSyncState, address: NodeAddress, entry: SyncEntry): MetaSyncState {
  return { ...state, entries: withEntries(state.entries, [[address, entry]]) };
}
