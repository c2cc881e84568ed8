import type { Buffer } from 'node:buffer';
import { scanReply } from '@undermoon/resp';

const DOLLAR = 36;
const STAR = 42;
const MINUS = 45;
const COLON = 58;
const CR = 13;

/** The text of the error at `start`, without its '-'. */
export function errorAt(bytes: Buffer, start: number): string {
  return bytes.toString('latin1', start + 1, bytes.indexOf(CR, start));
}

/** An error reply of a server. The message is its text, without the leading '-'. */
export class ReplyError extends Error {
  override readonly name = 'ReplyError';
}

/**
 * Reads replies one after another. They have to be complete. Reading an error reply, such as one inside the reply to
 * EXEC, throws a `ReplyError`; only `skipError` gets past one.
 */
export class Replies {
  at: number;
  readonly #bytes: Buffer;

  constructor(bytes: Buffer, start: number) {
    this.#bytes = bytes;
    this.at = start;
  }

  /** Whether the next reply is a list. */
  get isList(): boolean {
    return this.#bytes[this.at] === STAR;
  }

  /** Skips the next reply if it is an error that matches `pattern`, and returns whether it did. */
  skipError(pattern: RegExp): boolean {
    const bytes = this.#bytes;
    if (bytes[this.at] !== MINUS || !pattern.test(errorAt(bytes, this.at))) return false;
    this.at = bytes.indexOf(CR, this.at) + 2;
    return true;
  }

  /** Reads the header of a list and returns the number of its elements. */
  header(): number {
    return this.integer();
  }

  integer(): number {
    const bytes = this.#bytes;
    if (bytes[this.at] === MINUS) this.#throwError();
    let at = this.at + 1;
    const isNegative = bytes[at] === MINUS;
    if (isNegative) at++;
    let value = 0;
    for (; bytes[at] !== CR; at++) value = value * 10 + (bytes[at] ?? 0) - 48;
    this.at = at + 2;
    return isNegative ? -value : value;
  }

  /** Reads a string of any kind. */
  text(): string {
    const start = this.at;
    if (this.#bytes[start] !== DOLLAR) {
      if (this.#bytes[start] === MINUS) this.#throwError();
      const end = this.#bytes.indexOf(CR, start);
      this.at = end + 2;
      return this.#bytes.toString('latin1', start + 1, end);
    }
    const length = this.integer();
    if (length < 0) return '';
    const from = this.at;
    this.at = from + length + 2;
    return this.#bytes.toString('latin1', from, from + length);
  }

  /** Reads the reply to TIME. */
  timeMs(): number {
    this.header();
    const seconds = Number(this.text());
    return seconds * 1000 + Math.floor(Number(this.text()) / 1000);
  }

  /** Reads so many replies and returns their bytes, which are not copied. */
  raw(count: number): Buffer {
    const start = this.at;
    for (let i = 0; i < count; i++) this.skip();
    return this.#bytes.subarray(start, this.at);
  }

  skip(): void {
    const kind = this.#bytes[this.at];
    if (kind === DOLLAR) {
      const length = this.integer();
      if (length >= 0) this.at += length + 2;
    } else if (kind === COLON) this.integer();
    else if (kind === MINUS) this.#throwError();
    else this.at = scanReply(this.#bytes, this.at, this.#bytes.length);
  }

  #throwError(): never {
    throw new ReplyError(errorAt(this.#bytes, this.at));
  }
}

/** The offset in the reply to ROLE; null: the server is not a master. */
export function readRole(reply: Replies): number | null {
  const elements = reply.header();
  const isMaster = reply.text() === 'master';
  const offset = isMaster ? reply.integer() : 0;
  for (let i = isMaster ? 2 : 1; i < elements; i++) reply.skip();
  return isMaster ? offset : null;
}
