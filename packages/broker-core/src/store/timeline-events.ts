// Describes mutations for the timeline, whose events the broker also emits. Like the audit log, it is based on the
// `StoreEvent`s of each mutation that passes through the runner. Messages are built from names and addresses, never
// from whole commands, which can contain password and token hashes.

import type {
  BlockedFailover,
  StoredProxy,
  TimelineEvent,
  TimelineEventKind,
  TimelineSeverity,
} from '@undermoon/broker-api';
import { formatShape } from '@undermoon/broker-api/internal';
import { getReplicaState, type NodeAddress } from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';
import { listBlockedFailovers } from '../core/operations/blocked-failover.ts';
import { listRedisChanges } from '../core/operations/user-ops.ts';
import { describeLaggingLoss } from '../core/placement/promotion.ts';
import type { ShardEvent, StoreCommand, StoreEvent, StoreStep } from '../core/state/command.ts';
import { isMigrating, type StoreState } from '../core/state/model.ts';
import { findShard } from '../core/state/shard.ts';
import { getLastEventId, selectNewProblems } from '../core/state/timeline.ts';
import { isStandbyPush, type Origin } from './mutation.ts';

/** A mutation that is about to be saved. */
export interface PendingChange {
  readonly command: StoreCommand;
  readonly origin: Origin | null;
  readonly before: StoreState;
  readonly step: StoreStep;
}

interface Draft extends Pick<
  TimelineEvent,
  | 'master'
  | 'shard'
  | 'replica'
  | 'reason'
  | 'loss'
  | 'durability'
  | 'server'
  | 'replacement'
  | 'problem'
> {
  readonly kind: TimelineEventKind;
  readonly message: string;
  /** Defaults to `info`. */
  readonly severity?: TimelineSeverity;
  /** Defaults to the cluster of the proxy. */
  readonly cluster?: string | null;
  readonly proxy?: NodeAddress;
  /** Defaults to the caller. It is `null` for side effects, which any mutation can trigger. */
  readonly actor?: string | null;
}

const MESSAGE_LENGTH_MAX = 500;
const ACTOR_LENGTH_MAX = 100;
/** More events of one kind for one cluster in a single mutation are summarized. */
const REPEATS_MAX = 4;
/** What the restart of a proxy causes. These are no warnings if it was drained first. */
const RESTART_KINDS: ReadonlySet<TimelineEventKind> = new Set([
  'proxy-down',
  'replica-lagging',
  'replica-out-of-sync',
]);

/** Returns the timeline events of a mutation, with IDs that continue the timeline. */
export function describeChange(change: PendingChange, nowMs: number): TimelineEvent[] {
  const { before, step } = change;
  const firstId = Math.max(getLastEventId(before) + 1, Math.floor(nowMs));
  const caller = getActor(change);
  return summarize(createDrafts(change)).map((draft, index) => {
    const { kind, severity = 'info', proxy = null, actor = caller } = draft;
    const stored = proxy && (before.proxies.get(proxy) ?? step.state.proxies.get(proxy));
    const isExpected = stored?.isDrained === true && RESTART_KINDS.has(kind);
    const host = (stored ?? findOwner(before, draft.server))?.host;
    return {
      id: firstId + index,
      time: Math.floor(nowMs),
      kind,
      severity: isExpected ? 'info' : severity,
      message: sanitize(draft.message, MESSAGE_LENGTH_MAX),
      cluster: draft.cluster ?? stored?.cluster ?? null,
      proxy,
      actor: actor === null ? null : sanitize(actor, ACTOR_LENGTH_MAX),
      epoch: step.state.globalEpoch,
      ...(draft.master && { master: draft.master }),
      ...(draft.shard !== undefined && { shard: draft.shard }),
      ...(draft.replica && { replica: draft.replica }),
      ...(draft.reason && { reason: draft.reason }),
      ...(draft.loss && { loss: draft.loss }),
      ...(draft.durability && { durability: draft.durability }),
      ...(host && { host }),
      ...(draft.server && { server: draft.server }),
      ...(draft.replacement && { replacement: draft.replacement }),
      ...(draft.problem && { problem: draft.problem }),
    };
  });
}

function findOwner({ proxies }: StoreState, server: string | undefined): StoredProxy | undefined {
  if (server === undefined) return undefined;
  return [...proxies.values()].find(({ nodeAddresses }) =>
    nodeAddresses.some((each) => each === server),
  );
}

