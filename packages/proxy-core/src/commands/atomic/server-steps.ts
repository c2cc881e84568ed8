// What each step of the commit protocol sends to a local server. The replies pass the server's gate, so a step ends
// only once the replicas have it.
import {
  formatTransactionKey,
  TRANSACTION_PREFIX,
  type TransactionInfo,
} from '@undermoon/migration/internal';
import { encodeCommand } from '@undermoon/resp';
import { BOOKKEEPING_DATABASE, toServerDatabase } from '@undermoon/slots/internal';
import { requireDefined } from '@undermoon/runtime';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import {
  type BackendGroup,
  LOCKED_READS_QUEUE,
  LOCKED_WRITES_QUEUE,
} from '../../backend/backend-pool.ts';
import { prepareScripts } from '../../forwarding/prepare-scripts.ts';
import { HAS_COPIES } from '../../lua/script-guard.ts';
import { DEFAULT_BINDING, getBinding } from '../../protocol/binding.ts';
import * as scripts from '../../protocol/commit-scripts.ts';
import { getBulkPayload, isError, splitElements } from '../../protocol/replies.ts';
import type { ProxyContext } from '../../request/context.ts';
import {
  EXEC,
  exchange,
  exchangeWhenFull,
  findError,
  MULTI,
  readExec,
  splitReplies,
} from './exchange.ts';
import { DONE, EMPTY, failWith, type Part, type Response, splitBulks } from './messages.ts';

const PING = encodeCommand(['PING']);
const SELECT_RECORDS = encodeCommand(['SELECT', BOOKKEEPING_DATABASE]);
const SELECT_0 = encodeCommand(['SELECT', 0]);
/** Errors with which a server rejects every command for a while. */
const TRANSIENT = /^-(?:BUSY|LOADING|MASTERDOWN|READONLY|MISCONF|NOREPLICAS|OOM) /;

/** A local master. `context` is that of the standalone port. */
export interface Server {
  readonly context: ProxyContext;
  readonly group: BackendGroup;
}

type Name = Pick<TransactionInfo, 'id' | 'slot'>;

function connect({ group }: Server, protocol: 2 | 3 = 2, isRead = false): BackendConnection {
  return group.connection(
    protocol,
    0,
    DEFAULT_BINDING,
    isRead ? LOCKED_READS_QUEUE : LOCKED_WRITES_QUEUE,
  );
}

function encodeCall(
  script: Buffer,
  name: Name,
  keys: readonly string[] = [],
  args: readonly (string | number | Buffer)[] = [],
): Buffer {
  const named = keys.map((key) => Buffer.from(key, 'latin1'));
  return encodeCommand([
    'EVAL',
    script,
    1 + keys.length,
    formatTransactionKey(name),
    ...named,
    ...args,
  ]);
}

function encodeInfo(info: TransactionInfo): string {
  const { id, slot, shards, home, keys, slots, database, protocol, hasScripts, user } = info;
  return JSON.stringify({
    id,
    slot,
    shards,
    home,
    keys,
    slots,
    database,
    protocol,
    hasScripts,
    user,
  });
}

/** Sends one script. An error reply becomes `rejected`. */
async function call(server: Server, command: Buffer, isRead = false): Promise<Buffer | Response> {
  const replies = await exchange(server.context, connect(server, 2, isRead), [command]);
  if (!Array.isArray(replies)) return replies;
  return isError(requireDefined(replies[0]))
    ? failWith('rejected', requireDefined(replies[0]))
    : requireDefined(replies[0]);
}

/** Returns a connection of the user that runs a part's scripts, and the commands with their scripts confined for it. */
export function confineScripts(
  { context, group }: Server,
  { database, protocol, user }: Pick<TransactionInfo, 'database' | 'protocol' | 'user'>,
  commands: Buffer,
  hasCopies = false,
): { connection: BackendConnection; commands: Buffer } {
  const binding = user === null ? getBinding(database) : context.mirrors.getBinding(database, user);
  const connection = group.connection(protocol, 0, binding);
  const client = context.createInternalClient(database);
  client.session.boundUser = user;
  const suffix = hasCopies ? HAS_COPIES : '';
  return { connection, commands: prepareScripts(client, group, connection, commands, suffix) };
}

/** A client's commands inside one of the protocol's transactions, with `extraCount` others on each side. */
interface Enclosed {
  readonly commands: readonly Buffer[];
  readonly extraCount: number;
}

/** A restricted user's scripts run as its mirror, which may not touch the record. So AUTH is queued around them. */
async function enclose(
  server: Server,
  info: TransactionInfo,
  body: Buffer,
  hasCopies: boolean,
): Promise<Enclosed | Response> {
  if (!info.hasScripts) return { commands: [body], extraCount: 0 };
  const { connection, commands } = confineScripts(server, info, body, hasCopies);
  const { mirror } = connection.binding;
  if (mirror === null) return { commands: [commands], extraCount: 0 };
  // The mirror exists on the server for as long as a connection is logged in as it.
  const isOpen =
    connection.state === 'ready' || (await exchange(server.context, connection, [PING]));
  if (isOpen !== true && !Array.isArray(isOpen))
    return { ...isOpen, status: isOpen.status === 'rejected' ? 'rejected' : 'later' };
  const [own] = connection.options.logins();
  const logOut = encodeCommand(['AUTH', own?.username ?? 'default', own?.password ?? '']);
  return {
    commands: [encodeCommand(['AUTH', mirror.name, mirror.password]), commands, logOut],
    extraCount: 1,
  };
}

