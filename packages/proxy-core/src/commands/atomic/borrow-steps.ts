// The steps of the commit protocol in which one master lends copies of its keys, and another runs commands on them.
import { formatTransactionKey } from '@undermoon/migration/internal';
import { encodeCommand } from '@undermoon/resp';
import { requireDefined } from '@undermoon/runtime';
import { HAS_COPIES, RETURNS_COPIES } from '../../lua/script-guard.ts';
import * as scripts from '../../protocol/commit-scripts.ts';
import { getBulkPayload, isError, splitElements } from '../../protocol/replies.ts';
import { EXEC, exchange, findError, MULTI, readExec } from './exchange.ts';
import type { MemoryLimit } from './memory-limit.ts';
import { EMPTY, failWith, type Part, type Response, splitBulks } from './messages.ts';
import type { ShardStore } from './ports.ts';
import {
  call,
  connect,
  enclose,
  encodeCall,
  encodeInfo,
  SELECT_0,
  SELECT_RECORDS,
  type Server as BareServer,
} from './server-calls.ts';
import { hasFunctionCall, listRepeatable, planWriteBack, readLogs } from './write-back.ts';

type Server = BareServer & { readonly limit: MemoryLimit };

/** From this type of payload on, a hash has fields that expire. Commands could find others at the lender. */
const FIRST_TYPE_WITH_TTLS = 22;

/** Reads the copies of the lent keys, which must be locked. */
export async function lendKeys(server: Server, part: Part, countsUses: boolean): Promise<Response> {
  const [keys, modes] = [part.lent.map(([key]) => key), part.lent.map(([, mode]) => mode)];
  const args = [part.lentBytesMax, Number(countsUses), ...modes];
  const reply = await call(server, encodeCall(scripts.LEND, part, keys, args), true);
  if (!Buffer.isBuffer(reply))
    return reply.status === 'unknown' ? { ...reply, status: 'later' } : reply;
  if (reply[0] === 0x2b) {
    const [size = 0, largest = 0] = reply.toString('latin1', 1).split(' ').map(Number);
    return { status: 'large', size, key: keys[largest] };
  }
  const [copies, counters = EMPTY] = splitElements(reply);
  const frequencies = splitElements(counters).map((each) => Number(each.toString('latin1', 1)));
  const values = part.isRead ? [] : splitBulks(copies ?? EMPTY);
  const found = keys.filter((_, i) => (values[3 * i + 2]?.length ?? 0) > 1);
  return {
    status: 'done',
    copies,
    frequencies: countsUses ? frequencies : undefined,
    found: found.length > 0 ? found : undefined,
  };
}

/** Returns each borrowed key's arguments for `BORROW`, or `null` if a lender has not sent them all. */
function listCopies({ borrowed, frequencies }: Part, copies: Buffer): (Buffer | number)[][] | null {
  const values = splitBulks(copies);
  if (values.length !== 3 * borrowed.length) return null;
  return borrowed.map((_, i) => [...values.slice(3 * i, 3 * i + 3), frequencies?.[i] ?? -1]);
}

/**
 * See `ShardStore.runHome`. The response's `copies` has each shard, followed by the commands for it. Those
 * for the home itself repeat its step after a power loss.
 */
