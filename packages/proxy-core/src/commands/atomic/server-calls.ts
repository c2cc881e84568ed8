// How the steps of the commit protocol reach a local master. Their replies pass the server's gate, so a step ends only
// once the replicas have it.
import { formatTransactionKey, type TransactionInfo } from '@undermoon/migration/internal';
import { encodeCommand } from '@undermoon/resp';
import { requireDefined } from '@undermoon/runtime';
import { BOOKKEEPING_DATABASE } from '@undermoon/slots/internal';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import {
  type BackendGroup,
  LOCKED_READS_QUEUE,
  LOCKED_WRITES_QUEUE,
} from '../../backend/backend-pool.ts';
import { prepareScripts } from '../../forwarding/prepare-scripts.ts';
import { DEFAULT_BINDING, getBinding } from '../../protocol/binding.ts';
import { isError } from '../../protocol/replies.ts';
import type { ProxyContext } from '../../request/context.ts';
import { exchange } from './exchange.ts';
import { failWith, type Response } from './messages.ts';
import type { RecordName } from './ports.ts';

const NON_ASCII = /[\u0080-\u00ff]/;
const PING = encodeCommand(['PING']);
export const SELECT_RECORDS: Buffer = encodeCommand(['SELECT', BOOKKEEPING_DATABASE]);
export const SELECT_0: Buffer = encodeCommand(['SELECT', 0]);
/** Errors with which a server rejects every command for a while. */
export const TRANSIENT: RegExp = /^-(?:BUSY|LOADING|MASTERDOWN|READONLY|MISCONF|NOREPLICAS|OOM) /;

/** A local master. `context` is that of the standalone port. */
export interface Server {
  readonly context: ProxyContext;
  readonly group: BackendGroup;
}

/** Returns a connection of the locks' holders, which no lock delays. */
export function connect({ group }: Server, protocol: 2 | 3 = 2, isRead = false): BackendConnection {
  const queue = isRead ? LOCKED_READS_QUEUE : LOCKED_WRITES_QUEUE;
  return group.connection(protocol, 0, DEFAULT_BINDING, queue);
}

/** Returns a Latin-1 key in a form that `encodeCommand` leaves unchanged. */
export function toArgument(key: string): string | Buffer {
  return NON_ASCII.test(key) ? Buffer.from(key, 'latin1') : key;
}

export function encodeScript(
  script: Buffer,
  keys: readonly string[],
  args: readonly (string | number | Buffer)[] = [],
): Buffer {
  return encodeCommand(['EVAL', script, keys.length, ...keys.map(toArgument), ...args]);
}

/** Like `encodeScript`, with a record as the first key. */
export function encodeCall(
  script: Buffer,
  name: RecordName,
  keys: readonly string[] = [],
  args: readonly (string | number | Buffer)[] = [],
): Buffer {
  return encodeScript(script, [formatTransactionKey(name), ...keys], args);
}

export function encodeInfo(info: TransactionInfo): string {
  return JSON.stringify({
    id: info.id,
    slot: info.slot,
    shards: info.shards,
    home: info.home,
    keys: info.keys,
    slots: info.slots,
    database: info.database,
    protocol: info.protocol,
    hasScripts: info.hasScripts,
    user: info.user,
    isWholeShard: info.isWholeShard,
    readsKeys: info.readsKeys,
    isConditional: info.isConditional,
  });
}

/** Sends one script. An error reply becomes `rejected`. */
export async function call(
  server: Server,
  command: Buffer,
  isRead = false,
): Promise<Buffer | Response> {
  const replies = await exchange(server.context, connect(server, 2, isRead), [command]);
  if (!Array.isArray(replies)) return replies;
  const reply = requireDefined(replies[0]);
  return isError(reply) ? failWith('rejected', reply) : reply;
}

/**
 * Returns a connection of the user that runs a part's scripts, and the commands with their scripts confined for it.
 * @param suffix Tells the guard about copies. See `lua/script-guard.ts`.
 */
export function confineScripts(
  { context, group }: Server,
  { database, protocol, user }: Pick<TransactionInfo, 'database' | 'protocol' | 'user'>,
  commands: Buffer,
  suffix = '',
): { connection: BackendConnection; commands: Buffer } {
  const binding = user === null ? getBinding(database) : context.mirrors.getBinding(database, user);
  const connection = group.connection(protocol, 0, binding);
  const client = context.createInternalClient(database);
  client.session.boundUser = user;
  return { connection, commands: prepareScripts(client, group, connection, commands, suffix) };
}

/** A client's commands inside one of the protocol's transactions, with `extraCount` others on each side. */
export interface Enclosed {
  readonly commands: readonly Buffer[];
  readonly extraCount: number;
}

/** A restricted user's scripts run as its mirror, which may not touch the record. So AUTH is queued around them. */
export async function enclose(
  server: Server,
  info: TransactionInfo,
  body: Buffer,
  suffix = '',
): Promise<Enclosed | Response> {
  if (!info.hasScripts) return { commands: [body], extraCount: 0 };
  const { connection, commands } = confineScripts(server, info, body, suffix);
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
