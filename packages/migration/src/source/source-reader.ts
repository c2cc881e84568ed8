import { Buffer } from 'node:buffer';
import { quoteKey, UNAVAILABLE_ERROR } from '../protocol/error-replies.ts';
import { KeyFrames } from '../protocol/key-frames.ts';
import { ScannedKeys } from './scanned-keys.ts';
import {
  buildBatchRead,
  buildSizeRead,
  listStreams,
  readBatch,
  type BatchValues,
  type ReadPlan,
} from './read-batch.ts';
import { ReplyReader } from '../protocol/reply-reader.ts';
import type { ServerLink } from '../protocol/server-link.ts';
import type { DestinationWriter } from '../destination/destination-writer.ts';
import type { ValuePart } from '../large-values/large-value-copier.ts';
import { LargeValues } from '../large-values/large-values.ts';
import type { WriteSequencer } from '../ordering/write-sequencer.ts';
import type { KeySelector } from '../protocol/key-selector.ts';
import type { SharedScan } from './shared-scan.ts';
import type { SourceInfo } from './source-info.ts';
import { SourceTransactions } from './source-transactions.ts';

export interface ReaderOptions extends SourceInfo {
  readonly link: ServerLink;
  readonly sequencer: WriteSequencer<BatchValues | ValuePart>;
  /** Set if the destination may evict a value while it is being copied. */
  readonly evicting: Pick<DestinationWriter, 'compare'> | null;
  readonly onRejected: (reason: string) => void;
  readonly onProgress: () => void;
  readonly scan: SharedScan;
  readonly isMoving: KeySelector;
  readonly database: number;
  /** Larger values are copied in parts. */
  readonly valueBytesMax: number;
  /** Fetches the current source offset over the connection that reads keys and values. */
  readonly fetchOffset: (callback: (offset: number) => void) => void;
  /** Called when a value exceeds the reply size limit and cannot be copied in parts. */
  readonly onTooLarge: (reason: string) => void;
  readonly onLookups: (count: number) => void;
}

/** The only errors of COMMAND GETKEYS that prove that a command has no keys. Redis 7.0 wants at least one argument. */
const NO_KEYS =
  /^ERR (?:The command has no key arguments|wrong number of arguments for 'command\|getkeys')/;

/** Batch sizes and pipeline depths for reading from the source. */
interface ReadProfile {
  /** Target batch size. The source blocks while it reads a batch. */
  readonly batchBytes: number;
  readonly pageKeys: number;
  /** Maximum number of batches, and of SCAN pages, in flight. */
  readonly batches: number;
  readonly pages: number;
}

/** Fewer pages leave the source idle. With more, keys drop out of its CPU cache before their values are read. */
const FULL: ReadProfile = { batchBytes: 256 * 1024, pageKeys: 512, batches: 8, pages: 16 };
/**
 * Kept small because the server executes all pipelined commands of a connection before serving other clients. Smaller
 * batches cost clients throughput instead: at a quarter of this size, a transfer needs about 50% more CPU per byte.
 */
const GENTLE: ReadProfile = { batchBytes: 128 * 1024, pageKeys: 512, batches: 2, pages: 2 };
/** The remainder of a batch that was too large for one request. */
interface Postponed {
  readonly frames: KeyFrames;
  readonly form: ReadPlan['form'];
  /** Set for the DUMP of a large value. */
  readonly isLarge: boolean;
}

/** Scanning pauses while this many batches of keys are queued. */
const QUEUED_BATCHES_MAX = 8;
/** Maximum total size of the values in one DUMP batch. */
const DUMP_BYTES_MAX = 1024 * 1024;
/** String sizes are estimated from earlier batches. A larger reply is discarded, and the actual sizes are fetched. */
const STRINGS_BYTES_MAX = 4 * 1024 * 1024;
const STRINGS_MAX = 512;
const DUMPS_MAX = 256;
/** If a larger fraction of the values are not strings, all values are read with DUMP. */
const NON_STRING_SHARE_MAX = 0.7;
/** While reading with DUMP, MGET is tried again once per this many batches. */
const RETRY_STRINGS = 16;

