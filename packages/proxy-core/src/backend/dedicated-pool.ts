// The backend connections that clients do not share: those that one holder (such as a blocking command or WATCH)
// reserves, and a few auxiliary ones per backend for the proxy's own commands.
//
// A probe is a PING that `LivenessCheck` sends to a backend with blocked commands or overdue replies. A sweep is a tick
// that visits all reserved connections. With thousands of them, not every tick is one.

import type { NodeAddress } from '@undermoon/cluster-meta';
import { iterateSnapshot } from '@undermoon/runtime';
import { errorReply } from '../protocol/replies.ts';
import { BackendConnection } from './backend-connection.ts';
import type { BackendOptions } from './backend-options.ts';
import type { BackendEndpoint } from './backend-endpoint.ts';
import { type DataLoop, isSweepDue } from '../event-loop/data-loop.ts';
import type { KeyLock } from '../event-loop/key-locks.ts';
import type { ServerGates } from './server-gate.ts';
import { sendTextCommand } from './reply-text.ts';
import { LivenessCheck } from './liveness-check.ts';
import { POOL_EXHAUSTED } from '../protocol/failure-replies.ts';
import { type ConnectionLimits, countFreeDedicated } from '../stats/connection-budget.ts';
import { DEDICATED_CONNECTIONS } from '../stats/loop-counters.ts';
import { type Binding, DEFAULT_BINDING, getBinding } from '../protocol/binding.ts';
import { rebind } from './rebind.ts';
import { checkDeadline, failIfSilent } from './reply-deadline.ts';

/** How long an idle connection stays open if another event loop may need its place. */
const CROWDED_IDLE_MS = 1000;

/** The error for a client that needs a dedicated connection when the pool is exhausted. */
export const REPLY_NO_CONNECTION: Buffer = errorReply(
  `${POOL_EXHAUSTED}; raise dedicated_connections_max, the proxy's open file limit or maxclients on the Redis servers`,
);

interface SharedConnections {
  connectionsTo(address: NodeAddress): readonly BackendConnection[];
  /** Has scripts loaded again, because the server may have restarted with an empty script cache. */
  forgetScripts(address: NodeAddress): void;
}

export interface DedicatedPoolOptions extends Omit<
  BackendOptions,
  | keyof BackendEndpoint
  | 'address'
  | 'protocol'
  | 'binding'
  | 'resendBytesMax'
  | 'isDedicated'
  | 'gate'
> {
  readonly getEndpoint: (address: NodeAddress) => BackendEndpoint;
  readonly shared: SharedConnections;
  /** Checks whether the routing table assigns any slot to a server or proxy. */
  readonly hasSlots: (address: NodeAddress) => boolean;
  /** Hold commands and replies while a master has no permit, which is its time-limited right to serve. */
  readonly gates: ServerGates;
  /** Both reserved and idle connections count towards these. */
  readonly limits: ConnectionLimits;
  /** True if other event loops compete for the same `limits`. */
  readonly hasOtherLoops: boolean;
  /** How long an idle connection stays open. */
  readonly idleMs: number;
}

/**
 * What another proxy needs to answer a request: none of its servers, or whichever one is available. The last two are
 * for UMCTL COMMIT, whose replies come in any order. They keep the large replies of reads from delaying a commit.
 */
type QueryNeeds = 'noServer' | 'anyServer' | 'commits' | 'reads';

/** The current user of a dedicated connection. */
export interface DedicatedConnectionHolder {
  /** True if the server may delay its reply, as it does for BLPOP. */
  readonly isBlocking: boolean;
  /** The timeout of the blocking command, or `null` if it can block indefinitely. */
  readonly timeoutMs?: number | null;
  /** Called when the routing table changes. */
  onTableChange?(): void;
  onTick?(): void;
  /** Calls `onHarmless` if its blocked command cannot get around a new lock. Otherwise the command leaves its server. */
  onLock?(lock: KeyLock, onHarmless: () => void): void;
  /** Called when the connection breaks and is removed from the pool, before its sinks are notified. */
  onLost?(dedicated: DedicatedConnection): void;
}

