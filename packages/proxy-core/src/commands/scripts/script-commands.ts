// SCRIPT and FUNCTION, which have to act on several servers as if they were one. The proxy caches script sources, so
// that it can load a script into any server that lacks it. Functions are changed on all servers of the port.

import type { NodeAddress } from '@undermoon/cluster-meta';
import { SLOT_NONE } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import {
  type FanOutPart,
  pickFirstReply,
  type Merge,
  unlessError,
} from '../../protocol/split-command.ts';
import {
  errorReply,
  isError,
  REPLY_OK,
  REPLY_SLOT_DOWN,
  splitElements,
} from '../../protocol/replies.ts';
import { getAllPeers } from '../../routing/routing-table.ts';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { fetchFromAny, fetchFromAvailable } from '../fan-out/available-servers.ts';
import { replyAsync } from '../../request/reply-async.ts';
import { fetchReplies, sendParts } from '../fan-out/fan-out-call.ts';
import { sendTextCommand } from '../../backend/reply-text.ts';
import { startFanOutTimer } from '../../forwarding/timed-call.ts';
import { queryLoops } from '../../request/query-loops.ts';
import type { Client, ProxyContext } from '../../request/context.ts';
import { broadcastScriptFlush, broadcastScriptLoaded } from './script-broadcast.ts';
import { ensureScriptLoaded, hashScript } from '../../forwarding/script-loading.ts';
import { needsSources } from './script-calls.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';

const DOLLAR = 0x24;
const PLUS = 0x2b;
/** Matches the FUNCTION STATS reply of a server that is running a function, in RESP2 or RESP3. */
const IS_RUNNING = /\r\nrunning_script\r\n(?![*$]-1|_)/;
const STATS_HEAD_BYTES = 64;
/** The error for SCRIPT KILL or FUNCTION KILL when nothing is running. */
const NOT_BUSY = '-NOTBUSY ';
/** The replies to SCRIPT KILL or FUNCTION KILL of a server that is running a script or a function. */
const WAS_RUNNING = /^(?:\+|-UNKILLABLE |-BUSY )/;
/** The reply to FUNCTION KILL of a server that is running a script. */
const NEEDS_SCRIPT_KILL = /^-BUSY .* SCRIPT KILL /;
const INVALID = errorReply('ERR expected UMCTL SCRIPT GET <digest>, PUT <script> or FLUSH');
const YES = ':1\r\n';
const NO = ':0\r\n';

/** Merges replies that should be identical. An error from any server takes precedence. */
const MERGE_IDENTICAL: Merge = unlessError(pickFirstReply);

/** Handles SCRIPT, FUNCTION and MODULE. `name` is the lowercase command name. */
export function scriptsCommand(client: Client, name: string, args: readonly Buffer[]): void {
  if (name === 'script') scriptCommand(client, args);
  else if (name === 'function') functionCommand(client, args);
  else sendToAny(client, args, client.context.servers);
}

function scriptCommand(client: Client, args: readonly Buffer[]): void {
  const { servers, table } = client.context;
  switch (String(args[1]).toLowerCase()) {
    case 'load':
      // A proxy without servers only caches the script. Other proxies fetch it on demand.
      if (servers.length === 0 && table.clusterName !== null) {
        const body = args[2] ?? Buffer.alloc(0);
        announceScript(client, body, true);
        client.reply(encodeClientReply(client, (writer) => writer.bulk(hashScript(body))));
        return;
      }
      // The other servers get the script with its first call.
      sendToAvailable(client, args, (replies, isComplete) => {
        const reply = MERGE_IDENTICAL([], replies);
        if (reply[0] === DOLLAR) announceScript(client, args[2] ?? Buffer.alloc(0), isComplete);
        return reply;
      });
      break;
    case 'exists':
      loadEverywhere(client, args.slice(2));
      if (servers.length === 0 && table.clusterName !== null) {
        client.reply(mergeExists(client, args.slice(2), [], false));
        return;
      }
      sendToAvailable(
        client,
        args,
        (replies, isComplete) =>
          replies.find((reply) => isError(reply)) ??
          mergeExists(client, args.slice(2), replies, isComplete),
      );
      break;
    case 'show':
      loadEverywhere(client, args.slice(2));
      // EVAL caches a script only on the server that ran it.
      sendToAll(
        client,
        args,
        (parts, replies) =>
          replies.find((reply) => reply[0] === DOLLAR) ?? MERGE_IDENTICAL(parts, replies),
      );
      break;
    case 'flush':
      if (servers.length === 0) client.reply(REPLY_SLOT_DOWN);
      else flushScripts(client, args, getAllPeers(client.context.owners));
      break;
    default:
      kill(client, args);
  }
}

