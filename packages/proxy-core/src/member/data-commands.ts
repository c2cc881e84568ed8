// The UMCTL subcommands that inspect or erase Redis servers. A broker sends them before it registers or places a
// server, so the proxy may not know that server yet.
import type { Buffer } from 'node:buffer';
import {
  describeExistingData,
  encodeExistingData,
  type ExistingData,
  type NodeAddress,
  parseNodeAddress,
} from '@undermoon/cluster-meta';
import { getReplyItems, getReplyText, parseInfo } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import { decodeArg, writeError } from '../control/command-args.ts';
import type { ControlCall } from '../control/control-state.ts';
import { findInfoField } from '../protocol/info-field.ts';
import { isRejected } from '../sockets/is-rejected.ts';
import type { ControlState } from './member-state.ts';
import { readInventory } from './replication/owner-mark.ts';
import { toExistingData } from './replication/ownership.ts';
import { readLoginOwner } from './replication/replica-login.ts';
import { readServerRun } from './replication/server-queries.ts';
import { emptyServer } from './replication/server-reset.ts';

/** A broker waits for a second, and one silent server must not hide the results of the others. */
const CHECK_TIMEOUT_MS = 400;
const ERASE_TIMEOUT_MS = 4000;

/**
 * Handles UMCTL CHECKACKS: says why one of the given servers supports only `async` durability, or returns an empty
 * string.
 */
export function handleCheckAcks(state: ControlState, call: ControlCall): Promise<Buffer> | void {
  return checkServers(state, call, findAckObstacle, ([reason = '']) => reason);
}

/**
 * Receipts and leases both rely on a replica having the whole stream of its master, which a replication ID ensures.
 * Resolves to `undefined` if the server has one, or cannot be asked.
 */
async function findAckObstacle(
  server: NodeAddress,
  client: RedisControlClient,
): Promise<string | undefined> {
  const reply = await client.request(['INFO', 'replication']);
  if (!reply.ok || findInfoField(getReplyText(reply.value) ?? '', 'master_replid'))
    return undefined;
  return `server ${server} does not replicate as Redis does: it has no replication ID`;
}

/**
 * Handles UMCTL CHECKCONFIG: says why one of the given servers rejects the value of a parameter, or returns an empty
 * string. CONFIG SET has no dry run, but it parses all pairs in order before it applies any. So with an invalid last
 * pair, it changes nothing, and its error names the first pair that is invalid.
 */
export function handleCheckConfig(state: ControlState, call: ControlCall): Promise<Buffer> | void {
  const [name = '', value = ''] = call.args.slice(2, 4).map(String);
  const check = async (server: NodeAddress, client: RedisControlClient) => {
    const reply = await client.request(['CONFIG', 'SET', name, value, 'tcp-keepalive', 'invalid']);
    // A server without CONFIG quotes the arguments too.
    if (reply.ok || /(?:argument|SET -) '(.*?)'/.exec(reply.message)?.[1] !== name)
      return undefined;
    return `Redis server ${server} rejects ${name} "${value}": ${reply.message}`;
  };
  return checkServers(state, call, check, ([reason = '']) => reason, 4);
}

/** Handles UMCTL INDEXES: returns the names of the search indexes on the given servers, separated by commas. */
export function handleIndexes(state: ControlState, call: ControlCall): Promise<Buffer> | void {
  return checkServers(state, call, listIndexes, (lists) => [...new Set(lists.flat())].join(', '));
}

async function listIndexes(_server: NodeAddress, client: RedisControlClient): Promise<string[]> {
  const reply = await client.request(['FT._LIST']);
  return reply.ok ? getReplyItems(reply.value).flatMap((item) => getReplyText(item) ?? []) : [];
}

/**
 * Handles UMCTL RUNIDS: returns the run IDs of the given servers, separated by commas. One that is unknown is empty.
 */
export function handleRunIds(state: ControlState, call: ControlCall): Promise<Buffer> | void {
  return checkServers(state, call, readRunId, (runIds) => runIds.join());
}

async function readRunId(_server: NodeAddress, client: RedisControlClient): Promise<string> {
  const run = await readServerRun(client);
  return run === 'busy' ? '' : (run?.id ?? '');
}

/** Handles UMCTL CHECKDATA: lists those of the given servers that may have data to keep. */
export function handleCheckData(state: ControlState, call: ControlCall): Promise<Buffer> | void {
  const check = async (server: NodeAddress, client: RedisControlClient) => {
    const data = await inspect(state, server, client);
    const { reportedServers } = state.replication;
    const ownership = state.replication.getOwnership(server);
    // If the server could not be read just now, fall back on what its last periodic check found.
    const found = data?.kind === 'unknown' ? (ownership?.existingData ?? data) : data;
    // `unreleased` data is from a cluster that the server was not seen to leave. Remember that the broker was told of
    // it, unless this proxy already refuses the server. If the broker places it anyway, `Ownership` may erase it.
    if (found?.kind === 'unreleased' && !ownership?.isRefused) reportedServers.add(server);
    else reportedServers.delete(server);
    return found;
  };
  return checkServers(state, call, check, encodeExistingData);
}

