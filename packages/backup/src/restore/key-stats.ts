import { Buffer } from 'node:buffer';
import type { ClientKey } from '@undermoon/migration';

import { SLOT_COUNT } from '@undermoon/slots';
import { toServerDatabase } from '@undermoon/slots/internal';

import type { MemoryEstimate } from '../import/planned-import.ts';
import type { RdbSummary } from '../import/rdb-files.ts';
import type { ScratchServer } from '../replay/scratch-server.ts';

export interface CountedKey extends ClientKey {
  readonly keyLength: number;
  readonly slot: number;
  /** The RDB type of its value. */
  readonly type: number;
  readonly expiresAt: number;
}

interface DatabaseCounts {
  keys: number;
  /** The size of their names and encoded values. */
  bytes: number;
  expiredKeys: number;
}

/** Keys of one encoding whose sizes differ by less than a factor of two, so that their memory is proportional to it. */
interface SizeClass {
  readonly slotWeights: Float64Array;
  /** Number of keys that were chosen as samples. */
  sampleCount: number;
  sampleWeight: number;
  sampleMemory: number;
}

const SAMPLES_PER_CLASS = 16;
/** About what an empty key takes. */
const KEY_BYTES = 50;
/**
 * The memory per key that MEMORY USAGE leaves out: its bucket in the hash table, and its entry in the table of expiry
 * times.
 */
const BUCKET_BYTES = 12;
const EXPIRY_BYTES = 36;

const getOverhead = (hasExpiry: boolean): number => BUCKET_BYTES + (hasExpiry ? EXPIRY_BYTES : 0);
const getClassId = (type: number, bytes: number): number => 64 * type + Math.clz32(bytes);
const getRatio = ({ sampleMemory, sampleWeight }: SizeClass): number =>
  sampleWeight === 0 ? 1 : sampleMemory / sampleWeight;

/** Counts the keys of a file as they are written, and estimates their memory from a stratified sample. */
export class KeyStats {
  readonly databases: Map<number, DatabaseCounts> = new Map();
  libraries = 0;
  /** By `getClassId`. */
  readonly #classes = Array.from<SizeClass | undefined>({ length: getClassId(256, 0) });
  readonly #slotOverheads = new Float64Array(SLOT_COUNT);
  /** The samples that are still to be measured. */
  readonly #samples: { key: ClientKey; weight: number; sizeClass: SizeClass }[] = [];
  #valueBytes = 0;
  #isPortable = true;

  add(key: CountedKey, valueBytes: number, isPortable: boolean): void {
    this.#isPortable &&= isPortable;
    const sizeClass = this.#count(key, valueBytes, 1);
    if (sizeClass.sampleCount >= SAMPLES_PER_CLASS) return;
    sizeClass.sampleCount += 1;
    const weight = KEY_BYTES + key.keyLength + valueBytes;
    this.#samples.push({ key: { database: key.database, key: key.key }, weight, sizeClass });
  }

  remove(key: CountedKey, valueBytes: number): void {
    this.#count(key, valueBytes, -1);
  }

  addExpired(database: number): void {
    this.#getCounts(database).expiredKeys += 1;
  }

  /** Measures the samples on the server that the keys since the last call came from. */
  async measure(server: ScratchServer): Promise<void> {
    for (const { key, weight, sizeClass } of this.#samples.splice(0)) {
      const name = Buffer.from(key.key, 'latin1');
      await server.call('SELECT', `${toServerDatabase(key.database)}`);
      const bytes = await server.callInteger('MEMORY', 'USAGE', name, 'SAMPLES', '0');
      if (bytes === null) continue;
      sizeClass.sampleWeight += weight;
      sizeClass.sampleMemory += bytes;
    }
  }

  sum(name: keyof DatabaseCounts): number {
    return [...this.databases.values()].reduce((sum, counts) => sum + counts[name], 0);
  }

  summarize(): RdbSummary {
    const used = [...this.databases].filter(([, { keys }]) => keys > 0);
    const databases = new Set(used.map(([database]) => database));
    return { databases, valueBytes: this.#valueBytes, isPortable: this.#isPortable };
  }

  estimateMemory(): MemoryEstimate {
    let bySlot = this.#slotOverheads;
    for (const one of this.#classes.filter((each) => each !== undefined))
      bySlot = bySlot.map((bytes, slot) => bytes + getRatio(one) * (one.slotWeights[slot] ?? 0));
    return {
      bySlot,
      estimate: (type, bytes, hasExpiry) =>
        getRatio(this.#getClass(type, bytes)) * (KEY_BYTES + bytes) + getOverhead(hasExpiry),
    };
  }

  #count(key: CountedKey, valueBytes: number, sign: 1 | -1): SizeClass {
    const { slot } = key;
    const bytes = key.keyLength + valueBytes;
    const counts = this.#getCounts(key.database);
    counts.keys += sign;
    counts.bytes += sign * bytes;
    this.#valueBytes += sign * valueBytes;
    const sizeClass = this.#getClass(key.type, bytes);
    const [weights, overheads] = [sizeClass.slotWeights, this.#slotOverheads];
    weights[slot] = (weights[slot] ?? 0) + sign * (KEY_BYTES + bytes);
    overheads[slot] = (overheads[slot] ?? 0) + sign * getOverhead(key.expiresAt !== -1);
    return sizeClass;
  }

  #getCounts(database: number): DatabaseCounts {
    let counts = this.databases.get(database);
    if (counts === undefined)
      this.databases.set(database, (counts = { keys: 0, bytes: 0, expiredKeys: 0 }));
    return counts;
  }

  #getClass(type: number, bytes: number): SizeClass {
    return (this.#classes[getClassId(type, bytes)] ??= {
      slotWeights: new Float64Array(SLOT_COUNT),
      sampleCount: 0,
      sampleWeight: 0,
      sampleMemory: 0,
    });
  }
}