function functionCommand(client: Client, args: readonly Buffer[]): void {
  const name = String(args[1]).toLowerCase();
  if (name === 'kill') kill(client, args);
  else if (name === 'stats') stats(client, args);
  else if (name === 'list' || name === 'dump')
    sendToAny(client, args, listFunctionServers(client.context));
  else if (client.context.servers.length === 0) client.reply(REPLY_SLOT_DOWN);
  else replyAsync(client, changeFunctions(client, args));
}

/** Changes the functions on all servers, and replies only after every event loop has invalidated its function cache. */
async function changeFunctions(client: Client, args: readonly Buffer[]): Promise<Buffer> {
  const parts = createParts(client, args);
  const replies = await fetchReplies(client, parts);
  await new Promise((resolve) => {
    client.context.loops.query({ kind: 'functions-changed' }, resolve);
  });
  return MERGE_IDENTICAL(parts, replies);
}

/** Caches a script on every event loop. `isOnAll` means that all servers have loaded it. */
function announceScript({ context }: Client, body: Buffer, isOnAll: boolean): void {
  broadcastScriptLoaded(context, hashScript(body), body, isOnAll);
}

/**
 * Runs SCRIPT FLUSH on the local servers and on `peers`; otherwise EVALSHA could reload a script from a peer's
 * cache. Unreachable peers are ignored.
 */
function flushScripts(
  client: Client,
  args: readonly Buffer[],
  peers: readonly NodeAddress[],
): void {
  const { servers, owners, isStandalone, dedicated } = client.context;
  // On the standalone port, the entries from `peerStart` on are other proxies.
  const locals = isStandalone ? servers.slice(0, owners.peerStart) : servers;
  if (locals.length === 0) broadcastScriptFlush(client.context);
  const command = encodeCommand(args);
  const peerCommand = encodeCommand(['UMCTL', ...args]);
  const parts = [
    ...locals.map((_, target) => ({ target, command })),
    // Peers need no target index, because their connections are given below.
    ...peers.map(() => ({ target: -1, command: peerCommand })),
  ];
  const connections = [
    ...locals.map((group) => client.getBackend(group, SLOT_NONE)),
    ...peers.map((peer) => dedicated.control(peer)),
  ];
  const merge: Merge = (all, replies) => {
    if (locals.length === 0) return REPLY_OK;
    const reply = MERGE_IDENTICAL(all, replies.slice(0, locals.length));
    if (reply[0] === PLUS) broadcastScriptFlush(client.context);
    return reply;
  };
  sendParts(client, parts, merge, connections);
}

/**
 * Handles UMCTL SCRIPT. `GET <digest>` replies with the script source or null. `PUT <script>` caches a script
 * without loading it into a server, and replies with its digest. `FLUSH` is SCRIPT FLUSH for this proxy only.
 */
export function handlePeerScript(client: Client, args: readonly Buffer[]): void {
  const [, , name, ...rest] = args;
  const subcommand = String(name).toUpperCase();
  if (subcommand === 'GET' && rest.length === 1) {
    const digest = String(rest[0]).toLowerCase();
    queryLoops(client, { kind: 'script-body', digest }, (body) =>
      encodeClientReply(client, (writer) => (body === null ? writer.null() : writer.bulk(body))),
    );
  } else if (subcommand === 'PUT' && rest[0] !== undefined) {
    const { scripts, groups } = client.context;
    const digest = hashScript(rest[0]);
    scripts.add(digest, rest[0]);
    // The other proxy repeats PUT after NOSCRIPT, so forget that the servers have the script or any wrapped form of it.
    for (const group of groups) group.scripts.delete(digest);
    scripts.expireWrapped(groups);
    client.reply(encodeClientReply(client, (writer) => writer.bulk(digest)));
  } else if (subcommand === 'FLUSH') flushScripts(client, args.slice(1), []);
  else client.reply(INVALID);
}

