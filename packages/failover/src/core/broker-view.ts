// The coordinator's cache of the broker's state: registered proxies, failed proxies and cluster documents. When the
// broker's epoch rises, everything is read again, unless the watch has delivered every change since the last full
// read.

import {
  type ClusterMeta,
  type ClusterName,
  type Epoch,
  getSyncState,
  type NodeAddress,
  type NodeMeta,
} from '@undermoon/cluster-meta';
import { groupBy, type Step } from '@undermoon/runtime';
import { listMembers } from './documents.ts';
import { notify, type CoordinatorEffect } from './effect.ts';
import type { CoordinatorEvent, Moment, Fetched } from './event.ts';
import { jittered, type Job, newJob } from './schedule.ts';
import type { CoordinatorSettings } from './settings.ts';

export interface BrokerView {
  readonly reach: 'unknown' | 'reachable' | 'unreachable';
  /** True for a broker of undermoon 0.6.2, which does not track shards, or `null` until the first inventory. */
  readonly isLegacy: boolean | null;
  readonly inventory: Job;
  readonly documents: Job;
  /** Epoch of the last inventory. */
  readonly epoch: Epoch | null;
  /** The broker's epoch before the last complete read of the documents. */
  readonly documentsEpoch: Epoch | null;
  /** The broker's epoch before the read of the documents that is in flight. */
  readonly readingEpoch: Epoch | null;
  /** The epoch range `(from, to]` for which the watch delivered every change, or `null` if there is none. */
  readonly watched: { readonly from: Epoch; readonly to: Epoch } | null;
  /** The time since which the inventory has been ahead of the cached documents. */
  readonly staleSince: number;
  readonly registered: readonly NodeAddress[];
  readonly failed: ReadonlySet<NodeAddress>;
  /** When `failed` was last read. */
  readonly failedAt: number;
  readonly clusters: ReadonlyMap<ClusterName, ClusterMeta>;
  readonly members: ReadonlyMap<ClusterName, readonly NodeAddress[]>;
  readonly clusterByProxy: ReadonlyMap<NodeAddress, ClusterName>;
  /** For each member, the proxies that have the masters of its replicas or the replicas of its masters. */
  readonly peersByProxy: ReadonlyMap<NodeAddress, ReadonlySet<NodeAddress>>;
  /** The masters of each proxy whose replicas are lagging. */
  readonly laggingByProxy: ReadonlyMap<NodeAddress, readonly NodeMeta[]>;
  readonly nextId: number;
}

/** While idle and watching, failures are read once in this many `tickMs`. That also purges expired reports. */
const IDLE_FAILURES_TICKS = 10;

const IDLE = newJob(-Infinity);

type ViewStep = Step<BrokerView, CoordinatorEffect>;
type Inventory = Extract<CoordinatorEvent, { kind: 'inventory' }>;
type Documents = Extract<CoordinatorEvent, { kind: 'documents' }>;
type FreeDocuments = Extract<CoordinatorEvent, { kind: 'free-documents' }>;

/** The changes delivered by one watch response. */
export interface WatchedChanges extends Omit<Fetched<'watched'>, 'isResync' | 'isComplete'> {
  /** True if it directly follows the previous response and all changed documents were read. */
  readonly isGapless: boolean;
}

/** Creates an empty view. */
export function newBrokerView(): BrokerView {
  return {
    reach: 'unknown',
    isLegacy: null,
    inventory: IDLE,
    documents: IDLE,
    epoch: null,
    documentsEpoch: null,
    readingEpoch: null,
    watched: null,
    staleSince: -Infinity,
    registered: [],
    failed: new Set(),
    failedAt: -Infinity,
    clusters: new Map(),
    members: new Map(),
    clusterByProxy: new Map(),
    peersByProxy: new Map(),
    laggingByProxy: new Map(),
    nextId: 1,
  };
}

