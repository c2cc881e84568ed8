import { Buffer } from 'node:buffer';
import {
  type AccessRates,
  HEAT_BUCKET_COUNT,
  type KeyTraffic,
  mergeKeyTraffic,
} from '@undermoon/cluster-meta';
import { escapeBytes } from '@undermoon/resp/internal';
import { SLOT_COUNT } from '@undermoon/slots';
import { findPrefixEnd, formatKeyId, formatKeyName, NAME_BYTES_MAX } from './key-names.ts';
import { type Access, SpaceSaving } from './space-saving.ts';

const PERIOD_MS = 2000;
const PERIOD_COUNT = 5;
/** Several times the length of a report, which keeps the error of its entries low. */
const KEYS_MAX = 512;
const GROUPS_MAX = 256;
/** The entries of each period that go into a report. */
const LISTED_MAX = 128;
const BUCKET_SLOTS = SLOT_COUNT / HEAT_BUCKET_COUNT;

/** A scratch buffer for encoding a user name without allocating. */
const userName = Buffer.alloc(NAME_BYTES_MAX);

/**
 * The samples of two seconds. Each `SpaceSaving` keeps only the most frequent names. Prefixes and users have no slot,
 * and use 0.
 */
class Period {
  readonly keys = new SpaceSaving(KEYS_MAX);
  readonly prefixes = new SpaceSaving(GROUPS_MAX);
  readonly users = new SpaceSaving(GROUPS_MAX);
  /** The accesses to each range of `BUCKET_SLOTS` slots. */
  readonly heat = new Float64Array(HEAT_BUCKET_COUNT);
  reads = 0;
  writes = 0;

  clear(): void {
    this.keys.clear();
    this.prefixes.clear();
    this.users.clear();
    this.heat.fill(0);
    this.reads = 0;
    this.writes = 0;
  }
}

/**
 * The sampled key accesses of one event loop in a sliding window of five periods, which is 8 to 10 seconds long.
 * Unlike with exponential decay, even the hottest key is gone after that time. Recording allocates nothing.
 */
export class RecentTraffic {
  /** A ring buffer, in which the current period is at `#number % PERIOD_COUNT`. */
  readonly #periods = Array.from({ length: PERIOD_COUNT }, () => new Period());
  /** When the period with number 0 began. */
  #startMs: number;
  #number = 0;

  constructor(nowMs: number) {
    this.#startMs = nowMs;
  }

  /**
   * Records an access to the stored key `bytes[start, end)`.
   * @param segments The number of segments in a prefix.
   */
  addKey(
    bytes: Uint8Array,
    start: number,
    end: number,
    slot: number,
    segments: number,
    access: Access,
  ): void {
    const period = this.#periods[this.#number % PERIOD_COUNT]!;
    period.keys.add(bytes, start, end, slot, access);
    period.prefixes.add(bytes, start, findPrefixEnd(bytes, start, end, segments), 0, access);
    period.heat[Math.floor(slot / BUCKET_SLOTS)]! += access.weight;
    if (access.isWrite) period.writes += access.weight;
    else period.reads += access.weight;
  }

  addUser(name: string, access: Access): void {
    const period = this.#periods[this.#number % PERIOD_COUNT]!;
    period.users.add(userName, 0, userName.write(name), 0, access);
  }

  /** Drops the periods that have left the window. */
  advance(nowMs: number): void {
    const number = Math.floor((nowMs - this.#startMs) / PERIOD_MS);
    for (let i = Math.max(this.#number, number - PERIOD_COUNT) + 1; i <= number; i++) {
      this.#periods[i % PERIOD_COUNT]!.clear();
    }
    this.#number = Math.max(this.#number, number);
  }

  // Cold path: the proxy changes its cluster.
  clear(nowMs: number): void {
    for (const period of this.#periods) period.clear();
    this.#startMs = nowMs;
    this.#number = 0;
  }

  // Cold path: runs for a report.
  /** Returns the access rates in the window. Without `includeNames`, it lists no keys and prefixes. */
  report(nowMs: number, includeNames: boolean): KeyTraffic {
    const oldestMs = this.#startMs + PERIOD_MS * Math.max(0, this.#number + 1 - PERIOD_COUNT);
    const seconds = Math.max(1, (nowMs - oldestMs) / 1000);
    const toRates = (counts: { readonly reads: number; readonly writes: number }): AccessRates => ({
      readsPerSecond: counts.reads / seconds,
      writesPerSecond: counts.writes / seconds,
    });
    const namesMax = includeNames ? LISTED_MAX : 0;
    return mergeKeyTraffic(
      this.#periods.map((period) => ({
        ...toRates(period),
        slotHeat: Array.from(period.heat, (count, bucket) => [bucket, count / seconds] as const),
        users: period.users
          .list(LISTED_MAX)
          .map((entry) => ({ user: escapeBytes(entry.head), ...toRates(entry) })),
        hotKeys: period.keys
          .list(namesMax)
          .map((entry) => ({ ...formatKeyName(entry), ...toRates(entry) })),
        prefixes: period.prefixes.list(namesMax).map((entry) => ({
          prefix: escapeBytes(entry.head),
          database: entry.database,
          ...toRates(entry),
        })),
      })),
    );
  }

  // Cold path: runs for a scan.
  /** Returns `formatKeyId` of the keys that are tracked and not truncated, busiest first. */
  listKeys(): readonly string[] {
    const names = this.#periods
      .flatMap(({ keys }) => keys.list(KEYS_MAX))
      .filter(({ length }) => length <= NAME_BYTES_MAX)
      .toSorted((a, b) => b.reads + b.writes - a.reads - a.writes)
      .map(({ database, head }) => formatKeyId({ database, key: head }));
    return [...new Set(names)];
  }
}
