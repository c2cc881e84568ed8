import type { NodeAddress } from '@undermoon/cluster-meta';
import { errorReply } from '../protocol/replies.ts';
import {
  BackendConnection,
  type BackendEndpoint,
  type BackendOptions,
} from './backend-connection.ts';
import type { DataLoop } from '../event-loop/data-loop.ts';
import type { AckSource } from './held-replies.ts';
import { askOver } from './reply-text.ts';
import { LivenessCheck } from './liveness-check.ts';

/** The error for a client that needs a connection of its own when the pool has no more. */
export const REPLY_NO_CONNECTION: Buffer = errorReply(
  'ERR max number of dedicated server connections reached',
);

interface SharedConnections {
  /** Tells when the replica of a server has a write; null: nobody has to wait for that. */
  acksOf(address: NodeAddress): AckSource | null;
  connectionsTo(address: NodeAddress): readonly BackendConnection[];
}

export interface DedicatedPoolOptions extends Omit<
  BackendOptions,
  keyof BackendEndpoint | 'address' | 'protocol' | 'resendBytesMax' | 'isOwn' | 'needsPermit'
> {
  readonly endpointOf: (address: NodeAddress) => BackendEndpoint;
  readonly shared: SharedConnections;
  /** How many connections may be open at once, reserved and idle ones together. */
  readonly connectionsMax: number;
  /** How long an unused connection stays open. */
  readonly idleMs: number;
}

/** Whoever has reserved a connection. It is told what may concern it. */
export interface ReservationHolder {
  /** Whether the server may take as long as it likes to answer, as for BLPOP. */
  readonly isBlocking: boolean;
  /** After how many milliseconds the server answers by itself; null: perhaps never. */
  readonly timeoutMs?: number | null;
  /** The routing table has changed. */
  onTableChange?(): void;
  onTick?(): void;
  /** The connection broke and left the pool. Those who wait for its replies hear of it next. */
  onLost?(reservation: Reservation): void;
}

/** A connection to a Redis server that one session has for itself. */
export class Reservation {
  readonly connection: BackendConnection;
  readonly address: NodeAddress;
  /** The protocol that is spoken on it. Whoever switches it has to change this, too. */
  protocol: 2 | 3;
  holder: ReservationHolder;
  /** Whether the connection broke. It is not opened again. */
  isLost = false;
  idleSinceMs = 0;
  /** The server's id of this connection; null: it is not known yet. */
  #serverId: number | null = null;
  #waiter: ((serverId: number) => void) | null = null;

  constructor(connection: BackendConnection, holder: ReservationHolder) {
    this.connection = connection;
    this.address = connection.options.address;
    this.protocol = connection.options.protocol;
    this.holder = holder;
  }

