import { corruptSnapshot, ReplicationError } from './errors.ts';
import { Crc64 } from './crc64.ts';
import type { InputBuffer } from './input-buffer.ts';
import { RdbEntry } from './rdb-entry.ts';
import {
  ITEM,
  ITEM_STEPS,
  REDIS_TYPES,
  VALKEY_META_STEPS,
  VALKEY_TYPES,
  VALKEY_VERSION_MIN,
  type RdbType,
} from './rdb-format.ts';
import { INCOMPLETE, stringEnd, TOO_LONG } from './rdb-length.ts';
import { RdbString } from './rdb-string.ts';
import { readInt32, readTime, SnapshotMetadata, type MetadataKind } from './snapshot-metadata.ts';
import { ValueWalker } from './value-walker.ts';

/**
 * The result of `RdbReader.next`:
 * - `more`: more input is needed.
 * - `entry`: `entry` has a key and its complete value.
 * - `part`: `entry` has one part of a large value.
 * - `end`: the snapshot is complete, and the input continues after it.
 * - Any other value: see `SnapshotMetadata`.
 */
export type RdbEvent = 'more' | 'entry' | 'part' | 'end' | MetadataKind;

export interface RdbLimits {
  /** Maximum size of a string inside a value. */
  readonly stringBytesMax: number;
  /** Maximum size of a key, auxiliary field or function library. */
  readonly textBytesMax: number;
  /** Larger values are delivered in parts, or rejected if `acceptsParts` is false. */
  readonly wholeValueBytesMax: number;
  readonly acceptsParts: boolean;
}

const HEADER_BYTES = 9;
const HEADER = /^(?:REDIS0|(VALKEY))(\d{3})$/;
const REDIS_VERSION_MIN = 1;
const CHECKSUM_VERSION_MIN = 5;
const CHECKSUM_BYTES = 8;
const EXPIRY_BYTES = 8;

type Task = 'header' | 'items' | 'value' | 'parts' | 'skip' | 'checksum';

/**
 * An incremental pull parser for RDB data in an input buffer. Throws `ReplicationError` on malformed input, and
 * must not be used after that.
 */
export class RdbReader {
  readonly entry: RdbEntry = new RdbEntry();
  readonly metadata: SnapshotMetadata = new SnapshotMetadata(this.entry);
  /** Number of bytes consumed as of the last `more` or `end`. */
  bytesRead = 0;
  /** True once data that a module keeps outside of values has been skipped. */
  hasSkippedModuleData = false;

  readonly #input: InputBuffer;
  readonly #limits: RdbLimits;
  readonly #walker: ValueWalker;
  readonly #key = new RdbString();
  readonly #sum = new Crc64();
  #types: readonly (RdbType | undefined)[] = REDIS_TYPES;
  #isValkey = false;
  #hasChecksum = true;
  #task: Task = 'header';
  /** Start of the consumed bytes that are not yet in the checksum, or -1 if there are none. */
  #summedTo = -1;
  #isEntryDone = false;
  // For a partial value: where it starts and where the walker resumes, relative to `input.start`.
  #valueFrom = 0;
  #walkFrom = 0;

  constructor(input: InputBuffer, limits: RdbLimits) {
    this.#input = input;
    this.#limits = limits;
    this.#walker = new ValueWalker(limits.stringBytesMax);
  }

  next(): RdbEvent {
    if (this.#summedTo < 0) this.#summedTo = this.#input.start;
    if (this.#isEntryDone) this.#resetEntry();
    for (;;) {
      const event = this.#task === 'items' ? this.#readItem() : this.#resume();
      if (event !== null) return event;
    }
  }

  /**
   * Adds the consumed bytes to the checksum. Call it before the input is compacted, unless the last event was
   * `more`.
   */
  flushChecksum(): void {
    if (this.#summedTo < 0) return;
    const { bytes, start } = this.#input;
    this.#sum.update(bytes, this.#summedTo, start);
    this.bytesRead += start - this.#summedTo;
    this.#summedTo = -1;
  }

  #more(): RdbEvent {
    this.flushChecksum();
    return 'more';
  }

  #resetEntry(): void {
    const { entry } = this;
    entry.expiresAt = -1;
    entry.idleSeconds = -1;
    entry.frequency = -1;
    this.#isEntryDone = false;
  }

  #readItem(): RdbEvent | null {
    const { bytes, start, end } = this.#input;
    if (start >= end) return this.#more();
    const code = bytes[start]!;
    if (code < ITEM.meta) return this.#readEntry(code);
    if (code === ITEM.expiresMs && start + 1 + EXPIRY_BYTES <= end) {
      this.entry.expiresAt = readTime(bytes, start + 1);
      this.#input.start = start + 1 + EXPIRY_BYTES;
      return null;
    }
    return this.#readOpcode(code);
  }

