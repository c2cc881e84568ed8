import { Buffer } from 'node:buffer';

/** Up to this size, a loop copies faster than `copy`. */
const LOOP_COPY_BYTES_MAX = 200;
const BILLION = 1e9;
const ZERO = 48;
const DOLLAR = 36;
const CRLF = 0x0d_0a;

/** Returns a view of exactly these bytes. */
export function toView({ buffer, byteOffset, length }: Buffer): DataView {
  return new DataView(buffer, byteOffset, length);
}

/**
 * Encodes commands from ranges of bytes. Unlike `RespWriter`, it checks no bounds and makes no native call for a short
 * argument, which is several times faster. Call `reserve` before each command.
 */
export class CommandBuffer {
  #bytes: Buffer = Buffer.alloc(0);
  #view: DataView = toView(this.#bytes);
  /** The last source of `write`. A view takes longer to create than a copy, and to look up than to compare. */
  #source: Buffer = this.#bytes;
  #sourceView: DataView = this.#view;
  readonly #views = new WeakMap<Buffer, DataView>();
  /** The commands that have not been taken are between these offsets. */
  #start = 0;
  #end = 0;
  readonly #blockBytes: number;

  /** @param blockBytes How much room it allocates in advance. */
  constructor(blockBytes: number) {
    this.#blockBytes = blockBytes;
  }

  get length(): number {
    return this.#end - this.#start;
  }

  reserve(size: number): void {
    if (this.#end + size <= this.#bytes.length) return;
    const bytes = Buffer.allocUnsafe(this.length + size + this.#blockBytes);
    this.#end = this.#bytes.copy(bytes, 0, this.#start, this.#end);
    this.#bytes = bytes;
    this.#view = toView(bytes);
    this.#start = 0;
  }

  /** Returns the contents, which later writes do not change, and becomes empty. */
  take(): Buffer {
    const bytes = this.#bytes.subarray(this.#start, this.#end);
    this.#start = this.#end;
    return bytes;
  }

  /** Adds the contents to another buffer, and becomes empty. */
  moveTo(other: CommandBuffer): void {
    other.write(this.#bytes, this.#start, this.#end);
    this.#end = this.#start;
  }

  /** Adds bytes as they are. */
  write(source: Buffer, start: number, end: number): void {
    if (end - start > LOOP_COPY_BYTES_MAX) {
      this.#end += source.copy(this.#bytes, this.#end, start, end);
      return;
    }
    if (source !== this.#source) this.#setSource(source);
    this.writeView(this.#sourceView, start, end);
  }

  #setSource(source: Buffer): void {
    const known = this.#views.get(source);
    this.#source = source;
    this.#sourceView = known ?? toView(source);
    if (known === undefined) this.#views.set(source, this.#sourceView);
  }

  /** Like `write`, for a few bytes. */
  writeView(source: DataView, start = 0, end: number = source.byteLength): void {
    const view = this.#view;
    let at = this.#end;
    let from = start;
    for (; from + 4 <= end; from += 4, at += 4)
      view.setInt32(at, source.getInt32(from, true), true);
    while (from < end) view.setUint8(at++, source.getUint8(from++));
    this.#end = at;
  }

  writeBulk(source: Buffer, start: number, end: number): void {
    this.beginBulk(end - start);
    this.write(source, start, end);
    this.endLine();
  }

  /** Adds a bulk string with the digits of a number that is not negative. */
  writeNumber(value: number): void {
    if (value > Number.MAX_SAFE_INTEGER) {
      const text = Buffer.from(`${value}`);
      return this.writeBulk(text, 0, text.length);
    }
    this.beginBulk(countDigits(value));
    this.#writeDigits(value);
  }

  /** Adds a value's DUMP payload as a bulk string. */
  writeDump(value: {
    readonly dumpBytes: number;
    writeDump(target: Buffer, at: number): number;
  }): void {
    this.beginBulk(value.dumpBytes);
    this.#end = value.writeDump(this.#bytes, this.#end);
    this.endLine();
  }

  beginBulk(length: number): void {
    const bytes = this.#bytes;
    bytes[this.#end++] = DOLLAR;
    if (length >= 100) return this.#writeDigits(length);
    if (length >= 10) bytes[this.#end++] = ZERO + ((length / 10) | 0);
    bytes[this.#end++] = ZERO + (length % 10);
    this.endLine();
  }

  endLine(): void {
    this.#view.setUint16(this.#end, CRLF);
    this.#end += 2;
  }

  #writeDigits(value: number): void {
    const bytes = this.#bytes;
    const start = this.#end;
    this.#end += countDigits(value);
    // Integer division is much faster, but a time does not fit into 32 bits.
    const high = Math.floor(value / BILLION);
    let rest = (value - high * BILLION) | 0;
    for (let at = this.#end - 1, count = 0; at >= start; at--) {
      if (count++ === 9) rest = high | 0;
      bytes[at] = ZERO + (rest % 10);
      rest = (rest / 10) | 0;
    }
    this.endLine();
  }
}

function countDigits(value: number): number {
  let count = 1;
  for (let limit = 10; value >= limit; limit *= 10) count++;
  return count;
}
