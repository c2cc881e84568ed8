import { COMMAND_FLAG, hasFlag } from '@undermoon/commands';
import { type RequestScanner } from '@undermoon/resp';
import { keySlot } from '@undermoon/slots';
import type { Transaction } from '../session/transaction.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import { askOver } from '../backend/reply-text.ts';
import type { Client, Progress, Span } from '../request/proxy-context.ts';
import { refuse } from './refusals.ts';

/** What a server says to every write while it takes none. */
const TAKES_NONE = /^-(OOM|MISCONF|NOREPLICAS|BUSY) /;
/** A server that does not answer so soon may be lost, and another one take its place before EXEC. */
const PATIENCE_MS = 500;

/**
 * Refuses a write between MULTI and EXEC that its server would not queue, for lack of memory say, as Redis does: then
 * EXEC executes nothing, at no server. Here commands wait in the proxy, so the server is asked, once per tick of the
 * event loop. Null: the command may be queued.
 */
export function refuseWhatServersRefuse(
  client: Client,
  scanner: RequestScanner,
  { bytes }: Span,
  id: number,
): Progress | null {
  const { context, session } = client;
  const { transaction } = session;
  if (transaction === null || transaction.isWhole || !hasFlag(id, COMMAND_FLAG.DENYOOM)) {
    return null;
  }
  const refusal = transaction.takeToldRefusal();
  if (refusal !== null) {
    refuse(client, id, refusal);
    return 'done';
  }
  const { keys, groups, table, loop } = context;
  for (let i = 0; i < keys.count; i++) {
    const word = keys.indexes[i] ?? 0;
    const [start = 0, end = 0] = [scanner.argStart[word], scanner.argEnd[word]];
    const group = groups[table.slots[keySlot(bytes, start, end)] ?? -1];
    if (group === undefined || group.tookWritesAtMs === loop.nowMs) continue;
    if (ask(client, transaction, group, bytes.subarray(start, end))) return 'parked';
  }
  return null;
}

/** Asks with a write that changes nothing. The client's command comes again after the answer. False: it need not wait. */
function ask(client: Client, transaction: Transaction, group: BackendGroup, key: Buffer): boolean {
  const { dedicated, loop, clock } = client.context;
  let isAsked = false;
  const goOn = (text: string | null): void => {
    if (!isAsked) return;
    isAsked = false;
    cancelTimer();
    if (text !== null && TAKES_NONE.test(text)) {
      transaction.toldRefusal = Buffer.from(`${text}\r\n`, 'latin1');
    }
    // A server that does not answer, or has other objections, is left to EXEC.
    else group.tookWritesAtMs = loop.nowMs;
    client.unpark();
    loop.output.flush();
  };
  const cancelTimer = clock.after(PATIENCE_MS, () => goOn(null));
  isAsked = askOver(dedicated.control(group.address), ['SETRANGE', key, '0', ''], goOn);
  if (isAsked) client.park();
  else cancelTimer();
  return isAsked;
}
