// The locks on a proxy's masters, which its first event loop manages.
//
// Invariant (relock): a master gets no client's command until the keys of its prepared records are locked.
// Invariant (close-before-drop): a lock ends by a commit or an abort, or else after the gate of its server has closed.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { formatTransactionKey } from '@undermoon/migration/internal';
import { iterateSnapshot } from '@undermoon/runtime';
import { STALE_MS } from '../../event-loop/key-locks.ts';
import { Hold, type Master } from './hold.ts';
import { MasterOf, Pause } from './master.ts';
import { LATER, type Part, type Request, type Response } from './messages.ts';
import type { OpenedStore, ShardHost, StoredRecord } from './ports.ts';

/** A request that has waited this long for its locks is turned away, and its coordinator starts again. */
export const LOCK_WAIT_MS = 1000;
/** How often a master that may not serve yet is checked. */
const RELOCK_POLL_MS = 5;
/** How often a server with a problem is checked. */
const PROBLEM_POLL_MS = 2000;
/** After a failover, the coordinator may still be there to finish. */
const RELOCKED_PATIENCE_MS = 300;

interface Handover {
  readonly holds: readonly Hold[];
  readonly untilMs: number;
  readonly callback: (isOver: boolean) => void;
}

export class Holds {
  readonly all: Map<string, Hold> = new Map();
  readonly masters: Map<NodeAddress, Master> = new Map();
  readonly #host: ShardHost;
  readonly #handovers = new Set<Handover>();
  #lockCount = 0;
  #cancelPoll: (() => void) | null = null;

  constructor(host: ShardHost) {
    this.#host = host;
  }

  /** Returns a master whose tenure still lasts. */
  findMaster(address: NodeAddress): Master | undefined {
    const master = this.masters.get(address);
    return master?.isCurrent === true ? master : undefined;
  }

  /** Forgets the holds of former masters, whose successors have their records, and reads those of new ones. */
  readonly updateMasters = (): void => {
    const listed = this.#host.listMasters();
    for (const master of this.masters.values())
      if (!master.isCurrent || !listed.includes(master.local)) this.drop(master);
    for (const local of listed) {
      if (local.tenure !== null && !this.masters.has(local.address))
        this.masters.set(local.address, new MasterOf(local, local.tenure));
    }
    this.#cancelPoll?.();
    this.#cancelPoll = null;
    for (const master of this.masters.values()) {
      if (master.state === 'ready' || master.state === 'repairing') continue;
      // Before it has its permit, it may still be a replica that lacks records.
      if (master.local.isOpen && this.#host.nowMs >= master.opensAtMs) void this.#open(master);
      else if (master.opensAtMs === 0) this.#poll();
    }
  };

  /** Forgets a master and its holds. If it is still one, its records are read again. */
  drop(master: Master): void {
    const { address } = master.local;
    if (this.masters.get(address) !== master) return;
    const holds = this.#listOn(address);
    this.masters.delete(address);
    this.#host.closeGate(
      address,
      master.state === 'repairing' || holds.some(({ lockNumber }) => lockNumber > 0),
    );
    // None of them may get a lock from the end of another.
    for (const hold of holds) master.locks.release(hold);
    for (const hold of holds) this.end(hold);
    this.#endPause(master);
  }

