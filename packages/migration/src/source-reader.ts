import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import type { CopyOrder } from './copy-order.ts';
import { UNAVAILABLE_ERROR } from './error-replies.ts';
import { KeyFrames } from './key-frames.ts';
import { ListedKeys } from './listed-keys.ts';
import type { Piece } from './value-pieces.ts';
import { askBatch, readBatch, type BatchValues, type ReadPlan } from './read-batch.ts';
import { Replies } from './whole-replies.ts';
import { LargeValues, type LargeValuesOptions } from './large-values.ts';
import type { ServerLink } from './server-link.ts';
import type { SharedScan } from './shared-scan.ts';
import type { SourceTraits } from './source-traits.ts';
import { SourceTransactions } from './source-transactions.ts';

export interface ReaderOptions extends SourceTraits, Pick<LargeValuesOptions, 'evicting'> {
  readonly link: ServerLink;
  readonly scan: SharedScan;
  readonly order: CopyOrder<BatchValues | Piece>;
  readonly isMoving: (slot: number) => boolean;
  /** Larger values are copied in pieces. */
  readonly valueBytesMax: number;
  /** Asks the source for its present offset, over the same connection as for keys and values. */
  readonly askOffset: (take: (offset: number) => void) => void;
  readonly onRefused: (reason: string) => void;
  /** A value that cannot be divided is larger than an answer may be. */
  readonly onTooLarge: (reason: string) => void;
  readonly onAnswered: () => void;
}

/** The only errors of COMMAND GETKEYS that prove that a command has no keys. Redis 7.0 wants at least one argument. */
const NO_KEYS =
  /^ERR (?:The command has no key arguments|wrong number of arguments for 'command\|getkeys')/;
const KEY_SHOWN_MAX = 100;

/** How much the source is asked for at a time. */
interface Appetite {
  /** The size that a batch should have. The source serves nobody else while it reads one. */
  readonly batchBytes: number;
  readonly pageKeys: number;
  /** So many batches, and pages of keys, may be asked for before the first is answered. */
  readonly batches: number;
  readonly pages: number;
}

/** With fewer pages the source waits for questions. With more, keys have left its processor's caches when their values are read. */
const FULL: Appetite = { batchBytes: 256 * 1024, pageKeys: 512, batches: 8, pages: 16 };
/** The server executes all that has come over a connection before it turns to others. */
const GENTLE: Appetite = { batchBytes: 32 * 1024, pageKeys: 128, batches: 2, pages: 2 };
/** The rest of a batch that was too large for one question. */
interface Postponed {
  readonly frames: KeyFrames;
  readonly form: ReadPlan['form'];
}

/** With so many batches of listed keys waiting, no more keys are listed. */
const BATCHES_LISTED_MAX = 8;
/** Values whose sizes are known are asked for together, up to this many bytes. */
const DUMP_BYTES_MAX = 1024 * 1024;
/** The sizes of strings are guessed from those before. An answer that is larger than this is dropped, and the sizes are asked for. */
const STRINGS_BYTES_MAX = 4 * 1024 * 1024;
const STRINGS_MAX = 512;
const DUMPS_MAX = 256;
/** If a larger share of the values is not strings, all are read with DUMP. */
const OTHERS_SHARE_MAX = 0.7;
/** After so many batches it is tried again whether most values are strings. */
const RETRY_STRINGS = 16;

/**
 * Lists the keys of the source and reads their values in batches. Each batch is exact at one point of the source's
 * stream.
 */
export class SourceReader {
  readonly keys: ListedKeys;
  readonly large: LargeValues;
  readonly #options: ReaderOptions;
  readonly #transactions: SourceTransactions;
  readonly #postponed: Postponed[] = [];
  #expiry: ReadPlan['expiry'] = 'none';
  #batchesAsked = 0;
  #pagesAsked = 0;
  #batchCount = 0;
  #isListEnded = false;
  #appetite = FULL;
  /** An average over the last batches. */
  #valueBytes = 4096;
  /** From how many keys that average comes. */
  #keysRead = 0;
  #othersShare = 0;

