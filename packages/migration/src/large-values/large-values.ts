import type { Buffer } from 'node:buffer';
import type { WriteSequencer } from '../ordering/write-sequencer.ts';
import type { BatchValues } from '../source/read-batch.ts';
import { NOT_STARTED } from '../ordering/recopy-queue.ts';
import { KEY_CHANGED, LargeValueCopier, PART_BYTES, type ValuePart } from './large-value-copier.ts';
import { ReplyReader } from '../protocol/reply-reader.ts';
import type { DestinationWriter } from '../destination/destination-writer.ts';
import type { ServerLink } from '../protocol/server-link.ts';
import type { SourceCapabilities } from '../source/source-capabilities.ts';
import type { SourceTransactions } from '../source/source-transactions.ts';

export interface LargeValuesOptions {
  readonly link: ServerLink;
  readonly sequencer: WriteSequencer<BatchValues | ValuePart>;
  readonly capabilities: SourceCapabilities;
  /** Set if the destination may evict a value between two parts. Its size is then verified after the last part. */
  readonly evicting: Pick<DestinationWriter, 'compare'> | null;
  readonly onRejected: (reason: string) => void;
  readonly onProgress: () => void;
}

const ATTEMPTS_MAX = 4;
/** A deferred value is copied again after this long without a write, per MiB of its size. */
const QUIET_MS_PER_MIB = 250;
const QUIET_MS_MIN = 1000;
const MIB = 1024 * 1024;
/** A larger value is not dumped if it can be split, because RESTORE could block the destination for many seconds. */
const DUMP_BYTES_MAX = 256 * MIB;
/** Limits on the stale fields per request, and on the hashes that have such a request in flight. */
const FIELDS_MAX = 1024;
const FIELD_READS_MAX = 8;

/**
 * Decides how each large value is copied, and copies values in parts, one value and one part at a time. A value moves
 * on to the next method when writes have invalidated its copy.
 *
 * | method                         | cost                          | stays valid under                         |
 * | ------------------------------ | ----------------------------- | ----------------------------------------- |
 * | parts, `ATTEMPTS_MAX` times    | none                          | writes that a partial copy can follow     |
 * | one DUMP                       | blocks both servers           | writes that a complete copy can replay    |
 * | deferred; see `RecopyQueue`    | lengthens the cut-over        | any write                                 |
 */
export class LargeValues {
  /** Number of values copied, including repeats. */
  copiedCount = 0;
  readonly #options: LargeValuesOptions;
  readonly #transactions: SourceTransactions;
  readonly #waiting: { readonly key: string; readonly bytes: number }[] = [];
  #addedCount = 0;
  #firstRoundCount: number | null = null;
  #currentBytesLeft = 0;
  /** Number of attempts per key. */
  readonly #attempts = new Map<string, number>();
  /** The values that have to be copied with DUMP, each with the reason. */
  readonly #indivisible = new Map<string, string>();
  /** Number of values that were found after the first round. */
  #lateCount = 0;
  /** The hashes whose stale fields are being read. */
  readonly #fieldReads = new Set<string>();
  #fieldCount = 16;
  #current: LargeValueCopier | null = null;
  #isInFlight = false;
  #recountedFor = -1;

  constructor(options: LargeValuesOptions, transactions: SourceTransactions) {
    this.#options = options;
    this.#transactions = transactions;
  }

  /** Estimated from the values' MEMORY USAGE on the source. */
  get bytesLeft(): number {
    const current = this.#current === null ? 0 : Math.max(0, this.#currentBytesLeft);
    return this.#waiting.reduce((sum, { bytes }) => sum + bytes, current);
  }

  /** Returns `true` once all values added before the first call have been processed. */
  endFirstRound(): boolean {
    this.#firstRoundCount ??= this.#addedCount;
    const left = this.#waiting.length + (this.#current === null ? 0 : 1);
    return this.#addedCount - left >= this.#firstRoundCount;
  }

