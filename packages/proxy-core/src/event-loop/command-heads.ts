/** The longest head that is kept. It has room for the count and a name of ten letters. */
const HEAD_BYTES_MAX = 32;
/** The length of `*2\r\n$1\r\nX\r\n`. */
const HEAD_BYTES_MIN = 11;
/** It has to be a power of two. */
const HEADS_MAX = 32;

/**
 * Remembers how recent commands with one key began: the bytes before the key. Most commands begin like a recent one,
 * and then a single comparison replaces looking up their name.
 *
 * ```text
 *   *2\r\n $3\r\n GET \r\n  $3\r\n key \r\n
 *   └─────── head ───────┘
 * ```
 */
export class CommandHeads {
  readonly #bytes = new Uint8Array(HEADS_MAX * HEAD_BYTES_MAX);
  /** The length of each head; 0: the place is empty. */
  readonly #lengths = new Uint8Array(HEADS_MAX);
  readonly #argsLeft = new Int32Array(HEADS_MAX);
  readonly #ids = new Int32Array(HEADS_MAX);
  /** Where the last head that was found is. */
  #found = 0;

  /** How many arguments the command with the last head that was found has, without its name. */
  get argsLeft(): number {
    return this.#argsLeft[this.#found]!;
  }

  /** The id of that command. */
  get id(): number {
    return this.#ids[this.#found]!;
  }

  /** Returns the offset behind the head of the command at `pos`; -1: the head is not known. */
  find(bytes: Uint8Array, pos: number, end: number): number {
    if (pos + HEAD_BYTES_MIN > end) return -1;
    const index = placeOf(bytes, pos);
    const length = this.#lengths[index]!;
    const stop = pos + length;
    if (length === 0 || stop > end) return -1;
    const known = this.#bytes;
    let at = index * HEAD_BYTES_MAX;
    for (let i = pos; i < stop; i++) if (bytes[i] !== known[at++]) return -1;
    this.#found = index;
    return stop;
  }

  /** Remembers `bytes[start, end)` as the head of command `id` with one key and `argc` words, unless it is too long. */
  learn(bytes: Uint8Array, start: number, end: number, argc: number, id: number): void {
    const length = end - start;
    if (length < HEAD_BYTES_MIN || length > HEAD_BYTES_MAX) return;
    const index = placeOf(bytes, start);
    let at = index * HEAD_BYTES_MAX;
    for (let i = start; i < end; i++) this.#bytes[at++] = bytes[i]!;
    this.#lengths[index] = length;
    this.#argsLeft[index] = argc - 1;
    this.#ids[index] = id;
  }
}

/** The place depends on the number of words and the first two letters, which keeps the usual commands apart. */
function placeOf(bytes: Uint8Array, pos: number): number {
  return (bytes[pos + 1]! + bytes[pos + 8]! * 3 + bytes[pos + 9]! * 5) & (HEADS_MAX - 1);
}
