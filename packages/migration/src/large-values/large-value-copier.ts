import { Buffer } from 'node:buffer';
import { randomBytes } from 'node:crypto';
import { encodeCommand } from '@undermoon/resp';
import { PartialList } from './partial-list.ts';
import { PartialSortedSet } from './partial-sorted-set.ts';
import { PartialStream, buildGroupPositions } from './partial-stream.ts';
import type { ReadTransaction } from '../source/read-batch.ts';
import type { PartialValue } from '../ordering/recopy-queue.ts';
import { encodeFrame } from '../ordering/command-rewrites.ts';
import type { SourceCapabilities } from '../source/source-capabilities.ts';
import { readInfoFields, readList } from './stream-replies.ts';
import { readRole, ReplyReader } from '../protocol/reply-reader.ts';

/** A part of a large value, read at one source offset. */
export interface ValuePart {
  readonly copier: LargeValueCopier;
  readonly offset: number;
  /** The source's reply, starting at `at`. */
  readonly bytes: Buffer;
  readonly at: number;
}

/** The errors for a key that was replaced by another type, or for a stream that was deleted. */
export const KEY_CHANGED: RegExp = /^(?:WRONGTYPE\b|ERR no such key)/;

/**
 * Per type, a command whose result is lower if a part is missing. Strings use BITCOUNT because gaps are
 * zero-filled.
 */
const SIZE_COMMANDS = {
  hash: 'HLEN',
  set: 'SCARD',
  zset: 'ZCARD',
  list: 'LLEN',
  string: 'BITCOUNT',
  stream: 'XLEN',
} as const;

/** `groups` refreshes only the consumer group positions of a stream, and `fields` only some fields of a hash. */
type Kind = keyof typeof SIZE_COMMANDS | 'groups' | 'fields';

/** Target size of a part. Both servers block while they read or write it. */
export const PART_BYTES: number = 256 * 1024;
const COUNT_MAX = 4096;
/** To keep up with client writes, a part of a list or stream may grow by up to this multiple of its size. */
const CATCH_UP_MAX = 16;
const NEGATIVE_ZERO = Buffer.from('$2\r\n-0\r\n');
/** Far above `zset-max-listpack-value`, which defaults to 64. */
const LONG_MEMBER_BYTES = 8192;

/**
 * Copies one large value in parts, each read at a known replication offset. Source writes are replayed between
 * parts. That is safe even though elements are still missing, because a later part overwrites whatever a write did
 * to them.
 */
export class LargeValueCopier {
  readonly key: Buffer;
  readonly name: string;
  /** True once the last part has been written. */
  isEnded = false;
  /** The value's type, or `null` until the first reply. */
  kind: Kind | null;
  /** The reason why copying in parts would lose state, once known. */
  indivisibleReason: string | null = null;
  /** For the kind `fields`, the fields to copy. */
  readonly staleFields: readonly string[];
  /** Set if the next write would be wrong for a key that has expired on the destination or was evicted there. */
  needsExistingKey = false;
  /** True once a hash field with an expiry has been copied. */
  hasExpiringFields = false;
  readonly #list = new PartialList();
  readonly #sortedSet = new PartialSortedSet();
  readonly #stream: PartialStream;
  /** Elements that clients appended during the last part, and appended bytes not yet credited. */
  #addedCount = 0;
  #addedBytes = 0;
  /** The recent shift of list indexes between a request and its reply. */
  #drift = 0;
  #copiedAtRequest = 0;
  #requestedCount = 0;
  #cursor = '0';
  /** For a string, the number of bytes copied. For a list, the start index of the last request. */
  #from = 0;
  #count = 16;
  /** Copied hash fields whose expiry has not been read yet. */
  #fields: Buffer[] = [];
  readonly #capabilities: SourceCapabilities;

  constructor(
    name: string,
    capabilities: SourceCapabilities,
    kind: 'groups' | 'fields' | null = null,
    staleFields: readonly string[] = [],
  ) {
    this.staleFields = staleFields;
    this.kind = kind;
    this.#stream = new PartialStream(name);
    this.#capabilities = capabilities;
    this.name = name;
    this.key = Buffer.from(name, 'latin1');
  }

  /** A command that returns the same reply on both servers if the copy is complete, or `null` if there is none. */
  get sizeCommand(): Buffer | null {
    const { kind, key } = this;
    // The servers remove expired fields at different times.
    if (kind === null || kind === 'groups' || kind === 'fields' || this.hasExpiringFields)
      return null;
    return encodeCommand([SIZE_COMMANDS[kind], key]);
  }