  #poll(): void {
    this.#cancelPoll ??= this.#host.after(RELOCK_POLL_MS, this.updateMasters);
  }

  async #open(master: Master): Promise<void> {
    const { address: server } = master.local;
    master.opensAtMs = Infinity;
    const opened = await master.store.open().catch((error: unknown): OpenedStore => {
      const problem = `its records of transactions cannot be read: ${String(error)}`;
      return { records: null, problem, restartedAt: null };
    });
    if (this.masters.get(server) !== master) return;
    master.opensAtMs = opened === null ? 0 : this.#host.nowMs + PROBLEM_POLL_MS;
    if (opened === null) return this.#poll();
    const { records, problem, restartedAt } = opened;
    if (problem !== null && problem !== master.problem)
      this.#host.logger.warn({ server, problem }, 'a master cannot run commands across shards');
    master.problem = problem;
    if (records === null) return;
    for (const record of records)
      if (!this.all.has(formatTransactionKey(record.info))) this.adopt(master, record);
    master.restartedAt = restartedAt;
    if (problem !== null) master.state = 'unfit';
    else master.state = restartedAt === null ? 'ready' : 'repairing';
    if (master.state !== 'repairing') this.#host.openGate(server, master.tenure);
  }

  /** Takes over a transaction that is in the store. */
  adopt(master: Master, { info, part, atMs, hasSavedKeys, backs }: StoredRecord): Hold {
    const hold = new Hold(this.#host, master, info, RELOCKED_PATIENCE_MS);
    this.all.set(hold.name, hold);
    hold.enter(part === null ? 'committed' : 'prepared');
    Object.assign(hold, { commands: part, atMs, hasSavedKeys, backs, mayHaveRun: true });
    if (part === null) return hold;
    // Records can share a key if the deletion of an aborted one was lost. Clients are then kept out for both.
    master.locks.request(hold, true);
    this.#publish(hold);
    return hold;
  }

  /** Locks a part's keys, and waits for the commands on them that are already on their way to the server. */
  async lock(
    master: Master,
    part: Part,
    { mayWait = false, skipsStuck = false }: Pick<Request, 'mayWait' | 'skipsStuck'>,
  ): Promise<{ hold: Hold; key?: string | undefined } | Response> {
    const hold = new Hold(this.#host, master, part, part.patienceMs);
    const { locks } = master;
    const { promise, resolve } = Promise.withResolvers<boolean>();
    this.all.set(hold.name, hold);
    hold.wake = resolve;
    hold.mayWait = mayWait;
    // A request that may not wait comes together with those for the other shards.
    hold.skipsStuck = skipsStuck || !mayWait;
    const conflict = locks.request(hold, mayWait);
    if (conflict === null) this.#publish(hold);
    else if (!conflict.isWaiting || (hold.skipsStuck && locks.isStuck(hold))) resolve(false);
    const isLocked = await promise;
    hold.wake = null;
    if (isLocked && hold.state === 'locking') {
      hold.enter('locked');
      return { hold, key: conflict?.key };
    }
    const wasStale = hold.isStale;
    this.end(hold);
    if (isLocked || (conflict === null && !wasStale)) return LATER;
    return { status: 'busy', key: conflict?.key, isStuck: locks.isStuck(hold) || undefined };
  }

  #publish(hold: Hold): void {
    if (hold.lockNumber > 0) return;
    const { keys, database, isWholeShard, master } = hold;
    hold.lockNumber = ++this.#lockCount;
    hold.lockedMs = this.#host.nowMs;
    const scope = { keys, database, isWholeShard };
    this.#host.addLock(master.local.address, hold.lockNumber, scope, () => hold.wake?.(true));
  }

  /** Lets the waiting commands through, and only then the next holders. */
  unlock(hold: Hold): void {
    const { master, lockNumber } = hold;
    master.locks.release(hold);
    hold.lockNumber = 0;
    hold.isStale = false;
    if (lockNumber > 0) this.#host.removeLock(lockNumber);
    this.#grant(master);
    this.#notify();
  }

  #grant(master: Master): void {
    for (const next of master.locks.grant()) {
      if (next instanceof Pause) this.#endPause(master);
      else this.#publish(next);
    }
  }

  end(hold: Hold): void {
    if (hold.state === 'ended') return;
    hold.enter('ended');
    this.all.delete(hold.name);
    hold.wake?.(false);
    this.unlock(hold);
  }

  /** Grants no new lock on a server until its present ones have ended, or one is stale. Then calls `callback`. */
  pause(server: NodeAddress, callback: () => void): void {
    const master = this.findMaster(server);
    if (master === undefined) return callback();
    if (master.pause !== null) return void master.pause.callbacks.push(callback);
    const pause = (master.pause = new Pause());
    pause.callbacks.push(callback);
    if (master.locks.request(pause, true) === null || master.locks.isStuck(pause))
      this.#endPause(master);
  }

  #endPause(master: Master): void {
    const { pause } = master;
    if (pause === null) return;
    master.pause = null;
    master.locks.release(pause);
    for (const callback of pause.callbacks) callback();
    this.#grant(master);
  }

  /** Waits until no transaction involves the slots that are being handed over, because records do not migrate. */
  awaitHandover(
    server: NodeAddress,
    isLeaving: (slot: number) => boolean,
    callback: (isOver: boolean) => void,
  ): void {
    const state = this.masters.get(server)?.state;
    if (state === 'unread' || state === 'repairing') return callback(false);
    const holds = this.#listOn(server).filter(
      ({ info, isWholeShard }) => isWholeShard || info.slots.some(isLeaving),
    );
    this.#handovers.add({ holds, untilMs: this.#host.nowMs + LOCK_WAIT_MS, callback });
    this.#notify();
  }

  #listOn(server: NodeAddress): Hold[] {
    return [...this.all.values()].filter(({ master }) => master.local.address === server);
  }

  #notify(): void {
    if (this.#handovers.size === 0) return;
    for (const handover of iterateSnapshot(this.#handovers)) {
      const isOver = handover.holds.every(({ state }) => state === 'ended');
      if (!isOver && this.#host.nowMs < handover.untilMs) continue;
      if (this.#handovers.delete(handover)) handover.callback(isOver);
    }
  }

  tick(): void {
    const { nowMs } = this.#host;
    this.updateMasters();
    for (const hold of this.all.values()) {
      if (hold.state === 'locking' && nowMs - hold.sinceMs > LOCK_WAIT_MS) this.end(hold);
      if (hold.lockNumber > 0 && !hold.isStale && nowMs - hold.lockedMs >= STALE_MS)
        this.#markStale(hold);
    }
    this.#notify();
  }

  /** Whoever waits for a stale lock must keep no other key from anyone. */
  #markStale(hold: Hold): void {
    const { master } = hold;
    hold.isStale = true;
    // A command on its keys has no reply yet. It tries again, in a message of its own.
    if (hold.state === 'locking' && !hold.mayWait) hold.wake?.(false);
    for (const stuck of master.locks.onStale()) {
      if (stuck instanceof Pause) this.#endPause(master);
      else if (stuck.skipsStuck) stuck.wake?.(false);
    }
    this.#grant(master);
  }

  destroy(): void {
    this.#cancelPoll?.();
    this.masters.clear();
  }
}
