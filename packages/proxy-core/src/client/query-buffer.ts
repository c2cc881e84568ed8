import { INCOMPLETE, type RequestScanner } from '@undermoon/resp';

/** The length of `*12345678 $5 UMCTL` with its line ends. */
const CONTROL_HEAD_BYTES = 24;
const INITIAL_BYTES = 4096;
// Scanning a shorter frame anew costs less than remembering how far the scanner came.
const RESUME_BYTES_MIN = 65_536;
// A buffer larger than this is not kept for an unfinished command that needs less.
const KEPT_BYTES_MAX = 131_072;

/**
 * The start of a client's unfinished command, kept until the rest arrives. The buffer doubles as bytes arrive. It
 * never grows only because a client announced a length.
 */
export class QueryBuffer {
  bytes: Buffer;
  length = 0;
  /** How many bytes the scanner needs before it can go on. */
  #neededBytes = 0;
  #argsLeft = -1;
  #resumeOffset = 0;

  constructor(bytes: Buffer, start: number, end: number) {
    this.bytes = Buffer.allocUnsafe(Math.max(INITIAL_BYTES, end - start));
    this.append(bytes, start, end);
  }

  /** The least length of the next command, as far as the client has told. */
  get announcedBytes(): number {
    return this.#neededBytes;
  }

  /** Whether it begins with UMCTL. undermoon 0.6 coordinators send long commands without a password. */
  get isControl(): boolean {
    return /^\*\d+\r\n\$5\r\numctl\r/i.test(this.bytes.toString('latin1', 0, CONTROL_HEAD_BYTES));
  }

  /** How many of its words are still missing; -1: not known. */
  get announcedWords(): number {
    return this.#argsLeft;
  }

  append(from: Buffer, start: number, end: number): void {
    const total = this.length + end - start;
    if (total > this.bytes.length) {
      const wanted = Math.max(total, this.bytes.length * 2);
      // The announced size limits the doubling, so that a large value gets a buffer of exactly its size.
      const size = this.#neededBytes >= total ? Math.min(wanted, this.#neededBytes) : wanted;
      const grown = Buffer.allocUnsafeSlow(Math.max(size, total));
      this.bytes.copy(grown, 0, 0, this.length);
      this.bytes = grown;
    }
    from.copy(this.bytes, this.length, start, end);
    this.length = total;
  }

  /** Remembers how far a scan came that found an unfinished command. */
  note(scanner: RequestScanner): void {
    this.#neededBytes = scanner.neededBytes;
    this.#argsLeft = scanner.argsLeft;
    this.#resumeOffset = scanner.resumeOffset;
  }

  /** False while the command is surely unfinished. This keeps the work for one command linear in its length. */
  isWorthScanning(scanner: RequestScanner): boolean {
    if (this.length < this.#neededBytes) return false;
    if (this.length < RESUME_BYTES_MIN || this.#argsLeft < 0) return true;
    const end = scanner.resume(this.bytes, 0, this.length, this.#argsLeft, this.#resumeOffset);
    if (end !== INCOMPLETE) return true;
    this.note(scanner);
    return false;
  }

  /** Drops the first `count` bytes, and what was remembered of the command there. */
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
