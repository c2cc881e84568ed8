// Clients see one configuration, but a parameter can belong to the proxy, to its Redis servers, or to both. This file
// does the servers' part of CONFIG, and leaves the proxy's part to the admin handler.
//
// The `find…Name` functions return a parameter's canonical name, or `null` unless it is of their kind: clients may
// read it (`Readable`) or set it (`Writable`) on the servers, the proxy and the servers both have it (`Shared`), or a
// cluster can store it (`RedisSetting`).

import {
  checkRedisSettingValue,
  findLockReason,
  findRedisSettingName,
  findServerValue,
  OUTPUT_LIMIT_SETTING,
} from '@undermoon/cluster-meta';
import { COMMAND_ID, SLOT_NONE } from '@undermoon/commands';
import { encodeCommand, type RequestScanner, type RespValue } from '@undermoon/resp';
import { pickFirstReply, type Merge, unlessError } from '../../protocol/split-command.ts';
import { errorReply, isError, REPLY_SLOT_DOWN } from '../../protocol/replies.ts';
import {
  findReadableName,
  findWritableName,
  patternsForServers,
  findSharedName,
  parseServerValues,
} from '../../control/server-parameters.ts';
import { formatSetFailure } from '../../control/config-table.ts';
import { STORE_SETTINGS } from '../../control/redis-settings.ts';
import { startFanOutTimer } from '../../forwarding/timed-call.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { failClient } from '../../request/fail-client.ts';
import { fetchFromAny, isUnavailable } from './available-servers.ts';
import { fetchReplies, getPartConnections, sendParts } from './fan-out-call.ts';
import type { Span } from '../../request/client.ts';
import type { Client } from '../../request/context.ts';
import { parseLimitsReply, READ_LIMITS } from '../../backend/server-limits.ts';
import { findUpstreamValue } from '../../control/upstream-limits.ts';
import { decodeValue } from '../../protocol/decode-value.ts';

type ConfigArgs = readonly (string | Buffer)[];
type Pair = readonly [name: string, value: string];

