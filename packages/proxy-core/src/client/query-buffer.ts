import { INCOMPLETE, type RequestScanner } from '@undermoon/resp';

/** Length of `*12345678 $5 UMCTL` including the CRLFs. */
const CONTROL_HEAD_BYTES = 24;
const INITIAL_BYTES = 4096;
// Below this size, rescanning a frame is cheaper than resuming the scan.
const RESUME_BYTES_MIN = 65_536;
// A buffer larger than this shrinks when most of it is unused.
const KEPT_BYTES_MAX = 131_072;

/**
 * Buffers a client's incomplete command. The buffer doubles as bytes arrive, and never grows merely because the
 * client announced a length.
 */
export class QueryBuffer {
  /** The input is `bytes[0, length)`, and starts at a command boundary. */
  bytes: Buffer;
  length = 0;
  /** Number of bytes that the scanner needs to make progress. */
  #neededBytes = 0;
  /** Number of arguments that the last scan found missing, or -1 if no progress is saved. */
  #argsLeft = -1;
  /** The offset at which the first missing argument starts. */
  #resumeOffset = 0;

  constructor(bytes: Buffer, start: number, end: number) {
    this.bytes = Buffer.allocUnsafe(Math.max(INITIAL_BYTES, end - start));
    this.append(bytes, start, end);
  }

  /** Minimum length of the next command, based on the lengths announced so far. */
  get announcedBytes(): number {
    return this.#neededBytes;
  }

  /** Announced size of the incomplete argument, including its length line and its CRLF. */
  get argumentBytes(): number {
    return this.#neededBytes - this.#resumeOffset;
  }

  /** True if the buffer starts with UMCTL. undermoon 0.6 coordinators send long commands without authenticating. */
  get isControl(): boolean {
    return /^\*\d+\r\n\$5\r\numctl\r/i.test(this.bytes.toString('latin1', 0, CONTROL_HEAD_BYTES));
  }

  /** Number of arguments still missing, or -1 if unknown. */
  get announcedArgs(): number {
    return this.#argsLeft;
  }

  append(from: Buffer, start: number, end: number): void {
    const total = this.length + end - start;
    if (total > this.bytes.length) {
      const doubled = Math.max(total, this.bytes.length * 2);
      // Cap the doubling at the announced size, so that a large value gets an exactly sized buffer.
      const size = this.#neededBytes >= total ? Math.min(doubled, this.#neededBytes) : doubled;
      const grown = Buffer.allocUnsafeSlow(Math.max(size, total));
      this.bytes.copy(grown, 0, 0, this.length);
      this.bytes = grown;
    }
    from.copy(this.bytes, this.length, start, end);
    this.length = total;
  }

  /** Saves the scanner's progress through an incomplete command. */
  saveProgress(scanner: RequestScanner): void {
    this.#neededBytes = scanner.neededBytes;
    this.#argsLeft = scanner.argsLeft;
    this.#resumeOffset = scanner.resumeOffset;
  }

  /**
   * Continues the scan of a large command where it stopped, which keeps parsing linear in the command's length.
   * @returns `false` while the command is certainly incomplete, and `true` if the buffer is worth dispatching.
   */
  resumeScan(scanner: RequestScanner): boolean {
    if (this.length < this.#neededBytes) return false;
    if (this.length < RESUME_BYTES_MIN || this.#argsLeft < 0) return true;
    const end = scanner.resume(this.bytes, 0, this.length, this.#argsLeft, this.#resumeOffset);
    if (end !== INCOMPLETE) return true;
    this.saveProgress(scanner);
    return false;
  }

  /** Removes the first `count` bytes and resets the saved scan progress. */
  consume(count: number): void {
    const left = this.length - count;
    if (this.bytes.length > KEPT_BYTES_MAX && left < this.bytes.length / 4) {
      const smaller = Buffer.allocUnsafeSlow(Math.max(INITIAL_BYTES, left));
      this.bytes.copy(smaller, 0, count, this.length);
      this.bytes = smaller;
    } else this.bytes.copyWithin(0, count, this.length);
    this.length = left;
    this.#neededBytes = 0;
    this.#argsLeft = -1;
    this.#resumeOffset = 0;
  }
}