/** Reads the copies of the lent keys, which must be locked. */
export async function lendKeys(server: Server, part: Part): Promise<Response> {
  if (part.lent.length === 0) return DONE;
  const [keys, modes] = [part.lent.map(([key]) => key), part.lent.map(([, mode]) => mode)];
  const reply = await call(
    server,
    encodeCall(scripts.LEND, part, keys, [part.lentBytesMax, ...modes]),
    true,
  );
  if (!Buffer.isBuffer(reply))
    return reply.status === 'unknown' ? { ...reply, status: 'later' } : reply;
  if (reply[0] === 0x3a) return { status: 'large', size: Number(reply.toString('latin1', 1)) };
  return { status: 'done', copies: reply };
}

/** Stores a part. Returns `prepared`, `refused`, or a failure. */
export async function storePart(
  server: Server,
  info: TransactionInfo,
  body: Buffer,
  needsMemory: boolean,
): Promise<Response> {
  const args = [encodeInfo(info), body, Number(!needsMemory)];
  const reply = await call(server, encodeCall(scripts.PREPARE, info, [], args));
  if (!Buffer.isBuffer(reply)) return reply;
  return { status: reply[1] === 0x31 ? 'prepared' : 'refused' };
}

/**
 * Returns the record's state, with a home's commands for `asker` as the body.
 * @param refuses Replaces a record that is not committed with a refusal.
 */
export async function settleRecord(
  server: Server,
  name: Name,
  refuses: boolean,
  asker = -1,
): Promise<Response> {
  const reply = await call(
    server,
    encodeCall(scripts.SETTLE, name, [], [Number(refuses), `back:${asker}`]),
  );
  if (!Buffer.isBuffer(reply)) return { ...reply, status: 'unknown' };
  const [state, body] = splitBulks(reply);
  const status = (['prepared', 'committed', 'aborted'] as const).find(
    (each) => each === String(state),
  );
  return { status: status ?? 'refused', body };
}

export async function deleteRecord(server: Server, name: Name): Promise<boolean> {
  return Buffer.isBuffer(await call(server, encodeCall(scripts.DELETE_RECORD, name)));
}

/**
 * Runs a prepared part and then `back`, at most once. Returns `committed`, without a body if it had run before, or
 * `refused` if the record is gone. Anything else calls for another attempt.
 */
export async function runPart(
  server: Server,
  info: TransactionInfo,
  body: Buffer,
  back: Buffer,
): Promise<Response> {
  const own = splitReplies(body);
  const backCount = splitReplies(back).length;
  const enclosed = await enclose(server, info, body, false);
  if ('status' in enclosed) return enclosed;
  const record = formatTransactionKey(info);
  const head = [
    SELECT_RECORDS,
    encodeCommand(['WATCH', record]),
    encodeCall(scripts.GUARD_PART, info),
    MULTI,
    encodeCommand(['HDEL', record, 'part']),
    encodeCommand(['SELECT', toServerDatabase(info.database)]),
  ];
  const count = head.length + own.length + 2 * enclosed.extraCount + backCount + 2;
  const commands = [...head, ...enclosed.commands, back, EXEC, SELECT_0];
  const connection = connect(server, info.protocol);
  const all = await exchangeWhenFull(server, connection, commands, count, -2);
  if (!Array.isArray(all)) return all;
  const first = 2 + enclosed.extraCount;
  const elements = readExec(all, -2)?.slice(first, first + own.length);
  if (elements !== undefined) return { status: 'committed', body: Buffer.concat(elements) };
  const state = String(getBulkPayload(requireDefined(all[2])));
  if (state === 'committed' || state === 'missing')
    return { status: state === 'missing' ? 'refused' : state };
  const queued = all.slice(head.length + enclosed.extraCount).slice(0, own.length);
  const error = findError(all);
  if (error === undefined || TRANSIENT.test(String(error)) || findError(queued) === undefined)
    return { status: 'later', error: error?.toString('latin1') };
  // The server lacks a command, or denies it. The others are committed, so it fails alone, like an error at run time.
  const rest = await runPart(
    server,
    info,
    Buffer.concat(own.filter((_, i) => !isError(requireDefined(queued[i])))),
    back,
  );
  if (rest.body === undefined) return rest;
  const replies = splitReplies(rest.body);
  return {
    ...rest,
    body: Buffer.concat(
      queued.map((each) => (isError(each) ? each : requireDefined(replies.shift()))),
    ),
  };
}

