import { argumentsOf, COMMAND_FLAG, COMMAND_ID, hasFlag, wordAt } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { askOver } from '../backend/reply-text.ts';
import { SLOW_PATH } from '../session/session.ts';
import { isReadOnlyFunction, isReadOnlyScript } from './script-flags.ts';
import type { Client, Span } from '../request/proxy-context.ts';

// Commands that Redis marks as "may replicate". They can write although they do not count as writes.
const MAY_WRITE: ReadonlySet<number> = new Set([
  COMMAND_ID.EVAL,
  COMMAND_ID.EVALSHA,
  COMMAND_ID.FCALL,
  COMMAND_ID.PFCOUNT,
  COMMAND_ID.PUBLISH,
  COMMAND_ID.SPUBLISH,
]);
// Coordinators and other proxies use them to see whether the proxy is alive, and to send it orders.
const NEVER_HELD: ReadonlySet<number> = new Set([COMMAND_ID.PING, COMMAND_ID.UMCTL]);

const EMPTY = Buffer.alloc(0);

/** Runs a command that has waited for the end of CLIENT PAUSE. */
export type Rerun = (client: Client, command: Buffer) => void;

/** Whether CLIENT PAUSE WRITE makes a command wait. */
export function mayWrite(client: Client, id: number, span: Span): boolean {
  return hasFlag(id, COMMAND_FLAG.WRITE) || (MAY_WRITE.has(id) && !isForReading(client, id, span));
}

/** Keeps a command while clients are paused, and gives it to `rerun` afterwards. False: there is no pause for it. */
export function holdIfPaused(
  client: Client,
  id: number,
  { bytes, start, end }: Span,
  rerun: Rerun,
): boolean {
  if ((client.session.slowPath & SLOW_PATH.PAUSE) === 0 || NEVER_HELD.has(id)) return false;
  const { transaction } = client.session;
  // A transaction that came in one piece is kept as a whole, when its EXEC is due.
  if (id !== COMMAND_ID.EXEC && transaction?.isWhole === true) return false;
  const command = Buffer.from(bytes.subarray(start, end));
  const isWrite =
    id === COMMAND_ID.EXEC
      ? transaction?.isWriting === true
      : mayWrite(client, id, { bytes: command, start: 0, end: command.length });
  const held = { command, isOver: false };
  const isHeld = client.context.directory.holdIfPaused(client, isWrite, () => {
    held.isOver = true;
    rerun(client, held.command);
  });
  if (isHeld && id === COMMAND_ID.FCALL && transaction === null) releaseIfReading(client, held);
  return isHeld;
}

/**
 * Lets a held FCALL go on if its function is one that does not write. Only the servers know that. It becomes FCALL_RO,
 * so if the function was replaced meanwhile the server refuses it.
 */
function releaseIfReading(client: Client, held: { command: Buffer; isOver: boolean }): void {
  const { secondScanner, servers, dedicated, directory } = client.context;
  const [server] = servers;
  if (server === undefined) return;
  secondScanner.scan(held.command, 0, held.command.length);
  const [, name = EMPTY, ...rest] = argumentsOf(secondScanner, held.command);
  askOver(dedicated.control(server.address), ['FUNCTION', 'LIST'], (libraries) => {
    const isReading = isReadOnlyFunction(Buffer.from(`${libraries}\r\n`, 'latin1'), name);
    if (!isReading || held.isOver) return;
    held.command = encodeCommand(['FCALL_RO', name, ...rest]);
    directory.release(client);
  });
}

/** Whether the command runs a script that declares itself read-only. */
function isForReading({ context }: Client, id: number, span: Span): boolean {
  if (id !== COMMAND_ID.EVAL && id !== COMMAND_ID.EVALSHA) return false;
  const { secondScanner, scripts } = context;
  const { bytes } = span;
  secondScanner.scan(bytes, span.start, span.end);
  const [start = 0, end = 0] = [secondScanner.argStart[1], secondScanner.argEnd[1]];
  if (id === COMMAND_ID.EVAL) return isReadOnlyScript(bytes, start, end);
  const body = scripts.bodyOf(wordAt(bytes, secondScanner, 1));
  return body !== null && isReadOnlyScript(body, 0, body.length);
}

/** Ends CLIENT REPLY SKIP after the next command has its reply. */
export function endSkipWhenQuiet(client: Client): void {
  client.whenQuiet(() => client.endSkip());
}
