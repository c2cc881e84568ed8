import assert from 'node:assert/strict';
import { formatTransactionKey, type TransactionInfo } from '@undermoon/migration/internal';
import { ANY_DATABASE, type LockScope } from '../../event-loop/key-locks.ts';
import type { LockHolder } from './lock-table.ts';
import type { MasterOf } from './master.ts';
import type { ShardHost } from './ports.ts';

export type Master = MasterOf<Hold>;
type HoldState = 'locking' | 'locked' | 'doubtful' | 'prepared' | 'committed' | 'ended';

/** The states that may follow each, besides `ended`. A record that a new master finds skips the first two. */
const NEXT_STATES: Readonly<Record<HoldState, readonly HoldState[]>> = {
  locking: ['locked', 'prepared', 'committed'],
  locked: ['doubtful', 'prepared', 'committed'],
  doubtful: ['committed'],
  prepared: ['committed'],
  committed: [],
  ended: [],
};

/**
 * A shard's share of one transaction, from its first lock until every shard has run its part.
 *
 * | State     | Locks | Record   | Ends when                                            |
 * | --------- | ----- | -------- | ---------------------------------------------------- |
 * | locking   | maybe | no       | the locks are granted, and earlier commands have run |
 * | locked    | yes   | no       | it is prepared or released, or time is up            |
 * | doubtful  | yes   | maybe    | the server says what became of the write             |
 * | prepared  | yes   | yes      | it commits or aborts, however long that takes        |
 * | committed | no    | yes      | every other shard has committed                      |
 */
export class Hold implements LockHolder, LockScope {
  readonly name: string;
  readonly info: TransactionInfo;
  readonly master: Master;
  readonly keys: readonly string[];
  readonly database: number;
  readonly isWholeShard: boolean;
  readonly patienceMs: number;
  state: HoldState = 'locking';
  /** The `ShardHost.nowMs` at which it entered its state, and at which it got its locks. */
  sinceMs: number;
  lockedMs = 0;
  /** The number of its lock while the event loops have that, or else 0. */
  lockNumber = 0;
  isStale = false;
  isFinishing = false;
  /** False if its response may keep others of its message waiting. */
  mayWait = true;
  /** True if it must not wait for a stale lock. */
  skipsStuck = false;
  /** The prepared commands, and later their replies. */
  commands: Buffer | null = null;
  replies: Buffer | undefined;
  /** For a home: the commands that go back, in case the server evicts the record. */
  backs: ReadonlyMap<number, Buffer> | undefined;
  /** The server's time at the prepare. */
  atMs: number | undefined;
  hasSavedKeys = false;
  /** The last turn of an import before its keys were read. */
  importTurn: string | undefined;
  /** The `ShardHost.nowMs` from which keys that are about to expire have to be saved again. */
  savesAtMs = 0;
  /** The sync that brings its record to the disk. */
  syncNumber = 0;
  /** True if an attempt to run the commands has had no answer, or an earlier process may have made one. */
  mayHaveRun = false;
  /** The error of the last such attempt, which is logged once. */
  lastError: string | undefined = '';
  isRecovering = false;
  /** Ends the wait in the state `locking`. */
  wake: ((isLocked: boolean) => void) | null = null;
  readonly #host: ShardHost;
  #awaited: Map<number, number> | null = null;

  constructor(
    host: ShardHost,
    master: Master,
    info: TransactionInfo & { readonly spansDatabases?: boolean | undefined },
    patienceMs: number,
  ) {
    this.#host = host;
    this.name = formatTransactionKey(info);
    this.info = info;
    this.master = master;
    this.keys = info.keys;
    this.database = info.spansDatabases === true ? ANY_DATABASE : info.database;
    this.isWholeShard = info.isWholeShard === true;
    this.patienceMs = patienceMs;
    this.sinceMs = host.nowMs;
  }

  /** A slot of each shard whose answer it lacks, and the `ShardHost.nowMs` of the first request. Oldest first. */
  get awaited(): Map<number, number> {
    return (this.#awaited ??= new Map());
  }

  /** An ended hold stays so, because its master may have changed during the step that reports this. */
  enter(state: HoldState): void {
    if (this.state === 'ended') return;
    if (state !== 'ended' && !NEXT_STATES[this.state].includes(state))
      assert.fail(`${this.name} cannot go from ${this.state} to ${state}`);
    this.state = state;
    this.sinceMs = this.#host.nowMs;
    this.syncNumber = this.master.nextSync;
  }
}
