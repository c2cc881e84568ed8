// The gate between one connection and the locks of transactions across shards: a batch waits for the locks that forbid
// it, and a new lock for the commands that are already written. Every command for a master passes here, whether it is
// new, held, resent or a plugin's.
import { COMMAND_ID, resolveCommand } from '@undermoon/commands';
import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import type { DataLoop } from '../event-loop/data-loop.ts';
import { ANY_DATABASE, type KeyLock } from '../event-loop/key-locks.ts';
import type { Binding } from '../protocol/binding.ts';
import { REPLY_LOCKED } from '../protocol/replies.ts';
import { type Abandoning, INVALID_COMMAND } from './abandoned-writes.ts';
import type { BackendOptions } from './backend-options.ts';
import { type CommandKeys, needsAck } from './command-keys.ts';
import type { ConnectionGate } from './connection-gate.ts';
import {
  awaitObstacle,
  type Call,
  findKeyObstacle,
  findObstacle,
  type Obstacle,
} from './lock-rules.ts';
import { skipDelimiter } from './reply-delimiters.ts';
import type { UnackedReplies } from './unacked-replies.ts';

/** A shared connection waits only for a lock that is younger than this, because other clients wait with it. */
const SHARED_PATIENCE_MS = 2000;
/** Takes the place of a command that cannot wait any longer. */
const LOCKED_COMMAND = encodeCommand([
  'EVAL',
  'return {err=ARGV[1]}',
  '0',
  REPLY_LOCKED.subarray(1, -2),
]);
const scanner = new RequestScanner(PASS_THROUGH_LIMITS);

interface Connection {
  readonly options: BackendOptions;
  readonly binding: Binding;
  readonly order: { update(): void } | null;
  readonly sentCount: number;
  readonly repliedCount: number;
  listOwners(): readonly (Abandoning | null)[];
  sendHeld(): void;
}

interface Output {
  readonly commandCount: number;
  readonly unsentCount: number;
  replaceHeld(replace: (bytes: Buffer) => Buffer): void;
}

/** A command of a batch, which lasts only until the next. */
interface BatchCommand extends Call {
  readonly start: number;
  readonly end: number;
  readonly isQueued: boolean;
  readonly obstacle: Obstacle | null;
}

/** A blocking command may outlast a change of the durability, so a dedicated connection always records its keys. */
export function recordsKeys(gate: ConnectionGate, isDedicated: boolean): boolean {
  return gate.durability !== 'async' || isDedicated;
}

export class ConnectionLocks {
  /** True while a batch waits for a lock. */
  isWaiting = false;
  readonly #loop: DataLoop;
  readonly #connection: Connection;
  readonly #output: Output;
  readonly #getUnacked: () => UnackedReplies | null;
  /** The callbacks of `whenUnused`, with the number of the reply that each waits for. */
  #waiters: { readonly number: number; readonly callback: () => void }[] = [];
  /** The `DataLoop.runningMs` from which the oldest held batch has waited, or -1. */
  #heldSinceMs = -1;
  /** The commands up to this number count as under way, even if they are not written yet. */
  #admittedEnd = 0;

  constructor(
    loop: DataLoop,
    connection: Connection,
    output: Output,
    getUnacked: () => UnackedReplies | null,
  ) {
    this.#loop = loop;
    this.#connection = connection;
    this.#output = output;
    this.#getUnacked = getUnacked;
  }

