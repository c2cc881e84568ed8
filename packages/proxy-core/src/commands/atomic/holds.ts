// The locks on a proxy's masters, which its first event loop manages.
//
// Invariant (relock): a master gets no client's command until the keys of its prepared records are locked.
import type { NodeAddress } from '@undermoon/cluster-meta';
import type { TransactionInfo } from '@undermoon/migration/internal';
import { iterateSnapshot } from '@undermoon/runtime';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import type { ServerGates } from '../../backend/server-gate.ts';
import type { LoopRequest } from '../../event-loop/loop-request.ts';
import type { ProxyContext } from '../../request/context.ts';
import { hashKeys } from './hash-keys.ts';
import { Hold, Master } from './hold.ts';
import { LATER, type Part, type Response } from './messages.ts';
import { readRecords } from './server-steps.ts';

/** A request that has waited this long for its locks is turned away, and its coordinator starts again. */
export const LOCK_WAIT_MS = 1000;
/** A lock that lasts this long may be waiting for a failover. */
const STALE_MS = 200;
/** How often a master that may not serve yet is checked. */
const RELOCK_POLL_MS = 5;
/** After a failover, the coordinator may still be there to finish. */
const RELOCKED_PATIENCE_MS = 300;

export interface LoopServers {
  /** The contexts of the standalone port and of the cluster port. */
  readonly standalone: ProxyContext;
  readonly cluster: ProxyContext;
  readonly gates: ServerGates;
  /** Returns the connections to a server that do not block. */
  listConnections(server: NodeAddress): readonly BackendConnection[];
}

interface Observer {
  readonly isOver: () => boolean;
  readonly untilMs: number;
  readonly callback: (isOver: boolean) => void;
}

export class Holds {
  readonly all: Map<string, Hold> = new Map();
  readonly #servers: LoopServers;
  readonly #masters = new Map<NodeAddress, Master>();
  readonly #observers = new Set<Observer>();
  #cancelPoll: (() => void) | null = null;

  constructor(servers: LoopServers) {
    this.#servers = servers;
  }

  get isUnsupported(): boolean {
    return [...this.#masters.values()].some(({ state }) => state === 'unsupported');
  }

  /** Returns a master whose tenure still lasts. */
  findMaster(address: NodeAddress): Master | undefined {
    const master = this.#masters.get(address);
    return master?.tenure === master?.gate.tenure ? master : undefined;
  }

  /** Forgets the holds of former masters, whose successors have their records, and reads those of new ones. */
  readonly updateMasters = (): void => {
    const { standalone: context, cluster, gates } = this.#servers;
    const groups = cluster.groups.slice(0, cluster.table.peerStart);
    for (const [address, master] of this.#masters) {
      if (master.tenure === master.gate.tenure && groups.includes(master.server.group)) continue;
      this.#masters.delete(address);
      master.gate.clearRelocked();
      for (const hold of this.all.values()) if (hold.master === master) this.end(hold);
    }
    for (const group of groups) {
      const gate = gates.get(group.address);
      if (gate.tenure !== null && !this.#masters.has(group.address))
        this.#masters.set(group.address, new Master({ context, group }, gate, gate.tenure));
    }
    this.#cancelPoll?.();
    this.#cancelPoll = null;
    for (const master of this.#masters.values()) {
      if (master.state !== 'unread') continue;
      // Before it has its permit, it may still be a replica that lacks records.
      if (master.gate.isOpen) void this.#relock(master);
      else this.#poll();
    }
  };

  #poll(): void {
    this.#cancelPoll ??= this.#servers.cluster.clock.after(RELOCK_POLL_MS, this.updateMasters);
  }

  async #relock(master: Master): Promise<void> {
    const { context, group } = master.server;
    master.state = 'reading';
    const stored = await readRecords(master.server);
    if (this.#masters.get(group.address) !== master) return;
    if (stored === null) {
      master.state = 'unread';
      return this.#poll();
    }
    master.state = stored === 'unsupported' ? stored : 'ready';
    if (stored !== 'unsupported') {
      master.dumpVersion = stored.dumpVersion;
      for (const { info, part } of stored.records) this.#adopt(master, info, part);
    }
    const relocked = { server: group.address, tenure: master.tenure };
    context.loops.query({ kind: 'unlocked', relocked }, () => undefined);
  }

  #adopt(master: Master, info: TransactionInfo, part: Buffer | null): void {
    const hold = this.#add(master, info, RELOCKED_PATIENCE_MS);
    hold.enter(part === null ? 'committed' : 'prepared');
    hold.commands = part;
    if (part === null || this.#servers.cluster.options.relocksTransactions === 0) return;
    // Records can share a key if the deletion of an aborted one was lost. Clients are then kept out for both.
    master.locks.request(hold, true);
    this.#publish(hold);
  }

  #add(master: Master, info: TransactionInfo, patienceMs: number): Hold {
    const hold = new Hold(
      master,
      info,
      hashKeys(master.gate.unconfirmed.marks, info.keys),
      patienceMs,
    );
    this.all.set(hold.name, hold);
    return hold;
  }

