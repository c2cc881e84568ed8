import type { PluginStats } from './plugin-counters.ts';
import type {
  BackendTraffic,
  CommandWait,
  MigrationProgress,
  ServerState,
  TransactionStats,
} from '@undermoon/cluster-meta';
import * as counter from './loop-counters.ts';
import { addCounts, type BackendStats, type StatsSource } from './proxy-stats.ts';
import {
  ALL_PROXIES,
  readBackend,
  readRequests,
  type RequestStats,
  type TrafficCounters,
} from './traffic-counters.ts';
import { mergeWaits } from './wait-tracker.ts';

/** What a proxy knows as a node of an undermoon cluster. In upstream mode, only `cluster` is set. */
export interface NodeStats {
  /** `null` if the proxy is not in a cluster, and `upstream` in upstream mode. */
  readonly cluster: string | null;
  /** The slots of the whole cluster that have no owner or are down; `null` outside a cluster. */
  readonly unavailableSlots: number | null;
  /** Time since a coordinator last contacted the proxy, or `null` if none has. */
  readonly coordinatorSeenMs: number | null;
  /** The Redis servers whose roles this proxy manages. */
  readonly servers: readonly ServerState[];
  /** Outgoing slot migrations. */
  readonly migrations: readonly MigrationProgress[];
}

export const NO_NODE_STATS: NodeStats = {
  cluster: null,
  unavailableSlots: null,
  coordinatorSeenMs: null,
  servers: [],
  migrations: [],
};

/** The traffic to one Redis server, or to all other proxies together. */
export interface BackendLoad extends BackendTraffic {
  /** The address of the server, or `proxies`. */
  readonly backend: string;
  /** Number of open connections that clients share. */
  readonly connectionCount: number;
  /** Number of commands in flight on them. */
  readonly pendingCount: number;
}

/**
 * The result of `ProxyServer.stats()`: plain data, summed over all threads. Fields whose names end in `Total` are
 * counters since startup, and the others are current values. CONFIG RESETSTAT resets the counters, except for those in
 * `requests` and `backendLoad`.
 */
export interface ProxyStats extends NodeStats {
  /** The version of undermoon. */
  readonly version: string;
  /** When the TLS certificate or one of its CAs expires, in Unix seconds; `null` without TLS. */
  readonly certificateExpiresAt: number | null;
  /** Requests, errors and latency as clients see them. The sum over all proxies counts each command once. */
  readonly requests: RequestStats;
  /** Requests, errors and latency by backend, including the commands that other proxies have forwarded. */
  readonly backendLoad: readonly BackendLoad[];
  /** The backends for which a command has recently waited a second or longer. */
  readonly waits: readonly CommandWait[];
  /** Commands, transactions and scripts across shards. */
  readonly transactions: TransactionStats;
  /** Whole seconds since the proxy was created. */
  readonly uptimeSeconds: number;
  /** The epoch of the routing metadata, or 0 if there is none. */
  readonly epoch: number;
  /**
   * The connections of clients, not of probes or of the cluster itself. Each counts from its first command, or after a
   * second (five with TLS).
   */
  readonly clients: {
    readonly connected: number;
    /** The `clientsMax` in effect. */
    readonly max: number;
    /** Clients in a blocking command, or held by CLIENT PAUSE. */
    readonly blocked: number;
    /** Clients with CLIENT TRACKING on. */
    readonly tracking: number;
    /** Clients with at least one subscription. */
    readonly subscribed: number;
    /** All connections, including the rejected ones. */
    readonly receivedTotal: number;
    /** Connections that were rejected because of `clientsMax` or during shutdown. */
    readonly rejectedTotal: number;
    /** Clients that were disconnected for a command that was too large. */
    readonly overInputLimitTotal: number;
    /** Clients that were disconnected for not reading their replies. */
    readonly overOutputLimitTotal: number;
    /** Clients that were disconnected because of `maxmemory-clients`. */
    readonly evictedTotal: number;
  };
  /** The commands of clients. Only the figures about backends include those that other proxies have forwarded. */
  readonly commands: {
    readonly processedTotal: number;
    /** Error replies from the proxy itself. Errors that it relays from a server are not counted. */
    readonly errorsTotal: number;
    /** Commands whose first send was delayed because their backend connection was down. */
    readonly retriedTotal: number;
    /** Read-only commands that were sent again because their replies were lost. */
    readonly resentTotal: number;
    /** Commands with an unknown outcome, because their backend connection broke. */
    readonly lostTotal: number;
    /** Commands that failed because their backend was unreachable. */
    readonly unreachableTotal: number;
    /** Writes with durability `replicated` that were acknowledged without the replica. */
    readonly soloWritesTotal: number;
  };
  /** With `local_reads`, the reads for which this proxy has a replica: those that it has answered, and why the others went to the master. */
  readonly localReads: Readonly<Record<'local' | 'marked' | 'expiring' | 'unavailable', number>>;
  /** Failed logins, and commands that an ACL denied, by what was denied. */
  readonly denied: {
    readonly loginsTotal: number;
    readonly commandsTotal: number;
    readonly keysTotal: number;
    readonly channelsTotal: number;
  };
  /** Traffic from and to clients, without TLS overhead. */
  readonly network: { readonly inputBytesTotal: number; readonly outputBytesTotal: number };
  /** Subscriptions. A name counts once for each thread that has subscribers to it. */
  readonly pubsub: {
    readonly channels: number;
    readonly patterns: number;
    readonly shardChannels: number;
    /** Subscriber connections to backends that broke. Messages may have been lost. */
    readonly linksLostTotal: number;
    /** Messages that exceeded `pubsubMessageBytesMax`. */
    readonly messagesDroppedTotal: number;
  };
  /** Backend connections for blocking commands, WATCH and key tracking. */
  readonly dedicatedConnections: {
    readonly inUse: number;
    readonly idle: number;
    /** Requests that failed because of `dedicatedConnectionsMax`. CONFIG RESETSTAT does not reset it. */
    readonly rejectedTotal: number;
  };
  /** The counters of the stock plugins. CONFIG RESETSTAT does not reset them. */
  readonly plugins: PluginStats;
  /** The servers and other proxies to which this proxy forwards commands. */
  readonly backends: readonly BackendStats[];
  /** The event loops that are running, starting with the main thread's. */
  readonly threads: readonly { readonly clients: number }[];
}

