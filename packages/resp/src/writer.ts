import { checkString, invalidArgument, toBytes } from './arguments.ts';

const INITIAL_BYTES = 1024;
const ZERO = 0x30;
const SMALL_NUMBERS = 1_000_000;
/** Maximum encoded size of a number below `SMALL_NUMBERS`: type byte, digits and CRLF. */
const SMALL_NUMBER_BYTES = 9;
/** From this size on, `take` returns the internal buffer instead of a copy. */
const ZERO_COPY_BYTES_MIN = 16 * 1024;

/**
 * Encodes replies for one connection into a growing buffer. In RESP2, the RESP3 types are downgraded as in Redis:
 * maps to flat arrays, sets and pushes to arrays, doubles, big numbers and verbatim strings to bulk strings, and
 * booleans to 1 and 0.
 * `array`, `map`, `set` and `push` write only the header; the caller must write the elements next.
 * An argument of the wrong type throws a TypeError, and writes nothing.
 */
export class RespWriter {
  /** May be changed between replies, as `HELLO` does. */
  protocol: 2 | 3;
  #bytes: Buffer;
  #end: number;

  constructor(protocol: 2 | 3 = 2) {
    if (protocol !== 2 && protocol !== 3)
      throw invalidArgument('protocol', 'the number 2 or 3', protocol);
    this.protocol = protocol;
    this.#bytes = Buffer.allocUnsafeSlow(INITIAL_BYTES);
    this.#end = 0;
  }

  /** Bytes written since the last `take`. */
  get length(): number {
    return this.#end;
  }

  /** Writes a simple string. CR and LF are replaced with spaces to prevent reply injection. */
  simple(text: string): this {
    return this.#line('+', replaceNewlines(text));
  }

  /** Writes an error, including its prefix, such as `ERR no such key`. CR and LF are replaced with spaces. */
  error(text: string): this {
    return this.#line('-', replaceNewlines(text));
  }

  /** Throws a RangeError for a number that is not an integer. */
  integer(value: number | bigint): this {
    if (typeof value === 'number' && !Number.isSafeInteger(value)) {
      throw new RangeError(`value must be a safe integer or a bigint, not ${value}`);
    }
    return typeof value === 'number'
      ? this.#number(':', value)
      : this.#line(':', formatBigInt(value));
  }

  /** Writes a bulk string. Text is encoded as UTF-8. */
  bulk(value: string | Uint8Array): this {
    return this.#payload('$', '', value);
  }

  /** Writes the null that Redis sends for a missing value. */
  null(): this {
    return this.#line(this.protocol === 3 ? '_' : '$', this.protocol === 3 ? '' : '-1');
  }

  /** The null that Redis sends where an array is expected, as from an aborted EXEC. */
  nullArray(): this {
    return this.#line(this.protocol === 3 ? '_' : '*', this.protocol === 3 ? '' : '-1');
  }

  /** Starts an array of `length` elements. */
  array(length: number): this {
    return this.#header('*', length);
  }

  /** Starts a map. Write each key, followed by its value. */
  map(pairs: number): this {
    return this.protocol === 3 ? this.#header('%', pairs) : this.#header('*', 2 * pairs);
  }

  /** Starts a set of `length` elements. */
  set(length: number): this {
    return this.#header(this.protocol === 3 ? '~' : '*', length);
  }

  /** Starts an out-of-band message of `length` elements, such as a Pub/Sub message. */
  push(length: number): this {
    return this.#header(this.protocol === 3 ? '>' : '*', length);
  }

  /** Writes a floating-point number, which may be infinite or NaN. */
  double(value: number): this {
    const text = formatDouble(value);
    return this.protocol === 3 ? this.#line(',', text) : this.bulk(text);
  }

  /** Writes a boolean. */
  boolean(value: boolean): this {
    if (typeof value !== 'boolean') throw invalidArgument('value', 'a boolean', value);
    if (this.protocol === 3) return this.#line('#', value ? 't' : 'f');
    return this.#line(':', value ? '1' : '0');
  }

