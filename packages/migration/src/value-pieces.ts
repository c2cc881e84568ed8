import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import { PartialList } from './partial-list.ts';
import { PartialSortedSet } from './partial-sorted-set.ts';
import { PartialStream, placeGroups } from './partial-stream.ts';
import type { ReadTransaction } from './read-batch.ts';
import type { PartialValue } from './recopy-queue.ts';
import { frameOf } from './restated-writes.ts';
import type { SourceAbilities } from './source-abilities.ts';
import { readFacts, readList } from './stream-replies.ts';
import { readRole, Replies } from './whole-replies.ts';

/** A part of a large value, as it was at one offset of the source. */
export interface Piece {
  readonly pieces: ValuePieces;
  readonly offset: number;
  /** The answer of the source. It begins at `at`. */
  readonly bytes: Buffer;
  readonly at: number;
}

/** The errors for a key that was replaced by another type, or for a stream that was deleted. */
export const KEY_CHANGED: RegExp = /^(?:WRONGTYPE\b|ERR no such key)/;

/** For each type a command whose answer is lower if a piece is missing. In a string, zeros would stand in its place. */
const MEASURES = {
  hash: 'HLEN',
  set: 'SCARD',
  zset: 'ZCARD',
  list: 'LLEN',
  string: 'BITCOUNT',
  stream: 'XLEN',
} as const;

/** `groups`: of a stream that was copied, only how far its groups have read. */
type Kind = keyof typeof MEASURES | 'groups';

/** The size that a piece should have. The servers serve nobody else while they read or write it. */
const PIECE_BYTES = 256 * 1024;
const COUNT_MAX = 4096;
/** To keep up with clients, a piece of a list or a stream may be longer by so many times its size. */
const CATCH_UP_MAX = 16;

/**
 * Copies one large value in pieces. Each piece is exact at its place in the source's stream. Between the pieces,
 * writes of the source are also executed at the destination. That is right even though some elements are missing
 * there: a later piece puts in order whatever a write makes of them.
 */
export class ValuePieces {
  readonly key: Buffer;
  readonly name: string;
  /** Whether the last piece was written. */
  isEnded = false;
  /** Null: the first question is not answered yet. */
  kind: Kind | null;
  /** Why parts would not make a complete copy of this value, once that is known. */
  indivisibleReason: string | null = null;
  readonly #list = new PartialList();
  readonly #sortedSet = new PartialSortedSet();
  readonly #stream: PartialStream;
  /** What clients have added behind the copied part: elements during the last piece, and bytes not made up for yet. */
  #addedCount = 0;
  #addedBytes = 0;
  /** By how many places the elements of a list have lately moved between a question and its answer. */
  #drift = 0;
  #copiedWhenAsked = 0;
  #countAsked = 0;
  #cursor = '0';
  /** For a string: how much was copied. For a list: the index from which elements were asked for. */
  #from = 0;
  #count = 16;
  /** Fields of a hash that were copied, but whose expiry is not known yet. */
  #fields: Buffer[] = [];
  #hasExpiringFields = false;
  readonly #abilities: SourceAbilities;

  constructor(name: string, abilities: SourceAbilities, kind: 'groups' | null = null) {
    this.kind = kind;
    this.#stream = new PartialStream(name);
    this.#abilities = abilities;
    this.name = name;
    this.key = Buffer.from(name, 'latin1');
  }