/** A connection to a Redis server for the exclusive use of one session. */
export class DedicatedConnection {
  readonly connection: BackendConnection;
  readonly address: NodeAddress;
  /** The connection's RESP version. Code that sends HELLO must update it. */
  protocol: 2 | 3;
  holder: DedicatedConnectionHolder;
  /** True once the connection has broken. It never reconnects. */
  isLost = false;
  /** True if the backend had slots when the connection was opened. */
  isToMaster = false;
  /** The `DataLoop.nowMs` at which the connection was last released. */
  idleSinceMs = 0;
  /** The result of CLIENT ID, or `null` until it arrives. */
  #serverId: number | null = null;
  /** The callback of `onceClientId` while the ID is unknown. Otherwise `null`. */
  #waiter: ((serverId: number) => void) | null = null;

  constructor(connection: BackendConnection, holder: DedicatedConnectionHolder) {
    this.connection = connection;
    this.address = connection.options.address;
    this.protocol = connection.options.protocol;
    this.holder = holder;
  }

  /**
   * Calls `callback` with the connection's CLIENT ID as soon as it is known. Passes 0 if it could not be fetched. Only
   * one caller may wait.
   */
  onceClientId(callback: (serverId: number) => void): void {
    if (this.#serverId === null) this.#waiter = callback;
    else callback(this.#serverId);
  }

  /** The result of CLIENT ID, or `null` until it arrives. */
  get serverId(): number | null {
    return this.#serverId;
  }

  /** True while a caller of `onceClientId` is waiting. */
  get isIdAwaited(): boolean {
    return this.#waiter !== null;
  }

  setClientId(serverId: number): void {
    this.#serverId = serverId;
    const waiter = this.#waiter;
    this.#waiter = null;
    waiter?.(serverId);
  }
}

/**
 * A pool of connections that serve one client at a time, for blocking commands and WATCH. A connection released in
 * a clean state is reused.
 */
export class DedicatedPool {
  /** Number of requests for a connection that were rejected because of the limit. */
  refusedCount = 0;
  readonly #loop: DataLoop;
  readonly #options: DedicatedPoolOptions;
  /** The connections that a holder is using. A pooled connection is either here or in `#idle`. */
  readonly #reserved = new Set<DedicatedConnection>();
  /** Ordered from least to most recently released. */
  readonly #idle = new Set<DedicatedConnection>();
  /** One connection per server for the proxy's own short commands. See `control`. */
  readonly #controls = new Map<NodeAddress, BackendConnection>();
  /** One connection per other proxy and kind of request. See `query`. */
  readonly #queries: Record<QueryNeeds, Map<NodeAddress, BackendConnection>> = {
    noServer: new Map(),
    anyServer: new Map(),
    commits: new Map(),
    reads: new Map(),
  };
  /** The connections that have the timeouts of a control connection. */
  readonly #controlMaps = [this.#controls, ...Object.values(this.#queries)];
  /** The control connections that have skipped a backoff. A server at `maxclients` gets only one such attempt. */
  readonly #earlyRetries = new WeakSet<BackendConnection>();
  /**
   * One connection per server for PING and `urgent` commands. Nothing slow runs on it, so a timeout means that the
   * server is unresponsive.
   */
  readonly #pings = new Map<NodeAddress, BackendConnection>();
  readonly #liveness: LivenessCheck;
  /** The backends in the current routing table. Connections to others are closed once they are unused. */
  #addresses: ReadonlySet<NodeAddress> = new Set();
  /** The `DataLoop.runningMs` at which a new connection to each server last got its first reply. Only recent ones. */
  readonly #openedAtMs = new Map<NodeAddress, number>();
  #tickCount = 0;
  /** The servers that had blocked commands, and those with overdue replies, at the last sweep. */
  readonly #swept = { blocked: new Set<NodeAddress>(), late: new Set<NodeAddress>() };

  constructor(loop: DataLoop, options: DedicatedPoolOptions) {
    this.#loop = loop;
    this.#options = options;
    this.#liveness = new LivenessCheck({
      timeouts: options.timeouts,
      connectTimeoutMs: options.connectTimeoutMs,
      nowMs: () => loop.runningMs,
      control: (address) => this.#getPing(address),
      onSilent: (address, sinceMs) => {
        // The probe's connection may only be queued behind those of many workers.
        const heardAtMs = Math.max(sinceMs, this.#openedAtMs.get(address) ?? 0);
        this.#onSilent(address, loop.runningMs - heardAtMs);
      },
      // The backend is alive and has explained its delay, for example with BUSY.
      onBusy: (address) => {
        for (const connection of this.#getNonBlocking(address)) {
          connection.restartTimeout();
          if (!connection.options.kind.isProxy) connection.order?.waive();
        }
      },
    });
  }