function createDrafts(change: PendingChange): Draft[] {
  const { command, before, step } = change;
  if (command.kind === 'record-problems') return selectNewProblems(before, command.events);
  // A standby broker gets the primary's events with each push.
  if (step.state === before || isStandbyPush(command)) return [];
  const drafts = step.events
    .map((event) => describeEvent(event, change))
    .filter((draft) => draft !== null);
  if (command.kind !== 'restore') {
    drafts.push(...describeReports(change), ...describeBlockedFailovers(change));
  }
  return drafts;
}

/** The mutations that a coordinator requests on its own. Any other is attributed to its caller, whatever that claims. */
const AUTOMATIC: ReadonlySet<StoreCommand['kind']> = new Set([
  'add-proxy',
  'adopt-roles',
  'balance',
  'failover',
  'recover-epoch',
]);

function getActor({ command, origin }: PendingChange): string | null {
  if (command.kind === 'relay-user-request') return `proxy:${command.address}`;
  const isAutomatic = origin?.isCoordinator === true && AUTOMATIC.has(command.kind);
  return isAutomatic && !isForced(command) ? null : (origin?.actor ?? null);
}

function isForced(command: StoreCommand): boolean {
  return 'isForced' in command && command.isForced;
}

function describeEvent(event: StoreEvent, change: PendingChange): Draft | null {
  if (event.kind === 'master-restarted') return describeRestart(event);
  if (event.kind === 'shard-recreated') return describeRecreation(event);
  if ('master' in event) {
    const draft = describeShardEvent(event, change);
    return draft && { ...draft, shard: event.shard };
  }
  if ('address' in event) {
    const draft = describeProxyEvent(event, change);
    return draft && { ...draft, proxy: event.address };
  }
  if ('name' in event) {
    const draft =
      describeClusterEvent(event, change) ??
      describeShapeEvent(event) ??
      describeMigrationEvent(event, change);
    return draft && { ...draft, cluster: event.name };
  }
  return describeBrokerEvent(event, change);
}

function describeShardEvent(
  { kind, name: cluster, address: proxy, master, replica }: Extract<StoreEvent, ShardEvent>,
  { command, before }: PendingChange,
): Draft | null {
  const shard = findShard(before, proxy, master);
  const server = shard?.replicas.find(({ address }) => address === replica);
  if (kind === 'replica-promoted') {
    // A drain has its own event.
    if (command.kind !== 'failover' && command.kind !== 'sync-shards') return null;
    const promotion = `in cluster ${cluster}: replica ${replica} replaced master ${master}`;
    const config = before.clusters.get(cluster)?.config;
    const loss =
      shard && server && config && describeLaggingLoss({ shard, replica: server }, config);
    const [severity, message] = isForced(command)
      ? (['critical', `Forced failover ${promotion}, and writes may have been lost.`] as const)
      : ([
          'warning',
          `Failover ${promotion}${loss ? ` while lagging, and ${loss} may have been lost` : ''}.`,
        ] as const);
    return {
      kind: 'failover',
      severity,
      cluster,
      proxy,
      master,
      replica,
      message,
      durability: config?.durability,
      ...(loss && !isForced(command) && { loss }),
    };
  }
  const previous = getReplicaState(shard?.sync, replica);
  // Masters also report their first state, and renew a record without changing it.
  const isChanged =
    kind === 'replica-in-sync'
      ? previous === 'out-of-sync' || previous === 'lagging'
      : previous !== 'out-of-sync' && previous !== 'untracked';
  if (!isChanged) return null;
  const isFormerMaster = previous === 'promoting' && shard?.sync.inSync[0]?.node === replica;
  const subject = isFormerMaster
    ? `Former master ${replica}, now the replica of ${master} in cluster ${cluster},`
    : `Replica ${replica} of master ${master} in cluster ${cluster}`;
  const base = { kind, cluster, proxy: server?.proxy ?? proxy, master, replica, actor: null };
  if (kind === 'replica-in-sync') return { ...base, message: `${subject} is in sync.` };
  // A new shard's replicas can fall behind while its first slots are copied, whose source still has the data.
  const migrations = before.clusters.get(cluster)?.migrations ?? [];
  const isFilling = shard?.slots.length === 0 && migrations.some(({ to }) => to === shard.id);
  if (kind === 'replica-lagging') {
    const message = `${subject} is lagging, and can still be promoted.`;
    return { ...base, severity: isFilling ? 'info' : 'warning', message };
  }
  // A former master is out of sync after every promotion, even a planned one. A failover has its own warning.
  // After a clean restart of a whole shard, its replicas must sync again.
  const isResuming =
    command.kind === 'sync-shards' &&
    command.requests.some((request) => request.master === master && request.isCleanRestart);
  const severity = isFormerMaster || isFilling || isResuming ? 'info' : 'warning';
  return { ...base, severity, message: `${subject} is out of sync.` };
}

