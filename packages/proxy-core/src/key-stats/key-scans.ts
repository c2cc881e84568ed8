import type { KeyMemory, NodeAddress } from '@undermoon/cluster-meta';
import { escapeBytes } from '@undermoon/resp/internal';
import { type Clock, err, ok, type Outcome } from '@undermoon/runtime';
import { formatKeyName, type StoredKey } from './key-names.ts';
import type { MemoryTally } from './memory-tally.ts';
import type { MemoryScanner } from './memory-scanner.ts';

/** Longer names are not remembered for the next scan. */
const REMEMBERED_BYTES_MAX = 1024;

/** What a scan leaves for the next one. */
interface Progress {
  readonly cursor: string;
  readonly bigKeys: readonly StoredKey[];
}

const NO_PROGRESS: Progress = { cursor: '0', bigKeys: [] };

/**
 * Finds the big keys of the local masters, and their memory usage by prefix and by user. It works only on request.
 * SCAN returns keys in the order of their hashes, so any part of a scan is a random sample. A scan continues where the
 * last one stopped, so that short scans eventually find every big key.
 */
export class KeyScans {
  readonly #scanner: MemoryScanner;
  readonly #clock: Clock;
  /** Where the last scan of each master ended. `stop` replaces the map, which running scans notice. */
  #progress = new Map<NodeAddress, Progress>();

  constructor(scanner: MemoryScanner, clock: Clock) {
    this.#scanner = scanner;
    this.#clock = clock;
  }

  /** Forgets all key names, and makes the running scans fail. */
  stop(): void {
    this.#progress = new Map();
  }

  /**
   * Scans until all keys are measured, but for at most `durationMs`, rounded up to a step. Never rejects.
   * @param candidates Keys that are measured whether or not the scan reaches them.
   */
  async scan(
    master: NodeAddress,
    durationMs: number,
    candidates: readonly StoredKey[],
    tally: MemoryTally,
  ): Promise<Outcome<KeyMemory, string>> {
    const progress = this.#progress;
    const { cursor: from, bigKeys } = progress.get(master) ?? NO_PROGRESS;
    const endMs = this.#clock.monotonicMs() + durationMs;
    const measured = await this.#scanner.measure(master, [...bigKeys, ...candidates]);
    if (!measured.ok) return measured;
    for (const key of measured.value) tally.addCandidate(key);
    for (let cursor = from; progress === this.#progress;) {
      const step = await this.#scanner.step(master, cursor, (key) => tally.addScanned(key));
      if (!step.ok) return step;
      ({ cursor } = step.value);
      // Only a pass from start to end gives an exact count. A resumed scan wraps around, and is complete once it has
      // seen as many keys as the server has.
      const isExact = from === '0' && cursor === '0';
      // DBSIZE also counts keys that have expired but are not yet deleted.
      const keyCount = isExact ? tally.scannedKeys : step.value.keyCount;
      const isComplete = isExact || (from !== '0' && tally.scannedKeys >= keyCount);
      if (!isComplete && this.#clock.monotonicMs() < endMs) continue;
      const keys = tally.listBigKeys();
      progress.set(master, {
        cursor: isComplete ? '0' : cursor,
        bigKeys: keys.filter(({ key }) => key.length <= REMEMBERED_BYTES_MAX),
      });
      const described = await this.#describe(master, keys);
      if (!described.ok) return described;
      if (progress !== this.#progress) break;
      const usage = tally.extrapolate(keyCount, step.value.datasetBytes);
      return ok({ ...usage, bigKeys: described.value });
    }
    return err('INTERRUPTED', 'the servers have changed, or the proxy is shutting down');
  }

  /** Measures the big keys again, to add their types and to drop those that no longer exist. */
  async #describe(
    master: NodeAddress,
    keys: readonly StoredKey[],
  ): Promise<Outcome<KeyMemory['bigKeys'], string>> {
    const measured = await this.#scanner.measure(master, keys);
    if (!measured.ok) return measured;
    return ok(
      measured.value.map(({ database, key, bytes, type }) => ({
        ...formatKeyName({
          head: key,
          length: key.length,
          database,
          slot: this.#scanner.getPlacement().getKeySlot(key, database),
        }),
        type: escapeBytes(type),
        bytes,
      })),
    );
  }
}