/** Scans the source and reads its values in batches, each at a known replication offset. */
export class SourceReader {
  readonly keys: ScannedKeys;
  readonly large: LargeValues;
  readonly #options: ReaderOptions;
  readonly #transactions: SourceTransactions;
  readonly #postponed: Postponed[] = [];
  #expiry: ReadPlan['expiry'] = 'none';
  #batchesInFlight = 0;
  #pagesInFlight = 0;
  #batchCount = 0;
  #isScanFinished = false;
  #profile = FULL;
  /** Moving average of the value size. */
  #valueBytes = 4096;
  /** Number of keys that contributed to that average. */
  #keysRead = 0;
  #nonStringShare = 0;

  constructor(options: ReaderOptions) {
    this.#options = options;
    this.keys = new ScannedKeys(options.isMoving, options.isLikeRedis ? options.keysTotal : 0);
    // Only database 0 has the shortcut that checks INFO for keys with a TTL.
    if (options.database !== 0) this.#expiry = options.capabilities.hasExpireTime ? 'at' : 'in';
    // PEXPIRETIME and EVAL_RO were both added in Redis 7.
    this.#transactions = new SourceTransactions(options.link, options.capabilities.hasExpireTime);
    this.large = new LargeValues(options, this.#transactions);
  }

  /**
   * Requests more keys or values. `isGentle` selects smaller requests, which block clients for less time.
   * @returns `false` if there is nothing to request or the pipeline is full.
   */
  next(isGentle: boolean): boolean {
    this.#profile = isGentle ? GENTLE : FULL;
    if (this.#options.sequencer.bufferedBatchCount === 0) this.#options.link.releaseBytes();
    this.#scan();
    this.large.next();
    const { batches } = this.#profile;
    // Received values stay in memory until the stream reaches their offset.
    if (this.#batchesInFlight >= batches || this.#options.sequencer.bufferedBatchCount >= batches)
      return false;
    // Large values are dumped one at a time, because each takes several times its size in memory until it is written.
    const unwritten = this.#batchesInFlight + this.#options.sequencer.bufferedBatchCount;
    if (unwritten > 0 && this.#postponed[0]?.isLarge === true) return false;
    if (this.#nextPostponed()) return true;
    // Alternate between scanned keys and recopies so that neither starves.
    this.#batchCount += 1;
    return this.#batchCount % 2 === 0
      ? this.#nextRecopy() || this.#nextScanned()
      : this.#nextScanned() || this.#nextRecopy();
  }

  /** Looks up the keys of an unknown command with COMMAND GETKEYS. */
  findKeys(frame: Buffer): void {
    const { link, sequencer, onProgress } = this.#options;
    const [head, rest] = splitHead(frame);
    const request = Buffer.concat([
      Buffer.from(`*${head + 2}\r\n$7\r\nCOMMAND\r\n$7\r\nGETKEYS\r\n`),
      rest,
    ]);
    const onKeys = (keys: readonly string[]): void => {
      sequencer.onKeysFound(keys);
      onProgress();
    };
    const callback = (bytes: Buffer, start: number): void => {
      const reply = new ReplyReader(bytes, start);
      onKeys(Array.from({ length: reply.header() }, () => reply.text()));
    };
    link.send(request, callback, { expected: { pattern: NO_KEYS, onError: () => onKeys([]) } });
  }

  #nextPostponed(): boolean {
    const next = this.#postponed.shift();
    if (next === undefined) return false;
    this.#options.sequencer.beginPostponed();
    if (next.form === 'strings') this.#requestStrings(next.frames);
    else this.#requestValues(next.frames, next.form);
    return true;
  }

  #postpone(frames: KeyFrames, form: ReadPlan['form'], isLarge = false): void {
    this.#options.sequencer.postpone(frames.kind);
    this.#postponed.push({ frames, form, isLarge });
  }

  #nextRecopy(): boolean {
    const { sequencer } = this.#options;
    const countMax = this.#countFor(DUMPS_MAX);
    // Every batch has a fixed cost, so it is better to wait for more keys while there is other work.
    const isOtherWork = this.#batchesInFlight > 0 && !this.keys.partitions.isEnded;
    if (isOtherWork && sequencer.recopies.waitingCount < countMax) return false;
    const batch = sequencer.beginRecopy(countMax);
    if (batch === null) return false;
    this.#requestSizes(KeyFrames.of(batch));
    return true;
  }

  #nextScanned(): boolean {
    const { sequencer } = this.#options;
    const batch = this.keys.next();
    if (batch === null) return false;
    sequencer.begin('scanned');
    if (this.#isMostlyStrings || this.#batchCount % RETRY_STRINGS === 1)
      this.#requestStrings(batch);
    else this.#requestSizes(batch);
    this.#finishScan();
    return true;
  }

  get #isMostlyStrings(): boolean {
    return this.#nonStringShare < NON_STRING_SHARE_MAX;
  }

  #countFor(max: number): number {
    return Math.min(max, Math.max(1, Math.floor(this.#profile.batchBytes / this.#valueBytes)));
  }

  /** Scans more keys while few batches are queued. */
  #scan(): void {
    const { pages, pageKeys } = this.#profile;
    const { keys } = this;
    const { link, scan, onProgress } = this.#options;
    while (keys.batchCount < QUEUED_BATCHES_MAX && this.#pagesInFlight < pages) {
      const part = keys.partitions.next(pageKeys);
      if (part === null) return;
      this.#pagesInFlight += 1;
      scan.requestPage(link, part, (bytes, start) => {
        this.#pagesInFlight -= 1;
        const keysMax = this.#countFor(this.#isMostlyStrings ? STRINGS_MAX : DUMPS_MAX);
        keys.onPage(part, bytes, start, keysMax);
        this.#finishScan();
        onProgress();
      });
    }
  }

  /** Fetches the source offset once the scan is complete. */
  #finishScan(): void {
    const { sequencer, fetchOffset, onProgress } = this.#options;
    if (this.#isScanFinished || !this.keys.partitions.isEnded || this.keys.batchCount > 0) return;
    this.#isScanFinished = true;
    fetchOffset((offset) => {
      sequencer.onScanComplete(offset);
      onProgress();
    });
  }

  /**
   * Fetches the value sizes before reading, because a collection can be arbitrarily large and DUMP blocks the
   * server.
   */
  #requestSizes(frames: KeyFrames): void {
    this.#batchesInFlight += 1;
    const sizes = new Float64Array(frames.count);
    const skipped = frames.count - 1;
    const onSize = (bytes: Buffer, start: number, index: number): void => {
      sizes[index] = new ReplyReader(bytes, start).integer();
    };
    const onDone = (): void => {
      this.#batchesInFlight -= 1;
      this.#requestDumps(frames, sizes);
    };
    const onReply = (bytes: Buffer, start: number): void => {
      onSize(bytes, start, skipped);
      onDone();
    };
    // The size only decides how a value is read. Without it DUMP is tried, and a reply that is too large is dropped.
    const expected = { pattern: UNAVAILABLE_ERROR, onError: onDone };
    this.#options.link.send(buildSizeRead(frames), onReply, {
      skipped,
      onSkipped: onSize,
      expected,
    });
  }

  /**
   * Reads a batch with MGET. Splits it first if needed, since it may have been formed before any value sizes were
   * known.
   */
  #requestStrings(frames: KeyFrames): void {
    const { count } = frames;
    const fitting = Math.min(1 + this.#keysRead, 2 * this.#countFor(STRINGS_MAX));
    if (count > fitting) this.#postpone(frames.slice(fitting, count), 'strings');
    this.#requestValues(count > fitting ? frames.slice(0, fitting) : frames, 'strings');
  }

  /** Reads values of known sizes with DUMP, and postpones those that do not fit in one request. */
  #requestDumps(frames: KeyFrames, sizes: Float64Array): void {
    const { valueBytesMax } = this.#options;
    const total = sizes.reduce((sum, size) => sum + size, 0);
    if (total <= Math.min(valueBytesMax, DUMP_BYTES_MAX)) {
      this.#requestValues(frames, 'dumps');
      return;
    }
    let part = new KeyFrames(frames.kind);
    let partBytes = 0;
    for (const [index, size] of sizes.entries()) {
      const key = frames.key(index);
      if (size > valueBytesMax) {
        if (!this.large.add(key, size))
          this.#postpone(frames.slice(index, index + 1), 'dumps', true);
        continue;
      }
      if (partBytes > 0 && partBytes + size > DUMP_BYTES_MAX) {
        this.#postpone(part, 'dumps');
        part = new KeyFrames(frames.kind);
        partBytes = 0;
      }
      part.addKey(key);
      partBytes += size;
    }
    this.#requestValues(part, 'dumps');
  }

  #requestValues(frames: KeyFrames, form: ReadPlan['form']): void {
    const { sequencer, isCluster } = this.#options;
    const batches = isCluster ? frames.bySlot() : [frames];
    for (const [index, batch] of batches.entries()) {
      if (index > 0) sequencer.begin(frames.kind);
      this.#requestBatch(batch, form);
    }
  }

  #requestBatch(frames: KeyFrames, form: ReadPlan['form']): void {
    const plan = { form, expiry: this.#expiry, keysPerCommand: this.#options.keysPerCommand };
    this.#options.onLookups(frames.count * (plan.expiry === 'none' ? 1 : 2));
    this.#batchesInFlight += 1;
    const callback = (bytes: Buffer, start: number): void => {
      this.#batchesInFlight -= 1;
      this.#onValues(frames, plan, bytes, start);
      this.#options.onProgress();
    };
    const onTooLarge = (): void => {
      this.#batchesInFlight -= 1;
      this.#onTooLarge(frames);
      this.#options.onProgress();
    };
    const bytesMax = form === 'strings' ? STRINGS_BYTES_MAX : Infinity;
    this.#transactions.send(buildBatchRead(frames, plan), callback, onTooLarge, bytesMax);
  }

  #onTooLarge(frames: KeyFrames): void {
    const { sequencer, onTooLarge, valueBytesMax } = this.#options;
    const reason = frames.count === 1 ? this.large.split(frames.key(0), valueBytesMax) : null;
    if (reason !== null) {
      const key = quoteKey(frames.key(0));
      onTooLarge(
        `Cannot copy ${key}: it is too large for one DUMP, and cannot be copied in parts because ${reason}. Shrink or delete the key and try again.`,
      );
      return;
    }
    // Assume large values, so that these keys are read one at a time.
    this.#valueBytes = FULL.batchBytes;
    this.#nonStringShare = 1;
    sequencer.onLostBatch(frames);
  }

  #onValues(frames: KeyFrames, plan: ReadPlan, bytes: Buffer, start: number): void {
    const { link, sequencer, onRejected, capabilities } = this.#options;
    const values = readBatch(frames, plan, bytes, start);
    if ('error' in values) {
      if (values.error === 'replica') {
        onRejected('the server is not a master');
        return;
      }
      this.#expiry = capabilities.hasExpireTime ? 'at' : 'in';
      this.#requestBatch(frames, plan.form);
      return;
    }
    this.#updateEstimates(values);
    if (sequencer.trackedStreams !== null)
      for (const key of listStreams(values)) sequencer.trackedStreams.add(key);
    sequencer.onBatch(frames, values.offset, values);
    if (sequencer.bufferedBatchCount > 0) link.keepBytes();
  }

  #updateEstimates({ form, frames, starts, ends, expiries, hasExpiringFields }: BatchValues): void {
    const { sequencer } = this.#options;
    const { count } = frames;
    let others = 0;
    let valueBytes = 0;
    for (let i = 0; i < count; i++) {
      const start = starts[i] ?? -1;
      if (start < 0) others += 1;
      else valueBytes += (ends[i] ?? 0) - start;
    }
    this.#keysRead += count;
    if (expiries !== null) sequencer.hasExpiringKeys = true;
    if (hasExpiringFields) sequencer.hasExpiringFields = true;
    if (count > others) this.#valueBytes += (valueBytes / (count - others) - this.#valueBytes) / 4;
    if (form === 'strings') this.#nonStringShare += (others / count - this.#nonStringShare) / 4;
  }
}

/** Splits a command into its argument count and its encoded arguments. */
function splitHead(frame: Buffer): readonly [number, Buffer] {
  const reply = new ReplyReader(frame, 0);
  const count = reply.header();
  return [count, frame.subarray(reply.at)];
}
