import type { Buffer } from 'node:buffer';
import type { WriteSequencer } from './write-sequencer.ts';
import type { BatchValues } from './read-batch.ts';
import { NOT_STARTED } from './recopy-queue.ts';
import { KEY_CHANGED, LargeValueCopier, PART_BYTES, type ValuePart } from './large-value-copier.ts';
import { ReplyReader } from './reply-reader.ts';
import type { DestinationWriter } from './destination-writer.ts';
import type { ServerLink } from './server-link.ts';
import type { SourceCapabilities } from './source-capabilities.ts';
import type { SourceTransactions } from './source-transactions.ts';

export interface LargeValuesOptions {
  readonly link: ServerLink;
  readonly sequencer: WriteSequencer<BatchValues | ValuePart>;
  readonly capabilities: SourceCapabilities;
  /** Set if the destination may evict a value between two parts. Its size is then verified after the last part. */
  readonly evicting: Pick<DestinationWriter, 'compare'> | null;
  readonly onRejected: (reason: string) => void;
  readonly onProgress: () => void;
}

/** After writes have invalidated this many attempts, a value is copied with a single DUMP, however long that blocks. */
const ATTEMPTS_MAX = 4;
/** Before a value is copied with DUMP yet again, the source is left alone for this long per MiB of the value. */
const DUMP_BACKOFF_MS_PER_MIB = 250;
const MIB = 1024 * 1024;
/** Limits on the stale fields per request, and on the hashes that have such a request in flight. */
const FIELDS_MAX = 1024;
const FIELD_READS_MAX = 8;

/** Copies large values in parts so that neither server blocks for long. Handles one value and one part at a time. */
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
  /** The values that have been copied with DUMP at least once. */
  readonly #dumped = new Set<string>();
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
    if (attempts > ATTEMPTS_MAX || this.#indivisible.has(key)) {
      if (this.#dumped.has(key))
        recopies.backOff(key, Math.floor(bytes / MIB) * DUMP_BACKOFF_MS_PER_MIB);
      this.#dumped.add(key);
      return false;
    }
    this.#attempts.set(key, attempts);
    recopies.startPartialCopy(key, NOT_STARTED);
    this.#waiting.push({ key, bytes });
    this.#addedCount += 1;
    return true;
  }

  /** Returns why `add` rejects a key, as a clause for an error message. */
  explainIndivisible(key: string): string {
    return this.#indivisible.get(key) ?? `writes invalidated ${ATTEMPTS_MAX} attempts`;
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