  /** A command that both servers answer alike when the value was copied whole; null: there is none. */
  get measure(): Buffer | null {
    const { kind, key } = this;
    // Each server removes expired fields in its own time.
    if (kind === null || kind === 'groups' || this.#hasExpiringFields) return null;
    return encodeCommand([MEASURES[kind], key]);
  }

  /** Null: it does not matter to writes which elements were copied. */
  get part(): PartialValue | null {
    if (this.kind === 'zset') return this.#sortedSet;
    if (this.kind === 'list') return this.#list;
    return this.kind === 'stream' ? this.#stream : null;
  }

  /**
   * How many of these written bytes count against the rate of the copy. What clients add does not, here as elsewhere,
   * or the copy might never reach the end.
   */
  charge(bytes: number): number {
    const free = Math.min(bytes, this.#addedBytes);
    this.#addedBytes -= free;
    return bytes - free;
  }

  /** The answer was too large, so the next piece is as small as can be. False: this one was. */
  shrink(): boolean {
    const wasLarger = this.#count > 1 || this.#addedCount > 0 || this.#drift !== 0;
    this.#count = 1;
    this.#addedCount = 0;
    this.#drift = 0;
    return wasLarger;
  }

  /** The commands that read the next piece; after the last one, the `measure`. */
  ask(): ReadTransaction {
    const { measure } = this;
    if (this.isEnded && measure !== null) return transactionOf([measure]);
    const reads: (string | Buffer)[][] =
      this.kind === null
        ? [
            ['TYPE', this.key],
            ['LLEN', this.key],
          ]
        : [
            [this.#abilities.hasExpireTime ? 'PEXPIRETIME' : 'PTTL', this.key],
            ['TIME'],
            ...this.#questions(this.kind),
          ];
    return transactionOf(reads.map(encodeCommand));
  }

  /** Reads the reply to EXEC. Returns null if the source is not a master. */
  read(bytes: Buffer, start: number): Piece | null {
    const reply = new Replies(bytes, start);
    reply.header();
    const offset = readRole(reply);
    return offset === null ? null : { pieces: this, offset, bytes, at: reply.at };
  }

  /**
   * The commands that write a piece at the destination. Null: the value has changed too much, so it has to be copied
   * again, or it has an `indivisibleReason`.
   * @throws ReplyError if a command that reads the piece failed
   */
  write({ bytes, at }: Piece): Buffer[] | null {
    const reply = new Replies(bytes, at);
    if (this.kind === null) return this.#begin(reply);
    const ttl = reply.integer();
    const now = reply.timeMs();
    if (ttl === -2) {
      this.isEnded = true;
      return [encodeCommand(['UNLINK', this.key])];
    }
    this.#noteAdded();
    const writes = this.#elements(this.kind, reply, bytes);
    if (writes === null || !this.isEnded) return writes;
    const when = `${this.#abilities.hasExpireTime ? ttl : now + ttl}`;
    return [
      ...writes,
      encodeCommand(ttl < 0 ? ['PERSIST', this.key] : ['PEXPIREAT', this.key, when]),
    ];
  }

  #noteAdded(): void {
    const added = this.part?.added;
    if (added === undefined) return;
    this.#addedCount = added.count;
    this.#addedBytes += added.bytes;
    added.count = 0;
    added.bytes = 0;
  }

  /** How many more elements to ask for, if clients have added or moved so many during the last piece. */
  #margin(count: number): number {
    return Math.min(2 * Math.max(0, count), CATCH_UP_MAX * this.#count);
  }

  #begin(reply: Replies): Buffer[] | null {
    const type = reply.text();
    if (type === 'none') return null;
    const { divisibleTypes, release } = this.#abilities;
    if (!isKind(type) || !divisibleTypes.has(type)) {
      this.indivisibleReason = `that is not known to be lossless for the type ${type} of ${release}`;
      return null;
    }
    this.kind = type;
    // This is an error if the value is not a list.
    if (type === 'list') this.#list.length = reply.integer();
    return [encodeCommand(['UNLINK', this.key])];
  }

  #questions(kind: Kind): (string | Buffer)[][] {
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
        return [['GETRANGE', key, `${this.#from}`, `${this.#from + PIECE_BYTES - 1}`]];
      case 'list': {
        const { copied } = this.#list;
        this.#copiedWhenAsked = copied;
        this.#from = Math.max(0, copied - this.#margin(-this.#drift));
        const end =
          copied + this.#count + this.#margin(Math.max(0, this.#drift) + this.#addedCount);
        return [
          ['LLEN', key],
          ['LRANGE', key, `${this.#from}`, `${end - 1}`],
        ];
      }
      case 'stream':
        this.#countAsked = this.#count + this.#margin(this.#addedCount);
        return this.#stream
          .questions(this.#countAsked)
          .map((words) => words.map((word) => Buffer.from(word, 'latin1')));
      case 'groups':
        return [['XINFO', 'GROUPS', key]];
    }
  }

