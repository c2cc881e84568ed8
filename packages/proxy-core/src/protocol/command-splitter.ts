// Splits MGET, MSET, DEL and similar commands into parts, and merges the replies to those. No object is created per
// key.
import { Buffer } from 'node:buffer';
import type { CommandFrame, KeyPositions } from '@undermoon/commands';
import { scanReply } from '@undermoon/resp';
import { type KeyPlacement, SLOT_COUNT } from '@undermoon/slots';
import { type Block, type BlockPool, LINE_BYTES_MAX } from './block-pool.ts';
import { errorReply } from './replies.ts';

export interface SplitRule {
  readonly argumentsPerKey: 1 | 2;
  /** The client gets the elements of all replies in the order of its keys, their sum, or the first reply. */
  readonly reply: 'elements' | 'sum' | 'first';
}

/** Where the parts go. */
export interface SplitRoutes {
  /** The index of each slot's backend. Keys with a negative one go into parts with the target -1. */
  readonly slots: Int16Array;
  readonly placement: KeyPlacement;
  /** Checks whether a backend gets one part per slot, rather than one for all its keys. */
  isSingleSlot(target: number, slot: number): boolean;
  /** Returns the first slot of a slot's shard if each shard of its backend gets its own parts, or else -1. */
  getShard?(target: number, slot: number): number;
}

const ARRAY_MARKER = 0x2a;
const BULK_MARKER = 0x24;
const INTEGER_MARKER = 0x3a;
const MINUS = 0x2d;
const CR = 0x0d;
/** The length of `$4\r\n`, which precedes the name of a command. */
const NAME_HEADER_BYTES = 4;
const NONE = -1;
/** Larger scratch arrays are not kept after use. */
const KEPT_KEYS_MAX = 4096;
const UNEXPECTED_REPLY = errorReply(
  'ERR a server sent an unexpected reply to its part of the command',
);

/** The keys of one part, as a list that is linked through `CommandSplitter.#nextKeys`. */
class Part {
  /** The index of its backend, or -1. */
  target = 0;
  /** Identifies its backend, or its shard if that has its own parts. */
  destination = 0;
  /** The end of the command. It starts where the previous part ends. */
  end = 0;
  keyCount = 0;
  /** The slot of its first key. */
  slot = 0;
  /** The ends of its list of keys, as positions among the keys of the command. */
  firstKey = 0;
  lastKey = 0;
  next: Part | null = null;
  /** The last part with the same destination. It is valid only on the first part of each destination. */
  lastOfDestination: Part = this;
  /** True if the destination gets one part per slot. It is valid only on the first part of each destination. */
  isSingleSlot = false;
}

/** Its fields describe only the last command, so one splitter serves all clients. */
export class CommandSplitter {
  /** Reused for every command. Only the first `#partCount` belong to the current one. */
  readonly #parts: Part[] = [new Part()];
  #partCount = 0;
  /** For each key, the next key of the same part, or `NONE`. */
  #nextKeys = new Int32Array(KEPT_KEYS_MAX);
  // Indexes into `#parts`. They are never cleared: an entry counts only if its part refers back to it (a sparse set).
  readonly #bySlot = new Uint16Array(SLOT_COUNT);
  readonly #byDestination = new Uint16Array(3 * SLOT_COUNT + 1);

  /** The parts form a list, in which those for one destination are consecutive. */
  get firstPart(): Readonly<Part> | null {
    return this.#parts[0]!;
  }

