// Computes the result of SORT from replies that were read before, and lists the reads that it needs.
import { Buffer } from 'node:buffer';
import {
  countElements,
  errorReply,
  getBulkPayload,
  hasErrorCode,
  isError,
  splitElements,
} from '../../protocol/replies.ts';
import { isReservedKey } from '../../protocol/reserved-names.ts';
import { isNothing } from '../fan-out/send-by-key.ts';
import { expandPattern, sortElements, type SortRequest } from './sort-elements.ts';

/** Each element costs one lookup per pattern. */
const ELEMENTS_MAX = 50_000;
const TOO_MANY = errorReply(
  `ERR SORT with BY or GET patterns is limited to ${ELEMENTS_MAX} elements, because patterns may refer to keys on other servers`,
);
/** Bounds the number of elements times the number of GET patterns, whose keys are all read in one step. */
const VALUES_MAX = 2 * ELEMENTS_MAX;
const TOO_MANY_VALUES = errorReply(`ERR SORT with GET patterns is limited to ${VALUES_MAX} values`);
/** The pattern that stands for the element itself, as in `GET #`. */
const SELF = Buffer.from('#');

/** A command that reads one key. */
export type Read = readonly [
  name: 'GET' | 'HGET' | 'SORT' | 'TYPE',
  key: Buffer,
  ...rest: (string | Buffer)[],
];

/** The values, with `null` for a missing one, or an error reply. */
export type SortResult = readonly (Buffer | null)[] | Buffer;

export class SortReads {
  /** The reads that the last `evaluate` has used or lacked, by name. */
  readonly needed: Map<string, Read> = new Map();
  /** The replies that `evaluate` uses, by the names of their reads. */
  readonly replies: Map<string, Buffer> = new Map();
  readonly #key: Buffer;
  readonly #request: SortRequest;
  #isIncomplete = false;

  constructor(key: Buffer, request: SortRequest) {
    this.#key = key;
    this.#request = request;
  }

  /** Returns `null` if a reply is missing. */
  evaluate(): SortResult | null {
    this.needed.clear();
    this.#isIncomplete = false;
    const sorted = this.#sort(this.#request);
    if (sorted === null || Buffer.isBuffer(sorted)) return sorted;
    const { gets } = this.#request;
    const patterns = gets.length === 0 ? [SELF] : gets;
    return sorted.length * patterns.length > VALUES_MAX
      ? TOO_MANY_VALUES
      : this.#lookUp(sorted, patterns);
  }

  /** Applies BY, the order and LIMIT to the elements. As in Redis, BY without `*` skips sorting. */
  #sort(request: SortRequest): readonly Buffer[] | Buffer | null {
    const { by, offset, count, isDescending, store } = request;
    const isSorted = by === null || by.includes('*');
    // Sets are unordered, so sort them anyway to make the stored list deterministic.
    if (!isSorted && store !== null && String(this.#read(['TYPE', this.#key])) === '+set\r\n')
      return this.#sort({ ...request, by: null, isAlpha: true });
    // `BY nosort` only fetches the elements. The server can apply LIMIT and DESC only if the proxy does not sort them.
    const limit = isSorted ? [] : ['LIMIT', `${offset}`, `${count}`];
    const order = isSorted || !isDescending ? [] : ['DESC'];
    const reply = this.#read(['SORT', this.#key, 'BY', 'nosort', ...limit, ...order]);
    if (reply === null || isError(reply)) return reply;
    if (countElements(reply) > ELEMENTS_MAX) return TOO_MANY;
    const elements = splitElements(reply).map(getBulkPayload);
    if (!isSorted) return elements;
    const weights = this.#lookUp(elements, [by ?? SELF]);
    if (weights === null || Buffer.isBuffer(weights)) return weights;
    const sorted = sortElements(elements, weights, request);
    if (!sorted.ok) return errorReply(`ERR ${sorted.message}`);
    return sorted.value.slice(offset, count < 0 ? undefined : offset + count);
  }

  /** Resolves each pattern for each element. */
  #lookUp(elements: readonly Buffer[], patterns: readonly Buffer[]): SortResult | null {
    const values: (Buffer | null)[] = [];
    for (const element of elements) {
      for (const pattern of patterns) {
        const isSelf = pattern.equals(SELF);
        const reply = isSelf ? null : this.#readPattern(pattern, element);
        // As in Redis, a key of another type counts as missing.
        const isMissing = reply === null || isNothing(reply) || hasErrorCode(reply, 'WRONGTYPE');
        if (!isMissing && isError(reply)) return reply;
        values.push(isSelf ? element : isMissing ? null : getBulkPayload(reply));
      }
    }
    return this.#isIncomplete ? null : values;
  }

  #readPattern(pattern: Buffer, element: Buffer): Buffer | null {
    const target = expandPattern(pattern, element);
    // A pattern must not reveal the proxy's internal keys.
    if (target === null || isReservedKey(target.key, 0, target.key.length)) return null;
    const { key, field } = target;
    return this.#read(field === null ? ['GET', key] : ['HGET', key, field]);
  }

  #read(read: Read): Buffer | null {
    const name = `${read[1].length} ${read.map((arg) => arg.toString('latin1')).join(' ')}`;
    this.needed.set(name, read);
    const reply = this.replies.get(name) ?? null;
    this.#isIncomplete ||= reply === null;
    return reply;
  }
}
