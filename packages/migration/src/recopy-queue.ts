import type { Buffer } from 'node:buffer';

/**
 * What to do with a write at the source if only a part of its value was copied: send it to the destination, send
 * another command in its place, leave it out because a later piece brings what it did, or copy the value again because
 * that is not clear.
 */
export type Verdict = 'forward' | Buffer | 'skip' | 'unclear';

/** Knows which part of a value was copied. */
export interface PartialValue {
  /** What clients have added behind the copied part, where later pieces have to bring that. */
  readonly added?: { count: number; bytes: number };
  /** Takes the next write to this value, in the order of the source's stream. */
  judge(id: number, frame: Buffer): Verdict;
}

export interface InPieces {
  /** Whether a write has made the copy wrong, so that it has to begin again. */
  isSpoiled: boolean;
  /** Null: it does not matter to writes which elements were copied. */
  readonly part: PartialValue | null;
}

/**
 * The keys whose copies are not right, or may not be, and are to be copied once more.
 *
 * ```text
 *            mark            take             settle
 *   (right) ─────► waiting ───────► on its way ──────► (right)
 *                     ▲                 │ giveBack
 *                     └─────────────────┘
 * ```
 *
 * A large value is set aside and copied in pieces, so that it is on its way for long. If it is marked meanwhile, it has to begin
 * anew.
 *
 * Marking a key that is on its way changes nothing: whatever made it wrong was before the point at which its new value
 * is read, since until that arrives the stream is passed on only up to earlier points.
 */
export class RecopyQueue {
  readonly #waiting = new Set<string>();
  readonly #onTheirWay = new Set<string>();
  readonly #inPieces = new Map<string, InPieces>();
  readonly #large = new Set<string>();

  /** How many keys have to be copied again. */
  get size(): number {
    return this.#waiting.size + this.#onTheirWay.size + this.#inPieces.size;
  }

  get waitingCount(): number {
    return this.#waiting.size;
  }

  has(key: string): boolean {
    return this.#waiting.has(key) || this.#onTheirWay.has(key) || this.#inPieces.has(key);
  }

  get hasPieces(): boolean {
    return this.#inPieces.size > 0;
  }

  /** The state of a value that is copied in pieces; null: the key is not. */
  piecesOf(key: string): InPieces | null {
    return this.#inPieces.get(key) ?? null;
  }

  /** Whether the key was ever set aside, so that it costs much to copy it again. */
  isLarge(key: string): boolean {
    return this.#large.has(key);
  }

  /** Whether the key is large, and is to be copied again but was not set aside for that yet. */
  awaitsPieces(key: string): boolean {
    return this.#large.has(key) && (this.#waiting.has(key) || this.#onTheirWay.has(key));
  }

  /** From now on the key is copied in pieces, from its beginning. */
  setAside(key: string, part: PartialValue | null): void {
    this.#large.add(key);
    this.#waiting.delete(key);
    this.#onTheirWay.delete(key);
    this.#inPieces.set(key, { isSpoiled: false, part });
  }

  /** The last piece was written, or no more pieces will come. */
  endPieces(key: string, isRight: boolean): void {
    const state = this.#inPieces.get(key);
    if (state === undefined) return;
    this.#inPieces.delete(key);
    if (state.isSpoiled || !isRight) this.#waiting.add(key);
  }

  mark(key: string): void {
    const pieces = this.#inPieces.get(key);
    if (pieces !== undefined) pieces.isSpoiled = true;
    else if (!this.#onTheirWay.has(key)) this.#waiting.add(key);
  }

  /** Takes up to `count` waiting keys, the oldest first. They count as on their way from then on. */
  take(count: number): string[] {
    const keys: string[] = [];
    for (const key of this.#waiting) {
      if (keys.length >= count) break;
      keys.push(key);
      this.#waiting.delete(key);
      this.#onTheirWay.add(key);
    }
    return keys;
  }

  /** Their new values are being written, so they are right again. */
  settle(keys: readonly string[]): void {
    for (const key of keys) this.#onTheirWay.delete(key);
  }

  /** Their new values will not come, so they wait again. */
  giveBack(keys: readonly string[]): void {
    for (const key of keys) if (this.#onTheirWay.delete(key)) this.#waiting.add(key);
  }
}
