/** Maximum length of a cached head: enough for the argument count and a ten-letter name. */
const HEAD_BYTES_MAX = 32;
/** The length of `*2\r\n$1\r\nX\r\n`. */
const HEAD_BYTES_MIN = 11;
/** The number of cache entries. Must be a power of two. */
const HEADS_MAX = 32;

/**
 * Caches the heads (the bytes before the key) of recent single-key commands. Most commands have a cached head, so
 * a single comparison replaces the lookup of their name.
 *
 * ```text
 *   *2\r\n $3\r\n GET \r\n  $3\r\n key \r\n
 *   └─────── head ───────┘
 * ```
 */
export class CommandHeads {
  /** The cached heads, `HEAD_BYTES_MAX` apart. All arrays are indexed by `hashHead`, and a collision overwrites. */
  readonly #bytes = new Uint8Array(HEADS_MAX * HEAD_BYTES_MAX);
  readonly #words = new DataView(this.#bytes.buffer);
  readonly #input: Uint8Array;
  readonly #inputWords: DataView;
  /** Length of each head, or 0 for an empty entry. */
  readonly #lengths = new Uint8Array(HEADS_MAX);
  readonly #argsLeft = new Int32Array(HEADS_MAX);
  readonly #ids = new Int32Array(HEADS_MAX);
  /** Index of the last match. */
  #found = 0;

  /** @param input The buffer into which most commands are read. Those are compared four bytes at a time. */
  constructor(input: Uint8Array) {
    this.#input = input;
    this.#inputWords = new DataView(input.buffer, input.byteOffset, input.length);
  }

  /** Number of arguments of the last matched command, excluding its name. */
  get argsLeft(): number {
    return this.#argsLeft[this.#found]!;
  }

  /** ID of the last matched command. */
  get id(): number {
    return this.#ids[this.#found]!;
  }

  /** Returns the offset after the head of the command at `pos`, or -1 on a cache miss. */
  find(bytes: Uint8Array, pos: number, end: number): number {
    if (pos + HEAD_BYTES_MIN > end) return -1;
    const index = hashHead(bytes, pos);
    const length = this.#lengths[index]!;
    const stop = pos + length;
    if (length === 0 || stop > end) return -1;
    const at = index * HEAD_BYTES_MAX;
    const isEqual =
      bytes === this.#input
        ? haveEqualWords(this.#inputWords, pos, this.#words, at, length)
        : haveEqualBytes(bytes, pos, this.#bytes, at, length);
    if (!isEqual) return -1;
    this.#found = index;
    return stop;
  }

  /**
   * Caches `bytes[start, end)` as the head of the single-key command `id`, unless it is too long. `argc` includes
   * the name.
   */
  add(bytes: Uint8Array, start: number, end: number, argc: number, id: number): void {
    const length = end - start;
    if (length < HEAD_BYTES_MIN || length > HEAD_BYTES_MAX) return;
    const index = hashHead(bytes, start);
    let at = index * HEAD_BYTES_MAX;
    for (let i = start; i < end; i++) this.#bytes[at++] = bytes[i]!;
    this.#lengths[index] = length;
    this.#argsLeft[index] = argc - 1;
    this.#ids[index] = id;
  }
}

/** The last word may overlap the one before it, so `length` need only be 4 or more. */
function haveEqualWords(
  a: DataView,
  aAt: number,
  b: DataView,
  bAt: number,
  length: number,
): boolean {
  const last = length - 4;
  for (let i = 0; i < last; i += 4)
    if (a.getInt32(aAt + i, true) !== b.getInt32(bAt + i, true)) return false;
  return a.getInt32(aAt + last, true) === b.getInt32(bAt + last, true);
}

function haveEqualBytes(
  a: Uint8Array,
  aAt: number,
  b: Uint8Array,
  bAt: number,
  length: number,
): boolean {
  for (let i = 0; i < length; i++) if (a[aAt + i] !== b[bAt + i]) return false;
  return true;
}

/** Hashes the argument count and the first two letters of the name, which separates the common commands. */
function hashHead(bytes: Uint8Array, pos: number): number {
  return (bytes[pos + 1]! + bytes[pos + 8]! * 3 + bytes[pos + 9]! * 5) & (HEADS_MAX - 1);
}
