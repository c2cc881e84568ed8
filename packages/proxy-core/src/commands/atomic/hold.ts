import { formatTransactionKey, type TransactionInfo } from '@undermoon/migration/internal';
import type { ServerGate } from '../../backend/server-gate.ts';
import { type LockHolder, LockTable } from './lock-table.ts';
import type { Server } from './server-steps.ts';

/** A local master during one tenure. */
export class Master {
  readonly server: Server;
  readonly gate: ServerGate;
  readonly tenure: string;
  readonly locks: LockTable<Hold> = new LockTable();
  /** `unread` until its records have been read. */
  state: 'unread' | 'reading' | 'ready' | 'unsupported' = 'unread';
  dumpVersion = 0;

  constructor(server: Server, gate: ServerGate, tenure: string) {
    this.server = server;
    this.gate = gate;
    this.tenure = tenure;
  }
}

/**
 * A shard's share of one transaction, from its first lock until its record is gone.
 *
 * | State     | Locks | Record   | Ends when                                            |
 * | --------- | ----- | -------- | ---------------------------------------------------- |
 * | locking   | maybe | no       | the locks are granted, and earlier commands have run |
 * | locked    | yes   | no       | it is prepared or released, or time is up            |
 * | doubtful  | yes   | maybe    | the server says what became of the write             |
 * | prepared  | yes   | yes      | it commits or aborts, however long that takes        |
 * | committed | no    | yes      | every other shard has committed                      |
 */
export class Hold implements LockHolder {
  readonly name: string;
  readonly info: TransactionInfo;
  readonly master: Master;
  readonly keys: readonly string[];
  readonly hashes: readonly number[];
  readonly patienceMs: number;
  state: 'locking' | 'locked' | 'doubtful' | 'prepared' | 'committed' | 'ended' = 'locking';
  /** The `DataLoop.runningMs` at which it entered its state, and at which it got its locks. */
  sinceMs: number;
  lockedMs = 0;
  isLocked = false;
  isStale = false;
  isFinishing = false;
  /** The prepared commands, and later their replies. */
  commands: Buffer | null = null;
  replies: Buffer | undefined;
  /** True if an attempt to run the commands has had no answer. */
  mayHaveRun = false;
  isRecovering = false;
  /** A slot of each shard whose answer it lacks, and the `DataLoop.runningMs` of the first request. Oldest first. */
  readonly awaited: Map<number, number> = new Map();
  /** Ends the wait in the state `locking`. */
  wake: ((isGranted: boolean) => void) | null = null;

  constructor(
    master: Master,
    info: TransactionInfo,
    hashes: readonly number[],
    patienceMs: number,
  ) {
    this.name = formatTransactionKey(info);
    this.info = info;
    this.master = master;
    this.keys = info.keys;
    this.hashes = hashes;
    this.patienceMs = patienceMs;
    this.sinceMs = master.server.context.loop.runningMs;
  }

  /** An ended hold stays so, because its master may have changed during the step that reports this. */
  enter(state: Hold['state']): void {
    if (this.state === 'ended') return;
    this.state = state;
    this.sinceMs = this.master.server.context.loop.runningMs;
  }
}