  /**
   * Calls `take` with the server's id of this connection as soon as it is known. It gets 0 if the id will never be
   * known, or if somebody else waits for it.
   */
  whenNumbered(take: (serverId: number) => void): void {
    if (this.#serverId === null && this.#waiter === null) this.#waiter = take;
    else take(this.#serverId ?? 0);
  }

  setNumber(serverId: number): void {
    this.#serverId = serverId;
    this.#waiter?.(serverId);
    this.#waiter = null;
  }
}

/**
 * Connections that only one client may use at a time: for blocking commands, and for sessions that watch keys. One
 * that is given back clean serves the next session.
 */
export class DedicatedPool {
  /** How many clients got no connection because the limit was reached. */
  refusedCount = 0;
  readonly #loop: DataLoop;
  readonly #options: DedicatedPoolOptions;
  readonly #reserved = new Set<Reservation>();
  /** The one that was given back last is at the end. */
  readonly #idle = new Set<Reservation>();
  readonly #controls = new Map<NodeAddress, BackendConnection>();
  /**
   * One connection per server that only carries PING. Nothing slow is ever asked there, so silence means that the
   * server is gone.
   */
  readonly #pings = new Map<NodeAddress, BackendConnection>();
  readonly #stalls: LivenessCheck;
  #addresses: ReadonlySet<NodeAddress> = new Set();

  constructor(loop: DataLoop, options: DedicatedPoolOptions) {
    this.#loop = loop;
    this.#options = options;
    this.#stalls = new LivenessCheck({
      replyTimeout: options.replyTimeout,
      connectTimeoutMs: options.connectTimeoutMs,
      nowMs: () => loop.watchedMs,
      control: (address) => this.#shortTo(this.#pings, address),
      onSilent: (address) => this.#giveUp(address),
      onBusy: (address) => {
        for (const connection of this.#owingOf(address)) connection.noteBusy();
      },
    });
  }

  get reservedCount(): number {
    return this.#reserved.size;
  }

  get idleCount(): number {
    return this.#idle.size;
  }

  /** How many commands wait on their servers. */
  get blockedCount(): number {
    const blocked = new Set<ReservationHolder>();
    for (const { holder } of this.#reserved) if (holder.isBlocking) blocked.add(holder);
    return blocked.size;
  }

  /** Reserves a connection, which may still be connecting. Null: the limit is reached. */
  take(address: NodeAddress, protocol: 2 | 3, holder: ReservationHolder): Reservation | null {
    const known = this.#newestIdle(address, protocol);
    if (known !== null) {
      this.#idle.delete(known);
      known.holder = holder;
      this.#reserved.add(known);
      return known;
    }
    if (
      this.#reserved.size + this.#idle.size >= this.#options.connectionsMax &&
      !this.#dropOldest()
    ) {
      this.refusedCount++;
      return null;
    }
    return this.#open(address, protocol, holder);
  }

  /** Takes back a connection that watches no keys and has no open transaction. */
  give(reservation: Reservation): void {
    if (!this.#reserved.delete(reservation)) return;
    reservation.idleSinceMs = this.#loop.nowMs;
    if (this.#addresses.has(reservation.address)) this.#idle.add(reservation);
    else reservation.connection.destroy();
  }

  /** Closes a connection. That also ends what the server does for it. */
  drop(reservation: Reservation): void {
    this.#reserved.delete(reservation);
    reservation.connection.destroy();
  }

  /**
   * A connection for short commands about other connections, such as CLIENT UNBLOCK. There is one per server, and it
   * is not counted.
   */
  control(address: NodeAddress): BackendConnection {
    return this.#shortTo(this.#controls, address);
  }

  #shortTo(known: Map<NodeAddress, BackendConnection>, address: NodeAddress): BackendConnection {
    let connection = known.get(address);
    if (connection === undefined) {
      // Commands do not wait for this connection: a restarted server gives the same ids to other clients.
      connection = this.#connection(address, 2, 0, false);
      known.set(address, connection);
    }
    return connection;
  }

  /** Reserved connections to this server whose command does not block there. */
  connectionsTo(address: NodeAddress): readonly BackendConnection[] {
    const reserved = [...this.#reserved].filter((known) => known.address === address);
    return reserved.filter(({ holder }) => !holder.isBlocking).map(({ connection }) => connection);
  }

  /** The routing table has changed, and these are its servers. */
  retain(addresses: readonly NodeAddress[]): void {
    this.#addresses = new Set(addresses);
    for (const known of this.#idle) {
      if (this.#addresses.has(known.address)) continue;
      this.#idle.delete(known);
      known.connection.destroy();
    }
    for (const { connection, address } of [...this.#reserved, ...this.#idle]) {
      connection.awaitReplica(this.#options.shared.acksOf(address));
    }
    for (const { holder } of this.#reserved) holder.onTableChange?.();
  }

  #connection(
    address: NodeAddress,
    protocol: 2 | 3,
    waitMs: number,
    isForClients: boolean,
  ): BackendConnection {
    const fixed = { ...this.#options, ...this.#options.endpointOf(address) };
    const needsPermit = isForClients && !fixed.isPeer;
    const own = { address, protocol, waitMs, needsPermit, resendBytesMax: 0, isOwn: true };
    const options = { ...fixed, ...own };
    return new BackendConnection(this.#loop, options);
  }

  /** The coarse timer calls it. `late`: servers that owe an answer on a shared connection for too long. */
  tick(late: Set<NodeAddress>): void {
    for (const known of this.#reserved) {
      known.connection.tick();
      if (isLate(known)) late.add(known.address);
      known.holder.onTick?.();
    }
    this.#stalls.tick(this.#waitedFor(), late);
    for (const known of this.#idle) {
      known.connection.checkDeadline();
      const isKept = this.#loop.nowMs - known.idleSinceMs < this.#options.idleMs;
      // Whoever reserved a connection without a lease would lose it at once instead of waiting for the lease.
      if (isKept && !known.connection.isBarred) continue;
      this.#idle.delete(known);
      known.connection.destroy();
    }
    this.#tickShort(this.#controls);
    this.#tickShort(this.#pings);
  }

  #tickShort(known: Map<NodeAddress, BackendConnection>): void {
    for (const [address, connection] of known) {
      // Another proxy answers PING itself, so its silence is not that of a server.
      if (known === this.#pings && connection.options.isPeer) connection.failIfLate();
      else connection.checkDeadline();
      if (this.#addresses.has(address) || connection.pending > 0) continue;
      known.delete(address);
      connection.destroy();
    }
  }

  destroy(): void {
    for (const known of [...this.#reserved, ...this.#idle]) known.connection.destroy();
    for (const each of [...this.#controls.values(), ...this.#pings.values()]) each.destroy();
    this.#reserved.clear();
    this.#idle.clear();
    this.#controls.clear();
    this.#pings.clear();
  }

  #waitedFor(): ReadonlySet<NodeAddress> {
    const addresses = new Set<NodeAddress>();
    for (const known of this.#reserved) if (isWaiting(known)) addresses.add(known.address);
    return addresses;
  }

  /** All connections on which this server may owe an answer. */
  #owingOf(address: NodeAddress): readonly BackendConnection[] {
    return [...this.#options.shared.connectionsTo(address), ...this.connectionsTo(address)];
  }

  #giveUp(address: NodeAddress): void {
    // A Redis server may be busy. Another proxy is never busy for long, so silence means that it is gone.
    const owing = this.#owingOf(address).filter(({ options }) => options.isPeer);
    for (const connection of owing) connection.failIfLate();
    for (const known of this.#reserved) {
      if (known.address !== address || !isWaiting(known)) continue;
      known.connection.checkDeadline(Number.NEGATIVE_INFINITY);
    }
  }

  #newestIdle(address: NodeAddress, protocol: 2 | 3): Reservation | null {
    let newest: Reservation | null = null;
    for (const known of this.#idle) {
      if (known.address === address && known.protocol === protocol) newest = known;
    }
    return newest;
  }

  #dropOldest(): boolean {
    for (const known of this.#idle) {
      this.#idle.delete(known);
      known.connection.destroy();
      return true;
    }
    return false;
  }

  #open(address: NodeAddress, protocol: 2 | 3, holder: ReservationHolder): Reservation {
    const connection = this.#connection(address, protocol, this.#options.waitMs, true);
    connection.awaitReplica(this.#options.shared.acksOf(address));
    const known = new Reservation(connection, holder);
    this.#reserved.add(known);
    connection.onLost = () => {
      known.isLost = true;
      if (this.#reserved.delete(known)) known.holder.onLost?.(known);
      this.#idle.delete(known);
      // Those who wait hear of it next. If they ask again they get another connection.
      connection.drain();
    };
    askOver(connection, ['CLIENT', 'ID'], (text) => {
      known.setNumber(text?.startsWith(':') === true ? Number(text.slice(1)) : 0);
    });
    return known;
  }
}

/** Whether the server is allowed to take its time. */
function isWaiting({ holder, connection }: Reservation): boolean {
  return holder.isBlocking && connection.state === 'ready';
}

/** Closes the connection if the server owes an answer for far too long. */
function isLate(known: Reservation): boolean {
  const { holder, connection } = known;
  const ownMs = isWaiting(known) ? (holder.timeoutMs ?? null) : 0;
  return ownMs !== null && connection.checkDeadline(ownMs);
}
