import { Buffer } from 'node:buffer';
import {
  COMMAND_FLAG,
  type CommandFrame,
  getUnsupportedError,
  hasFlag,
  isArityOk,
  resolveCommand,
} from '@undermoon/commands';
import { escapeByte } from '@undermoon/resp/internal';
import { redactArguments } from '../../auth/redaction.ts';
import { type DiscoveredCommand, isDiscoveredArityOk } from '../../protocol/discovered-command.ts';

/**
 * Checks whether MONITOR reports a command. As in Redis, admin commands and rejected commands are omitted.
 * @param findDiscovered Describes the command if it is not in the command table.
 */
export function isMonitored(
  bytes: Uint8Array,
  frame: CommandFrame,
  isLoggedIn: boolean,
  findDiscovered: () => DiscoveredCommand | null,
): boolean {
  if (frame.argc === 0) return false;
  const id = resolveCommand(bytes, frame);
  // A negative id: the command is not in the command table, but the servers may know it, as with module commands.
  if (id < 0) return isLoggedIn && isDiscoveredMonitored(findDiscovered(), frame.argc);
  if (!isArityOk(id, frame.argc) || getUnsupportedError(id) !== '') return false;
  if (!isLoggedIn && !hasFlag(id, COMMAND_FLAG.NO_AUTH)) return false;
  return !hasFlag(id, COMMAND_FLAG.ADMIN);
}

function isDiscoveredMonitored(command: DiscoveredCommand | null, argc: number): boolean {
  if (command === null || !isDiscoveredArityOk(command, argc)) return false;
  // Passwords are redacted by the name of their command, so those of a renamed one would show.
  if (/^(?:auth|hello|migrate)$/.test(command.originalName ?? '')) return false;
  return !command.flags.has('admin') && !command.flags.has('skip_monitor');
}

/**
 * Formats a command as a MONITOR line, with passwords and user names redacted.
 * @param from The Unix time of the command in milliseconds, and its client's address and database.
 */
export function formatMonitorLine(
  bytes: Uint8Array,
  frame: CommandFrame,
  from: { readonly atMs: number; readonly peer: string; readonly database: number },
): Buffer {
  const args = Array.from({ length: frame.argc }, (_, i) =>
    bytes.subarray(frame.argStart[i], frame.argEnd[i]),
  );
  const quotedArgs = redactArguments(args).map(quoteBytes);
  const seconds = Math.floor(from.atMs / 1000);
  const micros = Math.floor((from.atMs - seconds * 1000) * 1000);
  const time = `${seconds}.${String(micros).padStart(6, '0')}`;
  const head = Buffer.from(`+${time} [${from.database} ${from.peer}]`, 'latin1');
  return Buffer.concat([head, ...quotedArgs, LINE_END]);
}

const LINE_END = Buffer.from('\r\n');

/** Quotes an argument and puts a space before it. It builds no string, which a large value would overflow. */
function quoteBytes(arg: Uint8Array): Buffer {
  // The space and the two quotes. The buffer is filled with quotes, which leaves the closing one in place.
  let length = 3;
  for (const byte of arg) length += escapeByte(byte).length;
  const quoted = Buffer.alloc(length, '"');
  let at = quoted.write(' "');
  for (const byte of arg) {
    const text = escapeByte(byte);
    for (let i = 0; i < text.length; i++) quoted[at++] = text.charCodeAt(i);
  }
  return quoted;
}