  /** The type-specific tracker, or `null` if writes do not depend on which elements have been copied. */
  get tracker(): PartialValue | null {
    if (this.kind === 'zset') return this.#sortedSet;
    if (this.kind === 'list') return this.#list;
    return this.kind === 'stream' ? this.#stream : null;
  }

  /**
   * Returns the portion of `bytes` that counts against the rate limit. Data appended by clients is exempt, as
   * otherwise the copy might never catch up.
   */
  charge(bytes: number): number {
    const free = Math.min(bytes, this.#addedBytes);
    this.#addedBytes -= free;
    return bytes - free;
  }

  /** Reduces the next part to the minimum after an oversized reply. Returns `false` if it was already minimal. */
  shrink(): boolean {
    const wasLarger = this.#count > 1 || this.#addedCount > 0 || this.#drift !== 0;
    this.#count = 1;
    this.#addedCount = 0;
    this.#drift = 0;
    return wasLarger;
  }

  /** Builds the transaction that reads the next part or, after the last part, runs `sizeCommand`. */
  buildRead(): ReadTransaction {
    const { sizeCommand } = this;
    if (this.isEnded && sizeCommand !== null) return buildTransaction([sizeCommand]);
    const reads: (string | Buffer)[][] =
      this.kind === null
        ? [
            ['TYPE', this.key],
            ['LLEN', this.key],
          ]
        : [
            [this.#capabilities.hasExpireTime ? 'PEXPIRETIME' : 'PTTL', this.key],
            ['TIME'],
            ...this.#buildReads(this.kind),
          ];
    return buildTransaction(reads.map(encodeCommand));
  }

  /** Parses the EXEC reply. Returns `null` if the source is not a master. */
  read(bytes: Buffer, start: number): ValuePart | null {
    const reply = new ReplyReader(bytes, start);
    reply.header();
    const offset = readRole(reply);
    return offset === null ? null : { copier: this, offset, bytes, at: reply.at };
  }

  /**
   * Builds the commands that write a part to the destination.
   * @param setsExpiry If false, the last part leaves the expiry of the key as it is.
   * @returns `null` if the value changed too much and must be copied again, or has an `indivisibleReason`.
   * @throws ReplyError if a command that reads the part failed
   */
  write({ bytes, at }: ValuePart, setsExpiry = true): Buffer[] | null {
    const reply = new ReplyReader(bytes, at);
    if (this.kind === null) return this.#begin(reply);
    const ttl = reply.integer();
    const now = reply.timeMs();
    if (ttl === -2) {
      this.isEnded = true;
      return [encodeCommand(['UNLINK', this.key])];
    }
    this.#noteAdded();
    const writes = this.#writeElements(this.kind, reply, bytes);
    if (writes === null || !this.isEnded || !setsExpiry) return writes;
    const when = `${Math.min(this.#capabilities.hasExpireTime ? ttl : now + ttl, Number.MAX_SAFE_INTEGER)}`;
    return [
      ...writes,
      encodeCommand(ttl < 0 ? ['PERSIST', this.key] : ['PEXPIREAT', this.key, when]),
    ];
  }

  #noteAdded(): void {
    const added = this.tracker?.added;
    if (added === undefined) return;
    this.#addedCount = added.count;
    this.#addedBytes += added.bytes;
    added.count = 0;
    added.bytes = 0;
  }

  /** Returns the number of extra elements to request, given that `count` were added or shifted during the last part. */
  #margin(count: number): number {
    return Math.min(2 * Math.max(0, count), CATCH_UP_MAX * this.#count);
  }

  #begin(reply: ReplyReader): Buffer[] | null {
    const type = reply.text();
    if (type === 'none') return null;
    const { divisibleTypes, release } = this.#capabilities;
    if (!isKind(type) || !divisibleTypes.has(type)) {
      this.indivisibleReason = `that is not known to be lossless for the type ${type} of ${release}`;
      return null;
    }
    this.kind = type;
    // For other types, the LLEN reply is an error.
    if (type === 'list') this.#list.length = reply.integer();
    return [encodeCommand(['UNLINK', this.key])];
  }