/** Every proxy that is registered or in a cluster. */
export function knownProxies(view: BrokerView): ReadonlySet<NodeAddress> {
  return new Set([...view.registered, ...view.clusterByProxy.keys()]);
}

/** Returns the cluster of a proxy, or `null` if it is free. */
export function findCluster(view: BrokerView, address: NodeAddress): ClusterMeta | null {
  const name = view.clusterByProxy.get(address);
  return name === undefined ? null : (view.clusters.get(name) ?? null);
}

/** Returns the epoch up to which the cache is complete. */
function coveredEpoch({ documentsEpoch, watched }: BrokerView): Epoch | null {
  if (documentsEpoch === null || watched === null || documentsEpoch < watched.from) {
    return documentsEpoch;
  }
  return watched.to > documentsEpoch ? watched.to : documentsEpoch;
}

/** Starts the reads that are due. With `isUrgent`, the inventory is polled every `retryMs`. */
export function planReads(
  view: BrokerView,
  settings: CoordinatorSettings,
  moment: Moment & {
    readonly isWatching: boolean;
    readonly isUrgent: boolean;
    readonly isIdle: boolean;
    /** A poll that is due within this time is started now. */
    readonly earlyMs: number;
  },
): ViewStep {
  const covered = coveredEpoch(view);
  let next = view;
  const effects: CoordinatorEffect[] = [];
  const { runningId, startedAt, nextAt: pollAt } = view.inventory;
  const isDue =
    pollAt - moment.earlyMs <= moment.at ||
    (moment.isUrgent && startedAt + settings.retryMs <= moment.at);
  if (runningId === null && isDue) {
    const id = next.nextId;
    effects.push({
      kind: 'read-inventory',
      id,
      knownEpoch: covered ?? view.epoch,
      isBrief:
        moment.isIdle &&
        moment.isWatching &&
        moment.at - view.failedAt < IDLE_FAILURES_TICKS * settings.tickMs,
      withFailures: !settings.disableFailover,
      // An old broker may be upgraded at the same address.
      withVersion: view.isLegacy !== false,
    });
    const nextAt = moment.at + jittered(settings.tickMs, moment.draw);
    next = {
      ...next,
      nextId: id + 1,
      inventory: { runningId: id, startedAt: moment.at, nextAt },
    };
  }
  const isStale = view.epoch !== null && (covered === null || view.epoch > covered);
  // Give the watch one tick to deliver the change before falling back to a full read.
  const isAwaited =
    moment.isWatching && covered !== null && moment.at < view.staleSince + settings.tickMs;
  if (
    isStale &&
    !isAwaited &&
    view.documents.runningId === null &&
    view.documents.nextAt <= moment.at
  ) {
    const id = next.nextId;
    effects.push({ kind: 'read-documents', id });
    next = {
      ...next,
      nextId: id + 1,
      readingEpoch: view.epoch,
      documents: { runningId: id, startedAt: moment.at, nextAt: moment.at },
    };
  }
  return { state: next, effects };
}

/** Applies an inventory. An epoch regression means that the broker now has a different, older store. */
export function applyInventory(
  view: BrokerView,
  event: Inventory,
): ViewStep & { readonly hasRegressed: boolean } {
  const effects: CoordinatorEffect[] = [];
  if (view.reach === 'unreachable') effects.push(notify({ kind: 'broker-reachable' }));
  const hasRegressed = view.epoch !== null && event.epoch < view.epoch;
  if (hasRegressed && view.epoch !== null) {
    effects.push(
      notify({ kind: 'broker-epoch-regressed', fromEpoch: view.epoch, toEpoch: event.epoch }),
    );
  }
  const base = withAddresses(hasRegressed ? withoutDocuments(view) : view, event);
  const covered = coveredEpoch(base);
  const wasStale = view.epoch !== null && covered !== null && view.epoch > covered;
  const state: BrokerView = {
    ...base,
    reach: 'reachable',
    isLegacy: event.isLegacy ?? view.isLegacy,
    epoch: event.epoch,
    staleSince: wasStale ? view.staleSince : event.at,
    ...(event.failed && { failed: new Set(event.failed), failedAt: event.at }),
    inventory: { ...view.inventory, runningId: null },
  };
  return { state, effects, hasRegressed };
}

