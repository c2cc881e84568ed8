import type { Buffer } from 'node:buffer';
import { scanReply } from '@undermoon/resp';
import { omitEchoedArguments } from '@undermoon/resp/internal';

const DOLLAR = 36;
const STAR = 42;
const MINUS = 45;
const COLON = 58;
const CR = 13;

/** The text of the error at `start`, without its '-' and without arguments, which may be secret. */
export function readErrorText(bytes: Buffer, start: number): string {
  return omitEchoedArguments(bytes.toString('latin1', start + 1, bytes.indexOf(CR, start)));
}

/** An error reply of a server. The message is its text, without the leading '-'. */
export class ReplyError extends Error {
  override readonly name = 'ReplyError';
}

/**
 * Reads complete replies sequentially from a buffer. Reading an error reply, such as one nested in an EXEC reply,
 * throws a `ReplyError`; use `skipError` to get past one.
 */
export class ReplyReader {
  at: number;
  readonly #bytes: Buffer;

  constructor(bytes: Buffer, start: number) {
    this.#bytes = bytes;
    this.at = start;
  }

  /** True if the next reply is an array. */
  get isArray(): boolean {
    return this.#bytes[this.at] === STAR;
  }

  /** Skips the next reply if it is an error that matches `pattern`, and returns whether it did. */
  skipError(pattern: RegExp): boolean {
    const bytes = this.#bytes;
    if (bytes[this.at] !== MINUS || !pattern.test(readErrorText(bytes, this.at))) return false;
    this.at = bytes.indexOf(CR, this.at) + 2;
    return true;
  }

  /** Reads an array header and returns the element count. */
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
    for (; bytes[at] !== CR; at++) value = value * 10 + ((bytes[at] ?? 0) - 48);
    this.at = at + 2;
    return isNegative ? -value : value;
  }

  /**
   * Reads an expiry and adds `baseMs`, unless it is negative. Times after the year 287,000 are clamped, because
   * rounding them could exceed what a server accepts.
   */
  expiryMs(baseMs = 0): number {
    const time = this.integer();
    return time < 0 ? time : Math.min(baseMs + time, Number.MAX_SAFE_INTEGER);
  }

  /** Reads a bulk or simple string as latin1. */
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

  /** Skips `count` replies and returns their bytes without copying. */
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
    throw new ReplyError(readErrorText(this.#bytes, this.at));
  }
}

/** Reads the offset from a ROLE reply. Returns `null` if the server is not a master. */
export function readRole(reply: ReplyReader): number | null {
  const elements = reply.header();
  const isMaster = reply.text() === 'master';
  const offset = isMaster ? reply.integer() : 0;
  for (let i = isMaster ? 2 : 1; i < elements; i++) reply.skip();
  return isMaster ? offset : null;
}
