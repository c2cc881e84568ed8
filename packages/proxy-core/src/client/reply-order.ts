/** Gets the bytes of replies whose turn has come. */
export interface DueOutput {
  /** `bytes[start, end)` is only valid during the call. */
  onDue(bytes: Uint8Array, start: number, end: number): void;
}

/** Each piece that is held counts so many bytes more, so that many small pieces reach the limit too. */
const PIECE_BYTES = 64;

interface Segment<Source> {
  /** Who sends the replies. Null: the proxy, and they are complete from the start. */
  readonly source: Source | null;
  /** How many replies of this segment are still to come. */
  left: number;
  /** Bytes that came before the segment's turn. */
  readonly early: Uint8Array[];
  /** Whether the last bytes of its source ended in the middle of a reply. */
  isCut: boolean;
  next: Segment<Source> | null;
}

/** `left` has this value when all replies of the segment have been passed on. */
const PASSED = -1;

/** The segments of one source that still wait for replies. */
interface Chain<Source> {
  open: Segment<Source> | null;
  last: Segment<Source>;
}

/**
 * Puts the replies of one client back into request order when its requests went to more than one place
 * (two backend connections, or a backend and the proxy itself). Each place answers in order, so a segment
 * is "the next n replies of that place". The head segment passes its bytes on at once; bytes of later
 * segments are copied and kept until their turn.
 *
 * A client whose requests all go to one backend never needs this object.
 */
export class ReplyOrder<Source> {
  /** How many bytes are held until it is their turn. */
  heldBytes = 0;
  #segments: Segment<Source>[] = [];
  #first = 0;
  readonly #chains = new Map<Source, Chain<Source>>();

  get isEmpty(): boolean {
    return this.#first === this.#segments.length;
  }

  /** Whether the last bytes that were passed on end in the middle of a reply. */
  get isCut(): boolean {
    return this.#segments[this.#first]?.isCut === true;
  }

  /** Starts with the replies that a source owes already. `isCut`: a part of the first one was passed on. */
  begin(source: Source, count: number, isCut: boolean): void {
    this.expect(source, count);
    const head = this.#segments[this.#first];
    if (head !== undefined) head.isCut = isCut;
  }

  /**
   * Expects `count` more replies of `source`, after all others. The replies of one segment may arrive together; those
   * of two segments must be passed to `accept` one segment at a time.
   */
  expect(source: Source, count: number): void {
    const chain = this.#chains.get(source);
    if (chain !== undefined && this.continues(source)) {
      chain.last.left += count;
      chain.open ??= chain.last;
      return;
    }
    const segment: Segment<Source> = { source, left: count, early: [], isCut: false, next: null };
    this.#segments.push(segment);
    this.#link(source, segment);
  }

  /** Whether the next replies of `source` would belong to the last segment. */
  continues(source: Source): boolean {
    const last = this.isEmpty ? undefined : this.#segments.at(-1);
    // After `reassign` the last segment may not be the one that its source answers last.
    return last !== undefined && this.#chains.get(source)?.last === last;
  }

  /** Adds a reply of the proxy itself. The bytes are kept, not copied. */
  pushLocal(bytes: Uint8Array): void {
    const last = this.isEmpty ? undefined : this.#segments.at(-1);
    if (last?.source === null) last.early.push(bytes);
    else this.#segments.push({ source: null, left: 0, early: [bytes], isCut: false, next: null });
    this.heldBytes += bytes.length + PIECE_BYTES;
  }