  /** False if no batch has to be checked. */
  get mayApply(): boolean {
    const { gate, ignoresLocks } = this.#connection.options;
    return gate !== null && (this.#loop.keyLocks.hasAny || !gate.isRelocked) && !ignoresLocks;
  }

  get awaitsNotice(): boolean {
    return this.#getUnacked()?.notices.isWaiting === true;
  }

  /** True if a new lock may have to wait for a command. */
  get isBusy(): boolean {
    const { options, sentCount, repliedCount } = this.#connection;
    return options.ignoresLocks !== true && (sentCount > 0 || this.#admittedEnd > repliedCount);
  }

  /** Must be called before locks are added, which would otherwise overtake the commands that wait only for a notice. */
  admitNoticed(): void {
    const { options } = this.#connection;
    const last = this.#output.commandCount;
    if (options.gate?.isRelocked !== true) this.#admittedEnd = 0;
    else if (
      this.awaitsNotice &&
      this.#getUnacked()?.keys.mayBeForbidden(last, this.#loop.keyLocks) === false
    )
      this.#admittedEnd = last;
  }

  /** Returns the lock that a command on this key would wait for. */
  findKey(key: Buffer): KeyLock | null {
    const { options, binding } = this.#connection;
    const marks = options.gate?.unconfirmed.marks;
    return marks ? this.#loop.keyLocks.findKey(marks, binding.database, key, 0, key.length) : null;
  }

  /** If the batch must wait, returns `true`, and has it sent again when that may have changed. */
  hold(bytes: Buffer, end: number): boolean {
    const { keyLocks } = this.#loop;
    const { options, order } = this.#connection;
    const { gate } = options;
    if (gate === null || (end <= this.#admittedEnd && gate.isRelocked)) return false;
    const mayBeForbidden = this.#findRecorded(gate)?.mayBeForbidden(end, keyLocks) ?? true;
    const obstacle = mayBeForbidden ? this.#findFirstObstacle(gate, bytes) : null;
    if (obstacle === null && gate.isRelocked) return false;
    if (this.isWaiting) return true;
    this.isWaiting = true;
    if (this.#heldSinceMs < 0) this.#heldSinceMs = this.#loop.runningMs;
    order?.update();
    const resume = (): void => this.#resume(gate, obstacle?.lock);
    if (obstacle === null) keyLocks.wait(null, resume);
    else awaitObstacle(keyLocks, obstacle, resume);
    return true;
  }

  #resume(gate: ConnectionGate, lock: KeyLock | undefined): void {
    const { isDedicated, timeouts } = this.#connection.options;
    const { runningMs } = this.#loop;
    const isLate =
      lock?.isHeld === true &&
      (isDedicated
        ? runningMs - this.#heldSinceMs >= timeouts.deadlines.commandWaitMs
        : runningMs - lock.sinceMs >= SHARED_PATIENCE_MS);
    if (isLate && this.#heldSinceMs >= 0) this.#failForbidden(gate);
    this.isWaiting = false;
    this.#connection.sendHeld();
    if (!this.isWaiting) this.#heldSinceMs = -1;
    this.#connection.order?.update();
  }

  /** Replaces the held commands that a lock forbids, and their clients' later writes, with commands that fail. */
  #failForbidden(gate: ConnectionGate): void {
    const owners = this.#connection.listOwners();
    const failed = new Set<Abandoning | null | undefined>();
    let position = owners.length - this.#output.unsentCount;
    this.#output.replaceHeld((bytes) => {
      const parts: Buffer[] = [];
      let copied = 0;
      for (const { id, start, end, isQueued, obstacle } of this.#scan(gate, bytes)) {
        const owner = owners[position++];
        const follows =
          failed.has(owner) && needsAck(id, bytes, scanner, this.#loop.sentDiscovered);
        if (obstacle === null && !follows) continue;
        // The proxy's own requests share an owner.
        if (owner?.destroy !== undefined) failed.add(owner);
        parts.push(bytes.subarray(copied, start), isQueued ? INVALID_COMMAND : LOCKED_COMMAND);
        copied = end;
      }
      return Buffer.concat([...parts, bytes.subarray(copied)]);
    });
  }

  #findRecorded(gate: ConnectionGate): CommandKeys | undefined {
    return recordsKeys(gate, this.#connection.options.isDedicated)
      ? this.#getUnacked()?.keys
      : undefined;
  }

  #findFirstObstacle(gate: ConnectionGate, bytes: Buffer): Obstacle | null {
    for (const { obstacle } of this.#scan(gate, bytes)) if (obstacle !== null) return obstacle;
    return null;
  }

  *#scan(gate: ConnectionGate, bytes: Buffer): Generator<BatchCommand> {
    const { binding, options } = this.#connection;
    const { marks } = gate.unconfirmed;
    // A tracking client takes its connection along to another database, also while commands are held.
    const database = binding === options.binding ? binding.database : ANY_DATABASE;
    const view = { locks: this.#loop.keyLocks, marks, sources: gate.keySources, database };
    const watched = this.#getUnacked()?.keys.watchedAtExec ?? [];
    let isQueued = false;
    for (let start = 0, end = 0; start < bytes.length; start = skipDelimiter(bytes, end)) {
      end = scanner.scan(bytes, start, bytes.length);
      if (end < 0) throw new RangeError('incomplete command for a server');
      const id = resolveCommand(bytes, scanner);
      if (id === COMMAND_ID.EXEC || id === COMMAND_ID.DISCARD) isQueued = false;
      if (id === COMMAND_ID.SELECT) view.database = ANY_DATABASE;
      const call = { id, bytes, scanner };
      const isOwn = bytes.subarray(start, end).equals(INVALID_COMMAND);
      const obstacle = isOwn
        ? null
        : (findObstacle(view, call, isQueued) ??
          (isQueued ? findKeyObstacle(view, watched) : null));
      yield { ...call, start, end, isQueued, obstacle };
      isQueued ||= id === COMMAND_ID.MULTI;
    }
  }

  /**
   * Calls `callback` once the written commands that a lock would forbid have their replies, or have lost them.
   * @returns `false`, without calling it, if there are none.
   */
  whenUnused(lock: KeyLock, callback: () => void): boolean {
    const { options, repliedCount } = this.#connection;
    if (options.gate === null || !this.isBusy) return false;
    const number =
      this.#findRecorded(options.gate)?.findLastUse(lock, this.#admittedEnd) ??
      this.#output.commandCount - this.#output.unsentCount;
    if (number <= repliedCount) return false;
    this.#waiters.push({ number, callback });
    return true;
  }

  onReplied(repliedCount: number): void {
    if (this.#waiters.length > 0) this.#wake(repliedCount);
  }

  onLost(): void {
    this.#admittedEnd = 0;
    this.#heldSinceMs = -1;
    this.onReplied(Infinity);
  }

  #wake(repliedCount: number): void {
    const waiters = this.#waiters;
    this.#waiters = waiters.filter(({ number }) => number > repliedCount);
    for (const { number, callback } of waiters) if (number <= repliedCount) callback();
  }
}
