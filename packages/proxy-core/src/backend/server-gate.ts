// Keeps a master that may have been replaced from serving clients. The control plane publishes a master's lease as a
// permit with an expiry time (see `event-loop/server-permits.ts`), and the gate is open while that permit is valid. The
// permit's term counts the server's changes of role, so the gate also notices a demotion that is already over.
//
// A demoted master has a grace period, in which it may still deliver the replies that its replicas confirm (see
// `replica-acks.ts`). The listing is the server's role in the routing table.
import type { Durability, Epoch, NodeAddress } from '@undermoon/cluster-meta';
import { iterateSnapshot } from '@undermoon/runtime';
import type { DataLoop } from '../event-loop/data-loop.ts';
import { KeyMarks } from '../event-loop/key-marks.ts';
import type { PermitView } from '../event-loop/server-permits.ts';
import { hasOneShard, type RoutingTable } from '../routing/routing-table.ts';
import type { KeySources } from './command-keys.ts';
import type { ConnectionGate, GateWaiter } from './connection-gate.ts';
import { ReplicaAcks, type ReplicaAcksOptions } from './replica-acks.ts';
import { ServerRefusal, type ServerRefusalOptions } from './server-refusal.ts';
import { UnconfirmedKeys } from './unconfirmed-keys.ts';
import { WriteNotices } from './write-notices.ts';
import { FORMER_ADDRESSES_MAX } from '../protocol/retained-memory.ts';
import type { BackendTimeouts } from './backend-timeouts.ts';

/** How often the permit is read while something waits for it. Changes arrive through shared memory. */
const POLL_MS = 4;
/** The same while only receipts are awaited, which arrive by themselves. Otherwise each write would wake the loop again. */
const SLOW_POLL_MS = 25;
/** A wait that lasts longer than this may be the fault of the server, which is then asked for its state. */
const PROBE_AFTER_MS = 100;

interface ServerGateOptions extends ReplicaAcksOptions, Pick<ServerRefusalOptions, 'ping'> {
  readonly keySources: KeySources;
  /** False if the server never takes part in transactions across shards. */
  readonly mayHaveLocks: boolean;
}

/** What the routing table says about a server. */
type Listing = 'master' | 'replica' | 'none';

/**
 * Enforces the permit of one local server on one event loop. Every connection that carries client commands asks the
 * gate before it writes a batch and before it delivers replies, and waits here while the gate is closed.
 */
export class ServerGate implements ConnectionGate {
  /** Confirms that the server's replicas have received its writes. */
  readonly acks: ReplicaAcks;
  readonly unconfirmed: UnconfirmedKeys;
  readonly notices: WriteNotices;
  readonly keySources: KeySources;
  /** The BUSY or LOADING error with which the server currently answers all commands, if any. */
  readonly refusal: ServerRefusal;
  /** The cluster's setting for whether the replies to writes wait for replicas. */
  durability: Durability = 'async';
  /** The `DataLoop.runningMs` of the server's last reply on a shared connection, or -1 before the first. */
  repliedAtMs = -1;
  readonly #loop: DataLoop;
  readonly #address: NodeAddress;
  readonly #permit: PermitView;
  readonly #timeouts: BackendTimeouts;
  /** The connections that hold commands or replies until the gate resumes or aborts them. */
  readonly #waiters = new Set<GateWaiter>();
  #listing: Listing = 'none';
  /** The epoch of the routing table that `#listing` comes from. */
  #epoch = 0;
  /**
   * Set when this proxy has given up (yielded) the master ahead of the routing table that says so. The gate stays
   * closed until a table with this epoch arrives. Otherwise 0.
   */
  #yieldedUntilEpoch = 0;
  /**
   * Keeps the gate closed until a table lists the server again and does not mark it as being replaced. A server whose
   * permit is deleted counts as unrestricted, so a slow command's reply from a former master would otherwise pass.
   */
  #isRetired = false;
  /** The `DataLoop.runningMs` at which the first connection began to wait, or -1 if the gate has been open since. */
  #closedSinceMs = -1;
  /** True if the wait had run out at the previous poll. */
  #wasTimedOut = false;
  /** The permit's term at the previous poll. */
  #term = 0;
  /** True if the previous poll has left replies waiting in the grace period. */
  #wasInGrace = false;
  readonly #mayHaveLocks: boolean;
  /** True if the server is a master of a cluster with several shards. */
  #needsRelock = false;
  /** The `run_id` that the routing table trusts. */
  #run: string | null | undefined;
  /** The last `run_id` that any table has trusted. */
  #lastRun: string | null = null;
  /** The term in which that process's prepared transactions have been locked, or -1. */
  #relockedTerm = -1;
  /** True from when a former master's locks were dropped until those of its next tenure are known. */
  #hasDroppedLocks = false;
  /** Cancels the next poll, or is `null` if none is scheduled. */
  #cancelPoll: (() => void) | null = null;
  /** The delay with which it was scheduled. */
  #pollMs = 0;