  /**
   * Takes bytes that `source` sent for this client: `completed` whole replies and, if `isCut`, a part of the next.
   * Passes on what is due now.
   */
  accept(
    source: Source,
    chunk: { bytes: Uint8Array; start: number; end: number; completed: number; isCut: boolean },
    output: DueOutput,
  ): void {
    const chain = this.#openChain(source);
    const segment = chain.open!;
    if (segment === this.#segments[this.#first]) output.onDue(chunk.bytes, chunk.start, chunk.end);
    else {
      segment.early.push(copyOf(chunk.bytes, chunk.start, chunk.end));
      this.heldBytes += chunk.end - chunk.start + PIECE_BYTES;
    }
    segment.isCut = chunk.isCut;
    segment.left -= chunk.completed;
    if (segment.left < 0) throw new Error('a backend sent more replies than requested');
    if (segment.left === 0) chain.open = segment.next;
    this.#advance(output);
  }

  /**
   * Takes a frame that `source` sent between two replies, and keeps it between them. The bytes are kept, not copied.
   */
  pushBehind(source: Source, frame: Uint8Array, output: DueOutput): void {
    const chain = this.#chains.get(source);
    const segment = chain?.open ?? chain?.last ?? null;
    const head = this.#segments[this.#first];
    if (segment !== null && segment.left !== PASSED && segment !== head) {
      segment.early.push(frame);
      this.heldBytes += frame.length + PIECE_BYTES;
    } else if (segment !== head && this.isCut) this.pushLocal(frame);
    else output.onDue(frame, 0, frame.length);
  }

  // Cold path: only after a lost connection.
  /**
   * The last `places.length` replies of `source` will come from elsewhere: from another source, or they are known
   * already. Passes on what is due now, and returns how many are known.
   */
  reassign(source: Source, places: readonly (Source | Uint8Array)[], output: DueOutput): number {
    const old = this.#ofChain(source);
    let keptCount = old.reduce((sum, { left }) => sum + left, 0) - places.length;
    if (keptCount < 0) throw new Error('a backend owes fewer replies than are to be moved');
    let next = 0;
    const replaced = new Map<Segment<Source>, Segment<Source>[]>();
    this.#chains.delete(source);
    for (const segment of old) {
      const movedCount = Math.max(0, segment.left - keptCount);
      keptCount = Math.max(0, keptCount - segment.left);
      segment.left -= movedCount;
      segment.next = null;
      if (segment.left > 0) this.#link(source, segment);
      replaced.set(segment, this.#segmentsOf(places.slice(next, next + movedCount)));
      next += movedCount;
    }
    this.#segments = this.#segments
      .slice(this.#first)
      .flatMap((segment) => [segment, ...(replaced.get(segment) ?? [])]);
    this.#first = 0;
    this.#advance(output);
    return places.filter((place) => place instanceof Uint8Array).length;
  }

  #ofChain(source: Source): Segment<Source>[] {
    const segments: Segment<Source>[] = [];
    let segment = this.#chains.get(source)?.open ?? null;
    for (; segment !== null; segment = segment.next) segments.push(segment);
    return segments;
  }

  #segmentsOf(places: readonly (Source | Uint8Array)[]): Segment<Source>[] {
    const segments: Segment<Source>[] = [];
    for (const place of places) {
      const last = segments.at(-1);
      if (place instanceof Uint8Array) {
        if (last?.source === null) last.early.push(place);
        else segments.push({ source: null, left: 0, early: [place], isCut: false, next: null });
        this.heldBytes += place.length + PIECE_BYTES;
      } else if (last?.source === place) last.left++;
      else {
        const segment = { source: place, left: 1, early: [], isCut: false, next: null };
        this.#link(place, segment);
        segments.push(segment);
      }
    }
    return segments;
  }

  /** Adds the segment as the last one that its source answers. */
  #link(source: Source, segment: Segment<Source>): void {
    const chain = this.#chains.get(source);
    if (chain === undefined) this.#chains.set(source, { open: segment, last: segment });
    else {
      chain.last.next = segment;
      chain.last = segment;
      chain.open ??= segment;
    }
  }

  #openChain(source: Source): Chain<Source> {
    const chain = this.#chains.get(source);
    if (chain !== undefined && chain.open !== null) return chain;
    throw new Error('a backend sent a reply that nobody waits for');
  }

  #advance(output: DueOutput): void {
    while (this.#first < this.#segments.length) {
      const head = this.#segments[this.#first]!;
      for (const bytes of head.early) {
        this.heldBytes -= bytes.length + PIECE_BYTES;
        output.onDue(bytes, 0, bytes.length);
      }
      head.early.length = 0;
      if (head.left > 0) break;
      head.left = PASSED;
      this.#first++;
    }
    if (this.isEmpty) {
      this.#segments = [];
      this.#first = 0;
    } else if (this.#first > 1024) {
      this.#segments = this.#segments.slice(this.#first);
      this.#first = 0;
    }
  }
}

/** Copies the bytes. The `slice` of a Buffer would share memory with the read buffer. */
function copyOf(bytes: Uint8Array, start: number, end: number): Uint8Array {
  return Uint8Array.prototype.slice.call(bytes, start, end);
}
