import type { NodeAddress } from '@undermoon/cluster-meta';
import { KeyPositions } from '@undermoon/commands';
import { RequestScanner } from '@undermoon/resp';
import type { Logger } from '@undermoon/runtime';
import type { PortKind } from '../routing/connection-label.ts';
import { DeniedLogins } from '../auth/denied-logins.ts';
import { getInitialPrincipal } from '../auth/principal.ts';
import { getPeerLogins } from '../auth/proxy-logins.ts';
import { awaitedSlots, type SlotMarks } from '../routing/held-slots.ts';
import type { PortAddresses } from '../routing/port-addresses.ts';
import { EMPTY_TABLE, type RoutingTable } from '../routing/routing-table.ts';
import { ScriptCache } from '../session/script-cache.ts';
import { Session } from '../session/session.ts';
import { SlowLog } from '../stats/slow-log.ts';
import type { ProxyOptions } from '../options/options.ts';
import type { BackendConnection, BackendEndpoint } from '../backend/backend-connection.ts';
import type { BackendCredentials } from '../backend/backend-greeting.ts';
import { BackendPool, backendStatsOf } from '../backend/backend-pool.ts';
import { ClientConnection } from '../client/client-connection.ts';
import { type DataLoop, TICK_MS } from '../event-loop/data-loop.ts';
import { ArrivingKeys } from '../event-loop/arriving-keys.ts';
import type { ControlSignal } from '../event-loop/control-signal.ts';
import { CommandMonitor } from '../commands/local/command-monitor.ts';
import type { ClientHandover } from '../request/client-handover.ts';
import { DedicatedPool } from '../backend/dedicated-pool.ts';
import { PubsubHub, pubsubOptionsOf } from '../commands/pubsub/pubsub-hub.ts';
import { LearnedCommands } from '../dispatch/learned-commands.ts';
import { LoopClients } from '../commands/local/client-directory.ts';
import { HeldClients } from './held-clients.ts';
import { LoopAnswerer } from './loop-answerer.ts';
import { LoopCompression } from './loop-compression.ts';
import { CLIENTS_ACTIVE, CLIENTS_CLOSED, CLIENTS_OVER_OUTPUT } from '../stats/loop-counters.ts';
import { PortContexts } from './port-contexts.ts';
import { LoadWatch } from '../event-loop/load-watch.ts';
import type {
  AdminCommands,
  AllLoops,
  Client,
  OutputReader,
  ProxyContext,
  Balancer,
} from '../request/proxy-context.ts';
import { FunctionLookup } from '../commands/scripts/function-lookup.ts';
import { ScriptLookup } from '../commands/scripts/script-lookup.ts';
import { REDIRECT_COMMAND } from '../peers/redirect-request.ts';
import { Redirects } from '../peers/redirects.ts';
import { ToldMoves } from './told-moves.ts';
import type { AcceptedConnection } from '../sockets/transport.ts';
import { TrackingClients } from '../request/client-tracking.ts';
import type { BackendStats, DedicatedStats, PubsubStats } from '../stats/proxy-stats.ts';
import { RefusedClients } from '../sockets/listener.ts';

export interface ServingLoopParts {
  readonly options: ProxyOptions;
  readonly addresses: PortAddresses;
  readonly loop: DataLoop;
  readonly admin: AdminCommands;
  /** Null: this is the only event loop. */
  readonly loops: AllLoops | null;
  readonly counters: Float64Array;
  readonly logger: Logger;
  readonly signal: ControlSignal;
  /** How many event loops the proxy has. They divide the connections to each Redis server among them. */
  readonly loopCount: number;
  /** The first has the index 0. */
  readonly loopIndex: number;
}

