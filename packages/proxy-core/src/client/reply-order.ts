import { Buffer } from 'node:buffer';
import { scanReply } from '@undermoon/resp';
import { Block, type BlockPool } from '../protocol/block-pool.ts';
import type { ReplyMerger } from '../protocol/command-splitter.ts';

/** Receives reply bytes in request order. */
export interface DueOutput {
  /** `bytes[start, end)` is only valid during the call, unless `isStable` is set. */
  onDue(bytes: Uint8Array, start: number, end: number, isStable: boolean): void;
}

/** Overhead charged for each buffered block, so that many small blocks also reach the limit. */
const BLOCK_OVERHEAD_BYTES = 64;
/** A chunk of this size is worth a write of its own. */
const STREAMED_BYTES_MIN = 8192;

/** Consecutive replies from one source. A segment is in two lists: that of all segments, and its source's chain. */
class Segment<Source> {
  /** The chain of the sender, or `null` for the proxy's own replies. */
  chain: Chain<Source> | null = null;
  /** Number of replies still expected. For a split command, those of all its parts. */
  left = 0;
  /** True if the bytes received so far end in the middle of a reply. */
  isCut = false;
  /** The bytes that have not been emitted. For a split command, the push frames that follow its reply. */
  firstBlock: Block | null = null;
  lastBlock: Block | null = null;
  /** The next segment in request order. */
  next: Segment<Source> | null = null;
  /** The next segment of the same source. */
  nextInChain: Segment<Source> | null = null;
  /** Set if the segment stands for a split command. The segments of its parts follow it. */
  merger: ReplyMerger | null = null;
  /** For a part, the segment of its split command. */
  readonly split: Segment<Source> | null;

  constructor(split: Segment<Source> | null) {
    this.split = split;
  }
}

/** The segments of one source. */
interface Chain<Source> {
  /** `null` if the chain is unused, and free for another source. */
  source: Source | null;
  /** The first segment that still expects replies, and so receives the source's next bytes. `null` if none does. */
  open: Segment<Source> | null;
  /** The source's newest segment, or `null` once that has been emitted. */
  last: Segment<Source> | null;
}

/**
 * Restores request order when a client's replies come from several sources (two backend connections, or a backend
 * and the proxy itself). Each source replies in order, so a segment stands for "the next n replies from this
 * source". Replies are copied and buffered until `advance` emits them. Only large ones at the head are streamed.
 *
 * The parts of a split command are ordinary commands up to here, so they are redirected, resent and limited like any
 * other. Their replies are merged once all have arrived.
 *
 * ```text
 *   GET a; MGET b c d; GET e      [ x:1 ] → [ split ] → [ y:2 ] → [ x:1 ] → [ y:1 ]
 *                                               ↑─────────┴─────────┘
 * ```
 *
 * A client whose requests all go to one backend never needs this object.
 */
export class ReplyOrder<Source> {
  /** Number of buffered bytes, including the per-block overhead. */
  bufferedBytes = 0;
  /** True if the output so far ends in the middle of a reply. */
  isCut = false;
  /** Number of split commands whose reply has not been emitted. */
  splitCount = 0;
  /** The size of recent merged replies, as a maximum that decays. It starts with a cautious guess. */
  mergedBytes = 131_072;
  readonly #pool: BlockPool;
  readonly #output: DueOutput;
  /** The oldest segment that has not been emitted completely. It and `#tail` are `null` if there is none. */
  #head: Segment<Source> | null = null;
  #tail: Segment<Source> | null = null;
  /**
   * One chain per source. Searched linearly, which is faster than a map for the few sources that have replies pending.
   */
  readonly #chains: Chain<Source>[] = [];
  /** The split command whose parts are being added, between `beginSplit` and `endSplit`. Otherwise `null`. */
  #split: Segment<Source> | null = null;

  constructor(pool: BlockPool, output: DueOutput) {
    this.#pool = pool;
    this.#output = output;
  }

  /** True if `advance` has something to emit. */
  get isDue(): boolean {
    const head = this.#head;
    return head !== null && (head.left === 0 || (head.firstBlock !== null && head.merger === null));
  }

