import { Buffer } from 'node:buffer';
import { accept, type Outcome, refuse } from '@undermoon/runtime';

/** What SORT is asked for, besides its key. */
export interface SortRequest {
  /** Null: by the elements themselves. */
  readonly by: Buffer | null;
  readonly gets: readonly Buffer[];
  readonly offset: number;
  /** Negative: all that follow. */
  readonly count: number;
  readonly isDescending: boolean;
  readonly isByText: boolean;
  readonly store: Buffer | null;
}

/** A key that a pattern leads to, and the field of a hash; null: the key is a string. */
export interface PatternPlace {
  readonly key: Buffer;
  readonly field: Buffer | null;
}

const NUMBER = /^\s*[+-]?(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?$/i;
const INFINITE = /^\s*([+-]?)inf(?:inity)?$/i;
const INTEGER = /^-?\d{1,15}$/;
const STAR = 0x2a;
const SYNTAX_FAULT = refuse('ERR', 'syntax error');
const NO_INTEGER = refuse('ERR', 'value is not an integer or out of range');

/** Reads the words of SORT behind its key. */
export function parseSort(words: readonly Buffer[]): Outcome<SortRequest, 'ERR'> {
  const gets: Buffer[] = [];
  let by: Buffer | null = null;
  let store: Buffer | null = null;
  let [offset, count, isDescending, isByText] = [0, -1, false, false];
  for (let i = 0; i < words.length; i++) {
    const name = String(words[i]).toUpperCase();
    const [first, second] = words.slice(i + 1, i + 3);
    if (name === 'ASC' || name === 'DESC') isDescending = name === 'DESC';
    else if (name === 'ALPHA') isByText = true;
    else if (first === undefined) return SYNTAX_FAULT;
    else if (name === 'LIMIT' && second !== undefined) {
      if (!INTEGER.test(String(first)) || !INTEGER.test(String(second))) return NO_INTEGER;
      [offset, count] = [Math.max(0, Number(first)), Number(second)];
      i += 2;
    } else {
      if (name === 'BY') by = first;
      else if (name === 'GET') gets.push(first);
      else if (name === 'STORE') store = first;
      else return SYNTAX_FAULT;
      i++;
    }
  }
  return accept({ by, gets, offset, count, isDescending, isByText, store });
}

/** Where a pattern such as `weight_*` or `user:*->age` leads for an element. Null: nowhere, as it has no asterisk. */
export function placeOf(pattern: Buffer, element: Buffer): PatternPlace | null {
  const star = pattern.indexOf(STAR);
  if (star < 0) return null;
  const arrow = pattern.indexOf('->', star);
  const hasField = arrow >= 0 && arrow + 2 < pattern.length;
  const end = hasField ? arrow : pattern.length;
  const parts = [pattern.subarray(0, star), element, pattern.subarray(star + 1, end)];
  return { key: Buffer.concat(parts), field: hasField ? pattern.subarray(arrow + 2) : null };
}

/** Sorts as Redis does. `weights`: what each element is sorted by; null: there is nothing. */
export function sortElements(
  elements: readonly Buffer[],
  weights: readonly (Buffer | null)[],
  { isDescending, isByText }: SortRequest,
): Outcome<Buffer[], 'ERR'> {
  const rows = elements.map((element, i) => {
    const weight = weights[i] ?? null;
    return { element, weight, score: isByText || weight === null ? 0 : scoreOf(weight) };
  });
  if (rows.some(({ score }) => Number.isNaN(score))) {
    return refuse('ERR', "One or more scores can't be converted into double");
  }
  rows.sort((one, other) => {
    const order = isByText
      ? compareTexts(one.weight, other.weight)
      : Math.sign(one.score - other.score) || Buffer.compare(one.element, other.element);
    return isDescending ? -order : order;
  });
  return accept(rows.map(({ element }) => element));
}

function compareTexts(one: Buffer | null, other: Buffer | null): number {
  if (one === null || other === null) return Number(one !== null) - Number(other !== null);
  return Buffer.compare(one, other);
}

function scoreOf(weight: Buffer): number {
  const text = weight.toString('latin1');
  const [, sign] = INFINITE.exec(text) ?? [];
  if (sign !== undefined) return sign === '-' ? -Number.MAX_VALUE : Number.MAX_VALUE;
  return text === '' || NUMBER.test(text) ? Number(text) : Number.NaN;
}