  constructor(options: ReaderOptions) {
    this.#options = options;
    this.keys = new ListedKeys(options.isMoving, options.isLikeRedis ? options.keysTotal : 0);
    // Both commands came with Redis 7.
    this.#transactions = new SourceTransactions(options.link, options.abilities.hasExpireTime);
    this.large = new LargeValues(options, this.#transactions);
  }

  /**
   * Asks for the next keys or values. False: there is nothing to ask for, or enough was asked. `isGentle`: it asks
   * for less at a time, so that clients wait for a shorter time.
   */
  next(isGentle: boolean): boolean {
    this.#appetite = isGentle ? GENTLE : FULL;
    this.#list();
    this.large.next();
    const { batches } = this.#appetite;
    // Values that have come wait in memory for as long as the stream is behind them.
    if (this.#batchesAsked >= batches || this.#options.order.heldBatchCount >= batches)
      return false;
    if (this.#nextPostponed()) return true;
    // Listing and reading take turns, so that neither has to wait for ever.
    this.#batchCount += 1;
    return this.#batchCount % 2 === 0
      ? this.#nextAgain() || this.#nextListed()
      : this.#nextListed() || this.#nextAgain();
  }

  /** Asks the source for the keys of a command that this version does not know. */
  findKeys(frame: Buffer): void {
    const { link, order, onAnswered } = this.#options;
    const [head, rest] = splitHead(frame);
    const question = Buffer.concat([
      Buffer.from(`*${head + 2}\r\n$7\r\nCOMMAND\r\n$7\r\nGETKEYS\r\n`),
      rest,
    ]);
    const onKeys = (keys: readonly string[]): void => {
      order.onKeysFound(keys);
      onAnswered();
    };
    const take = (bytes: Buffer, start: number): void => {
      const reply = new Replies(bytes, start);
      onKeys(Array.from({ length: reply.header() }, () => reply.text()));
    };
    link.send(question, take, { expected: { pattern: NO_KEYS, onError: () => onKeys([]) } });
  }

  #nextPostponed(): boolean {
    const next = this.#postponed.shift();
    if (next === undefined) return false;
    this.#options.order.beginPostponed();
    if (next.form === 'strings') this.#askStrings(next.frames);
    else this.#ask(next.frames, next.form);
    return true;
  }

  #postpone(frames: KeyFrames, form: ReadPlan['form']): void {
    this.#options.order.postpone(frames.kind);
    this.#postponed.push({ frames, form });
  }

  #nextAgain(): boolean {
    const { order } = this.#options;
    const countMax = this.#countFor(DUMPS_MAX);
    // Every batch has a fixed cost, so it is better to wait for more keys while there is other work.
    const isOtherWork = this.#batchesAsked > 0 && !this.keys.parts.isEnded;
    if (isOtherWork && order.recopies.waitingCount < countMax) return false;
    const batch = order.beginRecopy(countMax);
    if (batch === null) return false;
    this.#size(KeyFrames.of(batch));
    return true;
  }

  #nextListed(): boolean {
    const { order } = this.#options;
    const batch = this.keys.next();
    if (batch === null) return false;
    order.begin('listed');
    if (this.#isMostlyStrings || this.#batchCount % RETRY_STRINGS === 1) this.#askStrings(batch);
    else this.#size(batch);
    this.#endList();
    return true;
  }

