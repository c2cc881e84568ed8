// In XREAD, `$` stands for the last ID when the command arrives. If it is sent again after a handover, that would skip
// the entries in between. So the IDs are read on the same connection, right before the first attempt.
import { Buffer } from 'node:buffer';
import {
  COMMAND_ID,
  type CommandFrame,
  copyArgs,
  readKeyword,
  resolveCommand,
} from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import { sendOnce } from '../../backend/reply-text.ts';

const LAST_ENTRY_ID = /^\*1\r\n\*2\r\n\$\d+\r\n(\d+-\d+)\r\n/;

/** If the scanned command is an XREAD with `$`, reads those IDs, and calls `onResolved` with the command that has them. */
export function resolveLastIds(
  connection: BackendConnection,
  command: Buffer,
  frame: CommandFrame,
  onResolved: (command: Buffer) => void,
): void {
  if (resolveCommand(command, frame) !== COMMAND_ID.XREAD) return;
  const args: Buffer[] = copyArgs(frame, command);
  const firstKey = args.findIndex((arg) => readKeyword(arg) === 'STREAMS') + 1;
  const keys = args.slice(firstKey, (firstKey + args.length) / 2);
  for (const [index, key] of keys.entries()) {
    const at = firstKey + keys.length + index;
    if (String(args[at]) !== '$') continue;
    sendOnce(connection, encodeCommand(['XREVRANGE', key, '+', '-', 'COUNT', '1']), (reply) => {
      const id = reply === '*0' ? '0' : LAST_ENTRY_ID.exec(reply ?? '')?.[1];
      if (id === undefined) return;
      args[at] = Buffer.from(id);
      onResolved(encodeCommand(args));
    });
  }
}