/** Flushes the script caches of all proxies when a transaction that contains SCRIPT FLUSH is sent. */
export function flushEverywhere(context: ProxyContext): void {
  broadcastScriptFlush(context);
  for (const peer of getAllPeers(context.owners)) {
    sendTextCommand(context.dedicated.control(peer), ['UMCTL', 'SCRIPT', 'FLUSH']);
  }
}

/** Loads cached scripts into all servers, so that SCRIPT EXISTS reports them. */
function loadEverywhere(client: Client, digests: readonly Buffer[]): void {
  for (const digest of digests) {
    for (const group of client.context.servers) {
      ensureScriptLoaded(
        client,
        group,
        client.getBackend(group, SLOT_NONE),
        String(digest).toLowerCase(),
      );
    }
  }
}

/**
 * Merges SCRIPT EXISTS replies. A script exists if every server that has replied has it. The proxy must also have its
 * source if scripts are checked, or if some server may lack it.
 */
function mergeExists(
  client: Client,
  digests: readonly Buffer[],
  replies: readonly Buffer[],
  isComplete: boolean,
): Buffer {
  const isTextNeeded = !isComplete || needsSources(client);
  const lists = replies.map((reply) => splitElements(reply).map(String));
  const lines = digests.map((digest, i) => {
    const isKnown = !isTextNeeded || client.context.scripts.has(String(digest).toLowerCase());
    return isKnown && lists.every((list) => list[i] === YES) ? YES : NO;
  });
  return Buffer.from(`*${lines.length}\r\n${lines.join('')}`);
}

/** Handles SCRIPT KILL and FUNCTION KILL. It is unknown where the script runs, so every candidate gets the command. */
function kill(client: Client, args: readonly Buffer[]): void {
  const { dedicated, servers, owners, isStandalone } = client.context;
  // READONLY clients run scripts on the replicas, whose proxies may have no slots.
  const others = [...(owners.replicas?.nodes ?? []), ...(isStandalone ? owners.slotlessPeers : [])];
  const addresses = [...new Set([...servers.map(({ address }) => address), ...others])];
  const connections = addresses.map((address) => dedicated.urgent(address));
  if (addresses.length === 0) client.reply(REPLY_SLOT_DOWN);
  else replyAsync(client, sendKill(client, args, connections));
}

/**
 * Sends KILL over the urgent connections, which no script can block. Returns the reply of the server that was
 * running a script, whether or not the kill succeeded.
 */
async function sendKill(
  client: Client,
  args: readonly (Buffer | string)[],
  connections: readonly BackendConnection[],
): Promise<Buffer> {
  const serverCount = client.context.servers.length;
  const command = encodeCommand(args);
  // A proxy without servers replies CLUSTERDOWN, which no retry would change.
  const parts = connections.map((_, target) => ({ target, command, isPassedOn: true }));
  const replies = await fetchReplies(client, parts, connections);
  // An FCALL that the proxy has converted to a script needs SCRIPT KILL. Other proxies handle this for their servers.
  const inScript = connections.filter(
    ({ options }, i) => !options.kind.isProxy && NEEDS_SCRIPT_KILL.test(String(replies[i])),
  );
  const isFunctionKill = String(args[0]).toLowerCase() === 'function';
  if (isFunctionKill && inScript.length > 0 && (await runsFunctionsAsScripts(client.context)))
    return await sendKill(client, ['SCRIPT', 'KILL'], inScript);
  return (
    // The most telling reply: a successful kill, a script that was not killed, another error, and lastly NOTBUSY.
    replies.find((reply) => reply[0] === PLUS) ??
    replies.find((reply) => WAS_RUNNING.test(String(reply))) ??
    replies.slice(0, serverCount).find((reply) => !String(reply).startsWith(NOT_BUSY)) ??
    pickFirstReply(parts, replies)
  );
}