/** One event loop of a proxy, with its clients, its connections to the Redis servers, and its routing table. */
export class ServingLoop {
  /** The answers of this event loop to questions for all of them. */
  readonly answers: AllLoops;
  readonly #options: ProxyOptions;
  readonly #pool: BackendPool;
  readonly #dedicated: DedicatedPool;
  readonly #pubsub: PubsubHub;
  readonly #load: LoadWatch;
  readonly #contexts: PortContexts;
  readonly #clients: LoopClients;
  readonly #compression: LoopCompression;
  readonly #waiting: HeldClients;
  readonly #turnedAway = new RefusedClients();
  readonly #toldMoves = new ToldMoves(
    () => this.#contexts,
    () => this.#clients.all(),
  );
  readonly #timer: NodeJS.Timeout;
  #acceptedCount = 0;

  constructor(parts: ServingLoopParts) {
    const { options, loop } = parts;
    this.#options = options;
    const { outputSoftBytes, outputSoftMs } = options;
    this.#clients = new LoopClients({
      sessionTimeoutMs: options.sessionTimeoutMs,
      outputSoftBytes,
      outputSoftMs,
      onSlow: (client) => this.#closeSlow(client),
    });
    const replyTimeout = { ms: options.backendTimeoutMs };
    const runOf = (address: NodeAddress) => this.#contexts.cluster.owners.runs.get(address);
    const backend = {
      endpointOf: (address: NodeAddress) =>
        this.#contexts.peers.has(address)
          ? peerEndpointOf(options)
          : { ...serverEndpointOf(options, loop, address), runOf },
      connectTimeoutMs: options.backendConnectTimeoutMs,
      replyTimeout,
      retryDelayMs: options.backendRetryDelayMs,
      waitMs: options.backendWaitMs,
      resendBytesMax: options.backendResendBytesMax,
      queuedBytesMax: options.backendQueuedBytesMax,
      readerWaitMs: options.outputWaitMs,
      pendingMax: options.backendPendingMax,
      ackTimeoutMs: options.replicaAckTimeoutMs,
      counters: parts.counters,
      logger: parts.logger,
    };
    const lanes = {
      usual: shareOf(options.backendConnNum, parts.loopCount),
      large: shareOf(options.backendConnNumLarge, parts.loopCount),
    };
    const connectionsPerNode = Math.max(lanes.usual, lanes.large);
    this.#pool = new BackendPool(loop, { ...backend, connectionsPerNode });
    this.#load = new LoadWatch(parts.counters, loop.requests, {
      lanes,
      mayPause: options.pausesWhenBusy,
    });
    this.#dedicated = new DedicatedPool(loop, {
      ...backend,
      shared: this.#pool,
      connectionsMax: shareOf(options.dedicatedConnectionsMax, parts.loopCount),
      idleMs: options.dedicatedIdleMs,
    });
    this.#pubsub = new PubsubHub(loop, { ...backend, ...pubsubOptionsOf(options) }, parts.counters);
    this.answers = new LoopAnswerer(
      this.#clients,
      () => this.#contexts.plain,
      (server) => [...this.#pool.connectionsTo(server), ...this.#dedicated.connectionsTo(server)],
    );
    this.#compression = new LoopCompression(parts.logger, () => this.#useCodec());
    this.#waiting = new HeldClients(
      (held) => this.#contexts.routeBy(held),
      () => loop.output.flush(),
    );
    const cluster = contextOf(parts, {
      park: (client) => this.#waiting.park(client),
      forget: (client) => this.#forget(client),
      dedicated: this.#dedicated,
      pubsub: this.#pubsub,
      directory: this.#clients,
      loops: parts.loops ?? this.answers,
      laneCount: lanes.usual,
      replyTimeout,
    });
    const hasPlainClients = options.plainAddress !== null || options.activeRedirection;
    this.#contexts = new PortContexts(cluster, hasPlainClients);
    this.#timer = setInterval(() => this.#tick(), TICK_MS);
  }

  /** Sets the addresses when they are known. */
  listensAt(addresses: PortAddresses): void {
    this.#contexts.addresses = addresses;
  }

  get clientCount(): number {
    return this.#clients.count;
  }

  clients(): Iterable<Client> {
    return this.#clients.all();
  }

  /** From now on clients may move to other event loops. */
  balanceBy(balancer: Balancer): void {
    this.#contexts.balanceBy(balancer);
  }

  /** Serves a new connection. `id`: the client's id. */
  accept(connection: AcceptedConnection, port: PortKind, id: number): void {
    const session = this.#sessionOf(id, port, 0);
    this.#contexts.cluster.loop.requests.expect();
    this.#serve(this.#contexts.of(session), connection, session);
  }

  /** Serves a client that comes from another event loop. */
  adopt(connection: AcceptedConnection, from: Omit<ClientHandover, 'connection'>): void {
    const session = this.#sessionOf(from.id, from.port, from.ageMs);
    session.restore(from.session);
    this.#serve(this.#contexts.of(session), connection, session).takeOver(Buffer.from(from.input));
  }

  /** Tells a client that there are too many, and closes its connection. */
  refuseClient(connection: AcceptedConnection): void {
    this.#turnedAway.add(connection, this.#contexts.cluster.loop.transports);
  }

  /**
   * Uses another routing table from the next command on, and ends every hold. Clients go on in the order in which
   * they began to wait.
   */
  useTable(table: RoutingTable): void {
    const { clock, loop, admin } = this.#contexts.cluster;
    loop.arriving =
      table.shared.length === 0
        ? null
        : new ArrivingKeys(table.shared, (words, take) => admin.ask(words, take));
    loop.permit.copies = new Set(table.replicas?.nodes);
    loop.permit.onEpoch(table.epoch);
    this.#toldMoves.prepare(table, loop.nowMs);
    const startMs = clock.monotonicMs();
    const retain = (addresses: readonly NodeAddress[]) => this.#pool.retain(addresses);
    const addresses = this.#contexts.useTable(table, retain);
    this.#pool.useMasters(new Set(table.localNodes), table.config.durability);
    this.#dedicated.retain(addresses);
    this.#compression.use(table.config.compressionStrategy);
    this.#contexts.compression = this.#compression.current;
    this.#waiting.useTable(awaitedSlots(table));
    this.#toldMoves.tell();
    this.#contexts.plain.tracking.onTableChange();
    this.#pool.rerouteWaiting();
    this.#contexts.plain.redirects.wake();
    this.#pubsub.useTable(table, this.#contexts.plain.table, this.#contexts.plain.groups);
    this.#waiting.retry();
    loop.latency.noteSince('table-swap', startMs);
  }

  /**
   * Lets clients wait whose next command is for one of these slots. Earlier commands go on. All holds end with the
   * next routing table. Clients that wait are not read, which limits their input.
   */
  holdSlots(slots: SlotMarks): void {
    this.#waiting.holdSlots(slots);
  }

  /** A connection for the proxy's own commands, to a server beside it or to another proxy. */
  control(address: NodeAddress): BackendConnection {
    return this.#dedicated.control(address);
  }

  dedicatedStats(): DedicatedStats {
    const { reservedCount, idleCount, refusedCount } = this.#dedicated;
    const blockedCount = this.#dedicated.blockedCount + this.#clients.heldCount;
    const trackingCount = this.#contexts.plain.tracking.count;
    return { reservedCount, idleCount, blockedCount, refusedCount, trackingCount };
  }

  pubsubStats(): PubsubStats {
    return this.#pubsub.stats();
  }

  backendStats(): readonly BackendStats[] {
    return this.#pool.groups().map(backendStatsOf);
  }

  /** Closes each client as soon as it has the replies that it is owed. */
  endClients(): void {
    for (const client of this.#clients.all()) client.endAfterReplies();
  }

  destroy(): void {
    clearInterval(this.#timer);
    for (const client of this.#clients.all()) client.destroy();
    this.#turnedAway.destroy();
    this.#pool.destroy();
    this.#dedicated.destroy();
    this.#pubsub.destroy();
    this.#contexts.cluster.monitor.destroy();
  }

  /** The codec was loaded, so values can be compressed from now on. */
  #useCodec(): void {
    this.#contexts.compression = this.#compression.current;
    this.#waiting.retry();
  }

  #closeSlow(client: OutputReader): void {
    const { counters, logger } = this.#contexts.cluster;
    const facts = { client: client.peer, waitingBytes: client.outputBytes };
    logger.warn(facts, 'client closed: above the soft output limit for too long');
    counters[CLIENTS_OVER_OUTPUT] = (counters[CLIENTS_OVER_OUTPUT] ?? 0) + 1;
    client.destroy();
  }

  #sessionOf(id: number, port: PortKind, ageMs: number): Session {
    return new Session({
      id,
      lane: this.#acceptedCount++,
      port,
      createdMs: this.#contexts.cluster.loop.nowMs - ageMs,
      principal: getInitialPrincipal(this.#options),
    });
  }

  #serve(
    context: ProxyContext,
    connection: AcceptedConnection,
    session: Session,
  ): ClientConnection {
    const client = new ClientConnection(context, session);
    this.#clients.add(client);
    const { counters } = context;
    counters[CLIENTS_ACTIVE] = (counters[CLIENTS_ACTIVE] ?? 0) + 1;
    client.attach(context.loop.transports.accepted(connection, client));
    return client;
  }

  #forget(client: Client): void {
    this.#clients.delete(client);
    this.#pubsub.forget(client);
    client.context.monitor.delete(client);
    client.context.balancer?.onGone(client);
    const { counters } = this.#contexts.cluster;
    counters[CLIENTS_CLOSED] = (counters[CLIENTS_CLOSED] ?? 0) + 1;
  }

  #tick(): void {
    const { loop } = this.#contexts.cluster;
    loop.tick();
    this.#toldMoves.tick(loop.nowMs);
    this.#dedicated.tick(this.#pool.tick());
    this.#contexts.plain.tracking.tick();
    this.#pubsub.tick();
    this.#contexts.cluster.monitor.tick(this.#contexts.cluster);
    this.#contexts.laneCount = this.#load.next(this.#clients.count);
    this.#contexts.plain.redirects.wake();
    this.#clients.tick(loop.nowMs);
    closeIdle(this.#clients.all(), loop.watchedMs, this.#clients.sessionTimeoutMs);
  }
}