  /** Reads a type, a key and a value. */
  #readEntry(code: number): RdbEvent {
    const { bytes, start, end } = this.#input;
    const type = this.#types[code];
    if (type === undefined) throw unknown(`type or opcode ${code}`);
    const valueAt = stringEnd(bytes, start + 1, end);
    if (valueAt < 0 || valueAt > end) return this.#waitForText(valueAt);
    this.entry.setType(code, type);
    // Fast path: most values are complete strings, which do not need the walker.
    const stop = code === 0 ? stringEnd(bytes, valueAt, end) : INCOMPLETE;
    if (stop >= 0 && stop <= end) return this.#finishEntry(valueAt, stop);
    this.#walker.begin(type.steps);
    return this.#walkValue(valueAt, valueAt);
  }

  /** Continues walking a buffered value. Its type and key stay in the buffer in front of it. */
  #walkValue(valueAt: number, from: number): RdbEvent {
    const { bytes, start, end } = this.#input;
    const stop = this.#walker.walk(bytes, from, end);
    if (stop >= 0) return this.#finishEntry(valueAt, stop);
    if (stop !== INCOMPLETE) throw walkError(stop);
    const { at } = this.#walker;
    if (!this.#isLarge(Math.max(at, end) - valueAt)) {
      this.#valueFrom = valueAt - start;
      this.#walkFrom = at - start;
      this.#task = 'value';
      return this.#more();
    }
    const stopHere = Math.min(at, end);
    this.#fillEntry(valueAt, stopHere);
    this.entry.keepKey();
    this.entry.isLast = false;
    this.#walkFrom = at - stopHere;
    this.#task = 'parts';
    return 'part';
  }

  #finishEntry(valueAt: number, stop: number): RdbEvent {
    this.#fillEntry(valueAt, stop);
    this.entry.isLast = true;
    this.#isEntryDone = true;
    this.#task = 'items';
    return this.#isLarge(stop - valueAt) ? 'part' : 'entry';
  }

  #fillEntry(valueAt: number, stop: number): void {
    const { bytes, start } = this.#input;
    if (!this.#key.read(bytes, start + 1, valueAt))
      throw corruptSnapshot('a key has invalid LZF data');
    this.entry.setKey(this.#key);
    this.entry.setValue(bytes, valueAt, stop);
    this.entry.isFirst = true;
    this.#input.start = stop;
  }

  #isLarge(valueBytes: number): boolean {
    const { wholeValueBytesMax, acceptsParts } = this.#limits;
    if (valueBytes <= wholeValueBytesMax) return false;
    if (acceptsParts) return true;
    throw tooLarge(`a value of more than ${wholeValueBytesMax} bytes`);
  }

  /** Resumes every task other than reading the next item. */
  #resume(): RdbEvent | null {
    const { start } = this.#input;
    switch (this.#task) {
      case 'header':
        return this.#readHeader();
      case 'value':
        return this.#walkValue(start + this.#valueFrom, start + this.#walkFrom);
      case 'parts':
        return this.#readPart();
      case 'skip':
        return this.#skip();
      case 'items':
      case 'checksum':
        return this.#readChecksum();
    }
  }

  #readPart(): RdbEvent {
    const { bytes, start, end } = this.#input;
    const stop = this.#continueWalk();
    const stopHere = stop === INCOMPLETE ? Math.min(this.#walker.at, end) : stop;
    if (stopHere === start) return this.#more();
    this.entry.setValue(bytes, start, stopHere);
    this.entry.isFirst = false;
    this.entry.isLast = stop !== INCOMPLETE;
    this.#isEntryDone = this.entry.isLast;
    this.#input.start = stopHere;
    this.#walkFrom = this.#walker.at - stopHere;
    this.#task = this.entry.isLast ? 'items' : 'parts';
    return 'part';
  }

  #skip(): RdbEvent | null {
    const stop = this.#continueWalk();
    this.#input.start = stop === INCOMPLETE ? Math.min(this.#walker.at, this.#input.end) : stop;
    this.#walkFrom = this.#walker.at - this.#input.start;
    this.#task = stop === INCOMPLETE ? 'skip' : 'items';
    return stop === INCOMPLETE ? this.#more() : null;
  }

  /** Continues walking data that is consumed as it goes. */
  #continueWalk(): number {
    const { bytes, start, end } = this.#input;
    const stop = this.#walker.walk(bytes, start + this.#walkFrom, end);
    if (stop < INCOMPLETE) throw walkError(stop);
    return stop;
  }

  #readHeader(): RdbEvent | null {
    const { bytes, start, end } = this.#input;
    if (end - start < HEADER_BYTES) return this.#more();
    const text = bytes.toString('latin1', start, start + HEADER_BYTES);
    const [isKnown, valkey, version] = HEADER.exec(text) ?? [];
    if (isKnown === undefined) throw corruptSnapshot('it has no header');
    const isValkey = valkey !== undefined;
    const versionMin = isValkey ? VALKEY_VERSION_MIN : REDIS_VERSION_MIN;
    if (Number(version) < versionMin) throw unknown(`the header ${text}`);
    this.#types = isValkey ? VALKEY_TYPES : REDIS_TYPES;
    this.#isValkey = isValkey;
    this.#hasChecksum = Number(version) >= CHECKSUM_VERSION_MIN;
    this.#input.start = start + HEADER_BYTES;
    this.#task = 'items';
    return null;
  }

  /** Reads an opcode. */
  #readOpcode(code: number): RdbEvent | null {
    const { bytes, start, end } = this.#input;
    if (code === ITEM.end) {
      this.#input.start = start + 1;
      this.#task = 'checksum';
      return null;
    }
    const steps = ITEM_STEPS[code];
    if (steps === undefined) throw unknown(`type or opcode ${code}`);
    this.#walker.begin(code === ITEM.meta && this.#isValkey ? VALKEY_META_STEPS : steps);
    if (code === ITEM.meta || code === ITEM.moduleAux) {
      if (code === ITEM.moduleAux || !this.#isValkey) this.hasSkippedModuleData = true;
      this.#input.start = start + 1;
      this.#walkFrom = 0;
      this.#task = 'skip';
      return null;
    }
    const stop = this.#walker.walk(bytes, start + 1, end);
    if (stop < 0) return this.#waitForText(stop === INCOMPLETE ? this.#walker.at : stop);
    this.#input.start = stop;
    return this.metadata.readItem(code, bytes, start + 1);
  }

  /** Waits for the rest of an item that must be buffered in full. It is known to extend at least to `knownEnd`. */
  #waitForText(knownEnd: number): RdbEvent {
    if (knownEnd < INCOMPLETE) throw walkError(knownEnd);
    const { start, end } = this.#input;
    const { textBytesMax } = this.#limits;
    if (Math.max(knownEnd, end) - start > 2 * textBytesMax) {
      throw tooLarge(`a key, field or function of more than ${textBytesMax} bytes`);
    }
    return this.#more();
  }

  #readChecksum(): RdbEvent {
    const { bytes, start, end } = this.#input;
    this.flushChecksum();
    if (!this.#hasChecksum) return 'end';
    if (end - start < CHECKSUM_BYTES) return 'more';
    const isOff = readInt32(bytes, start) === 0 && readInt32(bytes, start + 4) === 0;
    if (!isOff && !this.#sum.equals(bytes, start)) throw corruptSnapshot('its checksum is wrong');
    this.#input.start = start + CHECKSUM_BYTES;
    this.bytesRead += CHECKSUM_BYTES;
    return 'end';
  }
}

function walkError(result: number): ReplicationError {
  return result === TOO_LONG
    ? tooLarge('a string inside a value that is larger than stringBytesMax')
    : corruptSnapshot('invalid length encoding');
}

function unknown(what: string): ReplicationError {
  return new ReplicationError('UNKNOWN_FORMAT', `the snapshot has an unknown format: ${what}`);
}

function tooLarge(what: string): ReplicationError {
  return new ReplicationError('LIMIT_EXCEEDED', `the snapshot has ${what}`);
}
