// Servers copy text from Lua into error replies, some without removing line breaks. On a shared connection, the extra
// lines would count as the replies to other clients. So such a command is followed by a delimiter: a command whose
// reply contains a secret. Whatever precedes that reply belongs to the script, however it would parse.
//
// The delimiter is an unknown command, because ECHO and PING echo nothing if ACL rules deny them or the server is busy
// or loading. It also stays out of MONITOR and the slow log. Delimiters are not counted as commands or replies.
//
// The replies to AUTH and MULTI can also put a connection out of sync, so their first byte is checked. See `check`.
import { Buffer } from 'node:buffer';
import { randomBytes } from 'node:crypto';
import { RESERVED_KEY_PREFIX } from '@undermoon/cluster-meta';
import { COMMAND_ID, isScript, resolveCommand } from '@undermoon/commands';
import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner, scanReply } from '@undermoon/resp';
import { errorReply } from '../protocol/replies.ts';
import { WITHHELD_COMMAND } from '../protocol/withheld-command.ts';
import { PUSH_MARKER } from './push-frames.ts';

const LF = 0x0a;
const CR = 0x0d;
const SPACE = 0x20;
const STATUS_MARKER = 0x2b;
const ERROR_MARKER = 0x2d;
const ARRAY_MARKER = 0x2a;
const SCANNER = new RequestScanner(PASS_THROUGH_LIMITS);
const EMPTY: Buffer = Buffer.alloc(0);

const SECRET = Buffer.from(randomBytes(16).toString('hex').toUpperCase());
const DELIMITER = encodeCommand([SECRET.toString()]);
/**
 * Follows the first delimiter of a connection, to find out whether the server's scripts need delimiters. Its argument
 * keeps it out of SLOWLOG.
 */
const PROBE = Buffer.concat([
  encodeCommand(['EVAL', "error('line\\r\\nbreak')", '0', RESERVED_KEY_PREFIX]),
  DELIMITER,
]);
/** The error text of `PROBE` on a server that replaces line breaks with spaces. */
const PROBE_PASSED = 'line  break';
/** Replaces each command of a transaction while the server rejects MULTI, so that none of them runs on its own. */
const WITHHELD = encodeCommand([WITHHELD_COMMAND]);
/** The size of the RDB version and the checksum, which are all that an empty FUNCTION DUMP contains. */
const DUMP_FOOTER_BYTES = 10;
/** An upper bound on the size of the reply to a delimiter. */
const DELIMITER_REPLY_BYTES = 256;
/** A larger reply that has to be buffered up to its delimiter fails the connection. */
const BUFFERED_BYTES_MAX = 268_435_456;

/** The text that the server appends to the error of a script. */
const SCRIPT_ERROR_END = / script: \w+, on @user_\w+:\d+\.\r\n/;
const UNREADABLE_EXEC = errorReply(
  'ERR the transaction was executed, but its replies are unreadable because the error of a script contains a line break',
);

const WRONG_PASSWORD = errorReply('WRONGPASS invalid username-password pair or user is disabled.');

interface Delimiter {
  /** Number of replies on the connection before the bytes that the delimiter ends. */
  repliesBefore: number;
  /**
   * What precedes the delimiter: a script, an EXEC that runs one, or the script of `PROBE`. It becomes 'none' once the
   * reply turns out to be no error and is forwarded as it arrives. For 'auth' and 'multi', no delimiter is sent, and
   * the entry only marks a reply for `check`.
   */
  follows: 'script' | 'exec' | 'probe' | 'none' | 'auth' | 'multi';
}

/** Returns the offset after the delimiter at `pos` of a batch of commands, or `pos` if there is none. */
export function skipDelimiter(bytes: Buffer, pos: number): number {
  if (!hasAt(bytes, pos, DELIMITER)) return pos;
  const end = pos + DELIMITER.length;
  return hasAt(bytes, end, PROBE) ? end + PROBE.length : end;
}

/** Checks whether the scanned FUNCTION RESTORE has no library, like the one that WAIT sends to a Redis Cluster. */
function hasEmptyDump(): boolean {
  return (SCANNER.argEnd[2] ?? 0) - (SCANNER.argStart[2] ?? 0) <= DUMP_FOOTER_BYTES;
}

/** Checks whether `part` is at `pos`. Comparing the argument count first rules out most commands without allocating. */
function hasAt(bytes: Buffer, pos: number, part: Buffer): boolean {
  return bytes[pos + 1] === part[1] && part.equals(bytes.subarray(pos, pos + part.length));
}

