import { Buffer } from 'node:buffer';

import type { ResolvedKey } from '@undermoon/migration';
import {
  buildRestorePayload,
  isPortableValue,
  type DumpFormat,
} from '@undermoon/migration/internal';
import { mayNeedConversion, type RdbEntry } from '@undermoon/replication-stream';

import { CommandBuffer, toView } from './command-buffer.ts';
import type { FileKey } from './file-key.ts';
import { StringBatch, type ByteRange } from './string-batch.ts';

/**
 * `create` leaves a key that exists as it is, and reports it. `try` restores each value under a scratch name with an
 * expiry in the past, so that the server parses it but does not store it.
 */
export type WriteMode = 'create' | 'replace' | 'try';

export interface EncoderOptions {
  readonly format: DumpFormat;
  readonly mode: WriteMode;
  /** Precedes each name. It is empty unless the mode is `try`. */
  readonly scratchPrefix: string;
}

/** Commands whose first argument is a key. */
export interface EncodedWrites {
  readonly bytes: Buffer;
  /** For each command: its end, the source's database of its keys, and their number. */
  readonly ends: readonly number[];
  readonly databases: readonly number[];
  readonly keyCounts: readonly number[];
}

const BUFFER_BYTES = 512 * 1024;
/** Room for all of a command but its key and its value. */
const FRAMING_BYTES_MAX = 256;
/** A larger string gains nothing from a batch, and if it is compressed, the servers decompress it faster. */
const SMALL_STRING_BYTES = 1024;

// Cold path: runs when the module is loaded.
function encodeWord(word: string, before = ''): DataView {
  return toView(Buffer.from(`${before}$${word.length}\r\n${word}\r\n`));
}

/** The start of each command, by the number of its options. */
const SET = [3, 4, 5, 6].map((argc) => encodeWord('SET', `*${argc}\r\n`));
const RESTORE = [4, 5, 6].map((argc) => encodeWord('RESTORE', `*${argc}\r\n`));
const [NX, PXAT] = [encodeWord('NX'), encodeWord('PXAT')];
const [ABSTTL, REPLACE] = [encodeWord('ABSTTL'), encodeWord('REPLACE')];

/** Returns a value that is written with SET, which saves a checksum and a copy here, on the master and on its replicas. */
function borrowText(entry: RdbEntry): ByteRange | null {
  if (entry.kind !== 'string') return null;
  const isCheap = entry.plainStringStart !== -1 || entry.stringBytes <= SMALL_STRING_BYTES;
  return isCheap ? entry.borrowString() : null;
}

/** Checks whether every server accepts a value, because it is a small enough string that has no structure to reject. */
export function isAlwaysAccepted(entry: RdbEntry): boolean {
  return isPortableValue(entry) && borrowText(entry) !== null;
}

/** Turns the keys of a file into the commands that cost one master and its replicas the least. */
export class WriteEncoder {
  readonly #format: DumpFormat;
  readonly #mode: WriteMode;
  readonly #prefix: DataView;
  readonly #commands = new CommandBuffer(BUFFER_BYTES);
  readonly #strings = new StringBatch();
  /** The source's database of the keys in `#strings`. */
  #stringDatabase = 0;
  #ends: number[] = [];
  #databases: number[] = [];
  #keyCounts: number[] = [];
  #longestTriedBytes = 0;

  constructor({ format, mode, scratchPrefix }: EncoderOptions) {
    this.#format = format;
    this.#mode = mode;
    this.#prefix = toView(Buffer.from(scratchPrefix));
  }