  #elements(kind: Kind, reply: Replies, bytes: Buffer): Buffer[] | null {
    if (reply.skipError(KEY_CHANGED)) return null;
    if (this.#fields.length > 0) return this.#fieldExpiries(reply);
    if (kind === 'string') return this.#stringPart(reply, bytes);
    if (kind === 'stream') return this.#streamPart(reply);
    if (kind === 'groups') return placeGroups(this.name, readList(reply, readFacts));
    if (kind === 'list') return this.#listPart(reply);
    reply.header();
    this.#cursor = reply.text();
    this.isEnded = this.#cursor === '0';
    const count = reply.header();
    if (count === 0) return [];
    const start = reply.at;
    if (kind === 'zset') return [this.#scores(reply, bytes, count)];
    for (let i = 0; i < count; i++) {
      if (kind === 'hash' && i % 2 === 0 && this.#abilities.hasFieldExpiry) {
        this.#fields.push(Buffer.from(reply.text(), 'latin1'));
      } else reply.skip();
    }
    if (this.#fields.length > 0) this.isEnded = false;
    this.#adapt(count, reply.at - start);
    return this.#command(kind === 'hash' ? 'HSET' : 'SADD', count, bytes.subarray(start, reply.at));
  }

  /** Reads when the last fields expire, and returns the commands for it. HSET has removed their expiries. */
  #fieldExpiries(reply: Replies): Buffer[] {
    const fields = this.#fields;
    this.#fields = [];
    this.isEnded = this.#cursor === '0';
    const count = Math.max(0, reply.header());
    return Array.from({ length: count }, () => reply.integer()).flatMap((expiry, index) => {
      const field = fields[index];
      if (expiry < 0 || field === undefined) return [];
      this.#hasExpiringFields = true;
      return [encodeCommand(['HPEXPIREAT', this.key, `${expiry}`, 'FIELDS', '1', field])];
    });
  }

  /** ZSCAN returns the score after its member, but ZADD takes it before. */
  #scores(reply: Replies, bytes: Buffer, count: number): Buffer {
    const start = reply.at;
    const parts: Buffer[] = [];
    for (let i = 0; i < count; i += 2) {
      const member = reply.at;
      reply.skip();
      const score = reply.at;
      reply.skip();
      parts.push(bytes.subarray(score, reply.at), bytes.subarray(member, score));
    }
    this.#adapt(count, reply.at - start);
    return Buffer.concat(this.#command('ZADD', count, Buffer.concat(parts)));
  }

  #stringPart(reply: Replies, bytes: Buffer): Buffer[] {
    const length = reply.integer();
    const at = `${this.#from}`;
    this.#from += length;
    this.isEnded = length < PIECE_BYTES;
    if (length <= 0) return [];
    return [encodeCommand(['SETRANGE', this.key, at, bytes.subarray(reply.at, reply.at + length)])];
  }

  #streamPart(reply: Replies): Buffer[] | null {
    const start = reply.at;
    const hasEntries = this.#stream.stage === 'entries';
    const writes = this.#stream.write(reply);
    if (typeof writes === 'string') {
      this.indivisibleReason = writes;
      return null;
    }
    if (hasEntries) this.#adapt(this.#countAsked, reply.at - start);
    this.isEnded = this.#stream.stage === 'ended';
    return writes;
  }

  #listPart(reply: Replies): Buffer[] | null {
    const list = this.#list;
    const length = reply.integer();
    if (length !== list.length) return null;
    const count = reply.header();
    const known = list.copied - this.#from;
    const drift = list.copied - this.#copiedWhenAsked;
    const faded = Math.trunc(this.#drift / 2);
    this.#drift = Math.abs(drift) > Math.abs(faded) ? drift : faded;
    // If the elements have moved too far, the answer does not join the copied part. The next one is wider.
    const fresh = known < 0 ? 0 : Math.max(0, count - known);
    const old = reply.raw(count - fresh);
    const elements = reply.raw(fresh);
    if (count > 0) this.#adapt(count, old.length + elements.length);
    list.copied += fresh;
    this.isEnded = list.copied === list.length;
    return fresh === 0 ? [] : this.#command('RPUSH', fresh, elements);
  }

  #command(name: string, count: number, elements: Buffer): Buffer[] {
    const { length } = this.key;
    const head = `*${count + 2}\r\n$4\r\n${name}\r\n$${length}\r\n`.replace(
      '$4',
      `$${name.length}`,
    );
    return [Buffer.concat([Buffer.from(head), this.key, Buffer.from('\r\n'), elements])];
  }

  #adapt(count: number, bytes: number): void {
    const fitting = Math.floor((PIECE_BYTES * count) / bytes);
    this.#count = Math.max(1, Math.min(COUNT_MAX, 2 * this.#count, fitting));
  }
}

function transactionOf(reads: readonly Buffer[]): ReadTransaction {
  const commands = [frameOf(['MULTI']), frameOf(['ROLE']), ...reads, frameOf(['EXEC'])];
  return { frame: Buffer.concat(commands), skipped: commands.length - 1 };
}

function isKind(type: string): type is Kind {
  return Object.hasOwn(MEASURES, type);
}