/** Adds delimiters to the commands for one socket, and removes them from its replies. */
export class ReplyDelimiters {
  /** The delimiters in flight, oldest first. */
  readonly pending: Delimiter[] = [];
  /** True if the server rejected the last MULTI. It would run the commands of a transaction one by one. */
  rejectsMulti = false;
  /**
   * Whether the server removes line breaks from script errors. It is 'unknown' until `PROBE` is sent, and then 'unsafe'
   * unless the reply shows that it does.
   */
  #server: 'unknown' | 'unsafe' | 'safe' = 'unknown';
  /**
   * The transaction that the commands so far have left open. With 'needsDelimiter', it contains Lua, so its EXEC gets a
   * delimiter. With 'withheld', its commands are replaced by `WITHHELD`.
   */
  #transaction: 'none' | 'open' | 'needsDelimiter' | 'withheld' = 'none';
  /** The bytes that have arrived in front of the oldest delimiter's reply. `#bufferedBytes` is their total size. */
  #parts: Buffer[] = [];
  #bufferedBytes = 0;
  /** The end of the buffered bytes, in which the reply to the delimiter may have started. */
  #tail = EMPTY;

  /** True if scripts and MULTI may bypass `insert`. The sender must then set `rejectsMulti` itself. */
  get isOptional(): boolean {
    return this.#server === 'safe' && !this.rejectsMulti;
  }

  /** True if bytes in front of the oldest delimiter have been buffered. */
  get isReading(): boolean {
    return this.#bufferedBytes > 0;
  }

