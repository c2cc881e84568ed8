// A server that is out of memory rejects a whole transaction. One that spans shards would then run in part, so its
// servers are asked first whether they accept writes: all at once, at most once per tick, and without their replicas.
import { COMMAND_FLAG, findKeys, hasFlag, resolveCommand, SLOT_NONE } from '@undermoon/commands';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { sendTextCommand } from '../../backend/reply-text.ts';
import { isOneShard } from '../../forwarding/shard-slots.ts';
import { DEFAULT_BINDING } from '../../protocol/binding.ts';
import { execAbortReply, REPLY_INVALID_SUBCOMMAND, REPLY_OK } from '../../protocol/replies.ts';
import type { Client, ProxyContext } from '../../request/context.ts';
import type { Transaction } from '../../session/transaction.ts';
import { isCommitted } from './atomic-exec.ts';

/** Errors that a server returns for every write while it accepts none. */
const WRITES_REJECTED = /^-(OOM|MISCONF|NOREPLICAS|BUSY) /;
/** The probe is abandoned after this long: the server may be down, and get replaced while the transaction waits. */
const PROBE_TIMEOUT_MS = 500;

/**
 * Parks the client and returns `true` if its EXEC has to wait for probes. One that fails aborts the transaction.
 */
export function parkForWriteProbes(client: Client): boolean {
  const { context, session } = client;
  const { transaction } = session;
  if (transaction?.isWriting !== true || transaction.isProbed || transaction.isAborted)
    return false;
  const isSplit = transaction.canBeSplit && !isOneShard(context, transaction.slots);
  if (session.databaseSlot !== SLOT_NONE || !(isSplit || transaction.isForAll)) return false;
  transaction.isProbed = true;
  if (isCommitted(client, transaction)) return false;
  const probes = probeShards(context, transaction);
  if (probes.length === 0) return false;
  client.park();
  void Promise.all(probes).then((errors) => {
    for (const error of errors) if (error !== null) transaction.abort(execAbortReply(error));
    client.unpark();
    return context.loop.output.flush();
  });
  return true;
}

/** Probes the shards on which a transaction needs memory, except those that have passed in this tick. */
function probeShards(context: ProxyContext, transaction: Transaction): Promise<Buffer | null>[] {
  const { secondScanner: scanner, keys, groups, table, loop } = context;
  const probes = new Map<string, Promise<Buffer | null>>();
  for (const { command } of transaction.forwarded) {
    scanner.scan(command, 0, command.length);
    const id = resolveCommand(command, scanner);
    const needsMemory = id >= 0 && hasFlag(id, COMMAND_FLAG.DENYOOM);
    if (!needsMemory || findKeys(id, command, scanner, keys) <= 0) continue;
    for (const index of keys.indexes.subarray(0, keys.count)) {
      const key = command.subarray(scanner.argStart[index], scanner.argEnd[index]);
      const slot = context.placement.getKeySlot(key);
      const group = groups[table.slots[slot] ?? -1];
      const shard = group?.getShard(slot) ?? -1;
      // `loop.nowMs` advances only with the event loop's periodic tick.
      if (group === undefined || group.acceptedWritesAtMs.get(shard) === loop.nowMs) continue;
      const name = `${group.address}/${shard}`;
      if (!probes.has(name)) probes.set(name, probe(context, group, key, slot));
    }
  }
  return [...probes.values()];
}

/** Handles `UMCTL WRITABLE key`. Replies with the error of the key's server if that accepts no writes, or else OK. */
export function handleWritable(client: Client, [, , key]: readonly Buffer[]): void {
  if (key === undefined) return client.reply(REPLY_INVALID_SUBCOMMAND);
  const { context } = client;
  const slot = context.placement.getKeySlot(key);
  const group = context.groups[context.table.slots[slot] ?? -1];
  // The transaction itself will be redirected.
  if (group === undefined || group.isProxy) return client.reply(REPLY_OK);
  const reserved = client.reserveReply();
  void probe(context, group, key, slot).then((error) => reserved.fill(error ?? REPLY_OK));
}

/** Resolves with the server's error if it accepts no writes. Timeouts and other errors are left for EXEC to report. */
function probe(
  { dedicated, loop, clock }: ProxyContext,
  group: BackendGroup,
  key: Buffer,
  slot: number,
): Promise<Buffer | null> {
  return new Promise((resolve) => {
    const cancelTimer = clock.after(PROBE_TIMEOUT_MS, () => finish(null));
    const finish = (text: string | null): void => {
      cancelTimer();
      const isRejected = text !== null && WRITES_REJECTED.test(text);
      if (!isRejected) group.acceptedWritesAtMs.set(group.getShard(slot), loop.nowMs);
      resolve(isRejected ? Buffer.from(`${text}\r\n`, 'latin1') : null);
    };
    // The control connection to another proxy is for all its shards, so it must not wait for one.
    const connection = group.isProxy
      ? group.connection(2, 0, DEFAULT_BINDING, group.getQueue(slot, true))
      : dedicated.control(group.address);
    // SETRANGE with an empty value changes nothing, but the server checks it like any other write.
    const args = group.isProxy ? ['UMCTL', 'WRITABLE', key] : ['SETRANGE', key, '0', ''];
    sendTextCommand(connection, args, finish);
  });
}
