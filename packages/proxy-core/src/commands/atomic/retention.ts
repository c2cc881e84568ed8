// Keeps the record of a committed transaction until the disks of all its shards have it (keep-until-synced). One that
// loses power before that gets its part back from the others. See `redo.ts`.
import type { TransactionInfo } from '@undermoon/migration/internal';
import { getOrCreate } from '@undermoon/runtime';
import type { Master } from './hold.ts';
import { isFromEarlierRelease } from './messages.ts';
import type { RecordName, ShardCaller, ShardHost } from './ports.ts';

/** Bounds the length of one command. */
const DELETIONS_MAX = 1000;
/** Records wait this long in any case, so that one sync covers many, and a disk's own cache has time too. */
const KEEP_MS = 1000;

interface Kept extends RecordName {
  readonly master: Master;
  readonly sinceMs: number;
  /** The number of shards that have not synced it. */
  unsyncedCount: number;
}

export class Retention {
  readonly #host: ShardHost;
  readonly #links: ShardCaller;
  /** By the first slot of a shard, the records that wait for its next sync. */
  readonly #unsynced = new Map<number, Kept[]>();
  /** The shards that have been asked to sync. */
  readonly #asked = new Set<number>();
  #deletable: Kept[] = [];

  constructor(host: ShardHost, links: ShardCaller) {
    this.#host = host;
    this.#links = links;
  }

  get isIdle(): boolean {
    return this.#unsynced.size + this.#asked.size + this.#deletable.length === 0;
  }

  /** Every shard of the transaction must have committed. */
  keep(master: Master, { id, slot, shards: slots }: TransactionInfo): void {
    const shards = new Set(slots.map((each) => this.#host.findShard(each)));
    const kept = { id, slot, master, sinceMs: this.#host.nowMs, unsyncedCount: shards.size };
    for (const shard of shards) getOrCreate(this.#unsynced, shard, () => []).push(kept);
  }

  tick(): void {
    const { nowMs } = this.#host;
    for (const [shard, waiting] of this.#unsynced) {
      if (this.#asked.has(shard) || nowMs - (waiting[0]?.sinceMs ?? 0) < 1.5 * KEEP_MS) continue;
      const count = waiting.findLastIndex(({ sinceMs }) => nowMs - sinceMs >= KEEP_MS) + 1;
      const records = waiting.splice(0, count);
      if (waiting.length === 0) this.#unsynced.delete(shard);
      this.#asked.add(shard);
      this.#watch(this.#sync(shard, records).finally(() => this.#asked.delete(shard)));
    }
    // The successor of a master finds its records, and starts again.
    const current = this.#deletable.splice(0).filter(({ master }) => master.isCurrent);
    for (const [master, records] of Map.groupBy(current, (kept) => kept.master)) {
      for (let at = 0; at < records.length; at += DELETIONS_MAX)
        this.#watch(this.#delete(master, records.slice(at, at + DELETIONS_MAX)));
    }
  }

  async #sync(shard: number, records: readonly Kept[]): Promise<void> {
    const response = await this.#links.call({ verb: 'sync', id: '', slot: shard });
    if (response.status === 'done' || isFromEarlierRelease(response)) {
      for (const kept of records) if (--kept.unsyncedCount === 0) this.#deletable.push(kept);
      return;
    }
    const waiting = [...records, ...(this.#unsynced.get(shard) ?? [])];
    const current = waiting.filter(({ master }) => master.isCurrent);
    if (current.length > 0) this.#unsynced.set(shard, current);
    else this.#unsynced.delete(shard);
  }

  async #delete(master: Master, records: readonly Kept[]): Promise<void> {
    if (!(await master.store.deleteRecords(records))) this.#deletable.push(...records);
  }

  #watch(work: Promise<void>): void {
    work.catch((error: unknown) =>
      this.#host.logger.error({ error: String(error) }, 'failed to delete records of transactions'),
    );
  }
}