export async function runHome(
  server: Server,
  part: Part,
  request: Parameters<ShardStore['runHome']>[1] & { readonly options: scripts.RecordOptions },
): ReturnType<ShardStore['runHome']> {
  const { body, redo = EMPTY } = request;
  const copies = listCopies(part, request.copies);
  if (copies === null) return { status: 'refused' };
  const enclosed = await enclose(server, part, body, RETURNS_COPIES);
  if ('status' in enclosed) return enclosed;
  const keys = part.borrowed.map(([key]) => key);
  const hasFunctions = part.hasScripts === true && hasFunctionCall(body);
  const options = JSON.stringify({ ...request.options, hasFunctions });
  const values = [options, ...copies.flat()];
  const origins = part.borrowed.flatMap(([, mode, shard], i) => [mode, shard, copies[i]?.[1] ?? 0]);
  const watched = (part.watched ?? []).map((key) => Buffer.from(key, 'latin1'));
  const guard = encodeCall(scripts.GUARD_HOME, part, [], values);
  const head = [
    // A watched key of the home may expire, or be evicted, until the very end.
    ...(watched.length === 0 ? [] : [encodeCommand(['WATCH', ...watched])]),
    SELECT_RECORDS,
    encodeCommand(['WATCH', formatTransactionKey(part)]),
    guard,
    SELECT_0,
    MULTI,
    encodeCall(scripts.BORROW, part, keys, values),
  ];
  const tail = [
    encodeCall(scripts.RETURN_COPIES, part, keys, [options, encodeInfo(part), redo, ...origins]),
    EXEC,
  ];
  const count = head.length + part.count + 2 * enclosed.extraCount + tail.length;
  const commands = [...head, ...enclosed.commands, ...tail];
  const connection = connect(server, part.protocol);
  const all = await (part.needsMemory
    ? exchange(server.context, connection, commands, count)
    : server.limit.exchangeWhenFull(connection, commands, count));
  if (!Array.isArray(all)) return all;
  const elements = readExec(all);
  const error = findError(all);
  if (elements === null) {
    if (error !== undefined) return failWith('rejected', error);
    const guarded = requireDefined(all[head.indexOf(guard)]);
    const atMs = guarded[0] === 0x3a ? Number(guarded.toString('latin1', 1)) : undefined;
    return { status: 'refused', atMs };
  }
  const [borrowed, returned] = [requireDefined(elements[0]), requireDefined(elements.at(-1))];
  if (isError(returned)) {
    // The connection may still be the mirror's.
    connection.abort('lost');
    return failWith('unknown', returned);
  }
  const own = elements.slice(1 + enclosed.extraCount).slice(0, part.count);
  const endMs = Math.max(Date.now(), isError(borrowed) ? 0 : Number(getBulkPayload(borrowed)));
  const mayDifferAtLender = (_: string, i: number): boolean => {
    const [, expiry, payload] = copies[i] ?? [];
    if (Number(expiry) > 0 && Number(expiry) <= endMs) return true;
    return Buffer.isBuffer(payload) && (payload[0] ?? 0) >= FIRST_TYPE_WITH_TTLS;
  };
  // After a copy has failed, the commands have run on other values than the lenders have. For a coordinator of 0.2, the
  // lenders save no keys.
  const unsaved = isError(borrowed)
    ? keys
    : [...(part.unsaved ?? keys), ...keys.filter(mayDifferAtLender)];
  return describeCommit({ ...part, unsaved }, body, { borrowed, own, returned });
}

function describeCommit(
  part: Part,
  body: Buffer,
  { borrowed, own, returned }: { borrowed: Buffer; own: readonly Buffer[]; returned: Buffer },
): Awaited<ReturnType<ShardStore['runHome']>> {
  const [stamp = EMPTY, list = EMPTY] = splitElements(returned);
  const fields = splitBulks(list);
  const backs = new Map<number, Buffer>();
  for (let i = 0; i < fields.length; i += 2) backs.set(Number(fields[i]), fields[i + 1] ?? EMPTY);
  const { replies, executed } = readLogs(body, own, part.protocol);
  const commands = planWriteBack(part, executed, backs);
  const isStamped = getBulkPayload(stamp).length > 0;
  // A script's log lacks its writes to undeclared keys.
  if (isStamped && part.isWholeShard !== true) commands.set(part.slot, listRepeatable(executed));
  return {
    status: 'committed',
    body: Buffer.concat(replies),
    copies: encodeCommand([...commands].flat()),
    backs,
    stamp: isStamped ? String(getBulkPayload(stamp)) : undefined,
    ...(isError(borrowed)
      ? { error: borrowed.toString('latin1') }
      : { atMs: Number(getBulkPayload(borrowed)) }),
  };
}

/** Runs a part that only reads, on the copies if it is the home. Its keys must be locked. */
export async function readPart(
  server: Server,
  part: Part,
  body: Buffer,
  given: Buffer,
): Promise<Response> {
  if (part.count === 0) return { status: 'done', body: EMPTY };
  const connection = connect(server, part.protocol, true);
  const keys = part.borrowed.map(([key]) => key);
  const copies = listCopies(part, given);
  if (copies === null) return { status: 'later' };
  const enclosed = await enclose(server, part, body, keys.length > 0 ? HAS_COPIES : '');
  if ('status' in enclosed) return enclosed;
  if (keys.length === 0 && !part.hasScripts) {
    const replies = await exchange(server.context, connection, [body], part.count);
    return Array.isArray(replies) ? { status: 'done', body: Buffer.concat(replies) } : replies;
  }
  const commands = [
    MULTI,
    encodeCall(scripts.BORROW_TO_READ, part, keys, ['{}', ...copies.flat()]),
    ...enclosed.commands,
    encodeCall(scripts.DROP_COPIES, part, keys),
    EXEC,
  ];
  const count = part.count + 2 * enclosed.extraCount + 4;
  const all = await server.limit.exchangeWhenFull(connection, commands, count);
  if (!Array.isArray(all)) return all;
  const elements = readExec(all);
  const own = elements?.splice(1 + enclosed.extraCount, part.count);
  const error = findError(elements ?? all);
  if (own === undefined || error !== undefined)
    return failWith('rejected', error ?? requireDefined(all.at(-1)));
  return { status: 'done', body: Buffer.concat(own) };
}
