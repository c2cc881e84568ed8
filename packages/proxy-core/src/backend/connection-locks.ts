// Orders one connection's commands with the locks of transactions across shards: a batch waits for the locks on its
// keys, and a new lock for the commands that are already written.
import type { KeyLocks } from '../event-loop/key-locks.ts';
import type { BackendOptions } from './backend-options.ts';
import { CommandKeys } from './command-keys.ts';
import type { ConnectionGate } from './connection-gate.ts';
import type { UnackedReplies } from './unacked-replies.ts';

interface Connection {
  readonly options: BackendOptions;
  readonly order: { update(): void } | null;
  readonly sentCount: number;
  readonly repliedCount: number;
  sendHeld(): void;
}

interface Output {
  readonly commandCount: number;
  readonly unsentCount: number;
}

/** A blocking command may outlast a change of the durability, so a dedicated connection always records its keys. */
export function recordsKeys(gate: ConnectionGate, isDedicated: boolean): boolean {
  return gate.durability !== 'async' || isDedicated;
}

export class ConnectionLocks {
  /** True while a batch waits for a lock. */
  isWaiting = false;
  readonly #locks: KeyLocks;
  readonly #connection: Connection;
  readonly #output: Output;
  readonly #getUnacked: () => UnackedReplies | null;
  /** The callbacks of `whenKeysUnused`, with the number of the reply that each waits for. */
  #waiters: { readonly number: number; readonly callback: () => void }[] = [];

  constructor(
    locks: KeyLocks,
    connection: Connection,
    output: Output,
    getUnacked: () => UnackedReplies | null,
  ) {
    this.#locks = locks;
    this.#connection = connection;
    this.#output = output;
    this.#getUnacked = getUnacked;
  }

  /** False if no batch has to be checked. */
  get mayApply(): boolean {
    const { gate, ignoresLocks } = this.#connection.options;
    return gate !== null && (this.#locks.hasAny || !gate.isRelocked) && ignoresLocks !== true;
  }

  /** If the batch must wait, returns `true`, and has it sent again after the next release. */
  hold(bytes: Buffer, end: number): boolean {
    const { options, order } = this.#connection;
    const { gate } = options;
    if (gate === null || (gate.isRelocked && !this.#usesLockedKey(gate, bytes, end))) return false;
    if (this.isWaiting) return true;
    this.isWaiting = true;
    order?.update();
    this.#locks.wait(() => {
      this.isWaiting = false;
      this.#connection.sendHeld();
      order?.update();
    });
    return true;
  }

  #findRecorded(gate: ConnectionGate): CommandKeys | undefined {
    return recordsKeys(gate, this.#connection.options.isDedicated)
      ? this.#getUnacked()?.keys
      : undefined;
  }

  #usesLockedKey(gate: ConnectionGate, bytes: Buffer, end: number): boolean {
    const recorded = this.#findRecorded(gate);
    if (recorded !== undefined) return recorded.hasLockedKey(end, this.#locks);
    const keys = new CommandKeys(gate.unconfirmed.marks, gate.keySources);
    keys.record(bytes, 0, bytes.length, 0);
    return keys.hasLockedKey(Infinity, this.#locks);
  }

  /**
   * Calls `callback` once the written commands that may use these keys have their replies, or have lost them.
   * @returns `false`, without calling it, if there are none.
   */
  whenKeysUnused(hashes: ReadonlySet<number>, callback: () => void): boolean {
    const { options, sentCount, repliedCount } = this.#connection;
    if (options.gate === null || sentCount === 0) return false;
    const number =
      this.#findRecorded(options.gate)?.findLastUse(hashes) ??
      this.#output.commandCount - this.#output.unsentCount;
    if (number <= repliedCount) return false;
    this.#waiters.push({ number, callback });
    return true;
  }

  /** Checks whether a written command without a reply is a write that may use one of these keys. */
  mayWrite(hashes: ReadonlySet<number>): boolean {
    const unacked = this.#getUnacked();
    return unacked?.hasPendingWrite === true && unacked.keys.findLastUse(hashes) > 0;
  }

  onReplied(repliedCount: number): void {
    if (this.#waiters.length > 0) this.#wake(repliedCount);
  }

  #wake(repliedCount: number): void {
    const waiters = this.#waiters;
    this.#waiters = waiters.filter(({ number }) => number > repliedCount);
    for (const { number, callback } of waiters) if (number <= repliedCount) callback();
  }
}