  get #isMostlyStrings(): boolean {
    return this.#othersShare < OTHERS_SHARE_MAX;
  }

  #countFor(max: number): number {
    return Math.min(max, Math.max(1, Math.floor(this.#appetite.batchBytes / this.#valueBytes)));
  }

  /** Asks for more keys while few listed ones are waiting. */
  #list(): void {
    const { pages, pageKeys } = this.#appetite;
    const { keys } = this;
    const { link, scan, onAnswered } = this.#options;
    while (keys.batchCount < BATCHES_LISTED_MAX && this.#pagesAsked < pages) {
      const part = keys.parts.next(pageKeys);
      if (part === null) return;
      this.#pagesAsked += 1;
      scan.ask(link, part, (bytes, start) => {
        this.#pagesAsked -= 1;
        const keysMax = this.#countFor(this.#isMostlyStrings ? STRINGS_MAX : DUMPS_MAX);
        keys.onPage(part, bytes, start, keysMax);
        this.#endList();
        onAnswered();
      });
    }
  }

  /** Once all keys were listed, asks for the offset at which that is so. */
  #endList(): void {
    const { order, askOffset, onAnswered } = this.#options;
    if (this.#isListEnded || !this.keys.parts.isEnded || this.keys.batchCount > 0) return;
    this.#isListEnded = true;
    askOffset((offset) => {
      order.onListed(offset);
      onAnswered();
    });
  }

  /**
   * Asks for the sizes of values first. Those that are no strings can have any size, and the server serves nobody
   * else while it reads one.
   */
  #size(frames: KeyFrames): void {
    const { link } = this.#options;
    this.#batchesAsked += 1;
    const { count } = frames;
    const sizes = Array.from({ length: count }, () => 0);
    let pendingCount = count;
    const onReply = (): void => {
      if (--pendingCount > 0) return;
      this.#batchesAsked -= 1;
      this.#askDumps(frames, sizes);
    };
    // The size only decides how a value is read. Without it DUMP is tried, and a reply that is too large is dropped.
    const options = { expected: { pattern: UNAVAILABLE_ERROR, onError: onReply } };
    for (let i = 0; i < count; i++) {
      const question = encodeCommand(['MEMORY', 'USAGE', Buffer.from(frames.key(i), 'latin1')]);
      const take = (bytes: Buffer, start: number): void => {
        sizes[i] = new Replies(bytes, start).integer();
        onReply();
      };
      link.send(question, take, options);
    }
  }

  /** Keys were put into batches when they were listed, perhaps before anything was known about their values. */
  #askStrings(frames: KeyFrames): void {
    const { count } = frames;
    const fitting = Math.min(1 + this.#keysRead, 2 * this.#countFor(STRINGS_MAX));
    if (count > fitting) this.#postpone(frames.slice(fitting, count), 'strings');
    this.#ask(count > fitting ? frames.slice(0, fitting) : frames, 'strings');
  }

  /** Asks for values of known sizes. What is too much for one question is asked for later. */
  #askDumps(frames: KeyFrames, sizes: readonly number[]): void {
    const { valueBytesMax } = this.#options;
    const total = sizes.reduce((sum, size) => sum + size, 0);
    if (total <= Math.min(valueBytesMax, DUMP_BYTES_MAX)) {
      this.#ask(frames, 'dumps');
      return;
    }
    let part = new KeyFrames(frames.kind);
    let partBytes = 0;
    for (const [index, size] of sizes.entries()) {
      const key = frames.key(index);
      if (size > valueBytesMax && this.large.add(key, size)) continue;
      if (partBytes > 0 && partBytes + size > DUMP_BYTES_MAX) {
        this.#postpone(part, 'dumps');
        part = new KeyFrames(frames.kind);
        partBytes = 0;
      }
      part.addKey(key);
      partBytes += size;
    }
    this.#ask(part, 'dumps');
  }

  #ask(frames: KeyFrames, form: ReadPlan['form']): void {
    const { order, isCluster } = this.#options;
    const batches = isCluster ? frames.bySlot() : [frames];
    for (const [index, batch] of batches.entries()) {
      if (index > 0) order.begin(frames.kind);
      this.#askAtOnce(batch, form);
    }
  }

  #askAtOnce(frames: KeyFrames, form: ReadPlan['form']): void {
    const plan = { form, expiry: this.#expiry, mgetKeys: this.#options.mgetKeys };
    this.#batchesAsked += 1;
    const take = (bytes: Buffer, start: number): void => {
      this.#batchesAsked -= 1;
      this.#onValues(frames, plan, bytes, start);
      this.#options.onAnswered();
    };
    const onTooLarge = (): void => {
      this.#batchesAsked -= 1;
      this.#onTooLarge(frames);
      this.#options.onAnswered();
    };
    const bytesMax = form === 'strings' ? STRINGS_BYTES_MAX : Infinity;
    this.#transactions.send(askBatch(frames, plan), take, onTooLarge, bytesMax);
  }

  #onTooLarge(frames: KeyFrames): void {
    const { order, onTooLarge, valueBytesMax } = this.#options;
    if (frames.count === 1 && !this.large.add(frames.key(0), valueBytesMax)) {
      const key = JSON.stringify(frames.key(0).slice(0, KEY_SHOWN_MAX));
      const reason = this.large.explainIndivisible(frames.key(0));
      onTooLarge(
        `Cannot copy ${key}: it is too large for one DUMP, and cannot be copied in parts because ${reason}. Shrink or delete the key and try again.`,
      );
      return;
    }
    // These values are read one by one, so the average has to be high.
    this.#valueBytes = FULL.batchBytes;
    this.#othersShare = 1;
    order.onLostBatch(frames);
  }

  #onValues(frames: KeyFrames, plan: ReadPlan, bytes: Buffer, start: number): void {
    const { link, order, onRefused, abilities } = this.#options;
    const values = readBatch(frames, plan, bytes, start);
    if ('fault' in values) {
      if (values.fault === 'replica') {
        onRefused('it is not a master');
        return;
      }
      this.#expiry = abilities.hasExpireTime ? 'at' : 'in';
      this.#askAtOnce(frames, plan.form);
      return;
    }
    this.#learn(values);
    order.onBatch(frames, values.offset, values);
    if (order.heldBatchCount > 0) link.keepBytes();
  }

  #learn({ form, frames, starts, ends, expiries, hasExpiringFields }: BatchValues): void {
    const { order } = this.#options;
    const { count } = frames;
    let others = 0;
    let valueBytes = 0;
    for (let i = 0; i < count; i++) {
      const start = starts[i] ?? -1;
      if (start < 0) others += 1;
      else valueBytes += (ends[i] ?? 0) - start;
    }
    this.#keysRead += count;
    if (expiries !== null) order.hasExpiringKeys = true;
    if (hasExpiringFields) order.hasExpiringFields = true;
    if (count > others) this.#valueBytes += (valueBytes / (count - others) - this.#valueBytes) / 4;
    if (form === 'strings') this.#othersShare += (others / count - this.#othersShare) / 4;
  }
}

/** How many words the command has, and its bytes without that number. */
function splitHead(frame: Buffer): readonly [number, Buffer] {
  const reply = new Replies(frame, 0);
  const count = reply.header();
  return [count, frame.subarray(reply.at)];
}