  /** @returns An error message if the server cannot represent the value, or else `null`. */
  add(item: FileKey): string | null {
    const { entry, database } = item;
    const { keyBytes, keyStart, keyEnd, expiresAt } = entry;
    const text = borrowText(entry);
    if (text !== null) {
      this.#addString(item, text);
    } else if (mayNeedConversion(entry, this.#format.rdbVersion)) {
      return this.addDump({ database, key: item.key, payload: entry.dump(), expiresAt });
    } else {
      this.#addRestore(keyBytes, keyStart, keyEnd, entry, expiresAt);
      this.#finish(database, 1);
    }
    return null;
  }

  /** Like `add`, for a DUMP payload. */
  addDump({ database, key, payload: dump, expiresAt }: Omit<ResolvedKey, 'origin'>): string | null {
    const payload = buildRestorePayload(key, dump, this.#format);
    if (typeof payload === 'string') return payload;
    this.#addRestore(Buffer.from(key, 'latin1'), 0, key.length, payload, expiresAt);
    this.#finish(database, 1);
    return null;
  }

  /** Returns the commands for the keys that were added since the last call. */
  take(): EncodedWrites {
    this.#endBatch();
    const [ends, databases, keyCounts] = [this.#ends, this.#databases, this.#keyCounts];
    [this.#ends, this.#databases, this.#keyCounts] = [[], [], []];
    return { bytes: this.#commands.take(), ends, databases, keyCounts };
  }

  #addString({ entry, database }: FileKey, text: ByteRange): void {
    const { keyBytes, keyStart, keyEnd, expiresAt } = entry;
    const size = text.end - text.start;
    if (this.#mode === 'try') {
      // Only its size can be a reason to reject it.
      if (size <= this.#longestTriedBytes) return;
      this.#longestTriedBytes = size;
      this.#addRestore(keyBytes, keyStart, keyEnd, entry, expiresAt);
      this.#finish(database, 1);
    } else if (expiresAt !== -1 || size + keyEnd - keyStart > SMALL_STRING_BYTES) {
      this.#addSet(entry, text);
      this.#finish(database, 1);
    } else {
      if (database !== this.#stringDatabase) this.#endBatch();
      this.#stringDatabase = database;
      while (!this.#strings.add(keyBytes, keyStart, keyEnd, text)) this.#endBatch();
    }
  }

  #endBatch(): void {
    const { count } = this.#strings;
    if (count === 0) return;
    this.#strings.moveTo(this.#commands, this.#mode === 'replace' ? 'MSET' : 'MSETNX');
    this.#finish(this.#stringDatabase, count);
  }

  #addSet(
    { keyBytes: name, keyStart: start, keyEnd: end, expiresAt }: RdbEntry,
    text: ByteRange,
  ): void {
    const commands = this.#commands;
    const isCreating = this.#mode === 'create';
    commands.reserve(FRAMING_BYTES_MAX + end - start + text.end - text.start);
    commands.writeView(SET[(expiresAt > 0 ? 2 : 0) + Number(isCreating)]!);
    commands.writeBulk(name, start, end);
    commands.writeBulk(text.bytes, text.start, text.end);
    if (expiresAt > 0) {
      commands.writeView(PXAT);
      commands.writeNumber(expiresAt);
    }
    if (isCreating) commands.writeView(NX);
  }

  #addRestore(
    name: Buffer,
    start: number,
    end: number,
    value: RdbEntry | Buffer,
    expiresAt: number,
  ): void {
    const commands = this.#commands;
    const time = this.#mode === 'try' ? 1 : Math.max(0, expiresAt);
    const isReplacing = this.#mode === 'replace';
    const isDump = Buffer.isBuffer(value);
    commands.reserve(FRAMING_BYTES_MAX + end - start + (isDump ? value.length : value.dumpBytes));
    commands.writeView(RESTORE[Number(time > 0) + Number(isReplacing)]!);
    commands.beginBulk(this.#prefix.byteLength + end - start);
    commands.writeView(this.#prefix);
    commands.write(name, start, end);
    commands.endLine();
    commands.writeNumber(time);
    if (isDump) commands.writeBulk(value, 0, value.length);
    else commands.writeDump(value);
    if (time > 0) commands.writeView(ABSTTL);
    if (isReplacing) commands.writeView(REPLACE);
  }

  #finish(database: number, keyCount: number): void {
    this.#ends.push(this.#commands.length);
    this.#databases.push(database);
    this.#keyCounts.push(keyCount);
  }
}