/** Checks whether a running script may be a client's FCALL. The server does not tell which script it runs. */
function runsFunctionsAsScripts({ options, loops }: ProxyContext): Promise<boolean> {
  // In upstream mode, a restricted user may have called it through another proxy.
  if (options.users.list().some(({ acl }) => !acl.isUnrestricted)) return Promise.resolve(true);
  return new Promise((resolve) => {
    loops.query({ kind: 'functions-converted' }, resolve);
  });
}

/**
 * Replies with the FUNCTION STATS of a server that is running a function, if any. Uses the urgent connections,
 * because the function blocks the one that called it.
 */
function stats(client: Client, args: readonly Buffer[]): void {
  const { dedicated, servers } = client.context;
  const merge: Merge = (parts, replies) => {
    const busy = replies.find((reply) =>
      IS_RUNNING.test(reply.toString('latin1', 0, STATS_HEAD_BYTES)),
    );
    const reply = busy ?? MERGE_IDENTICAL(parts, replies);
    return client.session.protocol === 2 ? reply : Buffer.from(convertStatsToResp3(String(reply)));
  };
  const connections = servers.map(({ address }) => dedicated.urgent(address));
  sendToAll(client, args, merge, connections);
}

/** Converts a FUNCTION STATS reply from RESP2, which the urgent connections use, to RESP3. */
function convertStatsToResp3(reply: string): string {
  return reply
    .replace(/^\*4/, '%2')
    .replace(/(\r\nrunning_script\r\n)[*$]-1/, '$1_')
    .replace(/(\r\nrunning_script\r\n)\*6/, '$1%3')
    .replace(/(\r\nengines\r\n)\*2(\r\n\$3\r\nLUA\r\n)\*4/, '$1%1$2%2');
}

/** Sends a command to every server and replies with the merged result. `connections` replace the client's own. */
function sendToAll(
  client: Client,
  args: readonly Buffer[],
  merge: Merge,
  connections: readonly BackendConnection[] | null = null,
): void {
  if (client.context.servers.length === 0) client.reply(REPLY_SLOT_DOWN);
  else sendParts(client, createParts(client, args), merge, connections);
}

/**
 * Like `sendToAll`, for a command that does not need a server that is late or down. `isComplete` tells `merge` that
 * every server has replied, and that the list of servers has not changed meanwhile.
 */
function sendToAvailable(
  client: Client,
  args: readonly Buffer[],
  merge: (replies: readonly Buffer[], isComplete: boolean) => Buffer,
): void {
  const command = encodeCommand(args);
  const { servers } = client.context;
  const timed = startFanOutTimer(client, command);
  const reply = fetchFromAvailable(client, command).then((replies) => {
    timed?.end();
    return merge(replies, replies.length === servers.length && servers === client.context.servers);
  });
  replyAsync(client, reply);
}

/** Creates one identical part per server. */
function createParts({ context }: Client, args: readonly Buffer[]): readonly FanOutPart[] {
  const command = encodeCommand(args);
  return context.servers.map((_, target) => ({ target, command }));
}

/** Replies with the answer of the first of `groups` that is available. */
function sendToAny(client: Client, args: readonly Buffer[], groups: readonly BackendGroup[]): void {
  const replies = fetchFromAny(client, groups, [encodeCommand(args)]);
  replyAsync(
    client,
    replies.then((all) => pickFirstReply([], all)),
  );
}

/** Returns the servers with slots, or else all servers. A new shard may not have the functions yet. */
function listFunctionServers({ servers, owners }: ProxyContext): readonly BackendGroup[] {
  const withSlots = servers.filter((_, target) => owners.slots.includes(target));
  return withSlots.length > 0 ? withSlots : servers;
}