  get reservedCount(): number {
    return this.#reserved.size;
  }

  get idleCount(): number {
    return this.#idle.size;
  }

  /** Number of commands currently blocked on a server. */
  get blockedCount(): number {
    const blocked = new Set<DedicatedConnectionHolder>();
    for (const { holder } of this.#reserved) if (holder.isBlocking) blocked.add(holder);
    return blocked.size;
  }

  /**
   * Reserves a connection as the proxy's own user, which may still be connecting. Returns `null` if the limit is
   * reached.
   */
  acquire(
    address: NodeAddress,
    protocol: 2 | 3,
    database: number,
    holder: DedicatedConnectionHolder,
  ): DedicatedConnection | null {
    const binding = getBinding(database);
    const entry = this.#newestIdle(address, protocol, binding);
    if (entry !== null) {
      this.#idle.delete(entry);
      entry.holder = holder;
      this.#reserved.add(entry);
      return entry;
    }
    // At the limit, an idle connection that does not match can give up its place.
    if (this.#countFree() <= 0 && !this.#dropOldest()) {
      this.refusedCount++;
      return null;
    }
    return this.#open(address, { protocol, binding }, holder);
  }

  /** Gives the commands that are sent from now on another binding, and returns the connection. */
  bind({ connection, address }: DedicatedConnection, binding: Binding): BackendConnection {
    if (connection.binding !== binding) rebind(connection, binding, () => this.control(address));
    return connection;
  }

  /** Returns a connection to the pool. It must have no watched keys and no open transaction. */
  release(dedicated: DedicatedConnection): void {
    if (!this.#reserved.delete(dedicated)) return;
    dedicated.idleSinceMs = this.#loop.nowMs;
    if (!this.#addresses.has(dedicated.address)) return dedicated.connection.destroy();
    this.#idle.add(dedicated);
    // Return to the proxy's own user, in case the holder has run a script as another.
    this.bind(dedicated, getBinding(dedicated.connection.binding.database));
  }

  /**
   * Closes a connection, which also cancels its blocking command or WATCH on the server.
   * @param isAbandoned True if its client has disconnected, so that pending commands do not count as failed.
   */
  drop(dedicated: DedicatedConnection, isAbandoned = false): void {
    this.#reserved.delete(dedicated);
    dedicated.connection.isAbandoned = isAbandoned;
    dedicated.connection.destroy();
  }

  /**
   * Returns the server's control connection, for short commands such as CLIENT UNBLOCK. It does not count towards
   * the limit. If the backend is another proxy, any of its servers can delay the replies.
   */
  control(address: NodeAddress): BackendConnection {
    const connection = this.#getAuxiliary(this.#controls, address);
    if (connection.state === 'ready') this.#earlyRetries.delete(connection);
    if (!this.#isBackingOffNeedlessly(connection)) return connection;
    // Replace the connection to skip its backoff. The old one has neither a socket nor commands, so it needs no
    // closing.
    this.#controls.delete(address);
    const retry = this.#getAuxiliary(this.#controls, address);
    this.#earlyRetries.add(retry);
    return retry;
  }

  /**
   * Returns a connection for requests that another proxy can answer while one of its shards is stalled. Replies arrive
   * in order, so a request must not share its connection with one that needs more servers.
   */
  query(address: NodeAddress, needs: QueryNeeds): BackendConnection {
    return this.#getAuxiliary(this.#queries[needs], address);
  }

  /** Checks whether a control connection would reject commands although its server is serving clients again. */
  #isBackingOffNeedlessly(connection: BackendConnection): boolean {
    const { state, hasFailedToConnect, pending, options } = connection;
    // 'idle' means that it has no socket, so after a failed attempt it is waiting to reconnect.
    if (state !== 'idle' || !hasFailedToConnect || pending > 0) return false;
    // A link to another proxy can be down while its established connections look intact.
    if (options.kind.isProxy || this.#earlyRetries.has(connection)) return false;
    return this.#options.shared
      .connectionsTo(options.address)
      .some((each) => each.state === 'ready');
  }

  /** Checks whether a connection is to an upstream server that has left the routing table. */
  isReplaced({ address, connection }: DedicatedConnection): boolean {
    return connection.options.isExternal === true && !this.#addresses.has(address);
  }

  /**
   * Returns a connection that can be opened while a script blocks the server, for commands such as SCRIPT KILL. It
   * checks no run ID, because a busy server rejects INFO, so it must not be used for keys.
   */
  urgent(address: NodeAddress): BackendConnection {
    // Another proxy may wait for its servers, which must not delay the PINGs that show whether it is alive.
    const { isAlwaysResponsive } = this.#options.getEndpoint(address).kind;
    return isAlwaysResponsive ? this.control(address) : this.#getPing(address);
  }

  #getPing(address: NodeAddress): BackendConnection {
    return this.#getAuxiliary(this.#pings, address, { getExpectedRunId: null });
  }

  /** Returns a backend's entry in a map of auxiliary connections, and creates it on first use. It needs no permit. */
  #getAuxiliary(
    connections: Map<NodeAddress, BackendConnection>,
    address: NodeAddress,
    overrides: Partial<BackendOptions> = {},
  ): BackendConnection {
    let connection = connections.get(address);
    if (connection === undefined) {
      // Commands must not wait for a reconnect: a restarted server reuses client IDs.
      connection = this.#createConnection(address, {
        protocol: 2,
        mayWait: false,
        gate: null,
        ...overrides,
      });
      connections.set(address, connection);
    }
    return connection;
  }