  /** Locks a part's keys, and waits for the commands on them that are already on their way to the server. */
  async lock(
    master: Master,
    part: Part,
    mayWait: boolean,
  ): Promise<{ hold: Hold; key?: string | undefined } | Response> {
    const hold = this.#add(master, part, part.patienceMs);
    const conflict = master.locks.request(hold, mayWait);
    const key = conflict?.key;
    if (conflict === null) this.#publish(hold);
    else if (!conflict.isWaiting || !(await new Promise((resolve) => (hold.wake = resolve)))) {
      this.end(hold);
      return { status: 'busy', key };
    }
    const { context, group } = master.server;
    const values = part.isRead ? [] : part.lent.filter(([, mode]) => mode === 'value');
    // A home reads all of its keys, but it does so in the step in which it writes them.
    const lent = hashKeys(
      master.gate.unconfirmed.marks,
      values.map(([name]) => name),
    );
    const isDrained = await new Promise<boolean>((resolve) => {
      hold.wake = resolve;
      context.loops.query(
        { kind: 'drain', server: group.address, hashes: [...hold.hashes], lent },
        () => resolve(true),
      );
    });
    hold.wake = null;
    if (isDrained && hold.state === 'locking') {
      hold.enter('locked');
      return { hold, key };
    }
    this.end(hold);
    return LATER;
  }

  #publish(hold: Hold): void {
    const { context, group } = hold.master.server;
    if (hold.isLocked) return;
    // Commands that have passed the check at dispatch would otherwise stall their connections.
    for (const connection of this.#servers.listConnections(group.address))
      if (connection.options.ignoresLocks !== true) connection.flushTurn();
    hold.isLocked = true;
    hold.lockedMs = context.loop.runningMs;
    context.loop.keyLocks.change(hold.hashes, 1);
  }

  /** Lets the waiting commands through, and only then the next holders. */
  unlock(hold: Hold): void {
    const { locks, server } = hold.master;
    const { keyLocks } = server.context.loop;
    locks.release(hold);
    if (hold.isStale) keyLocks.changeStale(hold.hashes, -1);
    const wasLocked = hold.isLocked;
    if (wasLocked) keyLocks.change(hold.hashes, -1);
    hold.isLocked = hold.isStale = false;
    const grant = (): void => {
      for (const next of locks.grant()) {
        this.#publish(next);
        next.wake?.(true);
      }
    };
    this.#notify();
    if (wasLocked) server.context.loops.query({ kind: 'unlocked' }, grant);
    else grant();
  }

  end(hold: Hold): void {
    if (hold.state === 'ended') return;
    hold.enter('ended');
    this.all.delete(hold.name);
    hold.wake?.(false);
    this.unlock(hold);
  }

  /** Waits for the locks that exist now. `callback` gets `false` if they last too long. */
  awaitLocks(
    { server, isBrief }: LoopRequest<'await-locks'>,
    callback: (isOver: boolean) => void,
  ): void {
    const locked = this.#listOn(server).filter(({ isLocked }) => isLocked);
    const { commandWaitMs } = this.#servers.cluster.timeouts.deadlines;
    const isFree = (): boolean => !locked.some(({ isLocked }) => isLocked);
    const isOver = (): boolean => isFree() || (isBrief && locked.some(({ isStale }) => isStale));
    this.#observe(isOver, commandWaitMs, () => callback(isFree()));
  }

  /** Waits until no transaction involves the slots that are being handed over, because records do not migrate. */
  awaitHandover(server: NodeAddress, callback: (isOver: boolean) => void): void {
    // With several event loops, the slots are blocked before the table that lists their handover is in use.
    const { slots, table } = this.#servers.cluster;
    const state = this.#masters.get(server)?.state;
    if (slots === table.slots) return callback(true);
    if (state === 'unread' || state === 'reading') return callback(false);
    const holds = this.#listOn(server).filter(({ info }) =>
      info.slots.some((slot) => slots[slot] !== table.slots[slot]),
    );
    this.#observe(() => holds.every((hold) => hold.state === 'ended'), LOCK_WAIT_MS, callback);
  }

  #listOn(server: NodeAddress | null): Hold[] {
    return [...this.all.values()].filter(
      ({ master }) => server === null || master.server.group.address === server,
    );
  }

  #observe(isOver: () => boolean, limitMs: number, callback: (isOver: boolean) => void): void {
    if (isOver()) callback(true);
    else
      this.#observers.add({
        isOver,
        untilMs: this.#servers.cluster.loop.runningMs + limitMs,
        callback,
      });
  }

  #notify(): void {
    if (this.#observers.size === 0) return;
    for (const observer of iterateSnapshot(this.#observers)) {
      const isOver = observer.isOver();
      if (!isOver && this.#servers.cluster.loop.runningMs < observer.untilMs) continue;
      if (this.#observers.delete(observer)) observer.callback(isOver);
    }
  }

  tick(): void {
    const { runningMs, keyLocks } = this.#servers.cluster.loop;
    this.updateMasters();
    for (const hold of this.all.values()) {
      if (hold.state === 'locking' && runningMs - hold.sinceMs > LOCK_WAIT_MS) this.end(hold);
      if (!hold.isLocked || hold.isStale || runningMs - hold.lockedMs < STALE_MS) continue;
      hold.isStale = true;
      keyLocks.changeStale(hold.hashes, 1);
    }
    this.#notify();
  }

  destroy(): void {
    this.#cancelPoll?.();
    this.#masters.clear();
  }
}