  /** Returns what `bufferedBytes` would be with another chunk of this size. */
  getBufferedBytesWith(size: number): number {
    return this.bufferedBytes + size + BLOCK_OVERHEAD_BYTES;
  }

  /** Checks whether the bytes from `source` so far end in the middle of a reply. */
  isCutAt(source: Source): boolean {
    return this.#findChain(source)?.open?.isCut === true;
  }

  /** Returns the merger if the next reply from `source` belongs to a split command. */
  findMerger(source: Source): ReplyMerger | null {
    return this.#findChain(source)?.open?.split?.merger ?? null;
  }

  /** Starts with the replies already pending from `source`. `isCut` means that the first was partially emitted. */
  begin(source: Source, count: number, isCut: boolean): void {
    this.expect(source, count);
    this.#head!.isCut = isCut;
    this.isCut = isCut;
  }

  /** Makes the replies that are added until `endSplit` the parts of one reply. */
  beginSplit(merger: ReplyMerger): void {
    this.#split = this.#insertAfter(this.#tail, null);
    this.#split.merger = merger;
    this.splitCount++;
  }

  endSplit(): void {
    this.#split = null;
  }

  /**
   * Expects `count` more replies from `source`, after all others. Each call to `accept` must contain replies of
   * only one segment.
   * @returns The number of additional replies that the client waits for. A split command counts once.
   */
  expect(source: Source, count: number): number {
    const split = this.#split;
    if (!this.continues(source)) this.#link(source, this.#insertAfter(this.#tail, split));
    const segment = this.#tail!;
    segment.left += count;
    segment.chain!.open ??= segment;
    if (split === null) return count;
    split.left += count;
    // Only the first part adds a reply for the client.
    return split.left === count ? 1 : 0;
  }

  /** Checks whether further replies from `source` would extend the last segment. */
  continues(source: Source): boolean {
    const tail = this.#tail;
    // After `reassign`, the last segment overall may not be the last in its source's chain.
    return tail?.chain?.source === source && tail.chain.last === tail && tail.split === this.#split;
  }

  /** Appends a reply generated by the proxy. The bytes are retained without copying. */
  pushLocal(bytes: Uint8Array): void {
    const tail = this.#tail;
    // Extend the last segment if it has the proxy's own replies too, and belongs to the same split command or none.
    const isLocal = tail?.chain === null && tail.merger === null && tail.split === this.#split;
    this.#retain(isLocal && tail.left === 0 ? tail : this.#insertAfter(tail, this.#split), bytes);
  }

  // Cold path: only for replies that the proxy assembles.
  /** Keeps a place for a reply of the proxy. Returns the function that fills it, which takes over the reply. */
  reserve(): (reply: Uint8Array | Block) => void {
    const segment = this.#insertAfter(this.#tail, null);
    segment.left = 1;
    return (reply) => {
      segment.left = 0;
      if (reply instanceof Block) this.#store(segment, reply);
      else this.#retain(segment, reply);
    };
  }

  /**
   * Accepts `completed` replies from `source`, followed by a partial one if `isCut` is set.
   * @returns The number of the client's replies that this completes.
   */
  accept(
    source: Source,
    bytes: Uint8Array,
    start: number,
    end: number,
    completed: number,
    isCut: boolean,
  ): number {
    const segment = this.#findChain(source)?.open ?? null;
    if (segment === null) throw new Error('unexpected reply from backend');
    if (segment.left < completed) throw new Error('a backend sent more replies than requested');
    const { split } = segment;
    // A large chunk, or the rest of a reply that is half written, skips the buffer if its segment is at the head.
    const isStreamed = this.isCut || end - start >= STREAMED_BYTES_MIN;
    if (isStreamed) this.advance();
    segment.isCut = isCut;
    segment.left -= completed;
    if (segment.left === 0) segment.chain!.open = segment.nextInChain;
    // Bytes that cannot be streamed are buffered, or dropped if they belong to a split command that has already failed.
    if (isStreamed && segment === this.#head) {
      this.#output.onDue(bytes, start, end, false);
      this.advance();
    } else if (split === null || split.merger!.error === null)
      this.#store(segment, this.#pool.copy(bytes, start, end));
    if (split === null) return completed;
    split.left -= completed;
    return split.left === 0 ? 1 : 0;
  }