  /** The format has three characters, `txt` or `mkd`; throws a RangeError otherwise. */
  verbatim(format: string, text: string | Uint8Array): this {
    if (!/^[\x21-\x7e]{3}$/.test(format)) {
      throw new RangeError(`format must be three visible ASCII characters, not ${format}`);
    }
    return this.protocol === 3 ? this.#payload('=', `${format}:`, text) : this.bulk(text);
  }

  /** Writes an integer of any size. */
  bignumber(value: bigint): this {
    const text = formatBigInt(value);
    return this.protocol === 3 ? this.#line('(', text) : this.bulk(text);
  }

  /** Appends bytes that are already RESP-encoded. */
  raw(encoded: string | Uint8Array): this {
    const bytes = toBytes('encoded', encoded);
    this.#reserve(bytes.length);
    this.#bytes.set(bytes, this.#end);
    this.#end += bytes.length;
    return this;
  }

  /** Returns the written bytes and resets the writer. The caller owns the returned buffer. */
  take(): Buffer {
    const written = this.#bytes.subarray(0, this.#end);
    this.#end = 0;
    if (written.length < ZERO_COPY_BYTES_MIN) return Buffer.from(written);
    this.#bytes = Buffer.allocUnsafeSlow(INITIAL_BYTES);
    return written;
  }

  #header(type: string, length: number): this {
    if (!Number.isSafeInteger(length) || length < 0) {
      throw new RangeError(`length must be a non-negative integer, not ${length}`);
    }
    return this.#number(type, length);
  }

  #payload(type: string, prefix: string, value: string | Uint8Array): this {
    const isText = typeof value === 'string';
    const length = isText ? Buffer.byteLength(value) : toBytes('value', value).length;
    this.#number(type, prefix.length + length);
    this.#reserve(prefix.length + length + 2);
    if (prefix !== '') this.#end += this.#bytes.write(prefix, this.#end, 'latin1');
    if (isText) this.#bytes.write(value, this.#end);
    else this.#bytes.set(value, this.#end);
    this.#end += length;
    this.#endLine();
    return this;
  }

  /** Writes small numbers, the common case, without creating a string. */
  #number(type: string, value: number): this {
    if (value < 0 || value >= SMALL_NUMBERS) {
      return this.#line(type, String(value));
    }
    this.#reserve(SMALL_NUMBER_BYTES);
    const bytes = this.#bytes;
    bytes[this.#end++] = type.charCodeAt(0);
    let digits = 1;
    for (let rest = value; rest >= 10; rest = Math.trunc(rest / 10)) digits++;
    let rest = value;
    for (let at = this.#end + digits - 1; at >= this.#end; at--) {
      bytes[at] = ZERO + (rest % 10);
      rest = Math.trunc(rest / 10);
    }
    this.#end += digits;
    this.#endLine();
    return this;
  }

  #line(type: string, text: string): this {
    // No UTF-16 code unit takes more than three bytes of UTF-8.
    this.#reserve(text.length * 3 + 3);
    this.#bytes[this.#end++] = type.charCodeAt(0);
    this.#end += this.#bytes.write(text, this.#end);
    this.#endLine();
    return this;
  }

  #endLine(): void {
    this.#bytes[this.#end++] = 13;
    this.#bytes[this.#end++] = 10;
  }

  #reserve(extra: number): void {
    const needed = this.#end + extra;
    if (needed <= this.#bytes.length) return;
    const grown = Buffer.allocUnsafeSlow(Math.max(needed, 2 * this.#bytes.length));
    this.#bytes.copy(grown, 0, 0, this.#end);
    this.#bytes = grown;
  }
}

function replaceNewlines(text: string): string {
  checkString('text', text);
  return text.replace(/[\r\n]/g, ' ');
}

function formatDouble(value: number): string {
  if (typeof value !== 'number') throw invalidArgument('value', 'a number', value);
  if (Number.isNaN(value)) return 'nan';
  if (value === Infinity) return 'inf';
  if (value === -Infinity) return '-inf';
  return Object.is(value, -0) ? '-0' : String(value);
}

function formatBigInt(value: bigint): string {
  if (typeof value === 'bigint' || Number.isSafeInteger(value)) return String(value);
  throw invalidArgument('value', 'an integer or a bigint', value);
}