const IS_SPARE = errorReply(
  'ERR this proxy is a spare: send CONFIG SET to a member of the cluster',
);
/** Patterns are truncated to this length. All parameter names are shorter. */
const PATTERN_BYTES_MAX = 512;
/** Matches text that is neither a glob pattern nor a valid parameter name. */
const NO_PARAMETER = /^(?![a-z][\w-]*$)[^*?[\\]*$/i;

/**
 * Handles CONFIG GET, SET and RESETSTAT where they involve the Redis servers. Returns `false` if the command
 * concerns only the proxy.
 */
export function handleServerConfig(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  id: number,
): boolean {
  if (id === COMMAND_ID.CONFIG_GET) return getFromServer(client, scanner, span);
  if (id === COMMAND_ID.CONFIG_RESETSTAT) return resetStats(client, scanner, span);
  if (id !== COMMAND_ID.CONFIG_SET) return false;
  const { hasBroker, isSpare } = client.context.table;
  // The first case: every parameter is one that the servers or the broker store.
  const args = readServerArgs(scanner, span, (name, value) => {
    const stored = findRedisSettingName(name);
    // `findServerValue` returns the servers' part of a value. Of client-output-buffer-limit, that is the replica class.
    const isReplicaLimit =
      stored === OUTPUT_LIMIT_SETTING && findServerValue(name, value) === value;
    return findWritableName(name) ?? (hasBroker || isReplicaLimit ? stored : null);
  });
  if (args !== null) {
    if (rejectIfInvalid(client, args)) return true;
    // A spare forwards the command to the members.
    if (hasBroker && !isSpare) storeInBroker(client, args);
    else setOnServers(client, encodeConfigSet(args));
    return true;
  }
  if (client.context.table.isSingleServer && setWithUpstream(client, scanner, span)) return true;
  // The proxy has its own slow log and latency monitor, whose thresholds must match those of the servers.
  const shared = readServerArgs(scanner, span, findSharedName);
  const groups = getConfigTargets(client);
  if (shared === null || groups.length === 0) return false;
  if (rejectIfInvalid(client, shared)) return true;
  const forServers = shared.flatMap((name, i) => {
    const value = typeof name === 'string' ? findServerValue(name, String(shared[i + 1])) : null;
    return value === null ? [] : [name, value];
  });
  if (forServers.length === 0) return false;
  replyAfterServers(client, span, fetchFromAll(client, groups, encodeConfigSet(forServers)), false);
  return true;
}

/**
 * Builds the CONFIG GET to send to a server inside a transaction. That reply is not filtered, so the command names
 * only allowlisted parameters.
 * @returns `null` unless the command is a CONFIG GET for server parameters only.
 */
export function buildServerConfigGet(scanner: RequestScanner, span: Span, id: number): Span | null {
  if (id !== COMMAND_ID.CONFIG_GET) return null;
  const names: string[] = [];
  for (let i = 2; i < scanner.argc; i++) {
    const given = getArgText(scanner, span, i);
    const name = findReadableName(given);
    // The proxy has its own part of client-output-buffer-limit, so a server's value would be wrong.
    if (name === OUTPUT_LIMIT_SETTING) return null;
    if (name !== null) names.push(given.toLowerCase() === name ? given : name);
    else if (!NO_PARAMETER.test(given)) return null;
  }
  if (names.length === 0) return null;
  const bytes = encodeCommand(['CONFIG', 'GET', ...names]);
  return { bytes, start: 0, end: bytes.length };
}

/**
 * Returns the arguments of the CONFIG SET to send to the servers: names as strings, and values as buffers.
 * @param resolveName Maps a parameter to its name on the servers, or to `null` if it does not apply.
 * @returns `null` if the arguments are malformed or any parameter does not apply.
 */
function readServerArgs(
  scanner: RequestScanner,
  span: Span,
  resolveName: (name: string, value: string) => string | null,
): ConfigArgs | null {
  const args: (string | Buffer)[] = [];
  if (scanner.argc < 4 || scanner.argc % 2 !== 0) return null;
  for (let i = 2; i < scanner.argc; i += 2) {
    const given = getArgText(scanner, span, i);
    const name = resolveName(given, getArgText(scanner, span, i + 1));
    if (name === null) return null;
    // Server errors quote the name, so keep the client's spelling where the server accepts it.
    args.push(given.toLowerCase() === name ? given : name, getArgBytes(scanner, span, i + 1));
  }
  return args;
}

/**
 * Replies with an error and returns `true` if the cluster has locked one of the parameters, or cannot take its value.
 */
function rejectIfInvalid(client: Client, args: ConfigArgs): boolean {
  const { redisLocked } = client.context.table.config;
  for (const [i, name] of args.entries()) {
    if (typeof name !== 'string') continue;
    const reason =
      findLockReason(redisLocked, name) ?? checkRedisSettingValue(name, String(args[i + 1]));
    if (reason === null) continue;
    client.reply(errorReply(`ERR ${formatSetFailure(name, reason)}`));
    return true;
  }
  return false;
}

function encodeConfigSet(args: ConfigArgs): Buffer {
  return encodeCommand(['CONFIG', 'SET', ...args]);
}

/** Has the admin handler store the settings in the broker, from where they reach the whole cluster. */
function storeInBroker(client: Client, args: ConfigArgs): void {
  // Times the command for the slow log.
  const timed = startFanOutTimer(client, encodeConfigSet(args));
  client.deferReply();
  client.context.admin.execute([STORE_SETTINGS, ...args], (reply) => {
    client.replyDeferred(reply);
    timed?.end();
  });
}

function setOnServers(client: Client, command: Buffer): void {
  const groups = getConfigTargets(client);
  if (groups.length === 0) {
    client.reply(client.context.table.isSpare ? IS_SPARE : REPLY_SLOT_DOWN);
    return;
  }
  const parts = groups.map((_, target) => ({ target, command }));
  const merge: Merge = (sent, replies) => {
    // The command may have changed maxmemory, so recent successful writes no longer prove that there is free
    // memory.
    for (const group of groups) group.acceptedWritesAtMs.clear();
    return unlessError(pickFirstReply)(sent, replies);
  };
  sendParts(client, parts, merge, getPartConnections(client, groups, parts));
}

/**
 * Sets parameters of the proxy after the single upstream server has accepted its part of the command. Returns `false`
 * if there is neither a client limit nor a parameter of the server among them.
 */
function setWithUpstream(client: Client, scanner: RequestScanner, span: Span): boolean {
  const args =
    readServerArgs(scanner, span, (name) => findWritableName(name) ?? findRedisSettingName(name)) ??
    [];
  const pairs = args.flatMap((name, i): Pair[] =>
    typeof name === 'string' ? [[name, String(args[i + 1])]] : [],
  );
  // The parameters that the proxy applies itself. `findWritableName` finds those that only the servers have.
  const own = pairs.filter(([name]) => findWritableName(name) === null);
  // `READ_LIMITS` is the CONFIG GET for the limits at which a server closes a connection, so it has their names.
  const hasLimit = own.some(([name]) => READ_LIMITS.includes(name.toLowerCase()));
  if (!hasLimit && own.length === pairs.length) return false;
  if (rejectIfInvalid(client, args)) return true;
  client.deferReply();
  const onUpdated = (error: Buffer | null): void => {
    if (error === null)
      client.context.admin.handleDeferred(client, encodeConfigSet(own.flat()), []);
    else client.replyDeferred(error);
  };
  void updateUpstream(client, pairs)
    .then(onUpdated)
    .catch((error: unknown) => failClient(client, error));
  return true;
}

/** Sets the values that the upstream server needs for these parameters. Resolves to its error, or `null` on success. */
async function updateUpstream(client: Client, pairs: readonly Pair[]): Promise<Buffer | null> {
  const reply = await refreshLimits(client);
  if (Buffer.isBuffer(reply)) return reply;
  const limits = parseLimitsReply(reply);
  const args = pairs.flatMap(([name, value]) => {
    // `null` if the parameter takes effect without a change on the server.
    const needed = findUpstreamValue(name, value, limits);
    return needed === null ? [] : [name, needed];
  });
  if (args.length === 0) return null;
  const { servers } = client.context;
  const error = (await fetchFromAll(client, servers, encodeConfigSet(args))).find((each) =>
    isError(each),
  );
  // maxmemory may have changed, so forget that the server has recently accepted writes.
  for (const group of servers) group.acceptedWritesAtMs.clear();
  await refreshLimits(client);
  return error ?? null;
}

/** Reads the client limits of the single upstream server. Resolves to an error reply if that is unavailable. */
async function refreshLimits(client: Client): Promise<RespValue | Buffer> {
  const { servers } = client.context;
  const [reply = REPLY_SLOT_DOWN] = await fetchFromAll(client, servers, encodeCommand(READ_LIMITS));
  const value = isUnavailable(reply) ? undefined : decodeValue(reply);
  if (value === undefined) return reply;
  for (const group of servers)
    client.getBackend(group, SLOT_NONE).options.serverLimits?.accept(value);
  return value;
}

/**
 * Replies to CONFIG GET with the values of the proxy and of its first available server. Returns `false`, without a
 * reply, if no pattern concerns the servers or there is no server.
 */
function getFromServer(client: Client, scanner: RequestScanner, span: Span): boolean {
  const patterns: string[] = [];
  for (let i = 2; i < scanner.argc; i++) patterns.push(getArgText(scanner, span, i));
  const serverPatterns = patternsForServers(patterns);
  const groups = getConfigTargets(client);
  if (serverPatterns.length === 0 || groups.length === 0) return false;
  const commands = serverPatterns.map((pattern) => encodeCommand(['CONFIG', 'GET', pattern]));
  // A glob pattern lists whatever is available, so that the proxy's own parameters can be read during an outage.
  const isRequired = serverPatterns.some((pattern) => findReadableName(pattern) !== null);
  replyAfterServers(client, span, fetchFromAny(client, groups, commands), isRequired);
  return true;
}

/**
 * Runs CONFIG RESETSTAT on the servers and on the proxy. Returns `false` to leave the command to the admin handler
 * alone.
 */
function resetStats(client: Client, scanner: RequestScanner, span: Span): boolean {
  const groups = getConfigTargets(client);
  if (scanner.argc !== 2 || groups.length === 0) return false;
  const command = encodeCommand(['CONFIG', 'RESETSTAT']);
  replyAfterServers(client, span, fetchFromAll(client, groups, command), true);
  return true;
}

function fetchFromAll(
  client: Client,
  groups: readonly BackendGroup[],
  command: Buffer,
): Promise<readonly Buffer[]> {
  const parts = groups.map((_, target) => ({ target, command }));
  return fetchReplies(client, parts, getPartConnections(client, groups, parts));
}

/**
 * Passes the command and the replies of the servers to the admin handler.
 * @param isRequired Fails the command if a server is unavailable. One that rejects CONFIG, as managed services do, is
 * skipped.
 */
function replyAfterServers(
  client: Client,
  span: Span,
  fromServers: Promise<readonly Buffer[]>,
  isRequired: boolean,
): void {
  const { admin } = client.context;
  const frame = Buffer.from(span.bytes.subarray(span.start, span.end));
  client.deferReply();
  const onReplies = (replies: readonly Buffer[]): void => {
    const failure = isRequired ? replies.find(isUnavailable) : undefined;
    if (failure === undefined) admin.handleDeferred(client, frame, parseServerValues(replies));
    else client.replyDeferred(failure);
  };
  void fromServers.then(onReplies).catch((error: unknown) => failClient(client, error));
}

/** The session mode for which `getContext` returns the routes of the cluster port. */
const CLUSTER_PORT = {
  port: 'cluster',
  isRedirected: false,
  wantsMigrationNotifications: false,
} as const;

/**
 * Returns the local masters and replicas and, on the standalone port, the other proxies. The cluster port excludes
 * proxies, because with active redirection they would forward the command again.
 */
function getConfigTargets({ context }: Client): readonly BackendGroup[] {
  const cluster = context.getContext({ ...CLUSTER_PORT, isReadonly: false });
  const replica = context.getContext({ ...CLUSTER_PORT, isReadonly: true });
  // The replica port has only replicas behind it.
  if (context.ownPort !== null) return context.groups;
  const isClusterPort =
    context !== context.getContext({ ...CLUSTER_PORT, port: 'standalone', isReadonly: false });
  const { groups } = isClusterPort ? cluster : context;
  const masters = isClusterPort ? groups.slice(0, cluster.table.peerStart) : groups;
  // The groups of the READONLY context are those of the cluster port, followed by the local replicas.
  return [...masters, ...replica.groups.slice(cluster.table.localNodes.length)];
}

function getArgText(scanner: RequestScanner, span: Span, index: number): string {
  return getArgBytes(scanner, span, index).toString('latin1', 0, PATTERN_BYTES_MAX);
}

function getArgBytes(scanner: RequestScanner, { bytes }: Span, index: number): Buffer {
  return bytes.subarray(scanner.argStart[index], scanner.argEnd[index]);
}
