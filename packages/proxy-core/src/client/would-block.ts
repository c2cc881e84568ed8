import {
  BLOCKS,
  COMMAND_ID,
  findKeys,
  isArityOk,
  isDedicated,
  resolveCommand,
} from '@undermoon/commands';
import { encodeCommand, splitInline } from '@undermoon/resp';
import type { Client } from '../request/context.ts';

/** Checks whether the first command in `bytes[start, length)` is complete, and can block the client on a server. */
export function wouldBlock(client: Client, bytes: Buffer, start: number, length: number): boolean {
  const { secondScanner: scanner, keys } = client.context;
  const end = client.session.transaction === null ? scanner.scan(bytes, start, length) : -1;
  if (end < 0) return false;
  if (scanner.isInline) {
    const args = splitInline(bytes, start, end) ?? [];
    if (args.length === 0) return false;
    const command = encodeCommand(args);
    return wouldBlock(client, command, 0, command.length);
  }
  const id = scanner.argc === 0 ? -1 : resolveCommand(bytes, scanner);
  if (id < 0 || id === COMMAND_ID.WATCH || !isArityOk(id, scanner.argc)) return false;
  return isDedicated(id) || findKeys(id, bytes, scanner, keys) === BLOCKS;
}
