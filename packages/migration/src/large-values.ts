import type { Buffer } from 'node:buffer';
import type { CopyOrder } from './copy-order.ts';
import type { BatchValues } from './read-batch.ts';
import type { PartialValue } from './recopy-queue.ts';
import { KEY_CHANGED, ValuePieces, type Piece } from './value-pieces.ts';
import { Replies } from './whole-replies.ts';
import type { DestinationWriter } from './destination-writer.ts';
import type { ServerLink } from './server-link.ts';
import type { SourceAbilities } from './source-abilities.ts';
import type { SourceTransactions } from './source-transactions.ts';

export interface LargeValuesOptions {
  readonly link: ServerLink;
  readonly order: CopyOrder<BatchValues | Piece>;
  readonly abilities: SourceAbilities;
  /** The destination, if it may drop a value between two of its pieces and the copy goes on. Then the sizes are compared in the end. */
  readonly evicting: Pick<DestinationWriter, 'compare'> | null;
  readonly onRefused: (reason: string) => void;
  readonly onAnswered: () => void;
}

/** If writes have made so many copies of a value useless, it is copied in one piece, however long that takes. */
const TRIES_MAX = 4;
const NOT_BEGUN: PartialValue = { judge: () => 'skip' };

/**
 * Copies large values in pieces, so that the servers are never busy for long. There is one value at a time, and one
 * piece at a time.
 */
export class LargeValues {
  /** How many values were copied. One that was copied twice counts twice. */
  copiedCount = 0;
  readonly #options: LargeValuesOptions;
  readonly #transactions: SourceTransactions;
  readonly #waiting: { readonly key: string; readonly bytes: number }[] = [];
  #addedCount = 0;
  #firstRoundCount: number | null = null;
  #currentBytesLeft = 0;
  /** How often each value was begun. */
  readonly #tries = new Map<string, number>();
  /** The values that have to be copied with DUMP, each with the reason. */
  readonly #indivisible = new Map<string, string>();
  #current: ValuePieces | null = null;
  #isAsked = false;
  #recountedFor = -1;

  constructor(options: LargeValuesOptions, transactions: SourceTransactions) {
    this.#options = options;
    this.#transactions = transactions;
  }

  /** An estimate, by the memory that the values take at the source. */
  get bytesLeft(): number {
    const current = this.#current === null ? 0 : Math.max(0, this.#currentBytesLeft);
    return this.#waiting.reduce((sum, { bytes }) => sum + bytes, current);
  }

  /** Values that are added after the first call belong to later rounds. True: each of the others has had its turn. */
  endFirstRound(): boolean {
    this.#firstRoundCount ??= this.#addedCount;
    const left = this.#waiting.length + (this.#current === null ? 0 : 1);
    return this.#addedCount - left >= this.#firstRoundCount;
  }

  /** Adds a key whose value takes about so many bytes. False: it has to be copied in one piece. */
  add(key: string, bytes: number): boolean {
    const { recopies } = this.#options.order;
    if (recopies.piecesOf(key) !== null) return true;
    const tries = (this.#tries.get(key) ?? 0) + 1;
    if (tries > TRIES_MAX || this.#indivisible.has(key)) return false;
    this.#tries.set(key, tries);
    recopies.setAside(key, NOT_BEGUN);
    this.#waiting.push({ key, bytes });
    this.#addedCount += 1;
    return true;
  }

  /** Returns why `add` rejects a key, as a clause for an error message. */
  explainIndivisible(key: string): string {
    return this.#indivisible.get(key) ?? `writes invalidated ${TRIES_MAX} attempts`;
  }

  /** Asks for the next piece, unless one is on its way. */
  next(): void {
    const { order, abilities } = this.#options;
    // Until all keys were copied once, a write such as LPOP would have the whole value copied again.
    if (this.#isAsked || !order.isScanned) return;
    const next = this.#current === null ? this.#waiting.shift() : undefined;
    if (next !== undefined) {
      this.#current = new ValuePieces(next.key, abilities);
      this.#currentBytesLeft = next.bytes;
    }
    const pieces = this.#current;
    if (pieces === null) return;
    this.#isAsked = true;
    this.#ask(pieces);
  }

  /** Asks how far groups have read in streams of any size. It does so once for each offset at which the copy is to end. */
  recountGroups(endOffset: number): void {
    if (endOffset === this.#recountedFor) return;
    this.#recountedFor = endOffset;
    const { order, abilities } = this.#options;
    for (const key of order.claimedStreams) this.#ask(new ValuePieces(key, abilities, 'groups'));
    order.claimedStreams.clear();
  }

  /** Returns the commands for a piece, when its turn in the stream has come. */
  place(piece: Piece): readonly Buffer[] {
    const { order, evicting } = this.#options;
    const { recopies } = order;
    const { pieces } = piece;
    const { name } = pieces;
    if (pieces.isEnded && pieces.measure !== null) {
      const size = new Replies(piece.bytes, piece.at);
      if (size.skipError(KEY_CHANGED)) order.onFailedWrite([name]);
      else evicting?.compare(pieces.measure, size.raw(1), [name]);
      return [];
    }
    const isFirst = pieces.kind === null;
    const writes = pieces.write(piece);
    if (pieces.kind === 'groups') return writes ?? [];
    for (const { length } of writes ?? []) this.#currentBytesLeft -= length;
    if (isFirst) recopies.setAside(name, pieces.part);
    this.#isAsked = false;
    if (pieces.indivisibleReason !== null) this.#indivisible.set(name, pieces.indivisibleReason);
    if (pieces.isEnded) this.copiedCount += 1;
    if (writes === null || pieces.isEnded || recopies.piecesOf(name)?.isSpoiled) {
      recopies.endPieces(name, writes !== null && pieces.isEnded);
      this.#current = null;
    }
    const isRight = pieces.isEnded && !recopies.has(name);
    if (isRight && evicting !== null && pieces.measure !== null) this.#ask(pieces);
    return writes ?? [];
  }

  #ask(pieces: ValuePieces): void {
    const { link, order, onRefused, onAnswered } = this.#options;
    const batch = { keys: [pieces.name], kind: 'piece' } as const;
    order.begin('piece');
    const take = (bytes: Buffer, start: number): void => {
      const piece = pieces.read(bytes, start);
      if (piece === null) return onRefused('it is not a master');
      order.onBatch(batch, piece.offset, piece);
      if (order.heldBatchCount > 0) link.keepBytes();
      onAnswered();
    };
    const onTooLarge = (): void => {
      if (pieces !== this.#current) return onRefused('a stream has too many consumer groups');
      this.#onTooLarge(pieces);
      order.onLostBatch(batch);
      onAnswered();
    };
    this.#transactions.send(pieces.ask(), take, onTooLarge);
  }

  #onTooLarge(pieces: ValuePieces): void {
    this.#isAsked = false;
    if (pieces.shrink()) return;
    // The whole value may still fit, since DUMP packs it.
    this.#indivisible.set(pieces.name, 'one of its elements is too large');
    this.#options.order.recopies.endPieces(pieces.name, false);
    this.#current = null;
  }
}