  constructor(loop: DataLoop, options: ServerGateOptions) {
    this.#loop = loop;
    this.#address = options.address;
    this.#permit = loop.permits.watch(options.address);
    this.#timeouts = options.timeouts;
    this.acks = new ReplicaAcks(loop, this, this.#permit, options);
    const marks = new KeyMarks(loop.keyLocks.memory, options.address);
    this.unconfirmed = new UnconfirmedKeys(this, this.#permit, marks);
    this.notices = new WriteNotices(loop, this.#permit, marks, options);
    this.keySources = options.keySources;
    this.#mayHaveLocks = options.mayHaveLocks;
    const nowMs = (): number => loop.runningMs;
    this.refusal = new ServerRefusal({ nowMs, ping: options.ping, onBusy: () => this.#onBusy() });
  }

  /** True if clients may use the server as a master. */
  get isOpen(): boolean {
    if (this.#isRetired || this.#epoch < this.#yieldedUntilEpoch) return false;
    const { until } = this.#permit;
    return until === Infinity || this.#loop.clock.now() < until;
  }

  /**
   * True if the server can be used without a permit, because its data may be stale anyway. The roles change before
   * the table does, so both must say that it is a replica.
   */
  get isReplica(): boolean {
    return this.#listing === 'replica' && this.#permit.isReplica;
  }

  /**
   * True while a demoted master may deliver replicated replies without a lease, which it can no longer renew. Their
   * commands were sent under the lease, and every replica that may be promoted without force has their effects.
   * Safety does not depend on the length of this period, which allows for a slow command.
   */
  get isInDemotionGrace(): boolean {
    // The period starts when the last lease expires, and lasts as long as a busy server may be silent without being
    // failed over (`serverBusyMs`). A server without a lease (`Infinity`) has none.
    if (!this.#permit.isReplica) return false;
    const { until } = this.#permit;
    return (
      until !== Infinity && this.#loop.clock.now() < until + this.#timeouts.deadlines.serverBusyMs
    );
  }

  get isRelocked(): boolean {
    if (this.#needsRelock) return this.#relockedTerm === this.#permit.term;
    // The table can demote a master while its permit lasts, and its successor then has the prepared transactions.
    return !this.#hasDroppedLocks || this.#listing === 'master';
  }

  get isLeaving(): boolean {
    return this.#needsRelock && this.#permit.isReplica;
  }

  /** Identifies the process and its time as the master. Locks last no longer. `null` if it can have none. */
  get tenure(): string | null {
    return this.#needsRelock ? `${this.#permit.term} ${this.#run}` : null;
  }

  /** Holds all commands, because the tenure in which the server's locks were known has ended. */
  clearRelocked(hadLocks: boolean): void {
    this.#relockedTerm = -1;
    this.#hasDroppedLocks ||= hadLocks;
  }

  /** Lets commands pass, unless the server's tenure has changed since its records were read. */
  markRelocked(tenure: string): void {
    if (tenure !== this.tenure) return;
    this.#relockedTerm = this.#permit.term;
    this.#hasDroppedLocks = false;
  }

  /** True if the server is a usable master that acknowledges no write without a replica. */
  get isStrictMaster(): boolean {
    return this.durability === 'replicated_strict' && this.#listing === 'master' && this.isOpen;
  }

  /** True once the wait has run out. Commands then fail immediately until the server can be used again. */
  get isTimedOut(): boolean {
    return this.#wasTimedOut && !this.isOpen && !this.isReplica;
  }

  /**
   * Returns the part of a wait that counts toward its timeout. A server with a long queue replies too slowly to keep
   * its lease. It then gets no new commands, so the wait restarts with each reply until the queue is empty.
   */
  measureWaitMs(sinceMs: number): number {
    return this.#loop.runningMs - (this.isOpen ? sinceMs : Math.max(sinceMs, this.repliedAtMs));
  }

  /** Resumes or aborts the connection when the permit returns, the master is demoted or the wait runs out. */
  wait(waiter: GateWaiter): void {
    if (this.#closedSinceMs < 0) this.#closedSinceMs = this.#loop.runningMs;
    this.#waiters.add(waiter);
    // Its write may be sent only after a receipt has shown that the replicas are alive, so send one.
    if (waiter.needsReplica) this.acks.checkReplicas();
    this.startPolling();
  }

  stopWaiting(waiter: GateWaiter): void {
    this.#waiters.delete(waiter);
  }

  /** Keeps the gate closed until a table with this epoch arrives. */
  closeUntil(epoch: Epoch): void {
    if (epoch > this.#epoch) this.#yieldedUntilEpoch = epoch;
  }

  /** Applies a new routing table, in which the server has the role `listing`. */
  useTable(table: RoutingTable, listing: Listing): void {
    const { epoch, config, fenced } = table;
    const run = table.runs.get(this.#address);
    this.#needsRelock = this.#mayHaveLocks && listing === 'master' && !hasOneShard(table);
    if (!this.#needsRelock || run !== this.#run) this.#relockedTerm = -1;
    this.#run = run;
    if (typeof run === 'string') this.#useProcess(run);
    // The keys of a slot that has just arrived may have been written a moment ago.
    const { marks } = this.unconfirmed;
    marks.add(marks.everyKey);
    marks.remove(marks.everyKey);
    // Replies from a server that has left the table remain subject to its last durability.
    if (listing !== 'none') {
      this.durability = config.durability;
      this.#isRetired = false;
    }
    // `fenced` lists the upstream servers that a failover is replacing. The next master may lack their writes.
    this.#isRetired ||= fenced.includes(this.#address);
    if (epoch >= this.#yieldedUntilEpoch) this.#yieldedUntilEpoch = 0;
    this.#epoch = epoch;
    const isNewMaster = listing === 'master' && this.#listing !== 'master';
    this.unconfirmed.useTable(this.durability !== 'async', isNewMaster);
    this.#listing = listing;
  }

  /** Fails what waits for the replicas if the server has restarted. */
  #useProcess(run: string): void {
    const isRestarted = this.#lastRun !== null && run !== this.#lastRun;
    this.#lastRun = run;
    if (isRestarted) this.acks.onMasterChanged();
  }

  /** Retires a server that has left the table once its gate has closed, and applies the timeout of the receipts' connection. */
  tick(): void {
    this.#isRetired ||= this.#listing === 'none' && !this.isOpen;
    this.unconfirmed.tick(this.#listing === 'master');
    this.acks.tick(this.#listing === 'master');
    this.notices.tick(this.#listing === 'master');
  }

  /** Polls the permit until nothing waits for it or for the replica. */
  startPolling(): void {
    const pollMs = this.#isAwaited || this.acks.isImpeded ? POLL_MS : SLOW_POLL_MS;
    if (this.#cancelPoll === null) this.#term = this.#permit.term;
    else if (pollMs < this.#pollMs) this.#cancelPoll();
    else return;
    this.#pollMs = pollMs;
    this.#cancelPoll = this.#loop.clock.after(pollMs, this.#poll);
  }

  /** Resumes the waiting connections ahead of the next poll, because the permit or a replica has returned. */
  wake(): void {
    if (this.#cancelPoll === null) return;
    this.#cancelPoll();
    this.#poll();
  }

  destroy(): void {
    this.acks.destroy();
    this.unconfirmed.destroy();
    this.notices.destroy();
    this.#cancelPoll?.();
  }

  /**
   * Reads the permit, passes the result to everything that waits, and schedules the next poll if anything still does.
   */
  readonly #poll = (): void => {
    const { isOpen } = this;
    const { term, isReplica } = this.#permit;
    // A server that was demoted and promoted again while replies waited may have replaced its data. That takes two
    // changes of role since the previous poll, or one if that poll had already seen the demotion.
    const hasSkippedTerm = term > this.#term + (this.#wasInGrace ? 0 : 1);
    const isDemoted = hasSkippedTerm || (!isOpen && (isReplica || this.#listing === 'none'));
    const isInGrace = isDemoted && !hasSkippedTerm && this.isInDemotionGrace;
    // With `true`, the replies that wait for replicas fail.
    this.acks.poll(isDemoted && !isInGrace);
    if (this.#isAwaited) this.#pollWaiters(isOpen, isDemoted, isInGrace);
    this.#wasInGrace = isInGrace && (this.#isAwaited || this.acks.isWaiting);
    this.#cancelPoll = null;
    if (this.#isAwaited || this.acks.isWaiting) this.startPolling();
  };

  /** True while connections wait, and after they have timed out until the gate opens or the table routes elsewhere. */
  get #isAwaited(): boolean {
    return this.#closedSinceMs >= 0 || this.#waiters.size > 0;
  }

  /** Decides for each waiting connection whether it resumes, fails or keeps waiting. */
  #pollWaiters(isOpen: boolean, isDemoted: boolean, isInGrace: boolean): void {
    // The routing table no longer uses this server as a master, so its commands can go elsewhere.
    const isRerouted = this.#listing === 'none' || this.isReplica;
    if (isOpen || isRerouted) this.#closedSinceMs = -1;
    else if (this.#closedSinceMs < 0) this.#closedSinceMs = this.#loop.runningMs;
    this.#wasTimedOut =
      this.#closedSinceMs >= 0 &&
      this.measureWaitMs(this.#closedSinceMs) >= this.#timeouts.deadlines.commandWaitMs;
    for (const waiter of iterateSnapshot(this.#waiters)) {
      // Commands that have reached a demoted master still get their replies, if its replicas confirm them.
      if (isInGrace && waiter.sentCount > 0) waiter.heldReplies.awaitAcks(this.acks);
      // Unsent commands for a demoted master keep waiting, until the table says where they should go.
      else if (isRerouted || (isDemoted && waiter.sentCount > 0)) waiter.abort('lost');
      else if (this.#wasTimedOut) waiter.abort('timeout');
      else if (!isOpen) continue;
      else if (!waiter.needsReplica) waiter.resume();
      // The gate is open, but a write waits for a live replica. Keep asking until that wait has run out.
      else if (this.acks.refusesWrites) waiter.abort('timeout');
      else this.acks.checkReplicas();
    }
    // Ask whether the server is BUSY or LOADING, so that clients can get that error.
    if (this.#closedSinceMs >= 0 && this.#loop.runningMs - this.#closedSinceMs >= PROBE_AFTER_MS)
      this.refusal.probe();
  }

  // Cold path: only while a script blocks the server.
  /** Rejects the commands that were not sent, as Redis would. The others, such as the script, wait for it to end. */
  #onBusy(): void {
    if (this.#closedSinceMs < 0 || this.isOpen) return;
    // Count as timed out during the aborts, so that the commands fail instead of being queued here again.
    this.#wasTimedOut = true;
    for (const waiter of Array.from(this.#waiters)) {
      if (this.#waiters.has(waiter) && waiter.sentCount === 0) waiter.abort('timeout');
    }
    this.#wasTimedOut = false;
    this.#closedSinceMs = this.#loop.runningMs;
  }
}

/** The gates of one event loop. They outlive routing tables, because connections to a former master do. */
export class ServerGates {
  readonly #loop: DataLoop;
  readonly #getOptions: (address: NodeAddress) => ServerGateOptions;
  readonly #gates = new Map<NodeAddress, ServerGate>();
  /** The servers that have left the routing table, in that order. */
  readonly #former = new Set<NodeAddress>();

  constructor(loop: DataLoop, getOptions: (address: NodeAddress) => ServerGateOptions) {
    this.#loop = loop;
    this.#getOptions = getOptions;
  }

  get(address: NodeAddress): ServerGate {
    const gate = this.#gates.get(address) ?? new ServerGate(this.#loop, this.#getOptions(address));
    this.#gates.set(address, gate);
    return gate;
  }

  useTable(table: RoutingTable): void {
    const listings = new Map<NodeAddress, Listing>();
    for (const address of this.#gates.keys()) listings.set(address, 'none');
    for (const address of table.replicas?.nodes ?? []) listings.set(address, 'replica');
    for (const address of table.localNodes) listings.set(address, 'master');
    for (const [address, listing] of listings) {
      if (listing === 'none') this.#former.add(address);
      else this.#former.delete(address);
      this.get(address).useTable(table, listing);
    }
    // Keep the gates of only the most recent former servers.
    for (const oldest of [...this.#former].slice(0, -FORMER_ADDRESSES_MAX)) {
      this.#gates.get(oldest)?.destroy();
      this.#gates.delete(oldest);
      this.#former.delete(oldest);
    }
  }

  tick(): void {
    for (const gate of this.#gates.values()) gate.tick();
  }

  destroy(): void {
    for (const gate of this.#gates.values()) gate.destroy();
  }
}
