import type { EventEmitter } from 'node:events';
import type { BlockedReasonCode } from '@undermoon/broker-api';
import type { Logger } from '@undermoon/runtime';
import type { StoreEvent } from '../core/state/command.ts';
import { isMigrating } from '../core/state/model.ts';
import type { Mutation } from './mutation.ts';

/** The fields of every broker event. */
export interface BrokerEvent {
  /** The global epoch after the change. */
  readonly epoch: number;
  /** The caller, as in the audit log, or `null` if the broker acted on its own. */
  readonly actor: string | null;
}

/** The shard of an event. All addresses are `host:port`. */
export interface BrokerShardEvent extends BrokerEvent {
  readonly cluster: string;
  /** The master's proxy. */
  readonly proxy: string;
  /** The Redis server that was the master before the event. */
  readonly master: string;
}

/** A replica was promoted by a failover. The proxies apply the new roles shortly afterwards. */
export interface FailoverEvent extends BrokerShardEvent {
  /** The Redis server that was promoted. */
  readonly newMaster: string;
  /** True if an administrator accepted possible data loss. */
  readonly isForced: boolean;
}

/** A replica was not promoted, because that could lose data. */
export interface FailoverBlockedEvent extends BrokerShardEvent {
  readonly reason: BlockedReasonCode;
  /** The reason in words. */
  readonly message: string;
  /** What a forced failover would lose. */
  readonly loss: string;
  /** The CLI command that forces the failover. */
  readonly command: string;
}

/** A replica began to lag, fell out of sync or caught up. */
export interface ReplicaChangedEvent extends BrokerShardEvent {
  readonly replica: string;
  /** Only a replica that is in sync can be promoted without data loss. */
  readonly isInSync: boolean;
  /** A lagging replica is still promoted if its master fails, within the cluster's `failover_max_loss`. */
  readonly isLagging: boolean;
}

/** Slot migrations were planned, to scale or rebalance a cluster. */
export interface MigrationStartedEvent extends BrokerEvent {
  readonly cluster: string;
  /** The number of migrations, each from one master to another. */
  readonly taskCount: number;
}

/** A cluster has no slot migrations left. */
export interface MigrationFinishedEvent extends BrokerEvent {
  readonly cluster: string;
  /** True if the last ones were cancelled instead of completed. */
  readonly isCancelled: boolean;
}

/** A cluster was created, deleted or changed. */
export interface ClusterChangedEvent extends BrokerEvent {
  readonly cluster: string;
  /** With `balanced`, masters moved back to their original hosts. With `roles-adopted`, the broker recovered. */
  readonly change:
    | 'created'
    | 'deleted'
    | 'configured'
    | 'users-changed'
    | 'nodes-added'
    | 'nodes-removed'
    | 'balanced'
    | 'roles-adopted';
}

/** A proxy was registered, removed or changed. */
export interface ProxyChangedEvent extends BrokerEvent {
  /** The proxy's `host:port`. */
  readonly proxy: string;
  /** With `updated`, its zone, weight or replica address changed. With `failed`, it was taken out of service. */
  readonly change:
    | 'added'
    | 'removed'
    | 'updated'
    | 'failed'
    | 'recovered'
    | 'replaced'
    | 'drained'
    | 'undrained';
  /** For `replaced`, the spare proxy that took its place. Otherwise `null`. */
  readonly replacement: string | null;
}

/** The events of a broker. Each is emitted after the change is stored, and only by the broker that made it. */
export interface BrokerEvents {
  /** Emitted once per shard, so the loss of a proxy can cause two. A drain or a balance causes none. */
  failover: [event: FailoverEvent];
  /** Emitted again when the reason changes, but not for each retry of a coordinator. */
  failoverBlocked: [event: FailoverBlockedEvent];
  replicaChanged: [event: ReplicaChangedEvent];
  migrationStarted: [event: MigrationStartedEvent];
  migrationFinished: [event: MigrationFinishedEvent];
  clusterChanged: [event: ClusterChangedEvent];
  proxyChanged: [event: ProxyChangedEvent];
}

