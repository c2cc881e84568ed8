import { ReplicationError } from './errors.ts';
import type { InputBuffer } from './input-buffer.ts';

const HEADER_BYTES_MAX = 20;
const LF = 10;

/** Consumes one command as it arrives, so that it is never buffered. The input must start with the command. */
export class CommandSkipper {
  /** The number of bytes consumed so far. */
  byteCount = 0;
  /** `null` before the header of the array. */
  #argsLeft: number | null = null;
  /** Of the current argument, including its CRLF. */
  #bytesLeft = 0;

  /** Returns true once the command has ended, and false if more bytes are needed. */
  skip(input: InputBuffer): boolean {
    for (;;) {
      const count = Math.min(this.#bytesLeft, input.end - input.start);
      input.start += count;
      this.byteCount += count;
      this.#bytesLeft -= count;
      if (this.#bytesLeft > 0) return false;
      if (this.#argsLeft === 0) return true;
      if (!this.#readHeader(input)) return false;
    }
  }

  #readHeader({ bytes, start, end }: InputBuffer): boolean {
    const window = bytes.subarray(start, Math.min(end, start + HEADER_BYTES_MAX));
    const length = window.indexOf(LF) + 1;
    if (length === 0 && window.length < HEADER_BYTES_MAX) return false;
    const [, type, digits] = /^([*$])(\d+)\r\n$/.exec(window.toString('latin1', 0, length)) ?? [];
    if (type !== (this.#argsLeft === null ? '*' : '$'))
      throw new ReplicationError('MALFORMED', 'malformed replication stream: invalid length');
    this.#bytesLeft = length + (type === '$' ? Number(digits) + 2 : 0);
    this.#argsLeft = this.#argsLeft === null ? Number(digits) : this.#argsLeft - 1;
    return true;
  }
}