/** Runs a home's commands on the copies, and commits. Returns `committed`, `refused`, or a failure. */
export async function runHome(
  server: Server,
  part: Part,
  body: Buffer,
  copies: Buffer,
): Promise<Response> {
  const enclosed = await enclose(server, part, body, true);
  if ('status' in enclosed) return enclosed;
  const keys = part.borrowed.map(([key]) => key);
  const values = splitBulks(copies);
  const origins = part.borrowed.flatMap(([, mode, shard], i) => [
    mode,
    shard,
    values[3 * i + 1] ?? 0,
  ]);
  const head = [
    SELECT_RECORDS,
    encodeCommand(['WATCH', formatTransactionKey(part)]),
    encodeCall(scripts.GUARD_HOME, part, [], values),
    SELECT_0,
    MULTI,
    encodeCall(scripts.BORROW, part, keys, values),
  ];
  const tail = [
    encodeCall(scripts.RETURN_COPIES, part, keys, [encodeInfo(part), ...origins]),
    EXEC,
  ];
  const count = head.length + part.count + 2 * enclosed.extraCount + tail.length;
  const commands = [...head, ...enclosed.commands, ...tail];
  const { context, group } = server;
  const connection = connect(server, part.protocol);
  const all = await (part.needsMemory
    ? exchange(context, connection, commands, count)
    : exchangeWhenFull({ context, group }, connection, commands, count));
  if (!Array.isArray(all)) return all;
  const elements = readExec(all);
  const error = findError(all);
  if (elements === null)
    return error === undefined ? { status: 'refused' } : failWith('rejected', error);
  const backs = requireDefined(elements.at(-1));
  if (isError(backs)) {
    // The connection may still be the mirror's.
    connection.abort('lost');
    return failWith('unknown', backs);
  }
  const own = elements.slice(1 + enclosed.extraCount).slice(0, part.count);
  return { status: 'committed', body: Buffer.concat(own), copies: backs };
}

/** Runs a part that only reads, on the copies if it is the home. Its keys must be locked. */
export async function readPart(
  server: Server,
  part: Part,
  body: Buffer,
  copies: Buffer,
): Promise<Response> {
  if (part.count === 0) return { status: 'done', body: EMPTY };
  const { context, group } = server;
  const connection = connect(server, part.protocol, true);
  const keys = part.borrowed.map(([key]) => key);
  const hasCopies = keys.length > 0;
  const enclosed = await enclose(server, part, body, hasCopies);
  if ('status' in enclosed) return enclosed;
  if (!hasCopies && !part.hasScripts) {
    const replies = await exchange(context, connection, [body], part.count);
    return Array.isArray(replies) ? { status: 'done', body: Buffer.concat(replies) } : replies;
  }
  const borrow = encodeCall(scripts.BORROW_TO_READ, part, keys, splitBulks(copies));
  const commands = [
    MULTI,
    borrow,
    ...enclosed.commands,
    encodeCall(scripts.DROP_COPIES, part, keys),
    EXEC,
  ];
  const count = part.count + 2 * enclosed.extraCount + 4;
  const all = await exchangeWhenFull({ context, group }, connection, commands, count);
  if (!Array.isArray(all)) return all;
  const elements = readExec(all);
  const error = elements === null ? findError(all) : findError(elements.slice(0, 1));
  if (elements === null || error !== undefined)
    return failWith('rejected', error ?? requireDefined(all.at(-1)));
  return {
    status: 'done',
    body: Buffer.concat(elements.slice(1 + enclosed.extraCount).slice(0, part.count)),
  };
}

/** What a master has stored. `part` is `null` for a transaction that it has committed. */
export interface StoredRecords {
  readonly dumpVersion: number;
  readonly records: readonly { readonly info: TransactionInfo; readonly part: Buffer | null }[];
}

/** Reads a new master's records. Returns `null` if it cannot answer now. */
export async function readRecords({
  context,
  group,
}: Server): Promise<StoredRecords | 'unsupported' | null> {
  // The reply to FUNCTION DUMP ends in the version of all payloads. It is an error before Redis 7.
  const commands = [
    encodeCommand(['FUNCTION', 'DUMP']),
    encodeCommand(['EVAL', scripts.LIST_RECORDS, 0, TRANSACTION_PREFIX]),
  ];
  const replies = await exchange(
    context,
    context.dedicated.control(group.address),
    commands,
    2,
    true,
  );
  if (!Array.isArray(replies)) return null;
  const error = findError(replies);
  if (error !== undefined) return TRANSIENT.test(String(error)) ? null : 'unsupported';
  const dump = getBulkPayload(requireDefined(replies[0]));
  if (dump.length < 10) return 'unsupported';
  const records = splitElements(requireDefined(replies[1])).map((record) => {
    const [info = EMPTY, part = EMPTY] = splitElements(record);
    return {
      // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- only proxies can write a record
      info: JSON.parse(String(getBulkPayload(info))) as TransactionInfo,
      part: part[1] === 0x2d ? null : getBulkPayload(part),
    };
  });
  return { dumpVersion: dump.readUInt16LE(dump.length - 10), records };
}
