import { Buffer } from 'node:buffer';
import {
  COMMAND_FLAG,
  type CommandFrame,
  hasFlag,
  isArityOk,
  lookupCommand,
  getUnsupportedError,
  resolveSubcommand,
} from '@undermoon/commands';
import { redactArguments } from '../../auth/redaction.ts';

/** Checks whether MONITOR reports a command. As in Redis, admin commands and rejected commands are omitted. */
export function isMonitored(bytes: Uint8Array, frame: CommandFrame, isLoggedIn: boolean): boolean {
  if (frame.argc === 0) return false;
  const container = lookupCommand(bytes, frame.argStart[0] ?? 0, frame.argEnd[0] ?? 0);
  const id = resolveSubcommand(container, bytes, frame);
  if (id < 0 || !isArityOk(id, frame.argc) || getUnsupportedError(id) !== '') return false;
  if (!isLoggedIn && !hasFlag(id, COMMAND_FLAG.NO_AUTH)) return false;
  return !hasFlag(id, COMMAND_FLAG.ADMIN);
}

/** Formats a command as a MONITOR line, with passwords and user names redacted. */
export function formatMonitorLine(
  bytes: Uint8Array,
  frame: CommandFrame,
  from: { readonly atMs: number; readonly peer: string; readonly database: number },
): Buffer {
  const args = Array.from({ length: frame.argc }, (_, i) =>
    bytes.subarray(frame.argStart[i], frame.argEnd[i]),
  );
  const quotedArgs = redactArguments(args).map((arg) => quoteBytes(arg, 0, arg.length));
  const seconds = Math.floor(from.atMs / 1000);
  const micros = Math.floor((from.atMs - seconds * 1000) * 1000);
  const time = `${seconds}.${String(micros).padStart(6, '0')}`;
  return Buffer.from(
    `+${time} [${from.database} ${from.peer}] ${quotedArgs.join(' ')}\r\n`,
    'latin1',
  );
}

const ESCAPES: ReadonlyMap<number, string> = new Map([
  [0x5c, '\\\\'],
  [0x22, '\\"'],
  [0x0a, '\\n'],
  [0x0d, '\\r'],
  [0x09, '\\t'],
  [0x07, '\\a'],
  [0x08, '\\b'],
]);

/** Quotes `bytes[start, end)`, escaping everything except printable ASCII, as Redis does. */
function quoteBytes(bytes: Uint8Array, start: number, end: number): string {
  let text = '"';
  for (let i = start; i < end; i++) {
    const byte = bytes[i] ?? 0;
    const escape = ESCAPES.get(byte);
    if (escape !== undefined) text += escape;
    else if (byte >= 0x20 && byte < 0x7f) text += String.fromCharCode(byte);
    else text += `\\x${byte.toString(16).padStart(2, '0')}`;
  }
  return `${text}"`;
}