  /** Returns the connections of all kinds. */
  connections(): readonly BackendConnection[] {
    const pooled = [...this.#reserved, ...this.#idle].map(({ connection }) => connection);
    return [...pooled, ...this.#listAuxiliary()];
  }

  #listAuxiliary(): readonly BackendConnection[] {
    return [...this.#controlMaps, this.#pings].flatMap((map) => Array.from(map.values()));
  }

  /** Returns the reserved connections whose replies are due at once. */
  listNonBlocking(): readonly BackendConnection[] {
    const connections: BackendConnection[] = [];
    for (const { holder, connection } of this.#reserved)
      if (!holder.isBlocking) connections.push(connection);
    return connections;
  }

  /** Returns the reserved connections to a server, except those running a blocking command. */
  connectionsTo(address: NodeAddress): readonly BackendConnection[] {
    return this.listNonBlocking().filter(({ options }) => options.address === address);
  }

  /** Returns the connections to a server that are running a blocking command. */
  listBlocked(address: NodeAddress): DedicatedConnection[] {
    const blocked: DedicatedConnection[] = [];
    for (const entry of this.#reserved)
      if (entry.address === address && entry.holder.isBlocking) blocked.push(entry);
    return blocked;
  }

  /** Updates the pool for a new routing table with the given servers. */
  retain(addresses: readonly NodeAddress[]): void {
    this.#addresses = new Set(addresses);
    for (const entry of this.#idle) {
      if (this.#addresses.has(entry.address)) continue;
      this.#idle.delete(entry);
      entry.connection.destroy();
    }
  }

  /** Tells the holders about a new routing table, once all of it is installed. */
  notifyTableChange(): void {
    for (const { holder } of iterateSnapshot(this.#reserved)) holder.onTableChange?.();
  }

  #createConnection(
    address: NodeAddress,
    overrides: Partial<BackendOptions> & Pick<BackendOptions, 'protocol'>,
  ): BackendConnection {
    const fixed = { ...this.#options, ...this.#options.getEndpoint(address) };
    const gate = fixed.kind.needsPermit ? fixed.gates.get(address) : null;
    const own = { address, gate, binding: DEFAULT_BINDING, resendBytesMax: 0, isDedicated: true };
    return new BackendConnection(this.#loop, { ...fixed, ...own, ...overrides });
  }

  /**
   * Enforces timeouts and closes idle connections. Called on every tick.
   * @param late Servers with overdue replies on a shared connection.
   */
  tick(late: Set<NodeAddress>): void {
    if (isSweepDue(this.#tickCount++, this.#reserved.size)) this.#sweep();
    for (const address of this.#swept.late) late.add(address);
    for (const connections of this.#controlMaps) this.#tickAuxiliary(connections, late);
    this.#liveness.tick(this.#swept.blocked, late);
    // The limit is shared by all event loops, so near it, idle connections give up their place sooner.
    const isCrowded = this.#countFree() < this.#idle.size && this.#options.hasOtherLoops;
    const idleMs = isCrowded ? CROWDED_IDLE_MS : this.#options.idleMs;
    for (const entry of this.#idle) {
      checkDeadline(entry.connection);
      if (this.#loop.nowMs - entry.idleSinceMs < idleMs) continue;
      this.#idle.delete(entry);
      entry.connection.destroy();
    }
    this.#tickAuxiliary(this.#pings, late);
  }

  /** Publishes the size of this pool to the other event loops, and returns how many more connections may be opened. */
  #countFree(): number {
    this.#publishSize();
    return countFreeDedicated(this.#options.limits, this.#options.counters);
  }

  #publishSize(): void {
    this.#options.counters[DEDICATED_CONNECTIONS] = this.#reserved.size + this.#idle.size;
  }

  /** Applies the timeouts to auxiliary connections, adds overdue proxies to `late`, and closes obsolete ones. */
  #tickAuxiliary(connections: Map<NodeAddress, BackendConnection>, late: Set<NodeAddress>): void {
    for (const [address, connection] of Array.from(connections)) {
      // Another proxy answers PING without its servers. If it does not, the socket may be dead, so close it and let the
      // next probe open a new one.
      const { isAlwaysResponsive } = connection.options.kind;
      if (connections === this.#pings && isAlwaysResponsive)
        failIfSilent(connection, this.#options.timeouts.replyMs);
      // `checkDeadline` fails a connection that has timed out, and returns `true` if a reply is merely overdue.
      else if (checkDeadline(connection) && isAlwaysResponsive) late.add(address);
      if (this.#addresses.has(address) || connection.pending > 0) continue;
      connections.delete(address);
      connection.destroy();
    }
  }

  destroy(): void {
    for (const entry of [...this.#reserved, ...this.#idle]) entry.connection.destroy();
    for (const each of this.#listAuxiliary()) each.destroy();
    this.#reserved.clear();
    this.#idle.clear();
    for (const connections of this.#controlMaps) connections.clear();
    this.#pings.clear();
  }

  /** Applies the timeouts to all reserved connections, and records in `#swept` which servers need a liveness probe. */
  #sweep(): void {
    const { blocked, late } = this.#swept;
    const { timeouts } = this.#options;
    blocked.clear();
    late.clear();
    for (const [address, atMs] of this.#openedAtMs)
      if (this.#loop.runningMs - atMs >= timeouts.deadlines.commandWaitMs)
        this.#openedAtMs.delete(address);
    for (const entry of iterateSnapshot(this.#reserved)) {
      // When many workers start at once, their connections queue up. A server that is accepting them is not down, so
      // `true` lets their commands wait beyond the deadline.
      entry.connection.tick(this.#openedAtMs.has(entry.address));
      // `Infinity` fails all commands that wait for the connection, whatever their deadline.
      if (this.#isFailedOver(entry)) entry.connection.failWaiting(Infinity);
      // No failover is left to wait for on a replaced upstream server, so the short timeout applies.
      else if (!entry.holder.isBlocking && this.isReplaced(entry))
        failIfSilent(entry.connection, timeouts.replyMs);
      else if (checkReplyDeadline(entry)) late.add(entry.address);
      entry.holder.onTick?.();
      if (isWaiting(entry)) blocked.add(entry.address);
    }
  }

  /** Checks whether commands wait in vain for a master that has been replaced. */
  #isFailedOver({ connection, address, isToMaster }: DedicatedConnection): boolean {
    return isToMaster && connection.hasFailedToConnect && !this.#options.hasSlots(address);
  }

  /** Returns all connections to a server on which a prompt reply is expected. */
  #getNonBlocking(address: NodeAddress): readonly BackendConnection[] {
    return [...this.#options.shared.connectionsTo(address), ...this.connectionsTo(address)];
  }

  /**
   * Handles a backend that has answered no probe for `silentMs`. Its commands keep waiting while a failover may still
   * rescue them. They time out once the backend has lost its slots, or after `giveUpMs`.
   */
  #onSilent(address: NodeAddress, silentMs: number): void {
    const { timeouts, hasSlots } = this.#options;
    if (silentMs < timeouts.slotlessMs) return;
    const isFailedOver = !hasSlots(address);
    if (!isFailedOver && silentMs < timeouts.giveUpMs) return;
    const auxiliary = this.#controlMaps.map((connections) => connections.get(address));
    // The connections to a Redis server have their own deadlines, because it may just be busy.
    for (const connection of [...this.#getNonBlocking(address), ...auxiliary]) {
      // Reads that were already sent are repeated only after a failover, when another backend can answer them.
      if (connection?.options.kind.isAlwaysResponsive === true)
        failIfSilent(connection, timeouts.overdueMs, isFailedOver);
    }
    for (const entry of iterateSnapshot(this.#reserved)) {
      if (entry.address === address && isWaiting(entry))
        failIfSilent(entry.connection, timeouts.overdueMs);
    }
  }

  /** Returns the matching connection that was released last, so that surplus ones stay idle and expire. */
  #newestIdle(address: NodeAddress, protocol: 2 | 3, binding: Binding): DedicatedConnection | null {
    let newest: DedicatedConnection | null = null;
    for (const entry of this.#idle) {
      const isSame = entry.protocol === protocol && entry.connection.binding === binding;
      if (entry.address === address && isSame) newest = entry;
    }
    return newest;
  }

  /** Closes the connection that has been idle longest. Returns `false` if none is idle. */
  #dropOldest(): boolean {
    for (const entry of this.#idle) {
      this.#idle.delete(entry);
      entry.connection.destroy();
      return true;
    }
    return false;
  }

  /** Opens and reserves a connection, and asks for its client ID, which CLIENT UNBLOCK needs. */
  #open(
    address: NodeAddress,
    own: Pick<BackendOptions, 'protocol' | 'binding'>,
    holder: DedicatedConnectionHolder,
  ): DedicatedConnection {
    // Another proxy may have several shards, and orders the writes for each itself.
    const shardName = this.#options.getEndpoint(address).kind.isProxy ? undefined : `${address} 0`;
    const connection = this.#createConnection(address, { ...own, shardName });
    const entry = new DedicatedConnection(connection, holder);
    connection.isBlocking = () => entry.holder.isBlocking;
    entry.isToMaster = this.#options.hasSlots(address);
    this.#reserved.add(entry);
    this.#publishSize();
    connection.onLost = () => {
      entry.isLost = true;
      this.#options.shared.forgetScripts(address);
      if (this.#reserved.delete(entry)) entry.holder.onLost?.(entry);
      this.#idle.delete(entry);
      // The sinks are notified next. If they retry, they must get another connection.
      connection.drain();
    };
    // With `canMove`, the address may later lead to another server. CLIENT UNBLOCK then reaches this one only on a
    // connection that is already open, so open the control connection now.
    if (connection.options.canMove === true && this.control(address).state === 'idle') {
      sendTextCommand(this.control(address), ['PING']);
    }
    sendTextCommand(connection, ['CLIENT', 'ID'], (text) => {
      // Without a handshake, a server that rejects the connection does so in place of this reply.
      if (text?.startsWith('-') === true) connection.rejection = text.slice(1);
      else if (text?.startsWith(':') === true) this.#openedAtMs.set(address, this.#loop.runningMs);
      entry.setClientId(text?.startsWith(':') === true ? Number(text.slice(1)) : 0);
    });
    return entry;
  }
}

/** Checks whether the connection is running a blocking command. */
function isWaiting({ holder, connection }: DedicatedConnection): boolean {
  return holder.isBlocking && connection.state === 'ready';
}

/**
 * Returns `true` if a reply is overdue, and fails the connection if it has timed out. A blocking command gets its own
 * timeout in addition, and has no deadline if it may block indefinitely.
 */
function checkReplyDeadline(entry: DedicatedConnection): boolean {
  const { holder, connection } = entry;
  const extraMs = isWaiting(entry) ? (holder.timeoutMs ?? null) : 0;
  return extraMs !== null && checkDeadline(connection, extraMs);
}
