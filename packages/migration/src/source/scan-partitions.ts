/** A range of the SCAN cursor space, from `cursor` to the start of the next partition. */
export interface ScanPartition {
  readonly index: number;
  /** COUNT for the next SCAN. */
  pageKeys: number;
  cursor: string;
  /** True while a SCAN for this partition is in flight. */
  isInFlight: boolean;
}

const PARTITION_BITS = 6;
const PARTITIONS = 2 ** PARTITION_BITS;
/**
 * The bit-reversed partition indexes. Maps a partition to its first cursor, and a cursor's low bits to its
 * partition.
 */
const REVERSED: readonly number[] = Array.from(
  { length: PARTITIONS },
  (_, index) => reverse(index) / 2 ** (32 - PARTITION_BITS),
);
/** Smaller keyspaces are not partitioned. */
const PARTITIONED_KEYS_MIN = 8192;
/** The last page of a partition overlaps the next partition. A minimum page count keeps that overlap small. */
const PAGES_PER_PARTITION_MIN = 8;
const PARTITIONED_PAGE_KEYS = 128;
const PAGE_KEYS = 1000;

/**
 * Splits a SCAN into partitions that can be pipelined, since each cursor depends on the previous reply. The
 * partitions advance together in small pages, because their current buckets are adjacent in the server's memory.
 *
 * Redis and Valkey visit buckets in reverse binary order regardless of the table size (see dictScan), so the low
 * bits of a cursor divide the keys evenly. Every page is checked against this order; on a mismatch, the scan
 * restarts unpartitioned.
 */
export class ScanPartitions {
  #partitions: ScanPartition[];
  readonly #isUnpartitioned: boolean;
  readonly #fittingKeys: number;

  /** @param keyCount The server's key count if it scans in Redis' order, or 0 to disable partitioning. */
  constructor(keyCount: number) {
    this.#isUnpartitioned = keyCount < PARTITIONED_KEYS_MIN;
    const pageKeys = Math.floor(keyCount / PARTITIONS / PAGES_PER_PARTITION_MIN);
    this.#fittingKeys = pageKeys;
    this.#partitions = this.#isUnpartitioned
      ? [createFullScan()]
      : REVERSED.map((start, index) => {
          return { index, pageKeys, cursor: `${start}`, isInFlight: false };
        });
  }

  get isEnded(): boolean {
    return this.#partitions.length === 0;
  }

  /**
   * Returns the next partition to scan, or `null` if all are in flight. `keysMax` limits the page size when
   * partitioned.
   */
  next(keysMax: number = PARTITIONED_PAGE_KEYS): ScanPartition | null {
    const [first] = this.#partitions;
    if (first === undefined || first.isInFlight) return null;
    // Round robin.
    this.#partitions.push(first);
    this.#partitions.shift();
    first.isInFlight = true;
    if (first.index >= 0) first.pageKeys = Math.min(keysMax, this.#fittingKeys);
    return first;
  }

  /** Records the cursor that SCAN returned for a partition. */
  onPage(partition: ScanPartition, cursor: string): void {
    partition.isInFlight = false;
    // The partition was abandoned when the scan restarted.
    if (!this.#partitions.includes(partition)) return;
    const isFullScan = this.#isUnpartitioned || partition.index < 0;
    if (
      !isFullScan &&
      cursor !== '0' &&
      getScanPosition(cursor) <= getScanPosition(partition.cursor)
    ) {
      this.#partitions = [createFullScan()];
      return;
    }
    partition.cursor = cursor;
    const isLast =
      cursor === '0' || (!isFullScan && REVERSED[getLowBits(cursor)] !== partition.index);
    if (isLast) this.#partitions = this.#partitions.filter((one) => one !== partition);
  }
}

const createFullScan = (): ScanPartition => ({
  index: -1,
  pageKeys: PAGE_KEYS,
  cursor: '0',
  isInFlight: false,
});

/** The last n decimal digits of a number determine its low n bits. */
const getLowBits = (cursor: string): number => Number(cursor.slice(-PARTITION_BITS)) % PARTITIONS;

/** Returns the position of a cursor in SCAN order. */
function getScanPosition(cursor: string): number {
  const value = BigInt(cursor);
  const low = reverse(Number(value & 0xffffffffn));
  return low + reverse(Number((value >> 32n) & 0xffffffffn)) / 2 ** 32;
}

function reverse(bits: number): number {
  let reversed = 0;
  for (let left = bits, i = 0; i < 32; i++, left = Math.floor(left / 2)) {
    reversed = reversed * 2 + (left % 2);
  }
  return reversed;
}