  /** Inserts a push frame at its position between the replies of `source`. The bytes are retained without copying. */
  pushBehind(source: Source, frame: Uint8Array): void {
    this.advance();
    const chain = this.#findChain(source);
    const segment = chain?.open ?? chain?.last ?? null;
    // An invalidation must not overtake the merged reply that has the key's value.
    if (segment !== null && segment !== this.#head) this.#retain(segment.split ?? segment, frame);
    // Another source's reply is half written, so the frame goes to the end of the queue.
    else if (segment === null && this.isCut) this.pushLocal(frame);
    else this.#output.onDue(frame, 0, frame.length, true);
  }

  // Cold path: only after a lost connection or at the output limit.
  /** If the next reply from `source` belongs to a split command, fails that with `error` and returns `true`. */
  failSplit(source: Source, error: Buffer): boolean {
    const split = this.#findChain(source)?.open?.split ?? null;
    if (split === null) return false;
    split.merger!.error ??= error;
    for (let part = split.next; part?.split === split; part = part.next) this.#drain(part, null);
    return true;
  }

  // Cold path: only after a lost connection.
  /** If the incomplete reply from `source` belongs to a split command, drops its bytes and returns `true`. */
  discardPartialPart(source: Source): boolean {
    const part = this.#findChain(source)?.open ?? null;
    if (part === null || part.split === null) return false;
    const chunks: Buffer[] = [];
    for (let block = part.firstBlock; block !== null; block = block.next)
      chunks.push(block.bytes.subarray(block.start, block.end));
    const bytes = Buffer.concat(chunks);
    // Keep the complete replies in front of the partial one.
    let completeEnd = 0;
    for (let pos = 0; pos >= 0; pos = scanReply(bytes, pos, bytes.length)) completeEnd = pos;
    this.#drain(part, null);
    this.#store(part, this.#pool.copy(bytes, 0, completeEnd));
    part.isCut = false;
    return true;
  }

  // Cold path: only after a lost connection.
  /**
   * Replaces the last `targets.length` pending replies of `source`, each with another source or a ready-made reply.
   * Only a part of a split command may be replaced with several.
   * @returns The number of the client's replies that this completes.
   */
  reassign(source: Source, targets: readonly (readonly (Source | Uint8Array)[])[]): number {
    const chain = this.#findChain(source);
    const old: Segment<Source>[] = [];
    for (let open = chain?.open ?? null; open !== null; open = open.nextInChain) old.push(open);
    // The first `keptCount` pending replies stay with `source`.
    let keptCount = old.reduce((sum, { left }) => sum + left, 0) - targets.length;
    if (chain === null || keptCount < 0)
      throw new Error('cannot reassign more replies than are pending');
    // Rebuild the chain. Each segment keeps the replies that stay, and is followed by new segments for those that move.
    chain.source = chain.open = chain.last = null;
    let next = 0;
    let completed = 0;
    for (const segment of old) {
      const movedCount = Math.max(0, segment.left - keptCount);
      keptCount = Math.max(0, keptCount - segment.left);
      segment.left -= movedCount;
      segment.nextInChain = null;
      if (segment.left > 0) this.#link(source, segment);
      const moved = targets.slice(next, (next += movedCount)).flat();
      // The drop in the number of expected replies. It is negative if a part was split further.
      const doneCount = movedCount - this.#insertTargets(segment, moved);
      if (segment.split === null) completed += doneCount;
      else if ((segment.split.left -= doneCount) === 0) completed++;
    }
    return completed;
  }

  /** Emits everything that is in order. */
  advance(): void {
    for (let head = this.#head; head !== null; head = this.#head) {
      if (head.merger !== null) {
        if (head.left > 0) break;
        this.#merge(head, head.merger);
      }
      this.#drain(head, this.#output);
      if (head.left > 0) break;
      this.#head = head.next;
      if (head.next === null) this.#tail = null;
      // That was the source's last segment, so free its chain for reuse.
      if (head.chain?.last === head) head.chain.source = head.chain.last = null;
    }
    this.isCut = this.#head !== null && this.#head.isCut;
  }

  /** Drops the buffered replies, after the client has disconnected. */
  discard(): void {
    for (let segment = this.#head; segment !== null; segment = segment.next)
      this.#drain(segment, null);
    this.#head = this.#tail = null;
  }

  /** Joins the replies to all parts of a split command, and emits the one reply that the client expects. */
  #merge(split: Segment<Source>, merger: ReplyMerger): void {
    const pool = this.#pool;
    let size = 0;
    for (let part = split.next; part?.split === split; part = part.next) {
      for (let block = part.firstBlock; block !== null; block = block.next)
        size += block.end - block.start;
    }
    const replies = pool.acquire(size);
    for (let part = split.next; part?.split === split; part = part.next) {
      for (let block = part.firstBlock; block !== null; block = block.next)
        replies.append(block.bytes, block.start, block.end);
      this.#drain(part, null);
    }
    const merged = merger.merge(replies.bytes, replies.start, replies.end, pool);
    pool.release(replies);
    split.merger = null;
    this.splitCount--;
    // The estimate decays by an eighth with each reply.
    this.mergedBytes = Math.max(size, this.mergedBytes - (this.mergedBytes >>> 3));
    // A block with a negative `sizeIndex` is not reused by the pool, so the output may keep its bytes.
    this.#output.onDue(merged.bytes, merged.start, merged.end, merged.sizeIndex < 0);
    pool.release(merged);
  }

  /**
   * Emits a segment's blocks, or drops them if `output` is `null`. Each block is unlinked first, because `output` may
   * close the client.
   */
  #drain(segment: Segment<Source>, output: DueOutput | null): void {
    for (let block = segment.firstBlock; block !== null; block = segment.firstBlock) {
      segment.firstBlock = block.next;
      this.bufferedBytes -= block.end - block.start + BLOCK_OVERHEAD_BYTES;
      // A negative `sizeIndex` marks a block that the pool does not reuse, so its bytes are stable.
      output?.onDue(block.bytes, block.start, block.end, block.sizeIndex < 0);
      this.#pool.release(block);
    }
    segment.lastBlock = null;
  }

