import { Buffer } from 'node:buffer';

const bytesOf = (line: string): Buffer => Buffer.from(`${line}\r\n`, 'latin1');

/** The error for an unknown command shows so many bytes of its name, and so many of its arguments. */
const SHOWN_BYTES_MAX = 128;

const ERROR_CODE_BYTES_MAX = 32;

/** These replies never change, so they are encoded once. */
export const REPLY_OK: Buffer = bytesOf('+OK');
export const REPLY_PONG: Buffer = bytesOf('+PONG');
export const REPLY_RESET: Buffer = bytesOf('+RESET');
export const REPLY_NOT_IN_MULTI: Buffer = bytesOf('-ERR Command not allowed inside a transaction');
/** Invalidations would name the keys as the servers do. */
export const REPLY_NO_TRACKING: Buffer = bytesOf(
  '-ERR CLIENT TRACKING is available in database 0 only',
);
export const REPLY_QUEUED: Buffer = bytesOf('+QUEUED');
export const REPLY_EXECABORT: Buffer = bytesOf(
  '-EXECABORT Transaction discarded because of previous errors.',
);
export const REPLY_CROSSSLOT: Buffer = bytesOf(
  "-CROSSSLOT Keys in request don't hash to the same slot",
);
/** The same for clients that do not know about slots. */
export const REPLY_KEYS_APART: Buffer = bytesOf(
  "-CROSSSLOT Keys in request don't hash to the same slot; those with the same {tag} in their names do",
);
export const REPLY_TRANSACTION_APART: Buffer = bytesOf(
  "-CROSSSLOT Keys in transaction don't hash to the same shard; those with the same {tag} in their names do",
);
/** Another proxy has sent the command, and does not allow it to be passed on again. */
export const REPLY_TOO_MANY_HOPS: Buffer = bytesOf('-ERR_TOO_MANY_REDIRECTIONS');
export const REPLY_READONLY: Buffer = bytesOf(
  "-READONLY You can't write against a read only replica.",
);
export const REPLY_SLOT_DOWN: Buffer = bytesOf('-CLUSTERDOWN Hash slot not served');
/** For slots that this proxy may have lost, because its lease is over: see `ServingPermit`. */
export const REPLY_NOT_PERMITTED: Buffer = bytesOf(
  '-CLUSTERDOWN Hash slot not served: this proxy does not know whether it still owns it',
);
export const REPLY_MAX_CLIENTS: Buffer = bytesOf('-ERR max number of clients reached');
export const REPLY_SYNTAX: Buffer = bytesOf('-ERR syntax error');

/** Makes an error reply. A line break would end it too early, so line breaks are replaced or removed, as in Redis. */
export function errorReply(text: string): Buffer {
  return Buffer.from(`-${onOneLine(text)}\r\n`);
}

/** The same for a text with one character per byte, such as one with `quotedBytes`. */
export function byteErrorReply(text: string): Buffer {
  return bytesOf(`-${onOneLine(text)}`);
}

/** Bytes of a client for the text of an error. They end at the first zero byte, as in Redis. */
export function quotedBytes(bytes: Uint8Array | undefined, lengthMax: number = Infinity): string {
  if (bytes === undefined) return '';
  const nul = bytes.indexOf(0);
  const end = Math.min(nul < 0 ? bytes.length : nul, lengthMax);
  return Buffer.from(bytes.buffer, bytes.byteOffset, end).toString('latin1');
}

/** Makes a redirection to another proxy. `movedSuffix`: " host:port\r\n". */
export function movedReply(slot: number, movedSuffix: Uint8Array): Buffer {
  return Buffer.concat([Buffer.from(`-MOVED ${slot}`), movedSuffix]);
}

/** The error of Redis for an unknown command. */
export function unknownCommandReply(args: readonly Buffer[]): Buffer {
  let list = '';
  for (let i = 1; i < args.length && list.length < SHOWN_BYTES_MAX; i++) {
    list += `'${quotedBytes(args[i], SHOWN_BYTES_MAX - list.length)}' `;
  }
  const name = quotedBytes(args[0], SHOWN_BYTES_MAX);
  return byteErrorReply(`ERR unknown command '${name}', with args beginning with: ${list}`);
}

/** The error of Redis for an unknown subcommand. */
export function unknownSubcommandReply(args: readonly Buffer[]): Buffer {
  const container = quotedBytes(args[0], SHOWN_BYTES_MAX).toUpperCase();
  const name = quotedBytes(args[1], SHOWN_BYTES_MAX);
  return byteErrorReply(`ERR unknown subcommand '${name}'. Try ${container} HELP.`);
}

/** The error of Redis for a subcommand of CLIENT with too many arguments. `given`: as the client typed it. */
export function clientSyntaxReply(given: string): Buffer {
  const what = 'unknown subcommand or wrong number of arguments for';
  return errorReply(`ERR ${what} '${given.slice(0, 128)}'. Try CLIENT HELP.`);
}

export function arityReply(name: string): Buffer {
  return errorReply(`ERR wrong number of arguments for '${name}' command`);
}

function onOneLine(text: string): string {
  return text.replace(/[\r\n]+$/, '').replace(/[\r\n]/g, ' ');
}

/**
 * The error of Redis for a transaction that has failed. `cause`: the error reply that made it fail, with its '-' and
 * line end.
 */
export function execAbortReply(cause: Buffer): Buffer {
  const text = cause.toString().slice(1).trimEnd().replace(/^ERR /, '');
  return errorReply(`EXECABORT Transaction discarded because of: ${text}`);
}

export function isError(reply: Uint8Array): boolean {
  return reply[0] === 0x2d;
}

/** Whether an error begins with a code, as all errors of Redis do. Some errors of undermoon 0.6 have none. */
export function hasErrorCode(reply: Buffer): boolean {
  return /^-[A-Z]+ /.test(reply.toString('latin1', 0, ERROR_CODE_BYTES_MAX));
}

/** The error for a command that was not sent, because its server cannot be reached. */
export function unreachableReply(address: string): Buffer {
  return errorReply(`${UNREACHABLE} ${address}`);
}

const UNREACHABLE = 'CLUSTERDOWN Hash slot not served: cannot reach';

/** Whether this is the error of `unreachableReply`, which says that nothing was executed. */
export function isUnreachable(reply: Buffer): boolean {
  return isError(reply) && reply.toString('latin1', 1, 1 + UNREACHABLE.length) === UNREACHABLE;
}