  /** Returns the parts of a command, one after the other, and prepares `merger` for their replies. */
  split(
    bytes: Buffer,
    frame: CommandFrame,
    keys: KeyPositions,
    routes: SplitRoutes,
    merger: ReplyMerger,
    pool: BlockPool,
  ): Block {
    this.#groupKeys(bytes, frame, keys, routes);
    const { argc, argStart, argEnd } = frame;
    const { indexes, count } = keys;
    const { positions } = merger;
    const step = merger.rule.argumentsPerKey;
    // Arguments are copied with their RESP framing. `argEnd[i] + 2` is the offset after the CRLF of argument `i`.
    const nameStart = argStart[0]! - NAME_HEADER_BYTES;
    const nameEnd = argEnd[0]! + 2;
    // MSETEX has the number of keys before them, and options after them that apply to every part.
    const optionsStart = argEnd[indexes[count - 1]! + step - 1]! + 2;
    const end = argEnd[argc - 1]! + 2;
    // An upper bound on what every part repeats: the array header, everything before the first key, and the options.
    const sharedBytes =
      LINE_BYTES_MAX + argEnd[indexes[0]! - 1]! + 2 - nameStart + end - optionsStart;
    const out = pool.acquire(optionsStart - nameEnd + this.#partCount * sharedBytes);
    let position = 0;
    let headKeyCount = 0;
    let headStart = 0;
    let headEnd = 0;
    for (let part: Part | null = this.#parts[0]!; part !== null; part = part.next) {
      // Parts for one slot mostly have one key, and so begin with the same bytes.
      if (part.keyCount === headKeyCount) out.append(out.bytes, headStart, headEnd);
      else {
        headKeyCount = part.keyCount;
        headStart = out.end;
        out.appendLine(ARRAY_MARKER, argc - (count - part.keyCount) * step);
        out.append(bytes, nameStart, nameEnd);
        // Only MSETEX has its first key there, after the number of keys.
        if (indexes[0] === 2) appendNumber(out, part.keyCount);
        headEnd = out.end;
      }
      for (let key = part.firstKey; key !== NONE; key = this.#nextKeys[key]!) {
        const before = indexes[key]! - 1;
        out.append(bytes, argEnd[before]! + 2, argEnd[before + step]! + 2);
        positions[key] = position++;
      }
      if (optionsStart < end) out.append(bytes, optionsStart, end);
      part.end = out.end;
    }
    if (count > KEPT_KEYS_MAX) this.#nextKeys = new Int32Array(KEPT_KEYS_MAX);
    return out;
  }

  #groupKeys(bytes: Buffer, frame: CommandFrame, keys: KeyPositions, routes: SplitRoutes): void {
    const { argStart, argEnd } = frame;
    const { indexes, count } = keys;
    if (count > this.#nextKeys.length) this.#nextKeys = new Int32Array(count);
    const nextKeys = this.#nextKeys;
    this.#partCount = 0;
    for (let key = 0; key < count; key++) {
      const index = indexes[key]!;
      const slot = routes.placement.getSlot(bytes, argStart[index]!, argEnd[index]!);
      const part = this.#getPart(slot, routes);
      if (part.keyCount++ === 0) part.firstKey = key;
      else nextKeys[part.lastKey] = key;
      part.lastKey = key;
      nextKeys[key] = NONE;
    }
  }

  /** Returns the part that takes the keys of `slot`, and starts a new one if necessary. */
  #getPart(slot: number, routes: SplitRoutes): Part {
    const parts = this.#parts;
    const count = this.#partCount;
    const target = Math.max(NONE, routes.slots[slot]!);
    const shard = target < 0 ? NONE : (routes.getShard?.(target, slot) ?? NONE);
    // A destination below `SLOT_COUNT` is a shard, named by its first slot. The numbers from there on are backends.
    const destination = shard < 0 ? SLOT_COUNT + target + 1 : shard;
    const firstIndex = this.#byDestination[destination]!;
    const first =
      firstIndex < count && parts[firstIndex]!.destination === destination
        ? parts[firstIndex]!
        : null;
    if (first?.isSingleSlot === false) return first;
    const sameIndex = this.#bySlot[slot]!;
    if (sameIndex < count && parts[sameIndex]!.slot === slot) return parts[sameIndex]!;
    if (count === parts.length) parts.push(new Part());
    const part = parts[this.#partCount++]!;
    part.target = target;
    part.destination = destination;
    part.slot = slot;
    part.keyCount = 0;
    part.next = null;
    this.#bySlot[slot] = count;
    // Link the part behind the others of its destination. A new destination goes behind the parts of the first one.
    if (count > 0) {
      const previous = (first ?? parts[0]!).lastOfDestination;
      part.next = previous.next;
      previous.next = part;
    }
    (first ?? part).lastOfDestination = part;
    if (first === null) {
      this.#byDestination[destination] = count;
      part.isSingleSlot = target >= 0 && routes.isSingleSlot(target, slot);
    }
    return part;
  }
}

function appendNumber(out: Block, value: number): void {
  const line = Buffer.from(`${value}\r\n`);
  out.appendLine(BULK_MARKER, line.length - 2);
  out.append(line, 0, line.length);
}

/** Like `scanReply`, but faster for a bulk string, because the bytes have been validated. */
function skipElement(bytes: Buffer, start: number, end: number): number {
  let length = bytes[start + 1]! - 0x30;
  // `length` is negative for the minus sign of a null reply.
  if (bytes[start] !== BULK_MARKER || length < 0) return scanReply(bytes, start, end);
  let pos = start + 2;
  for (let byte = bytes[pos]!; byte !== CR; byte = bytes[++pos]!)
    length = length * 10 + byte - 0x30;
  // Skip the payload and the CRLF on each side of it.
  return pos + length + 4;
}

/** The start and the end of each element, during a merge. */
const ELEMENT_SPANS = new Int32Array(2 * KEPT_KEYS_MAX);

/** Merges the replies to the parts of one command. An error in any part fails the entire command. */
export class ReplyMerger {
  readonly rule: SplitRule;
  /** The position of each key among the keys of all parts. */
  readonly positions: number[];
  /** If set, the client gets this error instead of the merged replies, e.g. because they are too large. */
  error: Buffer | null = null;
  /** True once a part has failed. */
  hasFailed = false;
  /** After a merge: the sum, or the number of elements that are not null. 0 after a failure. */
  foundCount = 0;
  /** Times the command for the slow log until the replies are merged. `null` if it is not sampled. */
  timer: { end(): void } | null = null;

