// Emulates COPY … DB with DUMP and RESTORE, because the two databases may be on different servers.
import { Buffer } from 'node:buffer';
import { readKeyword } from '@undermoon/commands';
import { REPLY_SYNTAX } from '../../protocol/replies.ts';
import type { Client } from '../../request/context.ts';
import { parseDatabase } from '../../request/parse-database.ts';
import { replyAsync } from '../../request/reply-async.ts';
import { copyValue } from './move-across.ts';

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
  replyAsync(client, copyValue(client, { source, destination }, { isReplacing, writer }));
}
