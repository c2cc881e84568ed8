/** A position in a replication history. */
export interface ReplicationPosition {
  readonly historyId: number;
  readonly offset: number;
}

/** A server's data at one point in time. */
export interface Snapshot extends ReplicationPosition {
  readonly values: readonly number[];
}

const BACKLOG_MAX = 4096;
const VALUE_STEP = 64;
/** An entry that only advances the offset. */
export const PING = -1;

/**
 * A server's data and replication backlog. The values of a key only increase, so the highest value shows which
 * writes the server has.
 */
export class Dataset {
  /** Highest value of each key, or 0 if it was never written. */
  values: number[];
  historyId: number;
  offset = 0;
  #older: ReplicationPosition | null = null;
  /** The latest entries, each as `value * VALUE_STEP + key`. */
  #log: number[] = [];

  constructor(keyCount: number, historyId: number) {
    this.values = Array.from({ length: keyCount }, () => 0);
    this.historyId = historyId;
  }

  /** Applies a client write and returns the entry to replicate. */
  write(key: number, value: number): number {
    const entry = value * VALUE_STEP + key;
    this.apply(entry);
    return entry;
  }

  /** Applies an entry from the replication stream. */
  apply(entry: number): void {
    this.offset++;
    this.#log.push(entry);
    if (this.#log.length > BACKLOG_MAX) this.#log.splice(0, BACKLOG_MAX / 2);
    if (entry === PING) return;
    const key = entry % VALUE_STEP;
    this.values[key] = Math.max(this.values[key] ?? 0, (entry - key) / VALUE_STEP);
  }

  /** Starts a new history ID and remembers the previous one, as Redis does on promotion. */
  branch(historyId: number): void {
    this.#older = { historyId: this.historyId, offset: this.offset };
    this.historyId = historyId;
  }

  /** The previous history and the offset at which this one branched from it. */
  get older(): ReplicationPosition | null {
    return this.#older;
  }

  /** Returns the entries after a position, or `null` if a partial resync from there is impossible. */
  since({ historyId, offset }: ReplicationPosition): readonly number[] | null {
    const older = this.#older;
    const isOurs =
      historyId === this.historyId ||
      (older !== null && historyId === older.historyId && offset <= older.offset);
    const missing = this.offset - offset;
    if (!isOurs || missing < 0 || missing > this.#log.length) return null;
    return missing === 0 ? [] : this.#log.slice(-missing);
  }

  snapshot(): Snapshot {
    const { historyId, offset } = this;
    return { values: [...this.values], historyId, offset };
  }

  /** Replaces all data with a snapshot. */
  load({ values, historyId, offset }: Snapshot): void {
    this.values = [...values];
    this.historyId = historyId;
    this.offset = offset;
    this.#older = null;
    this.#log = [];
  }
}
