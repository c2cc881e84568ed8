import { checkString, invalidArgument } from './arguments.ts';
import { parseSlotId, SLOT_COUNT } from './slot-id.ts';

/** An inclusive range of slots. */
export type SlotRange = readonly [start: number, end: number];

/**
 * A set of slots in normal form: ranges are sorted, have `start <= end`, and neither overlap nor touch. Equal sets
 * therefore have equal ranges. The set functions require and return this form, so pass untrusted ranges through
 * `normalizeRanges` first. They throw a TypeError for another kind of argument, such as a string.
 */
export type SlotRanges = readonly SlotRange[];

/** Above this many ranges, counting per slot is faster than sorting. */
const COUNTED_LENGTH_MIN = 1024;

/**
 * Converts ranges to normal form, swapping reversed bounds. Returns `null` if a bound is not a valid slot, and the
 * argument itself if it is already normalized.
 */
export function normalizeRanges(ranges: readonly SlotRange[]): SlotRanges | null {
  if (!isArray(ranges) || !ranges.every(isArray)) return null;
  if (isNormal(ranges)) return ranges;
  const ordered: SlotRange[] = [];
  for (const [a, b] of ranges) {
    if (parseSlotId(a) === null || parseSlotId(b) === null) return null;
    ordered.push(a <= b ? [a, b] : [b, a]);
  }
  return ordered.length > COUNTED_LENGTH_MIN ? mergeManyRanges(ordered) : mergeRanges(ordered);
}

/** Counts the slots in a set. */
export function countSlots(ranges: SlotRanges): number {
  checkRanges(ranges);
  let count = 0;
  for (const [start, end] of ranges) count += end - start + 1;
  return count;
}

/** Returns the slots that are in either set. */
export function unionRanges(left: SlotRanges, right: SlotRanges): SlotRanges {
  checkRanges(left);
  checkRanges(right);
  return mergeRanges([...left, ...right]);
}

/** Returns the slots of `left` that are not in `right`. Linear in the number of ranges. */
export function subtractRanges(left: SlotRanges, right: SlotRanges): SlotRanges {
  checkRanges(left);
  checkRanges(right);
  const rest: SlotRange[] = [];
  let next = 0;
  for (const [start, end] of left) {
    let from = start;
    for (let cut = right[next]; cut !== undefined && cut[0] <= end; cut = right[++next]) {
      if (cut[0] > from) rest.push([from, cut[0] - 1]);
      from = Math.max(from, cut[1] + 1);
      // A range of `right` that extends past this one may also overlap the next, so do not advance.
      if (cut[1] > end) break;
    }
    if (from <= end) rest.push([from, end]);
  }
  return rest;
}

/** Returns the slots that are in both sets. Linear in the number of ranges. */
export function intersectRanges(left: SlotRanges, right: SlotRanges): SlotRanges {
  return subtractRanges(left, subtractRanges(left, right));
}

/** Checks whether two sets contain the same slots. */
export function equalRanges(left: SlotRanges, right: SlotRanges): boolean {
  checkRanges(left);
  checkRanges(right);
  return (
    left.length === right.length &&
    left.every(([start, end], i) => start === right[i]?.[0] && end === right[i]?.[1])
  );
}

/** Checks whether the set contains the slot, using binary search. */
export function hasSlot(ranges: SlotRanges, slot: number): boolean {
  checkRanges(ranges);
  if (typeof slot !== 'number') throw invalidArgument('slot', 'a number', slot);
  let low = 0;
  let high = ranges.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const range = ranges[middle];
    if (range !== undefined && range[1] < slot) low = middle + 1;
    else high = middle;
  }
  const candidate = ranges[low];
  return candidate !== undefined && candidate[0] <= slot && slot <= candidate[1];
}

/** Lists every slot of a set, in ascending order. */
export function listSlots(ranges: SlotRanges): number[] {
  checkRanges(ranges);
  return ranges.flatMap(([start, end]) =>
    Array.from({ length: end - start + 1 }, (_, i) => start + i),
  );
}

/** Formats a set as CLUSTER NODES does: `0-8191 9000`. */
export function formatRanges(ranges: SlotRanges, separator = ' '): string {
  checkRanges(ranges);
  return ranges.map(([start, end]) => (start === end ? start : `${start}-${end}`)).join(separator);
}

/** Parses text such as `0-8191 9000` into normal form. Returns `null` if it is empty or has an invalid range. */
export function parseRanges(text: string): SlotRanges | null {
  checkString('text', text);
  const ranges: SlotRange[] = [];
  for (const token of text.split(' ')) {
    const [, start, end = start] = /^(\d{1,5})(?:-(\d{1,5}))?$/.exec(token) ?? [];
    if (start === undefined || Number(start) > Number(end)) return null;
    ranges.push([Number(start), Number(end)]);
  }
  return normalizeRanges(ranges);
}

/** Checks only the first range, which catches a wrong kind of argument in constant time. */
function checkRanges(ranges: SlotRanges): void {
  if (isArray(ranges) && (ranges.length === 0 || isRange(ranges[0]))) return;
  throw invalidArgument('ranges', 'pairs of integers, such as [[0, 8191]]', ranges);
}

function isRange(range: SlotRange | undefined): boolean {
  return Number.isInteger(range?.[0]) && Number.isInteger(range?.[1]);
}

/** Unlike `Array.isArray`, does not narrow a readonly array to `any[]`. */
function isArray(value: unknown): boolean {
  return Array.isArray(value);
}

function isNormal(ranges: readonly SlotRange[]): boolean {
  let last = -2;
  for (const [start, end] of ranges) {
    if (start <= last + 1 || end < start) return false;
    if (parseSlotId(start) === null || parseSlotId(end) === null) return false;
    last = end;
  }
  return true;
}

/** Sorts `ranges` in place and merges them. */
function mergeRanges(ranges: SlotRange[]): SlotRanges {
  ranges.sort((left, right) => left[0] - right[0]);
  const merged: [number, number][] = [];
  for (const [start, end] of ranges) {
    const last = merged.at(-1);
    if (last !== undefined && start <= last[1] + 1) last[1] = Math.max(last[1], end);
    else merged.push([start, end]);
  }
  return merged;
}

/** Merges ranges in linear time, without sorting, by counting how many cover each slot. */
function mergeManyRanges(ranges: readonly SlotRange[]): SlotRanges {
  const changes = new Int32Array(SLOT_COUNT + 1);
  for (const [start, end] of ranges) {
    changes[start] = (changes[start] ?? 0) + 1;
    changes[end + 1] = (changes[end + 1] ?? 0) - 1;
  }
  const merged: SlotRange[] = [];
  let cover = 0;
  let from = -1;
  for (let slot = 0; slot <= SLOT_COUNT; slot++) {
    cover += changes[slot] ?? 0;
    if (cover > 0 && from < 0) from = slot;
    else if (cover === 0 && from >= 0) {
      merged.push([from, slot - 1]);
      from = -1;
    }
  }
  return merged;
}
