/** One part of the keys that SCAN lists. It reaches from a cursor to the beginning of the next part. */
export interface ScanPart {
  readonly index: number;
  /** How many keys to ask for next. */
  pageKeys: number;
  cursor: string;
  /** Whether an answer is still to come. */
  isAsked: boolean;
}

const PART_BITS = 6;
const PARTS = 2 ** PART_BITS;
/**
 * For each part, the bits of its number in reverse order. They give the cursor at which it begins, and tell which
 * part a cursor is in.
 */
const REVERSED: readonly number[] = Array.from(
  { length: PARTS },
  (_, index) => reverse(index) / 2 ** (32 - PART_BITS),
);
/** With fewer keys than these the list is not divided. */
const DIVIDED_KEYS_MIN = 8192;
/**
 * The last answer for a part also has keys of the next part. To keep that small, each part takes at least so many
 * answers.
 */
const PAGES_PER_PART_MIN = 8;
const DIVIDED_PAGE_KEYS = 128;
const PAGE_KEYS = 1000;

/**
 * Lists keys in several parts at once, since the next page of a part can only be asked for when the last one has come.
 * They advance side by side in small pages: buckets at the same place of different parts are neighbours in the server's memory.
 *
 * SCAN of Redis and Valkey goes through the buckets of its table in the order of their numbers with all bits reversed,
 * whatever the size of the table (see dictScan). So the first bits of that order, which are the last of a cursor, divide the
 * keys into equal parts. Each page is checked for this order; where it is another one, all is listed again in one part.
 */
export class ScanParts {
  #parts: ScanPart[];
  readonly #isWhole: boolean;
  readonly #fittingKeys: number;

  /** `dividedKeys`: how many keys the server has, if it lists them in the order of Redis; else 0. */
  constructor(dividedKeys: number) {
    this.#isWhole = dividedKeys < DIVIDED_KEYS_MIN;
    const pageKeys = Math.floor(dividedKeys / PARTS / PAGES_PER_PART_MIN);
    this.#fittingKeys = pageKeys;
    this.#parts = this.#isWhole
      ? [whole()]
      : REVERSED.map((start, index) => {
          return { index, pageKeys, cursor: `${start}`, isAsked: false };
        });
  }

  get isEnded(): boolean {
    return this.#parts.length === 0;
  }

  /** The part to ask for next; null: for each part an answer is still to come. `keysMax`: for a page of a divided list. */
  next(keysMax: number = DIVIDED_PAGE_KEYS): ScanPart | null {
    const [first] = this.#parts;
    if (first === undefined || first.isAsked) return null;
    // It comes again after all other parts.
    this.#parts.push(first);
    this.#parts.shift();
    first.isAsked = true;
    if (first.index >= 0) first.pageKeys = Math.min(keysMax, this.#fittingKeys);
    return first;
  }

  /** An answer for this part has come. `cursor`: where it goes on. */
  onPage(part: ScanPart, cursor: string): void {
    part.isAsked = false;
    // This part was given up.
    if (!this.#parts.includes(part)) return;
    const isOne = this.#isWhole || part.index < 0;
    if (!isOne && cursor !== '0' && placeOf(cursor) <= placeOf(part.cursor)) {
      this.#parts = [whole()];
      return;
    }
    part.cursor = cursor;
    const isLast = cursor === '0' || (!isOne && REVERSED[lastBits(cursor)] !== part.index);
    if (isLast) this.#parts = this.#parts.filter((one) => one !== part);
  }
}

const whole = (): ScanPart => ({
  index: -1,
  pageKeys: PAGE_KEYS,
  cursor: '0',
  isAsked: false,
});

/** The last digits of a number are enough to know its last bits. */
const lastBits = (cursor: string): number => Number(cursor.slice(-PART_BITS)) % PARTS;

/** The position of a cursor in the order of SCAN. */
function placeOf(cursor: string): number {
  const value = BigInt(cursor);
  const low = reverse(Number(value & 0xffffffffn));
  return low + reverse(Number((value >> 32n) & 0xffffffffn)) / 2 ** 32;
}

function reverse(bits: number): number {
  let reversed = 0;
  for (let left = bits, i = 0; i < 32; i++, left = Math.floor(left / 2)) {
    reversed = reversed * 2 + (left % 2);
  }
  return reversed;
}
