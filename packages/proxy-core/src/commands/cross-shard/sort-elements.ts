// The parts of the SORT emulation in `sort-across.ts` that need no server: options, patterns and ordering.
import { Buffer } from 'node:buffer';
import { readKeyword } from '@undermoon/commands';
import { ok, type Outcome, err } from '@undermoon/runtime';

/** The options of a SORT command. */
export interface SortRequest {
  /** The BY pattern, or `null` to sort by the elements themselves. */
  readonly by: Buffer | null;
  /** The GET patterns, in order. */
  readonly gets: readonly Buffer[];
  readonly offset: number;
  /** A negative count selects all remaining elements. */
  readonly count: number;
  readonly isDescending: boolean;
  readonly isAlpha: boolean;
  /** The destination key of STORE, or `null` to reply with the result. */
  readonly store: Buffer | null;
}

/** The key and hash field that a pattern refers to. `field` is `null` for a string key. */
export interface PatternTarget {
  readonly key: Buffer;
  readonly field: Buffer | null;
}

const NUMBER = /^\s*[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;
const INFINITE = /^\s*([+-]?)inf(?:inity)?$/i;
const INTEGER = /^-?\d{1,15}$/;
const STAR = 0x2a;
const SYNTAX_ERROR = err('ERR', 'syntax error');
const NOT_AN_INTEGER = err('ERR', 'value is not an integer or out of range');

/** Parses the arguments of SORT that follow the key. */
export function parseSort(args: readonly Buffer[]): Outcome<SortRequest, 'ERR'> {
  const gets: Buffer[] = [];
  let by: Buffer | null = null;
  let store: Buffer | null = null;
  let [offset, count, isDescending, isAlpha] = [0, -1, false, false];
  for (let i = 0; i < args.length; i++) {
    const name = readKeyword(args[i]);
    const [first, second] = args.slice(i + 1, i + 3);
    if (name === 'ASC' || name === 'DESC') isDescending = name === 'DESC';
    else if (name === 'ALPHA') isAlpha = true;
    else if (first === undefined) return SYNTAX_ERROR;
    else if (name === 'LIMIT' && second !== undefined) {
      if (!INTEGER.test(String(first)) || !INTEGER.test(String(second))) return NOT_AN_INTEGER;
      [offset, count] = [Math.max(0, Number(first)), Number(second)];
      i += 2;
    } else {
      if (name === 'BY') by = first;
      else if (name === 'GET') gets.push(first);
      else if (name === 'STORE') store = first;
      else return SYNTAX_ERROR;
      i++;
    }
  }
  return ok({ by, gets, offset, count, isDescending, isAlpha, store });
}

/** Expands a pattern such as `weight_*` or `user:*->age` for an element. Returns `null` if it has no asterisk. */
export function expandPattern(pattern: Buffer, element: Buffer): PatternTarget | null {
  const star = pattern.indexOf(STAR);
  if (star < 0) return null;
  const arrow = pattern.indexOf('->', star);
  const hasField = arrow >= 0 && arrow + 2 < pattern.length;
  const end = hasField ? arrow : pattern.length;
  const parts = [pattern.subarray(0, star), element, pattern.subarray(star + 1, end)];
  return { key: Buffer.concat(parts), field: hasField ? pattern.subarray(arrow + 2) : null };
}

/** Sorts like Redis. `weights` has the sort key of each element, or `null` where it is missing. */
export function sortElements(
  elements: readonly Buffer[],
  weights: readonly (Buffer | null)[],
  { isDescending, isAlpha }: SortRequest,
): Outcome<Buffer[], 'ERR'> {
  const rows = elements.map((element, i) => {
    const weight = weights[i] ?? null;
    return { element, weight, score: isAlpha || weight === null ? 0 : parseScore(weight) };
  });
  if (rows.some(({ score }) => Number.isNaN(score))) {
    return err('ERR', "One or more scores can't be converted into double");
  }
  rows.sort((one, other) => {
    const order = isAlpha
      ? compareTexts(one.weight, other.weight)
      : Math.sign(one.score - other.score) || Buffer.compare(one.element, other.element);
    return isDescending ? -order : order;
  });
  return ok(rows.map(({ element }) => element));
}

/** Compares bytewise. A missing value sorts first. */
function compareTexts(one: Buffer | null, other: Buffer | null): number {
  if (one === null || other === null) return Number(one !== null) - Number(other !== null);
  return Buffer.compare(one, other);
}

/** Returns NaN for an invalid number. Infinity becomes the largest finite one, so that scores can be subtracted. */
function parseScore(weight: Buffer): number {
  const text = weight.toString('latin1');
  const [, sign] = INFINITE.exec(text) ?? [];
  if (sign !== undefined) return sign === '-' ? -Number.MAX_VALUE : Number.MAX_VALUE;
  return text === '' || NUMBER.test(text) ? Number(text) : Number.NaN;
}