/**
 * Runs `check` on a new connection to each server that a command names, and replies with the findings. A check that
 * resolves to `undefined` has found nothing.
 */
function checkServers<Finding>(
  state: ControlState,
  { args, writer }: ControlCall,
  check: (server: NodeAddress, client: RedisControlClient) => Promise<Finding | undefined>,
  encode: (findings: readonly Finding[]) => string,
  firstServerIndex = 2,
): Promise<Buffer> | void {
  const servers = args.slice(firstServerIndex).map((arg) => parseNodeAddress(arg.toString()));
  if (servers.length > state.localNodesMax || !servers.every((server) => server !== null))
    return writeError(writer, `ERR expected at most ${state.localNodesMax} addresses`);
  const checks = servers.map(async (server) => {
    const client = await connect(state, server, CHECK_TIMEOUT_MS);
    return check(server, client).finally(() => client.destroy());
  });
  return Promise.all(checks).then((found) =>
    writer.bulk(encode(found.filter((each) => each !== undefined))).take(),
  );
}

/** Handles UMCTL ERASE: deletes the data that CHECKDATA reports. It never touches a server that works in a shard. */
export function handleErase(
  state: ControlState,
  { args, writer }: ControlCall,
): Promise<Buffer> | void {
  const server = parseNodeAddress(decodeArg(args, 2) ?? '');
  if (server === null) return writeError(writer, 'ERR expected the address of a Redis server');
  return connect(state, server, ERASE_TIMEOUT_MS).then(async (client) => {
    const problem = await erase(state, server, client);
    client.destroy();
    state.replication.check(server);
    if (problem === null) writer.simple('OK');
    else writeError(writer, `ERR ${problem}`);
    return writer.take();
  });
}

/** Resolves to the reason why the server was not erased, or to `null` if it has no data to keep any more. */
async function erase(
  state: ControlState,
  server: NodeAddress,
  client: RedisControlClient,
): Promise<string | null> {
  const data = await inspect(state, server, client);
  if (data === undefined) return null;
  // Only the data of another application (`foreign`) or an earlier cluster (`unreleased`) may go. The other kinds mean
  // that the server cannot be read, or works in a shard under another address or proxy.
  if (data.kind !== 'foreign' && data.kind !== 'unreleased') return describeExistingData(data);
  if (data.isConfiguredReplica)
    return 'it is a replica, and its configuration file may say so with "replicaof"';
  const info = await client.request(['INFO', 'replication']);
  if (!info.ok) return `cannot check whether it has replicas: ${info.message}`;
  if (/^connected_slaves:[1-9]/m.test(getReplyText(info.value) ?? ''))
    return 'that would also empty its replicas, unless you run REPLICAOF NO ONE on them';
  state.options.logger.warn(
    { node: server, keys: data.keyCount },
    'erasing a Redis server, as requested by UMCTL ERASE',
  );
  // Only a master can be flushed. Kvrocks knows only this name of the command.
  await client.request(['SLAVEOF', 'NO', 'ONE']);
  const problem = await emptyServer(client);
  // The next start would load the old snapshot.
  if (problem === null) await client.request(['SAVE']);
  return problem;
}

/** Resolves to the data that keeps a server from being used, or to `undefined` if there is none. */
async function inspect(
  { replication, options }: ControlState,
  server: NodeAddress,
  client: RedisControlClient,
): Promise<ExistingData | undefined> {
  const ownership = replication.getOwnership(server);
  // Only a server in this proxy's metadata has an `Ownership`, which also knows the server's past.
  if (ownership) return ownership.inspect(client);
  const inventory = await readInventory(client, { server, proxy: options.announceAddress });
  const data = toExistingData(server, inventory);
  const isNew = typeof inventory !== 'string' && inventory.mark === null && !inventory.alias;
  const isReplica = isNew && (await isConfiguredReplica(client));
  if (isReplica === 'unknown') return data ?? toExistingData(server, isReplica);
  if (!isReplica) return data;
  return {
    keyCount: 0,
    libraryCount: 0,
    ...data,
    server,
    kind: 'foreign',
    isConfiguredReplica: true,
  };
}

/**
 * Checks whether a configuration file may have made a server a replica. After a restart, such a server would sync before
 * any proxy has checked its master's data.
 */
async function isConfiguredReplica(client: RedisControlClient): Promise<boolean | 'unknown'> {
  const reply = await client.request(['INFO']);
  if (!reply.ok && !isRejected(reply)) return 'unknown';
  const info = parseInfo((reply.ok && getReplyText(reply.value)) || '');
  // Port 0 is the placeholder with which a replica resumes from its snapshot.
  if (Number(info.get('master_port') ?? 0) === 0 || !info.get('config_file')) return false;
  const owner = await readLoginOwner(client);
  return owner === 'unknown' ? owner : owner !== 'proxy';
}

/** Returns a client even if it cannot connect. Its requests then fail, so callers need no separate check. */
async function connect(
  { options: { servers, clock } }: ControlState,
  address: NodeAddress,
  timeoutMs: number,
): Promise<RedisControlClient> {
  const client = servers.createClient({
    address,
    clock,
    connectTimeoutMs: timeoutMs,
    commandTimeoutMs: timeoutMs,
  });
  await client.connect();
  return client;
}
