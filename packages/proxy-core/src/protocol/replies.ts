import { Buffer } from 'node:buffer';
import { scanReply } from '@undermoon/resp';
import { hideMirrorName } from './script-user.ts';
import { LINE_END } from './resp-bytes.ts';

const encodeLine = (line: string): Buffer => Buffer.from(`${line}\r\n`, 'latin1');

/** The "unknown command" error quotes at most this many bytes of the name, and as many of the arguments. */
const QUOTED_BYTES_MAX = 128;

const ERROR_CODE_BYTES_MAX = 32;

/** Constant replies, encoded once. */
export const REPLY_OK: Buffer = encodeLine('+OK');
/** The reply of undermoon 0.6 to an unknown subcommand of UMCTL. */
export const REPLY_INVALID_SUBCOMMAND: Buffer = errorReply('Invalid sub command');
export const REPLY_PONG: Buffer = encodeLine('+PONG');
export const REPLY_RESET: Buffer = encodeLine('+RESET');
export const REPLY_NOT_IN_MULTI: Buffer = encodeLine(
  '-ERR Command not allowed inside a transaction',
);
export const REPLY_QUEUED: Buffer = encodeLine('+QUEUED');
export const REPLY_EXECABORT: Buffer = encodeLine(
  '-EXECABORT Transaction discarded because of previous errors.',
);
export const REPLY_CROSSSLOT: Buffer = encodeLine(
  "-CROSSSLOT Keys in request don't hash to the same slot",
);
/** CROSSSLOT with a hint, for standalone clients, which are unaware of slots. */
export const REPLY_CROSSSLOT_WITH_HINT: Buffer = encodeLine(
  "-CROSSSLOT Keys in request don't hash to the same slot; use the same {tag} in their names",
);
export const REPLY_CROSS_SHARD_TRANSACTION: Buffer = encodeLine(
  "-CROSSSLOT Keys in transaction don't hash to the same shard; use the same {tag} in their names",
);
/** The reply to a command from another proxy that would have to be forwarded beyond its hop limit. */
export const REPLY_TOO_MANY_HOPS: Buffer = encodeLine('-ERR_TOO_MANY_REDIRECTIONS');
export const REPLY_READONLY: Buffer = encodeLine(
  "-READONLY You can't write against a read only replica.",
);
export const REPLY_SLOT_DOWN: Buffer = encodeLine('-CLUSTERDOWN Hash slot not served');
/** The reply for slots that this proxy may no longer own because its lease has expired. See `ServerGate`. */
export const REPLY_NOT_PERMITTED: Buffer = encodeLine(
  '-CLUSTERDOWN Hash slot not served: this proxy cannot confirm that it still owns the slot',
);
export const REPLY_RESHARDED: Buffer = errorReply(
  'CLUSTERDOWN the command was not executed, because slots have moved that this proxy has yet to learn of',
);
export const REPLY_LOCKED: Buffer = encodeLine(
  '-CLUSTERDOWN a key is locked by a transaction that waits for a shard; see "undermoon status"',
);
/** ioredis half-closes the connection to a node that has left its slot map. After TRYAGAIN, it resends the command. */
export const REPLY_ABANDONED: Buffer = encodeLine(
  '-TRYAGAIN the command was not executed, because the client closed its side of the connection while it waited',
);
export const REPLY_MAX_CLIENTS: Buffer = encodeLine('-ERR max number of clients reached');
export const REPLY_SYNTAX: Buffer = encodeLine('-ERR syntax error');

/** Encodes an error reply. As in Redis, line breaks are replaced or removed, because they would end the reply early. */
export function errorReply(text: string): Buffer {
  return Buffer.from(`-${stripLineBreaks(text)}\r\n`);
}

/** Like `errorReply`, but for a latin1 string, such as one that contains the result of `quotedBytes`. */
export function byteErrorReply(text: string): Buffer {
  return encodeLine(`-${stripLineBreaks(text)}`);
}