  /** Appends bytes to a segment without copying them. */
  #retain(segment: Segment<Source>, bytes: Uint8Array): void {
    const { length } = bytes;
    const block = new Block(
      Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, length),
    );
    block.end = length;
    this.#store(segment, block);
  }

  #store(segment: Segment<Source>, block: Block): void {
    if (segment.firstBlock === null) segment.firstBlock = block;
    else segment.lastBlock!.next = block;
    segment.lastBlock = block;
    this.bufferedBytes += block.end - block.start + BLOCK_OVERHEAD_BYTES;
  }

  /** Adds a segment for each target after `first`, and returns the number of replies that they expect. */
  #insertTargets(first: Segment<Source>, targets: readonly (Source | Uint8Array)[]): number {
    let segment = first;
    let expectedCount = 0;
    for (const target of targets) {
      segment = this.#insertAfter(segment, first.split);
      if (ArrayBuffer.isView(target)) this.#retain(segment, target);
      else {
        segment.left = 1;
        expectedCount++;
        this.#link(target, segment);
      }
    }
    return expectedCount;
  }

  #insertAfter(previous: Segment<Source> | null, split: Segment<Source> | null): Segment<Source> {
    const segment = new Segment(split);
    if (previous === null) this.#head = segment;
    else {
      segment.next = previous.next;
      previous.next = segment;
    }
    if (previous === this.#tail) this.#tail = segment;
    return segment;
  }

  /** Appends the segment to its source's chain. */
  #link(source: Source, segment: Segment<Source>): void {
    let chain = this.#findChain(source) ?? this.#findChain(null);
    if (chain === null) this.#chains.push((chain = { source, open: null, last: null }));
    if (chain.last !== null) chain.last.nextInChain = segment;
    chain.source = source;
    chain.last = segment;
    chain.open ??= segment;
    segment.chain = chain;
  }

  /** Returns the chain of a source, or an unused chain if `source` is `null`. */
  #findChain(source: Source | null): Chain<Source> | null {
    const chains = this.#chains;
    for (let i = 0; i < chains.length; i++) if (chains[i]!.source === source) return chains[i]!;
    return null;
  }
}