// An inventory older than the latest watch response must not undo its changes.
function withAddresses(view: BrokerView, { epoch, addresses }: Inventory): BrokerView {
  const { watched } = view;
  if (addresses === null) return view;
  if (watched === null || watched.to <= epoch) return { ...view, registered: addresses };
  const covered = coveredEpoch(view);
  if (covered !== null && covered > epoch) return view;
  return { ...view, registered: addresses, watched: { from: watched.to, to: watched.to } };
}

/** Marks the broker as unreachable after a failed inventory request, and schedules a quick retry. */
export function handleInventoryFailure(
  view: BrokerView,
  settings: CoordinatorSettings,
  { code, at }: Moment & { readonly code: string },
): ViewStep {
  const effects =
    view.reach === 'unreachable' ? [] : [notify({ kind: 'broker-unreachable', code })];
  const inventory = { ...view.inventory, runningId: null, nextAt: at + settings.retryMs };
  return { state: { ...view, reach: 'unreachable', inventory }, effects };
}

/** Applies the cluster documents, then requests the documents of the free proxies. */
export function applyDocuments(
  view: BrokerView,
  settings: CoordinatorSettings,
  event: Documents,
): ViewStep {
  const clusters = new Map<ClusterName, ClusterMeta>();
  for (const name of event.names) {
    const cached = view.clusters.get(name);
    if (cached !== undefined) clusters.set(name, cached);
  }
  for (const cluster of event.clusters) keepNewest(clusters, cluster);
  const next = withClusters(view, clusters);
  const addresses = next.registered.filter((address) => !next.clusterByProxy.has(address));
  const isIncomplete = event.unread.length > 0;
  if (addresses.length === 0)
    return { state: endRead(next, settings, event, isIncomplete), effects: [] };
  const readingEpoch = isIncomplete ? null : next.readingEpoch;
  return {
    state: { ...next, readingEpoch },
    effects: [{ kind: 'read-free-documents', id: event.id, addresses }],
  };
}

/** Completes a full read of the documents. */
export function applyFreeDocuments(
  view: BrokerView,
  settings: CoordinatorSettings,
  event: FreeDocuments,
): BrokerView {
  const isIncomplete = event.unread.length > 0 || view.readingEpoch === null;
  return endRead(view, settings, event, isIncomplete);
}

/** Schedules a retry one tick after a failed read of the documents. */
export function handleDocumentsFailure(
  view: BrokerView,
  settings: CoordinatorSettings,
  event: Moment & { readonly code: string },
): ViewStep {
  const effects = reportReadFailure(view, 'documents', event.code);
  return { state: endRead(view, settings, event, true), effects };
}

/** Reports a failed read, unless the broker has already been reported as unreachable. */
export function reportReadFailure(
  view: BrokerView,
  what: string,
  code: string,
): CoordinatorEffect[] {
  return view.reach === 'unreachable' ? [] : [notify({ kind: 'broker-read-failed', what, code })];
}

/** Applies a single cluster document that was fetched ahead of the full read. */
export function applyCluster(view: BrokerView, cluster: ClusterMeta): BrokerView {
  const cached = view.clusters.get(cluster.name);
  if (cached !== undefined && cached.epoch > cluster.epoch) return view;
  return withClusters(view, new Map([...view.clusters, [cluster.name, cluster]]));
}