export function createSnapshot(
  source: StatsSource,
  traffic: readonly TrafficCounters[],
  own: NodeStats & Pick<ProxyStats, 'epoch' | 'plugins' | 'version' | 'certificateExpiresAt'>,
): ProxyStats {
  const { count, dedicated, pubsub } = source;
  const costlyCopies = traffic.flatMap((each) => each.costlyCopies ?? []);
  return {
    ...own,
    uptimeSeconds: source.uptimeSeconds,
    requests: readRequests(traffic),
    backendLoad: listBackendLoad(source.backends, own.servers, traffic),
    waits: mergeWaits(traffic.flatMap(({ waits = [] }) => waits)),
    transactions: {
      startedTotal: count(counter.ATOMIC_COMMANDS),
      conflictsTotal: count(counter.ATOMIC_CONFLICTS),
      borrowedBytesTotal: count(counter.ATOMIC_BORROWED_BYTES),
      ...(costlyCopies.length > 0 && { costlyCopyBytes: Math.max(...costlyCopies) }),
      stuck: traffic.flatMap(({ stuck = [] }) => stuck),
      unfit: traffic.flatMap(({ unfit = [] }) => unfit),
    },
    clients: {
      connected: source.connectedClients,
      max: source.connectionsMax,
      blocked: dedicated.blockedCount,
      tracking: dedicated.trackingCount,
      subscribed: pubsub.clientCount,
      receivedTotal: source.connectionsReceived,
      rejectedTotal: source.connectionsRejected,
      overInputLimitTotal: count(counter.CLIENTS_OVER_INPUT),
      overOutputLimitTotal: count(counter.CLIENTS_OVER_OUTPUT),
      evictedTotal: count(counter.CLIENTS_EVICTED),
    },
    commands: {
      processedTotal: source.calls.commandsTotal,
      errorsTotal: count(counter.ERROR_REPLIES),
      retriedTotal: count(counter.COMMANDS_RETRIED),
      resentTotal: count(counter.COMMANDS_RESENT),
      lostTotal: count(counter.COMMANDS_LOST),
      unreachableTotal: count(counter.COMMANDS_UNREACHABLE),
      soloWritesTotal: count(counter.SOLO_WRITES),
    },
    localReads: readLocalReads(source),
    denied: {
      loginsTotal: count(counter.LOGINS_DENIED),
      commandsTotal: count(counter.COMMANDS_DENIED),
      keysTotal: count(counter.KEYS_DENIED),
      channelsTotal: count(counter.CHANNELS_DENIED),
    },
    network: {
      inputBytesTotal: count(counter.CLIENT_INPUT_BYTES),
      outputBytesTotal: count(counter.CLIENT_OUTPUT_BYTES),
    },
    pubsub: {
      channels: pubsub.channelCount,
      patterns: pubsub.patternCount,
      shardChannels: pubsub.shardChannelCount,
      linksLostTotal: count(counter.PUBSUB_LINKS_LOST),
      messagesDroppedTotal: count(counter.PUBSUB_MESSAGES_DROPPED),
    },
    dedicatedConnections: {
      inUse: dedicated.reservedCount,
      idle: dedicated.idleCount,
      rejectedTotal: dedicated.refusedCount,
    },
    backends: source.backends.map((backend) => ({ ...backend })),
    threads: source.loopClients.map((clients) => ({ clients })),
  };
}

function readLocalReads({ count }: StatsSource): ProxyStats['localReads'] {
  return {
    local: count(counter.LOCAL_READS),
    marked: count(counter.LOCAL_READS_MARKED),
    expiring: count(counter.LOCAL_READS_EXPIRING),
    unavailable: count(counter.LOCAL_READS_UNAVAILABLE),
  };
}

/** Lists each server, even a managed one without connections, and all other proxies as one entry. */
function listBackendLoad(
  backends: readonly BackendStats[],
  servers: readonly ServerState[],
  traffic: readonly TrafficCounters[],
): readonly BackendLoad[] {
  const idle = { connectionCount: 0, pendingCount: 0 };
  const gauges = new Map<string, typeof idle>(servers.map(({ address }) => [address, idle]));
  for (const { address, isProxy, connectionCount, pendingCount } of backends) {
    const name = isProxy ? ALL_PROXIES : address;
    gauges.set(name, addCounts(gauges.get(name) ?? idle, { connectionCount, pendingCount }));
  }
  return [...gauges].map(([backend, own]) => ({
    backend,
    ...own,
    ...readBackend(traffic, backend),
  }));
}