function describeRestart(event: Extract<StoreEvent, { kind: 'master-restarted' }>): Draft {
  const { name: cluster, shard, address: proxy, master } = event;
  const message = `Master ${master} in cluster ${cluster} has restarted, and writes that were not saved to disk may have been lost.`;
  return {
    kind: 'master-restarted',
    severity: 'critical',
    cluster,
    proxy,
    master,
    shard,
    message,
    actor: null,
  };
}

function describeRecreation(event: Extract<StoreEvent, { kind: 'shard-recreated' }>): Draft {
  const { kind, name: cluster, shard, address: proxy, master, server } = event;
  const message = `Shard ${shard} of cluster ${cluster} was recreated on ${server} without its data, because its master ${master} was lost.`;
  return { kind, severity: 'warning', cluster, proxy, master, shard, server, message };
}

function describeProxyEvent(
  event: Extract<StoreEvent, { address: NodeAddress }>,
  { command, before }: PendingChange,
): Draft | null {
  const { kind, address } = event;
  const cluster = before.proxies.get(address)?.cluster ?? null;
  const proxy = `Proxy ${address}${cluster === null ? '' : ` of cluster ${cluster}`}`;
  switch (kind) {
    case 'proxy-added':
      return { kind, message: `${proxy} was registered.` };
    case 'proxy-removed':
      return { kind, message: `${proxy} was unregistered.` };
    case 'proxy-assigned': {
      const change = event.cluster === null ? 'released' : 'assigned as a spare';
      return {
        kind: 'proxy-updated',
        cluster: event.cluster,
        message: `Proxy ${address} was ${change}.`,
      };
    }
    case 'proxy-labelled':
      return {
        kind: 'proxy-updated',
        message: `${proxy} has a new host, zone, weight or metrics address.`,
      };
    case 'proxy-readdressed':
      return { kind: 'proxy-updated', message: `${proxy} is now at ${event.proxyAddress}.` };
    case 'proxy-servers-changed':
      return { kind: 'proxy-updated', message: `${proxy} has a new list of Redis servers.` };
    case 'replica-address-changed':
      return { kind: 'proxy-updated', message: `${proxy} has a new replica address.` };
    case 'proxy-failed':
      return { kind, severity: 'warning', message: `${proxy} failed and is out of service.` };
    case 'proxy-recovered':
      return { kind, message: `${proxy} is back in service.` };
    case 'proxy-unusable': {
      const { port, address: target, error } = event.outage;
      const message = `${proxy} accepts no clients on its ${port} port ${target}: ${error}.`;
      return { kind, severity: 'warning', message };
    }
    case 'proxy-evacuated': {
      const message = `${proxy} accepts no clients, so shard ${event.shards.join(', ')} switched over to a replica.`;
      return { kind, severity: 'warning', message };
    }
    case 'proxy-usable':
      return { kind, message: `${proxy} accepts clients again.` };
    case 'proxy-drained':
      return { kind, message: `${proxy} was drained.` };
    case 'proxy-undrained':
      return { kind, message: `${proxy} is no longer drained.` };
    case 'replacement-pending': {
      const message = `${proxy} cannot be replaced, because no suitable spare is available.`;
      return { kind: 'spare-missing', severity: 'warning', message, actor: null };
    }
    case 'proxy-replaced': {
      const message = `${proxy} was replaced by the spare ${event.replacement}.`;
      const isRequested = command.kind === 'failover' && command.address === address;
      return {
        kind,
        message,
        replacement: event.replacement,
        ...(!isRequested && { actor: null }),
      };
    }
    default:
      return null;
  }
}

type ClusterEvent = Extract<StoreEvent, { name: string }>;