/** Closes clients that were silent for too long; 0: never. */
function closeIdle(clients: Iterable<Client>, watchedMs: number, sessionTimeoutMs: number): void {
  if (sessionTimeoutMs === 0) return;
  for (const client of clients) {
    // A subscriber is expected to be silent.
    const isQuiet = client.owed === 0 && client.session.subscriptions === null;
    if (isQuiet && watchedMs - client.activeMs > sessionTimeoutMs) client.destroy();
  }
}

/** The shared state before there is a routing table. */
function contextOf(
  parts: ServingLoopParts,
  own: Pick<
    ProxyContext,
    | 'park'
    | 'forget'
    | 'dedicated'
    | 'pubsub'
    | 'directory'
    | 'loops'
    | 'laneCount'
    | 'replyTimeout'
  >,
): Omit<ProxyContext, 'contextOf'> {
  const { options } = parts;
  const numbers = { next: parts.loopIndex, step: parts.loopCount };
  return {
    ...parts,
    ...own,
    isPlain: options.activeRedirection,
    clock: options.clock,
    balancer: null,
    scripts: new ScriptCache({
      bytesMax: options.scriptCacheBytesMax,
      digestsMax: options.scriptDigestsMax,
      missingMs: options.scriptLookupMs,
    }),
    scriptLookup: new ScriptLookup(),
    functions: new FunctionLookup(),
    redirects: new Redirects(),
    slowLog: new SlowLog(options.slowLog, numbers),
    deniedLogins: new DeniedLogins(options.aclLogEntriesMax, numbers),
    secondScanner: new RequestScanner(options.limits),
    monitor: new CommandMonitor(parts.loop),
    keys: new KeyPositions(),
    tracking: new TrackingClients(),
    learned: new LearnedCommands(options.learnedCommandsMax, parts.logger),
    slotScans: { count: 0 },
    table: EMPTY_TABLE,
    slots: EMPTY_TABLE.slots,
    compression: null,
    groups: [],
    owners: EMPTY_TABLE,
    servers: [],
    ownPort: null,
    splitBy: null,
  };
}

function serverEndpointOf(
  options: ProxyOptions,
  loop: DataLoop,
  address: NodeAddress,
): BackendEndpoint {
  const credentials = credentialsOf(options);
  const logins = credentials === null ? [] : [credentials];
  return {
    // The socket with the port of a server on another host would lead to one of this host.
    socketPath: loop.arriving?.isForeign(address) === true ? null : options.backendSocketPath,
    logins: () => logins,
    isPeer: false,
    request: null,
    runOf: null,
  };
}

function peerEndpointOf(options: ProxyOptions): BackendEndpoint {
  const logins = () => getPeerLogins(options);
  // Two proxies that follow redirections for each other could wait for each other.
  const request = options.activeRedirection ? REDIRECT_COMMAND : null;
  return { socketPath: null, logins, isPeer: true, request, runOf: null };
}

/** The login for the Redis servers; null: none is needed. */
export function credentialsOf(options: ProxyOptions): BackendCredentials | null {
  const { backendPassword, backendUsername } = options;
  return backendPassword === null ? null : { username: backendUsername, password: backendPassword };
}

/** The part of one event loop, if all of them share a number equally. */
function shareOf(count: number, loopCount: number): number {
  return Math.max(1, Math.floor(count / loopCount));
}
