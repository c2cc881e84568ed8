import { type LockHolder, LockTable } from './lock-table.ts';
import type { DiskPosition, LocalMaster, ShardStore } from './ports.ts';

/** Keeps new locks out until the present ones have ended, for commands that may touch any key. */
export class Pause implements LockHolder {
  readonly keys: readonly string[] = [];
  readonly isWholeShard = true;
  readonly isFinishing = true;
  readonly isStale = false;
  readonly callbacks: (() => void)[] = [];
}

/**
 * A local master during one tenure.
 *
 * | State     | Serves clients | Meaning                                                        |
 * | --------- | -------------- | -------------------------------------------------------------- |
 * | unread    | no             | Its records are not known                                      |
 * | repairing | no             | It has restarted, and fetches what it has lost. See `redo.ts`  |
 * | ready     | yes            | It takes part in transactions                                  |
 * | unfit     | yes            | It has no records, and cannot store any                        |
 */
export class MasterOf<Hold extends LockHolder> {
  readonly local: LocalMaster;
  readonly store: ShardStore;
  readonly tenure: string;
  readonly locks: LockTable<Hold | Pause> = new LockTable();
  state: 'unread' | 'repairing' | 'ready' | 'unfit' = 'unread';
  /** Why it is not ready, if an operator may have to act. */
  problem: string | null = null;
  /** The `ShardHost.nowMs` from which its store may be opened again. */
  opensAtMs = 0;
  pause: Pause | null = null;
  /** While it is repairing: how far its data goes, and the IDs of what it still has to repeat once they are known. */
  restartedAt: DiskPosition | null = null;
  lostIds: Set<string> | null = null;
  /** The number of the next sync, and of the last one that has succeeded. */
  nextSync = 1;
  #lastSynced = 0;
  #syncing: Promise<boolean> | null = null;

  constructor(local: LocalMaster, tenure: string) {
    this.local = local;
    this.store = local.store;
    this.tenure = tenure;
  }

  get isCurrent(): boolean {
    return this.tenure === this.local.tenure;
  }

  /** Resolves with `true` once its disk has what was written before `nextSync` had this value. Callers share a sync. */
  async whenSynced(number: number = this.nextSync): Promise<boolean> {
    while (this.#lastSynced < number) if (!(await (this.#syncing ??= this.#sync()))) return false;
    return true;
  }

  async #sync(): Promise<boolean> {
    const number = this.nextSync++;
    try {
      const isSynced = await this.store.sync();
      if (isSynced) this.#lastSynced = number;
      return isSynced;
    } finally {
      this.#syncing = null;
    }
  }
}
