import { COMMAND_FLAG, hasFlag } from '@undermoon/commands';
import { type RequestScanner } from '@undermoon/resp';
import type { Transaction } from '../session/transaction.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import { sendTextCommand } from '../backend/reply-text.ts';
import { getKeySlot } from '../forwarding/shard-slots.ts';
import type { Progress, Span } from '../request/client.ts';
import { DEFAULT_BINDING } from '../protocol/binding.ts';
import type { Client } from '../request/context.ts';
import { rejectCommand } from './validate-command.ts';

/** Errors that a server returns for every write while it accepts none. */
const WRITES_REJECTED = /^-(OOM|MISCONF|NOREPLICAS|BUSY) /;
/** The probe is abandoned after this long: the server may be down and get replaced before EXEC. */
const PROBE_TIMEOUT_MS = 500;

/**
 * Rejects a write inside MULTI that its server would refuse to queue (for example with OOM), so that EXEC aborts on
 * all servers, as in Redis. The proxy queues the commands itself, so it probes the server, once per tick.
 * @returns `null` if the command may be queued.
 */
export function checkServerAcceptsWrites(
  client: Client,
  scanner: RequestScanner,
  { bytes }: Span,
  id: number,
): Progress | null {
  const { context, session } = client;
  const { transaction } = session;
  // A packed transaction comes from another proxy as one request, so its commands get no replies when they are queued.
  if (transaction === null || transaction.isPacked || !hasFlag(id, COMMAND_FLAG.DENYOOM)) {
    return null;
  }
  // Set if this command is being dispatched again after its probe has failed.
  const error = transaction.takeServerError();
  if (error !== null) {
    rejectCommand(client, id, error);
    return 'done';
  }
  const { keys, groups, table } = context;
  for (let i = 0; i < keys.count; i++) {
    const argIndex = keys.indexes[i] ?? 0;
    const [start = 0, end = 0] = [scanner.argStart[argIndex], scanner.argEnd[argIndex]];
    const slot = getKeySlot(session, bytes, start, end);
    const group = groups[table.slots[slot] ?? -1];
    if (group === undefined || !needsWriteProbe(client, id, group)) continue;
    // The probe runs in database 0, where the number of a database is a key in its slot.
    const key = session.database === 0 ? bytes.subarray(start, end) : `${session.database}`;
    if (probeWrites(client, transaction, group, key, slot)) return 'parked';
  }
  return null;
}

/** Checks whether the server could reject a command for lack of memory, and has not been probed in this tick. */
export function needsWriteProbe({ context }: Client, id: number, group: BackendGroup): boolean {
  // `loop.nowMs` advances only with the event loop's periodic tick.
  return hasFlag(id, COMMAND_FLAG.DENYOOM) && group.acceptedWritesAtMs !== context.loop.nowMs;
}

/**
 * Probes the server with a no-op write and parks the client. Its command is dispatched again after the reply.
 * @returns `false` if the probe could not be sent.
 */
function probeWrites(
  client: Client,
  transaction: Transaction,
  group: BackendGroup,
  key: Buffer | string,
  slot: number,
): boolean {
  const { dedicated, loop, clock } = client.context;
  let isProbing = false;
  // `text` is the server's reply, or `null` after a timeout or a lost connection.
  const resume = (text: string | null): void => {
    if (!isProbing) return;
    isProbing = false;
    cancelTimer();
    if (text !== null && WRITES_REJECTED.test(text)) {
      transaction.serverError = Buffer.from(`${text}\r\n`, 'latin1');
    }
    // Timeouts and other errors are left for EXEC to report.
    else group.acceptedWritesAtMs = loop.nowMs;
    client.unpark();
    loop.output.flush();
  };
  const cancelTimer = clock.after(PROBE_TIMEOUT_MS, () => resume(null));
  // The control connection to another proxy is for all its shards, so it must not wait for one. Use the first shared
  // RESP2 connection for the writes of this shard instead.
  const connection = group.isProxy
    ? group.connection(2, 0, DEFAULT_BINDING, group.getQueue(slot, false))
    : dedicated.control(group.address);
  // SETRANGE with an empty value changes nothing, but the server checks it like any other write.
  isProbing = sendTextCommand(connection, ['SETRANGE', key, '0', ''], resume);
  if (isProbing) client.park();
  else cancelTimer();
  return isProbing;
}