function describeClusterEvent(event: ClusterEvent, { command }: PendingChange): Draft | null {
  const { kind, name } = event;
  switch (kind) {
    case 'cluster-created': {
      const size =
        command.kind === 'create-cluster' && 'shards' in command
          ? formatShape(command)
          : `${event.nodeNumber} nodes`;
      return { kind, message: `Cluster ${name} was created with ${size}.` };
    }
    case 'cluster-deleted':
      return { kind, message: `Cluster ${name} was deleted.` };
    case 'nodes-added':
      return { kind, message: `${event.nodeNumber} nodes were added to cluster ${name}.` };
    case 'nodes-removed':
      return { kind, message: `${event.nodeNumber} nodes were removed from cluster ${name}.` };
    case 'config-changed': {
      if (event.summary) return { kind, message: event.summary };
      if (event.role) return { kind, message: `The role of cluster ${name} is now ${event.role}.` };
      // These were accepted, so they are settings that any token of the cluster can read.
      const changes =
        command.kind === 'relay-user-request'
          ? listRedisChanges(command.request)
          : command.kind === 'change-config'
            ? command.changes
            : [];
      const list = changes.map(([key, value]) => `${key}=${value}`).join(', ');
      return { kind, message: `The configuration of cluster ${name} was changed: ${list}.` };
    }
    case 'user-set':
      return { kind, message: `User ${event.user} of cluster ${name} was created or changed.` };
    case 'user-deleted':
      return { kind, message: `User ${event.user} of cluster ${name} was deleted.` };
    case 'cluster-balanced': {
      const moved = `Masters of cluster ${name} were moved to their preferred servers`;
      return isForced(command)
        ? {
            kind,
            severity: 'critical',
            message: `${moved} by force, and writes may have been lost.`,
          }
        : { kind, message: `${moved}.` };
    }
    case 'roles-adopted': {
      const message = `The broker recovered the roles of cluster ${name} from its proxies.`;
      return { kind, severity: 'warning', message };
    }
    default:
      return null;
  }
}

function describeShapeEvent(event: ClusterEvent): Draft | null {
  const { kind, name } = event;
  switch (kind) {
    case 'cluster-converted':
      return { kind, message: `Cluster ${name} was converted from chunks to shards.` };
    case 'shape-requested':
      return { kind, message: `Cluster ${name} is changing to ${formatShape(event)}.` };
    case 'shape-replanned': {
      const message = `The scaling of cluster ${name} continues with other servers.`;
      return { kind, message, actor: null };
    }
    case 'shape-cancelled':
      return { kind, message: `The scaling of cluster ${name} was cancelled.` };
    case 'shape-reached':
      return { kind, message: `Cluster ${name} has ${formatShape(event)}.` };
    case 'shard-added':
    case 'shard-removed':
    case 'server-added':
    case 'server-removed': {
      const { shard } = event;
      const verb = kind.endsWith('added') ? 'added to' : 'removed from';
      const subject =
        'server' in event
          ? `Server ${event.server} was ${verb} shard ${shard} of`
          : `Shard ${shard} was ${verb}`;
      const server = 'server' in event ? event.server : undefined;
      return { kind, shard, server, message: `${subject} cluster ${name}.`, actor: null };
    }
    default:
      return null;
  }
}

function describeMigrationEvent(event: ClusterEvent, { step }: PendingChange): Draft | null {
  const subject = `Slot migration in cluster ${event.name}`;
  const cluster = step.state.clusters.get(event.name);
  const isRunning = cluster !== undefined && isMigrating(cluster);
  const tasks =
    'taskCount' in event ? `${event.taskCount} task${event.taskCount === 1 ? '' : 's'}` : '';
  switch (event.kind) {
    case 'migrations-planned':
      return { kind: 'migration-started', message: `${subject} started with ${tasks}.` };
    case 'migrations-paused':
      return { kind: 'migration-paused', message: `${subject} was paused.` };
    case 'migrations-resumed':
      return { kind: 'migration-resumed', message: `${subject} was resumed.` };
    case 'migrations-cancelled': {
      const message = `${subject} was ${isRunning ? 'partly ' : ''}cancelled (${tasks}).`;
      return { kind: 'migration-cancelled', message };
    }
    case 'migration-committed':
      if (isRunning) return null;
      return { kind: 'migration-finished', message: `${subject} finished.`, actor: null };
    default:
      return null;
  }
}