  constructor(rule: SplitRule, keyCount: number) {
    this.rule = rule;
    // oxlint-disable-next-line no-new-array -- a typed array of this size would be allocated outside the heap
    this.positions = new Array<number>(keyCount);
  }

  /** Returns the client's reply, given the complete replies to all parts in `bytes[start, end)`, in their order. */
  merge(bytes: Buffer, start: number, end: number, pool: BlockPool): Block {
    const { error, positions, rule } = this;
    this.timer?.end();
    if (error !== null) return pool.copy(error, 0, error.length);
    if (rule.reply === 'first') return pickReply(bytes, start, end, pool);
    const isSum = rule.reply === 'sum';
    const marker = isSum ? INTEGER_MARKER : ARRAY_MARKER;
    const elementCount = isSum ? 0 : positions.length;
    const spans = elementCount > KEPT_KEYS_MAX ? new Int32Array(2 * elementCount) : ELEMENT_SPANS;
    // `total` sums the integers, or the lengths of the arrays. For arrays, the span of each element is recorded too, so
    // that the elements can then be copied in the order of the client's keys.
    let total = 0;
    let nullCount = 0;
    for (let pos = start; pos < end;) {
      // Another type is usually an error. A negative integer or a null array cannot be merged either.
      if (bytes[pos] !== marker) return pickReply(bytes, pos, end, pool);
      if (bytes[pos + 1] === MINUS) return pool.copy(UNEXPECTED_REPLY, 0, UNEXPECTED_REPLY.length);
      let value = 0;
      while (bytes[++pos] !== CR) value = value * 10 + bytes[pos]! - 0x30;
      pos += 2;
      total += value;
      if (isSum) continue;
      for (let i = total - value; i < total; i++) {
        spans[2 * i] = pos;
        if (bytes[pos] !== BULK_MARKER || bytes[pos + 1] === MINUS) nullCount++;
        pos = skipElement(bytes, pos, end);
        spans[2 * i + 1] = pos;
      }
    }
    // Arrays must have one element per key in total, and a sum cannot exceed the number of keys.
    if (total < elementCount || total > positions.length)
      return pool.copy(UNEXPECTED_REPLY, 0, UNEXPECTED_REPLY.length);
    this.foundCount = total - nullCount;
    const out = pool.acquire(LINE_BYTES_MAX + end - start);
    out.appendLine(marker, total);
    for (let key = 0; key < elementCount; key++) {
      const from = spans[2 * positions[key]!]!;
      let to = spans[2 * positions[key]! + 1]!;
      // Neighbors from the same reply take one copy.
      while (key + 1 < elementCount && spans[2 * positions[key + 1]!] === to)
        to = spans[2 * positions[++key]! + 1]!;
      out.append(bytes, from, to);
    }
    return out;
  }
}

/** Copies the first error among the replies, or else the first reply. */
function pickReply(bytes: Buffer, start: number, end: number, pool: BlockPool): Block {
  let pos = start;
  while (pos >= 0 && pos < end && bytes[pos] !== MINUS) pos = scanReply(bytes, pos, end);
  const from = pos >= 0 && pos < end ? pos : start;
  return pool.copy(bytes, from, scanReply(bytes, from, end));
}