  /**
   * Returns the commands in `bytes[start, end)` with their delimiters, or `null` if they need none.
   * @param sentCount Number of earlier commands on the socket.
   */
  insert(bytes: Buffer, start: number, end: number, sentCount: number): Buffer | null {
    let parts: Buffer[] | null = null;
    let copied = start;
    for (let pos = start, repliesBefore = sentCount; pos < end; repliesBefore++) {
      const commandStart = pos;
      pos = SCANNER.scan(bytes, pos, end);
      if (pos < 0) break;
      const id = resolveCommand(bytes, SCANNER);
      if (this.#transaction === 'withheld' && id !== COMMAND_ID.EXEC) {
        (parts ??= []).push(bytes.subarray(copied, commandStart), WITHHELD);
        copied = pos;
        continue;
      }
      if (id === COMMAND_ID.AUTH) this.pending.push({ repliesBefore, follows: 'auth' });
      if (id === COMMAND_ID.MULTI) this.pending.push({ repliesBefore, follows: 'multi' });
      if (!this.#trackCommand(id)) continue;
      (parts ??= []).push(bytes.subarray(copied, pos), DELIMITER);
      copied = pos;
      this.pending.push({ repliesBefore, follows: id === COMMAND_ID.EXEC ? 'exec' : 'script' });
      // The first delimiter on a socket is followed by the probe.
      if (this.#server !== 'unknown') continue;
      this.#server = 'unsafe';
      parts.push(PROBE);
      this.pending.push({ repliesBefore: repliesBefore + 1, follows: 'probe' });
    }
    return parts === null ? null : Buffer.concat([...parts, bytes.subarray(copied, end)]);
  }

  /** Updates `#transaction` for the next command. Returns `true` if a delimiter must follow that command. */
  #trackCommand(id: number): boolean {
    const transaction = this.#transaction;
    if (id === COMMAND_ID.EXEC || id === COMMAND_ID.DISCARD) {
      this.#transaction = 'none';
      return id === COMMAND_ID.EXEC && transaction === 'needsDelimiter';
    }
    if (id === COMMAND_ID.MULTI && transaction === 'none')
      this.#transaction = this.rejectsMulti ? 'withheld' : 'open';
    // Servers that pass the probe still quote the source of a library as it is.
    const isLibrary =
      id === COMMAND_ID.FUNCTION_LOAD || (id === COMMAND_ID.FUNCTION_RESTORE && !hasEmptyDump());
    const isLua = id >= 0 && (isScript(id) || id === COMMAND_ID.SCRIPT_LOAD);
    if (!isLibrary && !(isLua && this.#server !== 'safe')) return false;
    // A delimiter inside a transaction would abort it.
    if (transaction !== 'none') this.#transaction = 'needsDelimiter';
    return transaction === 'none';
  }

  /**
   * Checks the first byte where the reply to the oldest AUTH or MULTI is due.
   * @returns A reply that the server has left out, an empty buffer, or `null` if the connection must be closed.
   */
  check(marker: number): Buffer | null {
    // Redis 8 does not reply to a failed AUTH while earlier replies are unsent. The next reply must then be neither a
    // status nor an error, which the sender ensures with HELLO.
    if (this.pending.shift()?.follows === 'auth')
      return marker === STATUS_MARKER || marker === ERROR_MARKER ? EMPTY : WRONG_PASSWORD;
    this.rejectsMulti = marker === ERROR_MARKER;
    // The scripts of this transaction have run on their own, without delimiters.
    return this.rejectsMulti && this.pending[0]?.follows === 'exec' ? null : EMPTY;
  }

  /**
   * Consumes `bytes` up to the end of the oldest delimiter's reply.
   * @param hasPushes True if the server may send push frames on this connection.
   * @returns The replies to deliver in place of `bytes[0, end)`, or `null` if the connection must be closed.
   */
  read(bytes: Buffer, hasPushes: boolean): { replies: Buffer; end: number } | null {
    const window = this.isReading ? Buffer.concat([this.#tail, bytes]) : bytes;
    const secretAt = window.indexOf(SECRET);
    const lineEnd = secretAt < 0 ? -1 : window.indexOf(LF, secretAt);
    if (lineEnd < 0) {
      this.#parts.push(Buffer.from(bytes));
      this.#bufferedBytes += bytes.length;
      this.#tail = Buffer.from(window.subarray(-DELIMITER_REPLY_BYTES));
      if (this.#bufferedBytes > BUFFERED_BYTES_MAX) return null;
      return { replies: EMPTY, end: bytes.length };
    }
    // Offsets in `window` include `#tail`, which an earlier call has consumed.
    const end = lineEnd + 1 - this.#tail.length;
    const all = this.isReading ? Buffer.concat([...this.#parts, bytes.subarray(0, end)]) : bytes;
    // The reply to the delimiter is the line with the secret. Everything before that line belongs to the script.
    const delimiterAt = all.lastIndexOf(LF, this.#bufferedBytes + secretAt - this.#tail.length) + 1;
    this.#parts = [];
    this.#bufferedBytes = 0;
    this.#tail = EMPTY;
    const replies = this.#repair(all.subarray(0, delimiterAt), hasPushes);
    // V8 shares hidden classes between literals that begin alike. If the number came first, a fraction under that key
    // anywhere else would make it a double, and with it every offset on the reply path.
    return replies === null ? null : { replies, end };
  }

  /**
   * Turns the bytes in front of the oldest delimiter into exactly one reply, or none if no client waits for them.
   * @returns `null` if that is not safe, so that the connection must be closed.
   */
  #repair(bytes: Buffer, hasPushes: boolean): Buffer | null {
    const follows = this.pending.shift()?.follows;
    if (follows === 'none') return bytes.length === 0 ? EMPTY : null;
    const end = scanReply(bytes, 0, bytes.length);
    if (follows === 'probe') {
      if (bytes.includes(PROBE_PASSED)) this.#server = 'safe';
      // The probe's own reply is dropped, but push frames behind it are kept.
      const pushAt = hasPushes ? bytes.indexOf('\n>') : -1;
      return pushAt < 0 ? EMPTY : bytes.subarray(pushAt + 1);
    }
    const isOneReply = end === bytes.length || (hasPushes && arePushes(bytes, end));
    if (isOneReply && !hasMisplacedErrorEnd(bytes, end)) return bytes;
    // An invalidation may be among the bytes, and must not be dropped unnoticed.
    if (hasPushes || bytes.length === 0) return null;
    // The broken error is inside the array of EXEC, where its end cannot be told from the next element.
    if (bytes[0] !== ERROR_MARKER) return UNREADABLE_EXEC;
    // Make the error a single line, by replacing all line breaks but the last with spaces.
    const line = bytes.subarray(0, -2).map((byte) => (byte === LF || byte === CR ? SPACE : byte));
    return Buffer.concat([line, bytes.subarray(-2)]);
  }
}

/**
 * Checks whether `bytes` has only complete push frames from `start` on. An incomplete one would absorb later replies.
 */
function arePushes(bytes: Buffer, start: number): boolean {
  let pos = start;
  while (pos >= 0 && bytes[pos] === PUSH_MARKER) pos = scanReply(bytes, pos, bytes.length);
  return pos === bytes.length;
}

/**
 * Checks whether an error continues in what parses as the next elements of EXEC's reply, or as a push frame. An
 * injected header can absorb the real elements, so that their number is right.
 * @param end The end of the first reply in `bytes`.
 */
function hasMisplacedErrorEnd(bytes: Buffer, end: number): boolean {
  let pos = bytes[0] === ARRAY_MARKER ? bytes.indexOf(LF) + 1 : 0;
  let isAfterError = false;
  while (pos < bytes.length) {
    const next = pos < end ? scanReply(bytes, pos, end) : bytes.length;
    if (next < 0) return true;
    if (pos < end && bytes[pos] === ERROR_MARKER) isAfterError = true;
    else if (isAfterError && SCRIPT_ERROR_END.test(bytes.toString('latin1', pos, next)))
      return true;
    pos = next;
  }
  return false;
}