function describeBrokerEvent(event: StoreEvent, { step }: PendingChange): Draft | null {
  const { kind } = event;
  switch (kind) {
    case 'epoch-set':
      return { kind, severity: 'warning', message: `All epochs were raised to ${event.epoch}.` };
    case 'store-restored': {
      const message = `The metadata was restored from a dump with epoch ${event.epoch}.`;
      return { kind: 'metadata-restored', severity: 'warning', message };
    }
    case 'token-created': {
      const role = step.state.tokens.get(event.tokenName)?.role;
      return { kind, message: `Token ${event.tokenName} was created with the role ${role}.` };
    }
    case 'token-revoked':
      return { kind, message: `Token ${event.tokenName} was revoked.` };
    default:
      return null;
  }
}

// Failure reports also end without a `StoreEvent`, when they are withdrawn or expire, so the states are compared.
function describeReports({ before, step: { state, events } }: PendingChange): Draft[] {
  if (before.failures === state.failures) return [];
  const drafts: Draft[] = [];
  for (const proxy of new Set([...before.failures.keys(), ...state.failures.keys()])) {
    const isDown = state.failures.has(proxy);
    if (isDown === before.failures.has(proxy) || state.failedProxies.has(proxy)) continue;
    if (isDown) {
      const message = `A coordinator reports that proxy ${proxy} or one of its Redis servers is down.`;
      drafts.push({ kind: 'proxy-down', severity: 'warning', proxy, message, actor: null });
    } else if (!events.some((event) => 'address' in event && event.address === proxy)) {
      const message = `Proxy ${proxy} is no longer reported as down.`;
      drafts.push({ kind: 'proxy-up', proxy, message, actor: null });
    }
  }
  return drafts;
}

// The stored reasons delimit an episode, so neither retries nor a change of leader repeat its event.
function describeBlockedFailovers({ before, step }: PendingChange): Draft[] {
  const previous = indexBlockedFailovers(before);
  const current = indexBlockedFailovers(step.state);
  const drafts: Draft[] = [];
  for (const { node, cluster, address: proxy, reason, message: why } of current.values()) {
    if (previous.get(node)?.reason === reason) continue;
    const message = `Failover of master ${node} in cluster ${cluster} is blocked (${reason}): ${why}.`;
    drafts.push({
      kind: 'failover-blocked',
      severity: 'critical',
      proxy,
      master: node,
      shard: findShard(step.state, proxy, node)?.id,
      reason,
      message,
      actor: null,
    });
  }
  for (const { node, cluster, address: proxy } of previous.values()) {
    if (current.has(node)) continue;
    const message = `Failover of master ${node} in cluster ${cluster} is no longer blocked.`;
    const shard = findShard(before, proxy, node)?.id;
    drafts.push({ kind: 'failover-unblocked', proxy, master: node, shard, message, actor: null });
  }
  return drafts;
}

function indexBlockedFailovers(state: StoreState): ReadonlyMap<NodeAddress, BlockedFailover> {
  return new Map(listBlockedFailovers(state).map((blocked) => [blocked.node, blocked]));
}

// All replicas of a large cluster can change in one mutation.
function summarize(drafts: readonly Draft[]): Draft[] {
  const groups = groupBy(drafts, (draft) =>
    /^(?:replica|shard|server)-/.test(draft.kind)
      ? `${draft.kind} ${draft.cluster} ${draft.severity}`
      : draft,
  );
  return [...groups.values()].flatMap((group) => {
    const [first] = group;
    if (group.length <= REPEATS_MAX) return group;
    const {
      proxy: _proxy,
      master: _master,
      shard: _shard,
      replica: _replica,
      server: _server,
      ...shared
    } = first;
    const [noun, ...words] = first.kind.split('-');
    const state = `${noun === 'replica' ? 'are' : 'were'} ${words.join(' ')}`;
    return {
      ...shared,
      message: `${group.length} ${noun}s in cluster ${first.cluster} ${state}.`,
    };
  });
}

// Clients choose user names, and events are printed to terminals. Strict JSON parsers reject half a surrogate pair.
export function sanitize(text: string, lengthMax: number = Infinity): string {
  const short = text.length <= lengthMax ? text : `${text.slice(0, lengthMax - 1)}…`;
  return short.replaceAll(/[\p{Cc}\p{Cf}\p{Cs}]/gu, '\uFFFD');
}