/** Decodes client input as latin1 for use in an error message. As in Redis, it is truncated at the first NUL byte. */
export function quotedBytes(bytes: Uint8Array | undefined, lengthMax: number = Infinity): string {
  if (bytes === undefined) return '';
  const nul = bytes.indexOf(0);
  const end = Math.min(nul < 0 ? bytes.length : nul, lengthMax);
  return Buffer.from(bytes.buffer, bytes.byteOffset, end).toString('latin1');
}

/** Encodes a MOVED redirect. `movedSuffix` is the pre-encoded " host:port" and CRLF. */
export function movedReply(slot: number, movedSuffix: Uint8Array): Buffer {
  return Buffer.concat([Buffer.from(`-MOVED ${slot}`), movedSuffix]);
}

/** Encodes the Redis error for an unknown command. */
export function unknownCommandReply(args: readonly Buffer[]): Buffer {
  let list = '';
  for (let i = 1; i < args.length && list.length < QUOTED_BYTES_MAX; i++) {
    list += `'${quotedBytes(args[i], QUOTED_BYTES_MAX - list.length)}' `;
  }
  const name = quotedBytes(args[0], QUOTED_BYTES_MAX);
  return byteErrorReply(`ERR unknown command '${name}', with args beginning with: ${list}`);
}

/** Encodes the Redis error for an unknown subcommand. */
export function unknownSubcommandReply(args: readonly Buffer[]): Buffer {
  const container = quotedBytes(args[0], QUOTED_BYTES_MAX).toUpperCase();
  const name = quotedBytes(args[1], QUOTED_BYTES_MAX);
  return byteErrorReply(`ERR unknown subcommand '${name}'. Try ${container} HELP.`);
}

/**
 * Encodes the Redis error for a CLIENT subcommand with too many arguments. `given` is the name as the client sent
 * it.
 */
export function clientSyntaxReply(given: string): Buffer {
  const what = 'unknown subcommand or wrong number of arguments for';
  return errorReply(`ERR ${what} '${given.slice(0, 128)}'. Try CLIENT HELP.`);
}

export function arityReply(name: string): Buffer {
  return errorReply(`ERR wrong number of arguments for '${name}' command`);
}

function stripLineBreaks(text: string): string {
  return text.replace(/[\r\n]+$/, '').replace(/[\r\n]/g, ' ');
}

/**
 * Encodes the Redis error for an aborted transaction.
 * @param cause The complete error reply that caused the abort.
 */
export function execAbortReply(cause: Buffer): Buffer {
  const text = hideMirrorName(cause.toString()).slice(1).trimEnd().replace(/^ERR /, '');
  return errorReply(`EXECABORT Transaction discarded because of: ${text}`);
}

export function hasErrorCode(reply: Buffer, code: string): boolean {
  return reply.toString('latin1', 0, 1 + code.length) === `-${code}`;
}

export function isError(reply: Uint8Array): boolean {
  return reply[0] === 0x2d;
}

/**
 * Checks whether an error reply starts with an error code. All Redis errors do, but some undermoon 0.6 errors do
 * not.
 */
export function hasAnyErrorCode(reply: Buffer): boolean {
  return /^-[A-Z]+ /.test(reply.toString('latin1', 0, ERROR_CODE_BYTES_MAX));
}

/** Returns the payload of a bulk string reply. */
export function getBulkPayload(reply: Buffer): Buffer {
  return reply.subarray(reply.indexOf(LINE_END) + 1, -2);
}

/** Returns the number of elements that the header of an array reply announces. */
export function countElements(reply: Buffer): number {
  return Math.max(0, Number(reply.toString('latin1', 1, reply.indexOf(LINE_END))) || 0);
}

/** Returns the elements of an aggregate reply, as views of its bytes. */
export function splitElements(reply: Buffer): Buffer[] {
  const elements: Buffer[] = [];
  for (let at = reply.indexOf(LINE_END) + 1; at < reply.length;) {
    const end = scanReply(reply, at, reply.length);
    if (end < 0) break;
    elements.push(reply.subarray(at, end));
    at = end;
  }
  return elements;
}