  /** Queues a value of roughly `bytes` bytes. Returns `false` if it must be copied with a single DUMP. */
  add(key: string, bytes: number): boolean {
    const { recopies } = this.#options.sequencer;
    if (recopies.getPartialCopy(key) !== null) return true;
    const attempts = (this.#attempts.get(key) ?? 0) + 1;
    this.#attempts.set(key, attempts);
    // Writes such as RENAME can produce new large keys faster than they are copied.
    if (attempts === 1 && this.#firstRoundCount !== null && ++this.#lateCount > ATTEMPTS_MAX)
      recopies.defer(key);
    if (attempts > ATTEMPTS_MAX || this.#indivisible.has(key))
      recopies.setQuietPeriod(key, Math.max(QUIET_MS_MIN, (bytes / MIB) * QUIET_MS_PER_MIB));
    if (attempts === ATTEMPTS_MAX + 1 && bytes <= DUMP_BYTES_MAX) return false;
    return this.split(key, bytes) === null;
  }

  /** Queues a value to be copied in parts. Returns `null`, or why that is impossible as a clause for a message. */
  split(key: string, bytes: number): string | null {
    const { recopies } = this.#options.sequencer;
    const reason = this.#indivisible.get(key) ?? null;
    if (reason !== null || recopies.getPartialCopy(key) !== null) return reason;
    recopies.startPartialCopy(key, NOT_STARTED);
    this.#waiting.push({ key, bytes });
    this.#addedCount += 1;
    return null;
  }

  /** Requests the next part unless one is in flight. */
  next(): void {
    const { sequencer, capabilities } = this.#options;
    this.#requestStaleFields();
    // Until the scan is complete, a write such as LPOP would invalidate the entire value.
    if (this.#isInFlight || !sequencer.isScanned) return;
    const next = this.#current === null ? this.#waiting.shift() : undefined;
    if (next !== undefined) {
      this.#current = new LargeValueCopier(next.key, capabilities);
      this.#currentBytesLeft = next.bytes;
    }
    const copier = this.#current;
    if (copier === null) return;
    this.#isInFlight = true;
    this.#requestPart(copier);
  }

  /** Refreshes the consumer group positions of streams of any size, once per final offset. */
  recountGroups(endOffset: number): void {
    if (endOffset === this.#recountedFor) return;
    this.#recountedFor = endOffset;
    const { sequencer, capabilities } = this.#options;
    for (const key of sequencer.claimedStreams)
      this.#requestPart(new LargeValueCopier(key, capabilities, 'groups'));
    sequencer.claimedStreams.clear();
  }

  /** Returns the commands that write a part. Called when the stream reaches the part's offset. */
  buildWrites(part: ValuePart): readonly Buffer[] {
    const { sequencer, evicting } = this.#options;
    const { recopies } = sequencer;
    const { copier } = part;
    const { name } = copier;
    if (copier.kind === 'fields') return this.#buildFieldWrites(part);
    if (copier.isEnded && copier.sizeCommand !== null) {
      const size = new ReplyReader(part.bytes, part.at);
      if (size.skipError(KEY_CHANGED)) sequencer.onFailedWrite([name]);
      else evicting?.compare(copier.sizeCommand, size.raw(1), [name]);
      return [];
    }
    const isFirst = copier.kind === null;
    const writes = copier.write(part);
    if (copier.kind === 'groups') return writes ?? [];
    for (const { length } of writes ?? []) this.#currentBytesLeft -= length;
    if (copier.hasExpiringFields) sequencer.hasExpiringFields = true;
    if (copier.kind === 'stream') sequencer.trackedStreams?.add(name);
    if (isFirst) recopies.startPartialCopy(name, copier.tracker);
    this.#isInFlight = false;
    if (copier.indivisibleReason !== null) this.#indivisible.set(name, copier.indivisibleReason);
    if (copier.isEnded) this.copiedCount += 1;
    if (writes === null || copier.isEnded || recopies.getPartialCopy(name)?.isInvalidated) {
      recopies.endPartialCopy(name, writes !== null && copier.isEnded);
      this.#current = null;
    }
    const isInSync = copier.isEnded && !recopies.has(name);
    if (isInSync && evicting !== null && copier.sizeCommand !== null) this.#requestPart(copier);
    return writes ?? [];
  }

  #requestStaleFields(): void {
    const { sequencer, capabilities } = this.#options;
    const { staleFields } = sequencer.recopies;
    for (const key of staleFields.keys()) {
      if (this.#fieldReads.size >= FIELD_READS_MAX) return;
      if (this.#fieldReads.has(key)) continue;
      if (!capabilities.hasFieldExpiry || !capabilities.divisibleTypes.has('hash')) {
        this.#recopyHash(key);
        continue;
      }
      this.#fieldReads.add(key);
      const fields = staleFields.peek(key, this.#fieldCount);
      this.#requestPart(new LargeValueCopier(key, capabilities, 'fields', fields));
    }
  }

  #buildFieldWrites(part: ValuePart): readonly Buffer[] {
    const { sequencer } = this.#options;
    const { recopies } = sequencer;
    const { copier } = part;
    const { name, staleFields } = copier;
    this.#fieldReads.delete(name);
    // All writes that have marked these fields so far precede the part.
    recopies.staleFields.settle(name, staleFields);
    const partialCopy = recopies.getPartialCopy(name);
    if (recopies.awaitsPartialCopy(name) || partialCopy?.tracker === NOT_STARTED) return [];
    // During a copy in parts, the key may not exist yet, and must not expire.
    const writes = copier.write(part, partialCopy === null);
    copier.needsExistingKey = partialCopy === null && sequencer.hasExpiringKeys;
    if (writes === null) this.#recopyHash(name);
    const bytes = (writes ?? []).reduce((sum, { length }) => sum + length, 1);
    const fitting = Math.floor((PART_BYTES * staleFields.length) / bytes);
    this.#fieldCount = Math.max(1, Math.min(FIELDS_MAX, 2 * this.#fieldCount, fitting));
    return writes ?? [];
  }

  #recopyHash(key: string): void {
    const { sequencer } = this.#options;
    this.#fieldReads.delete(key);
    sequencer.recopies.staleFields.settle(key);
    sequencer.onFailedWrite([key]);
  }

  #requestPart(copier: LargeValueCopier): void {
    const { link, sequencer, onRejected, onProgress } = this.#options;
    const batch = { keys: [copier.name], kind: 'part' } as const;
    sequencer.begin('part');
    const onReply = (bytes: Buffer, start: number): void => {
      const part = copier.read(bytes, start);
      if (part === null) return onRejected('the server is not a master');
      sequencer.onBatch(batch, part.offset, part);
      if (sequencer.bufferedBatchCount > 0) link.keepBytes();
      onProgress();
    };
    const onTooLarge = (): void => {
      if (copier.kind === 'fields') this.#onFieldsTooLarge(copier);
      else if (copier === this.#current) this.#onTooLarge(copier);
      else return onRejected('a stream has too many consumer groups');
      sequencer.onLostBatch(batch);
      onProgress();
    };
    this.#transactions.send(copier.buildRead(), onReply, onTooLarge);
  }

  #onFieldsTooLarge({ name, staleFields }: LargeValueCopier): void {
    this.#fieldCount = 1;
    if (staleFields.length > 1) this.#fieldReads.delete(name);
    else this.#recopyHash(name);
  }

  #onTooLarge(copier: LargeValueCopier): void {
    this.#isInFlight = false;
    if (copier.shrink()) return;
    // The entire value may still fit in a reply, because DUMP compresses it.
    this.#indivisible.set(copier.name, 'one of its elements is too large');
    this.#options.sequencer.recopies.endPartialCopy(copier.name, false);
    this.#current = null;
  }
}