type NamedEvent = {
  [Name in keyof BrokerEvents]: [Name, ...BrokerEvents[Name]];
}[keyof BrokerEvents];
type ByKind<T> = Readonly<Partial<Record<StoreEvent['kind'], T>>>;

const CLUSTER_CHANGES: ByKind<ClusterChangedEvent['change']> = {
  'cluster-created': 'created',
  'cluster-deleted': 'deleted',
  'config-changed': 'configured',
  'user-set': 'users-changed',
  'user-deleted': 'users-changed',
  'nodes-added': 'nodes-added',
  'nodes-removed': 'nodes-removed',
  'cluster-balanced': 'balanced',
  'roles-adopted': 'roles-adopted',
};

const PROXY_CHANGES: ByKind<ProxyChangedEvent['change']> = {
  'proxy-added': 'added',
  'proxy-removed': 'removed',
  'proxy-labelled': 'updated',
  'replica-address-changed': 'updated',
  'proxy-failed': 'failed',
  'proxy-recovered': 'recovered',
  'proxy-replaced': 'replaced',
  'proxy-drained': 'drained',
  'proxy-undrained': 'undrained',
};

/** Emits the events of a mutation. A listener that throws or rejects affects neither the broker nor other listeners. */
export function emitEvents(
  emitter: EventEmitter<BrokerEvents>,
  mutation: Mutation,
  logger: Logger,
): void {
  for (const storeEvent of mutation.events ?? []) {
    const named = toBrokerEvent(storeEvent, mutation);
    if (named === null) continue;
    const [name, event] = named;
    for (const listener of emitter.rawListeners(name)) {
      new Promise((resolve) => resolve(Reflect.apply(listener, emitter, [event]))).catch(
        (error: unknown) => logger.error({ event: name, error }, 'event listener failed'),
      );
    }
  }
}

function toBrokerEvent(event: StoreEvent, mutation: Mutation): NamedEvent | null {
  const base = { epoch: mutation.epochAfter, actor: mutation.origin?.actor ?? null };
  switch (event.kind) {
    case 'replica-promoted': {
      const { command } = mutation;
      if (command.kind !== 'failover') return null;
      const { name: cluster, address: proxy, master, replica: newMaster } = event;
      return [
        'failover',
        { ...base, cluster, proxy, master, newMaster, isForced: command.isForced },
      ];
    }
    case 'failover-blocked': {
      const { name: cluster, address: proxy, node: master, reason, message, loss, command } = event;
      return [
        'failoverBlocked',
        { ...base, cluster, proxy, master, reason, message, loss, command },
      ];
    }
    case 'replica-in-sync':
    case 'replica-lagging':
    case 'replica-out-of-sync': {
      const { name: cluster, address: proxy, master, replica } = event;
      const isInSync = event.kind === 'replica-in-sync';
      const isLagging = event.kind === 'replica-lagging';
      return ['replicaChanged', { ...base, cluster, proxy, master, replica, isInSync, isLagging }];
    }
    case 'migrations-planned':
      return ['migrationStarted', { ...base, cluster: event.name, taskCount: event.taskCount }];
    case 'migration-committed':
    case 'migrations-cancelled': {
      const cluster = mutation.state?.clusters.get(event.name);
      if (cluster === undefined || isMigrating(cluster)) return null;
      const isCancelled = event.kind === 'migrations-cancelled';
      return ['migrationFinished', { ...base, cluster: event.name, isCancelled }];
    }
    default:
      return toChangeEvent(event, base);
  }
}

function toChangeEvent(event: StoreEvent, base: BrokerEvent): NamedEvent | null {
  const clusterChange = CLUSTER_CHANGES[event.kind];
  if (clusterChange !== undefined && 'name' in event) {
    return ['clusterChanged', { ...base, cluster: event.name, change: clusterChange }];
  }
  const change = PROXY_CHANGES[event.kind];
  if (change === undefined || !('address' in event)) return null;
  const replacement = 'replacement' in event ? event.replacement : null;
  return ['proxyChanged', { ...base, proxy: event.address, change, replacement }];
}
