import { Buffer } from 'node:buffer';
import type { AclUser } from '@undermoon/acl';
import type { KeyMemory, KeyUsage } from '@undermoon/cluster-meta';
import { escapeBytes } from '@undermoon/resp/internal';
import { findPrefixEnd, formatKeyId, parseKeyId, type StoredKey } from './key-names.ts';
import { copyToRetain } from '../protocol/retained-memory.ts';

const BIG_KEYS_MAX = 100;
const PREFIXES_MAX = 1024;
/**
 * A key that would stand for more than this share of the server's data counts only once. Such a key is far more likely
 * to be unique than to be typical of the keys that were not scanned.
 */
const OUTLIER_SHARE = 0.1;

/** A stored key and its memory usage. */
export interface MeasuredKey extends StoredKey {
  readonly bytes: number;
}

export interface NamedAcl {
  readonly name: string;
  readonly acl: AclUser;
}

interface Usage {
  keyCount: number;
  bytes: number;
}

/** Sums up the measured keys of one server by prefix and by user, and keeps the biggest. Its size is bounded. */
export class MemoryTally {
  readonly #segments: number;
  /** The users that can read only some keys, each with the usage of the keys that match its patterns. */
  readonly #users: readonly (NamedAcl & { readonly usage: Usage })[];
  readonly #total = createUsage();
  /** The usage of each prefix, by its `formatKeyId`. */
  readonly #prefixes = new Map<string, Usage>();
  /** The biggest keys so far, by `formatKeyId`. `scanCount` is how often the random sample contained the key. */
  readonly #big = new Map<string, MeasuredKey & { scanCount: number }>();
  /** Keys of up to this size cannot be among the biggest. */
  #smallBytes = 0;

  /** @param segments The number of segments in a prefix. */
  constructor(segments: number, users: readonly NamedAcl[]) {
    this.#segments = segments;
    this.#users = users
      .filter(({ acl }) => !acl.readsKeyPrefix(Buffer.alloc(0)))
      .map(({ name, acl }) => ({ name, acl, usage: createUsage() }));
  }

  get scannedKeys(): number {
    return this.#total.keyCount;
  }

  /** Adds a key of the random sample. */
  addScanned(key: MeasuredKey): void {
    this.#count(key, 1);
    if (this.#prefixes.size > 2 * PREFIXES_MAX) keepLargest(this.#prefixes, PREFIXES_MAX);
    this.#offer(key, 1);
  }

  /** Adds a key that may be big, but was not chosen at random. */
  addCandidate(key: MeasuredKey): void {
    this.#offer(key, 0);
  }

  listBigKeys(): readonly MeasuredKey[] {
    keepLargest(this.#big, BIG_KEYS_MAX);
    return [...this.#big.values()];
  }

  /** Extrapolates the sample to a server with this many keys and bytes of data. Call it once, at the end. */
  extrapolate(keyCount: number, datasetBytes: number): Omit<KeyMemory, 'bigKeys'> {
    const { scannedKeys } = this;
    const scale = scannedKeys === 0 ? 1 : keyCount / scannedKeys;
    for (const key of this.#big.values()) {
      const isOutlier = key.bytes * scale > OUTLIER_SHARE * datasetBytes;
      // Change the key's weight to `1 / scale`, so that it counts exactly once after scaling.
      if (isOutlier && scale > 0) this.#count(key, 1 / scale - key.scanCount);
    }
    const scaleUp = (usage: Usage): KeyUsage => ({
      keyCount: Math.max(0, Math.round(usage.keyCount * scale)),
      bytes: Math.max(0, Math.round(usage.bytes * scale)),
    });
    return {
      keyCount,
      bytes: scaleUp(this.#total).bytes,
      scannedKeys: Math.min(scannedKeys, keyCount),
      prefixes: [...this.#prefixes].map(([id, usage]) => {
        const { database, key } = parseKeyId(id);
        return { prefix: escapeBytes(key), database, ...scaleUp(usage) };
      }),
      users: this.#users.map(({ name, usage }) => ({
        user: escapeBytes(Buffer.from(name)),
        ...scaleUp(usage),
      })),
    };
  }

  /** Adds a key `weight` times to the total, to its prefix and to each user whose patterns match it. */
  #count({ database, key, bytes }: MeasuredKey, weight: number): void {
    const add = (usage: Usage): void => {
      usage.keyCount += weight;
      usage.bytes += weight * bytes;
    };
    add(this.#total);
    const prefix = formatKeyId({
      database,
      key: key.subarray(0, findPrefixEnd(key, 0, key.length, this.#segments)),
    });
    const usage = this.#prefixes.get(prefix) ?? createUsage();
    this.#prefixes.set(prefix, usage);
    add(usage);
    for (const user of this.#users) {
      if (user.acl.matchesKey(key, 0, key.length)) add(user.usage);
    }
  }

  /** Keeps a key if it may be among the biggest. `scanCount` is 1 if it comes from the random sample, or else 0. */
  #offer({ database, key, bytes }: MeasuredKey, scanCount: number): void {
    if (bytes < this.#smallBytes) return;
    const name = formatKeyId({ database, key });
    const existing = this.#big.get(name);
    if (existing !== undefined) existing.scanCount += scanCount;
    else if (bytes > this.#smallBytes) {
      // The copy releases the reply that the key is a part of.
      this.#big.set(name, { database, key: copyToRetain(key), bytes, scanCount });
    }
    if (this.#big.size > 2 * BIG_KEYS_MAX) this.#smallBytes = keepLargest(this.#big, BIG_KEYS_MAX);
  }
}

function createUsage(): Usage {
  return { keyCount: 0, bytes: 0 };
}

/** Deletes all but the `count` largest entries. Returns the size of the largest that was deleted, or 0. */
function keepLargest(entries: Map<string, { readonly bytes: number }>, count: number): number {
  const deleted = [...entries].toSorted(([, a], [, b]) => b.bytes - a.bytes).slice(count);
  for (const [name] of deleted) entries.delete(name);
  return deleted[0]?.[1].bytes ?? 0;
}