  #buildReads(kind: Kind): (string | Buffer)[][] {
    const { key } = this;
    const count = `${this.#count}`;
    const fields = this.#fields;
    if (fields.length > 0) return [['HPEXPIRETIME', key, 'FIELDS', `${fields.length}`, ...fields]];
    switch (kind) {
      case 'hash':
        return [['HSCAN', key, this.#cursor, 'COUNT', count]];
      case 'set':
        return [['SSCAN', key, this.#cursor, 'COUNT', count]];
      case 'zset':
        return [['ZSCAN', key, this.#cursor, 'COUNT', count]];
      case 'string':
        return [['GETRANGE', key, `${this.#from}`, `${this.#from + PART_BYTES - 1}`]];
      case 'list': {
        const { copied } = this.#list;
        this.#copiedAtRequest = copied;
        this.#from = Math.max(0, copied - this.#margin(-this.#drift));
        const end =
          copied + this.#count + this.#margin(Math.max(0, this.#drift) + this.#addedCount);
        return [
          ['LLEN', key],
          ['LRANGE', key, `${this.#from}`, `${end - 1}`],
        ];
      }
      case 'stream':
        this.#requestedCount = this.#count + this.#margin(this.#addedCount);
        return this.#stream
          .buildReads(this.#requestedCount)
          .map((args) => args.map((arg) => Buffer.from(arg, 'latin1')));
      case 'fields': {
        const names = this.staleFields.map((field) => Buffer.from(field, 'latin1'));
        return [
          ['HMGET', key, ...names],
          ['HPEXPIRETIME', key, 'FIELDS', `${names.length}`, ...names],
        ];
      }
      case 'groups':
        return [['XINFO', 'GROUPS', key]];
    }
  }

  #writeElements(kind: Kind, reply: ReplyReader, bytes: Buffer): Buffer[] | null {
    if (reply.skipError(KEY_CHANGED)) return null;
    if (this.#fields.length > 0) return this.#fieldExpiries(reply);
    if (kind === 'fields') return this.#staleFieldsPart(reply);
    if (kind === 'string') return this.#stringPart(reply, bytes);
    if (kind === 'stream') return this.#streamPart(reply);
    if (kind === 'groups') return buildGroupPositions(this.name, readList(reply, readInfoFields));
    if (kind === 'list') return this.#listPart(reply);
    reply.header();
    this.#cursor = reply.text();
    this.isEnded = this.#cursor === '0';
    const count = reply.header();
    if (count === 0) return [];
    const start = reply.at;
    if (kind === 'zset') return this.#scores(reply, bytes, count);
    for (let i = 0; i < count; i++) {
      if (kind === 'hash' && i % 2 === 0 && this.#capabilities.hasFieldExpiry) {
        this.#fields.push(Buffer.from(reply.text(), 'latin1'));
      } else reply.skip();
    }
    if (this.#fields.length > 0) this.isEnded = false;
    this.#adapt(count, reply.at - start);
    return this.#buildCommand(
      kind === 'hash' ? 'HSET' : 'SADD',
      count,
      bytes.subarray(start, reply.at),
    );
  }

  /**
   * Reads the expiries of the last copied fields and returns the commands that restore them, since HSET clears
   * them.
   */
  #fieldExpiries(reply: ReplyReader): Buffer[] {
    const fields = this.#fields;
    this.#fields = [];
    this.isEnded = this.#cursor === '0';
    const count = Math.max(0, reply.header());
    return Array.from({ length: count }, () => reply.expiryMs()).flatMap((expiry, index) => {
      const field = fields[index];
      if (expiry < 0 || field === undefined) return [];
      this.hasExpiringFields = true;
      return [encodeCommand(['HPEXPIREAT', this.key, `${expiry}`, 'FIELDS', '1', field])];
    });
  }

  #staleFieldsPart(reply: ReplyReader): Buffer[] | null {
    const values = readList(reply, () => reply.raw(1));
    const expiries = readList(reply, () => reply.expiryMs());
    // Reading the last fields may have expired them, and the key with them.
    if (expiries.length !== values.length) return null;
    this.isEnded = true;
    const { name } = this;
    const writes: Buffer[] = [];
    const deleted: string[] = [];
    for (const [index, field] of this.staleFields.entries()) {
      const expiry = expiries[index] ?? -2;
      if (expiry === -2) deleted.push(field);
      else writes.push(encodeFrame(['HSET', name, field], 1, values[index]));
      if (expiry >= 0)
        writes.push(encodeFrame(['HPEXPIREAT', name, `${expiry}`, 'FIELDS', '1', field]));
    }
    return deleted.length === 0 ? writes : [...writes, encodeFrame(['HDEL', name, ...deleted])];
  }

  /** ZSCAN returns member then score, but ZADD expects score then member. */
  #scores(reply: ReplyReader, bytes: Buffer, count: number): Buffer[] {
    const start = reply.at;
    const parts: Buffer[] = [];
    const negativeZeros: Buffer[] = [];
    for (let i = 0; i < count; i += 2) {
      const member = reply.at;
      reply.skip();
      const score = reply.at;
      reply.skip();
      parts.push(bytes.subarray(score, reply.at), bytes.subarray(member, score));
      const isNegativeZero =
        reply.at - score === NEGATIVE_ZERO.length &&
        NEGATIVE_ZERO.compare(bytes, score, reply.at) === 0;
      if (isNegativeZero) negativeZeros.push(bytes.subarray(member, score));
    }
    this.#adapt(count, reply.at - start);
    const add = this.#buildCommand('ZADD', count, Buffer.concat(parts));
    if (negativeZeros.length === 0) return add;
    // A listpack stores -0 as 0, so a long member first converts the set for good. ZADD would not replace 0 with -0.
    const long = randomBytes(LONG_MEMBER_BYTES);
    return [
      encodeCommand(['ZADD', this.key, '0', long]),
      ...this.#buildCommand('ZREM', negativeZeros.length, Buffer.concat(negativeZeros)),
      ...add,
      encodeCommand(['ZREM', this.key, long]),
    ];
  }

  #stringPart(reply: ReplyReader, bytes: Buffer): Buffer[] {
    const length = reply.integer();
    const at = `${this.#from}`;
    this.#from += length;
    this.isEnded = length < PART_BYTES;
    if (length <= 0) return [];
    return [encodeCommand(['SETRANGE', this.key, at, bytes.subarray(reply.at, reply.at + length)])];
  }

  #streamPart(reply: ReplyReader): Buffer[] | null {
    const start = reply.at;
    const hasEntries = this.#stream.stage === 'entries';
    const writes = this.#stream.write(reply);
    if (typeof writes === 'string') {
      this.indivisibleReason = writes;
      return null;
    }
    if (hasEntries) this.#adapt(this.#requestedCount, reply.at - start);
    this.isEnded = this.#stream.stage === 'ended';
    return writes;
  }

  #listPart(reply: ReplyReader): Buffer[] | null {
    const list = this.#list;
    const length = reply.integer();
    if (length !== list.length) return null;
    const count = reply.header();
    const overlap = list.copied - this.#from;
    const drift = list.copied - this.#copiedAtRequest;
    const faded = Math.trunc(this.#drift / 2);
    this.#drift = Math.abs(drift) > Math.abs(faded) ? drift : faded;
    // If the indexes shifted too far, the reply is not contiguous with the copied prefix. The next request is
    // wider.
    const fresh = overlap < 0 ? 0 : Math.max(0, count - overlap);
    const old = reply.raw(count - fresh);
    const elements = reply.raw(fresh);
    if (count > 0) this.#adapt(count, old.length + elements.length);
    list.copied += fresh;
    this.isEnded = list.copied === list.length;
    return fresh === 0 ? [] : this.#buildCommand('RPUSH', fresh, elements);
  }

  #buildCommand(name: string, count: number, elements: Buffer): Buffer[] {
    const { length } = this.key;
    const head = `*${count + 2}\r\n$4\r\n${name}\r\n$${length}\r\n`.replace(
      '$4',
      `$${name.length}`,
    );
    return [Buffer.concat([Buffer.from(head), this.key, Buffer.from('\r\n'), elements])];
  }

  #adapt(count: number, bytes: number): void {
    const fitting = Math.floor((PART_BYTES * count) / bytes);
    this.#count = Math.max(1, Math.min(COUNT_MAX, 2 * this.#count, fitting));
  }
}

function buildTransaction(reads: readonly Buffer[]): ReadTransaction {
  const commands = [encodeFrame(['MULTI']), encodeFrame(['ROLE']), ...reads, encodeFrame(['EXEC'])];
  return { frame: Buffer.concat(commands), skipped: commands.length - 1 };
}

function isKind(type: string): type is Kind {
  return Object.hasOwn(SIZE_COMMANDS, type);
}
