// Emulates COPY … DB with DUMP and RESTORE, because the two databases may be on different servers. Both keys stay locked
// in between.
import { Buffer } from 'node:buffer';
import { readKeyword } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { toServerDatabase } from '@undermoon/slots/internal';
import { DUMP_WITH_EXPIRY } from '../../protocol/commit-scripts.ts';
import { getBulkPayload, isError, REPLY_SYNTAX, splitElements } from '../../protocol/replies.ts';
import type { Client } from '../../request/context.ts';
import { parseDatabase } from '../../request/parse-database.ts';
import { replyAsync } from '../../request/reply-async.ts';
import { describeCommand } from '../atomic/operation.ts';
import { getOnlyReply, runWithInputs } from '../atomic/submit.ts';
import { isNothing } from '../fan-out/send-by-key.ts';
import { copyValue, toCopyReply } from './copy-value.ts';
import { getMode } from '../../forwarding/find-path.ts';

const EMPTY = Buffer.alloc(0);

interface CopyOptions {
  readonly database: number;
  readonly isReplacing: boolean;
}

/** Parses the options of COPY. Returns the error reply of Redis if they are invalid. */
export function parseCopyOptions(client: Client, args: readonly Buffer[]): CopyOptions | Buffer {
  let { database } = client.session;
  let isReplacing = false;
  for (let i = 3; i < args.length; i++) {
    const option = readKeyword(args[i]);
    if (option === 'REPLACE') isReplacing = true;
    else if (option !== 'DB' || i + 1 === args.length) return REPLY_SYNTAX;
    else {
      const parsed = parseDatabase(client, args[++i] ?? EMPTY);
      if (typeof parsed !== 'number') return parsed;
      database = parsed;
    }
  }
  return { database, isReplacing };
}

/** Copies a key to another database than the client's. `args` is the complete command. */
export function copyToDatabase(
  client: Client,
  [, source = EMPTY, destination = EMPTY]: readonly Buffer[],
  { database, isReplacing }: CopyOptions,
): void {
  // A client without a socket, which sends RESTORE in the destination database.
  const writer = client.context.createInternalClient(database);
  replyAsync(client, copy(client, { source, destination, isReplacing, writer }));
}

interface Copy {
  readonly source: Buffer;
  readonly destination: Buffer;
  readonly isReplacing: boolean;
  readonly writer: Client;
}

function copy(client: Client, options: Copy): Promise<Buffer> {
  return getMode(client) === 'unlocked'
    ? copyValue(client, options.source, options.destination, options)
    : copyUnderLocks(client, options);
}

async function copyUnderLocks(
  client: Client,
  { source, destination, isReplacing, writer }: Copy,
): Promise<Buffer> {
  const read = {
    ...describeCommand(client, encodeCommand(['DUMP', source])),
    bytes: encodeCommand([
      'EVAL',
      DUMP_WITH_EXPIRY,
      1,
      source,
      toServerDatabase(client.session.database),
    ]),
  };
  const encodeRestore = (expiresAt: number, payload: Buffer): Buffer =>
    encodeCommand([
      'RESTORE',
      destination,
      expiresAt,
      payload,
      'ABSTTL',
      ...(isReplacing ? ['REPLACE'] : []),
    ]);
  let earlyReply: Buffer = EMPTY;
  const derive = ([reply = EMPTY]: readonly Buffer[]): Buffer[] | null => {
    const [dump = reply, expiry = EMPTY] = isError(reply) ? [] : splitElements(reply);
    if (isError(dump) || isNothing(dump)) {
      earlyReply = toCopyReply(dump);
      return null;
    }
    return [encodeRestore(Math.max(0, Number(expiry.toString('latin1', 1))), getBulkPayload(dump))];
  };
  const commands = [describeCommand(writer, encodeRestore(0, EMPTY))];
  const result = await runWithInputs(client, writer.session.database, commands, {
    reads: [read],
    derive,
  });
  return result === null ? earlyReply : toCopyReply(getOnlyReply(result));
}