/** Applies a watch response. Proxies that it mentions for the first time are added as registered. */
export function applyChanges(view: BrokerView, changes: WatchedChanges): BrokerView {
  const clusters = new Map(view.clusters);
  for (const name of changes.removedClusters) clusters.delete(name);
  for (const cluster of changes.clusters) keepNewest(clusters, cluster);
  const registered = new Set(view.registered);
  for (const { address } of changes.freeProxies) registered.add(address);
  for (const cluster of changes.clusters) {
    for (const { proxyAddress } of cluster.nodes) registered.add(proxyAddress);
  }
  for (const address of changes.removedProxies) registered.delete(address);
  const watched = extendWatchedRange(view, changes);
  return { ...withClusters(view, clusters), registered: [...registered], watched };
}

// A full read in flight may miss these changes or restore deleted entries, so it breaks the gapless range.
function extendWatchedRange(
  view: BrokerView,
  { cursor, isGapless }: WatchedChanges,
): BrokerView['watched'] {
  const { epoch: to } = cursor;
  const isContiguous = isGapless && view.documents.runningId === null;
  return isContiguous && view.watched !== null ? { from: view.watched.from, to } : { from: to, to };
}

/** Polls the inventory on the next tick. Changes that the watch does not deliver are then read. */
export function recheck(view: BrokerView): BrokerView {
  return { ...view, inventory: { ...view.inventory, nextAt: -Infinity } };
}

/** Forces a full read on the next tick. */
export function forgetEpoch(view: BrokerView): BrokerView {
  return { ...view, documentsEpoch: null, inventory: { ...view.inventory, nextAt: -Infinity } };
}

/** Resets the view after the broker list changed. Responses in flight belong to the old broker and are dropped. */
export function brokersChanged(view: BrokerView): BrokerView {
  return { ...withoutDocuments(view), isLegacy: null, epoch: null, inventory: IDLE };
}

/** Clears the cached documents and abandons any read in flight. */
function withoutDocuments(view: BrokerView): BrokerView {
  return {
    ...withClusters(view, new Map()),
    documentsEpoch: null,
    readingEpoch: null,
    watched: null,
    documents: IDLE,
  };
}

function endRead(
  view: BrokerView,
  settings: CoordinatorSettings,
  moment: Moment,
  isIncomplete: boolean,
): BrokerView {
  return {
    ...view,
    documentsEpoch: isIncomplete ? view.documentsEpoch : view.readingEpoch,
    readingEpoch: null,
    documents: {
      ...view.documents,
      runningId: null,
      nextAt: isIncomplete ? moment.at + jittered(settings.tickMs, moment.draw) : moment.at,
    },
  };
}

function withClusters(
  view: BrokerView,
  clusters: ReadonlyMap<ClusterName, ClusterMeta>,
): BrokerView {
  const members = new Map<ClusterName, readonly NodeAddress[]>();
  const clusterByProxy = new Map<NodeAddress, ClusterName>();
  const peersByProxy = new Map<NodeAddress, Set<NodeAddress>>();
  for (const [name, cluster] of clusters) {
    const addresses = listMembers(cluster);
    members.set(name, addresses);
    for (const address of addresses) clusterByProxy.set(address, name);
    for (const { proxyAddress, peers } of cluster.nodes) {
      const known = peersByProxy.get(proxyAddress) ?? new Set();
      peersByProxy.set(proxyAddress, known);
      for (const peer of peers) known.add(peer.proxyAddress);
    }
  }
  const lagging = [...clusters.values()].flatMap(({ nodes }) =>
    nodes.filter(({ role, sync }) => role === 'master' && getSyncState(sync) === 'lagging'),
  );
  const laggingByProxy = groupBy(lagging, ({ proxyAddress }) => proxyAddress);
  return { ...view, clusters, members, clusterByProxy, peersByProxy, laggingByProxy };
}

function keepNewest(clusters: Map<ClusterName, ClusterMeta>, cluster: ClusterMeta): void {
  const cached = clusters.get(cluster.name);
  if (cached === undefined || cached.epoch <= cluster.epoch) clusters.set(cluster.name, cluster);
}
