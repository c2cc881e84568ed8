import { Buffer } from 'node:buffer';
import { omitEchoedArguments } from '@undermoon/resp/internal';
import { ReplyReader } from './reply-reader.ts';

/** Errors of a server that did not execute the command, but will once a script has ended or its data is loaded. */
export const TRANSIENT_ERROR: RegExp = /^(?:BUSY|LOADING|TRYAGAIN)\b/;

/** Errors of a server that does not have the command, or does not let this user run it. */
export const UNAVAILABLE_ERROR: RegExp = /^(?:NOPERM\b|ERR unknown (?:sub)?command)/i;

const KEY_SHOWN_MAX = 100;

const ADVICE: readonly (readonly [error: RegExp, advice: string])[] = [
  [/^NOPERM\b/, 'Grant the permission with ACL SETUSER, or connect as another user.'],
  [/^(?:NOAUTH|WRONGPASS)\b/, 'Check the user name and password.'],
  [/^BUSY\b/, 'Wait for the script to end, or kill it, and try again.'],
  [/^LOADING\b/, 'Try again when the server has loaded its data.'],
  [/^OOM\b/, 'Increase maxmemory, or move fewer keys to this server.'],
  [/^MISCONF\b/, 'Check the log of the server and the free space on its disk.'],
  [/^(?:READONLY|MASTERDOWN)\b/, 'The server is a replica; use its master.'],
  [/^NOREPLICAS\b/, 'Restore its replicas, or lower min-replicas-to-write.'],
  [/^(?:MOVED|ASK|TRYAGAIN|CLUSTERDOWN)\b/, 'Try again when the cluster is stable.'],
  [/^ERR unknown (?:sub)?command/i, 'Use a server that supports the command under this name.'],
  [/^ERR Function \S+ already exists/, 'Delete the library that defines it with FUNCTION DELETE.'],
  [
    /^ERR DUMP payload version/,
    'The server is older than the source, or a different product, and cannot read its values; use the same version.',
  ],
  [
    /^ERR Bad data format/,
    'The value needs a module that the server lacks, or is corrupt or empty. Load the module, or delete the key.',
  ],
  [
    /^ERR Protocol error/,
    'Check that "proto-max-bulk-len" and "client-query-buffer-limit" allow values of this size.',
  ],
];
const DEFAULT_ADVICE = 'Fix the cause on that server and try again.';
const CONTAINER_COMMANDS = /^(?:CLIENT|COMMAND|FUNCTION|MEMORY|XGROUP|XINFO)$/;

/** Formats an error reply for users: what failed, why, and what to do about it. */
export function describeError(operation: string, address: string, error: string): string {
  const advice = ADVICE.find(([pattern]) => pattern.test(error))?.[1] ?? DEFAULT_ADVICE;
  return `${operation} failed on ${address}: ${error.replace(/[.\s]+$/, '')}. ${advice}`;
}

/** Returns the name of the command at `index` in a pipeline. Arguments are left out, as they may be secret, except for the key of RESTORE. */
export function getCommandName(pipeline: Buffer, index = 0): string {
  const args = new ReplyReader(pipeline, 0);
  args.raw(index);
  const argc = args.header();
  const name = args.text().toUpperCase();
  if (name === 'RESTORE') return `${name} ${quoteKey(args.text())}`;
  return argc > 1 && CONTAINER_COMMANDS.test(name) ? `${name} ${args.text().toUpperCase()}` : name;
}

/** Formats a latin1 key for a message. Long keys are truncated. */
export function quoteKey(key: string): string {
  return JSON.stringify(Buffer.from(key, 'latin1').toString('utf8', 0, KEY_SHOWN_MAX));
}

/** Removes the key names from an error message of a transfer, for readers that may not see them. */
export function redactKeys(message: string, replacement: string): string {
  return omitEchoedArguments(message).replaceAll(
    /(?<=Cannot copy |RESTORE )"(?:[^"\\]|\\.)*"/gs,
    () => replacement,
  );
}
