import type { Buffer } from 'node:buffer';
import { COMMAND_ID, type CommandFrame, isScriptText } from '@undermoon/commands';

const HASH = 0x23;
const BANG = 0x21;
const LINE_END = 0x0a;
/** An escape sequence, or a carriage return that does not end the line. */
const MAY_BREAK_LINE = /\\|\r./s;

/**
 * Checks whether a command has Lua source whose shebang could put a line break into an error reply. Servers unescape
 * the options of a shebang, and some quote an invalid one as it is. The rest of it would count as further replies, so
 * that the clients of a shared connection would get forged replies, and those of each other.
 */
export function hasUnsafeShebang(id: number, bytes: Buffer, frame: CommandFrame): boolean {
  const isLoad = id === COMMAND_ID.SCRIPT_LOAD || id === COMMAND_ID.FUNCTION_LOAD;
  if (frame.argc < 2 || !(isLoad || (id >= 0 && isScriptText(id)))) return false;
  const index = isLoad ? frame.argc - 1 : 1;
  const start = frame.argStart[index] ?? 0;
  if (bytes[start] !== HASH || bytes[start + 1] !== BANG) return false;
  const source = bytes.subarray(start, frame.argEnd[index]);
  // Without a line end, the server's error quotes nothing.
  return MAY_BREAK_LINE.test(source.toString('latin1', 0, Math.max(0, source.indexOf(LINE_END))));
}
