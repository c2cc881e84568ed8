import type { NodeAddress } from '@undermoon/cluster-meta';
import { encodeCommand } from '@undermoon/resp';
import {
  elementsOf,
  type FanOutPart,
  firstOf,
  type Merge,
  unlessError,
} from '../../protocol/split-command.ts';
import { errorReply, REPLY_OK, REPLY_SLOT_DOWN } from '../../protocol/replies.ts';
import { peerAddressesOf } from '../../routing/routing-table.ts';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import { answerWith } from '../fan-out/ask-server.ts';
import { repliesTo, sendParts } from '../fan-out/fan-out-call.ts';
import { forwardOver } from '../../forwarding/forward-over.ts';
import { askOver } from '../../backend/reply-text.ts';
import { askLoops } from '../../request/ask-loops.ts';
import type { Client, ProxyContext } from '../../request/proxy-context.ts';
import { forgetScriptsEverywhere, noteLoadedEverywhere } from './script-broadcast.ts';
import { loadInto } from '../../forwarding/script-loading.ts';
import { digestOfScript } from './script-lookup.ts';
import { isAnyGuarded } from '../../forwarding/own-slots.ts';
import { written } from '../../request/encode-reply.ts';
import { lossReply } from '../../backend/loss-reply.ts';

const DOLLAR = 0x24;
const PLUS = 0x2b;
/**
 * It matches a reply to FUNCTION STATS of a server that is running a function. Both protocols write a null
 * differently.
 */
const IS_RUNNING = /\r\nrunning_script\r\n(?![*$]-1|_)/;
const STATS_HEAD_BYTES = 64;
/** What a server answers to a KILL when it runs nothing that could be killed. */
const NOT_BUSY = '-NOTBUSY ';
const INVALID = errorReply('ERR expected UMCTL SCRIPT GET <digest> or UMCTL SCRIPT FLUSH');
const YES = ':1\r\n';
const NO = ':0\r\n';

/** For commands to which all servers answer the same. An error of any server is the answer. */
const ALIKE: Merge = unlessError(firstOf);

/** SCRIPT, FUNCTION and MODULE. `name`: one of these. */
export function scriptsCommand(client: Client, name: string, args: readonly Buffer[]): void {
  if (name === 'script') scriptCommand(client, args);
  else if (name === 'function') functionCommand(client, args);
  else askFirst(client, args);
}

function scriptCommand(client: Client, args: readonly Buffer[]): void {
  const { servers, table } = client.context;
  switch (String(args[1]).toLowerCase()) {
    case 'load':
      // Without a server the script is only kept here. Other proxies get it when they need it.
      if (servers.length === 0 && table.clusterName !== null) {
        const body = args[2] ?? Buffer.alloc(0);
        noteLoaded(client, body);
        client.reply(written(client, (writer) => writer.bulk(digestOfScript(body))));
        return;
      }
      askAll(client, args, (parts, replies) => {
        const reply = ALIKE(parts, replies);
        if (reply[0] === DOLLAR) noteLoaded(client, args[2] ?? Buffer.alloc(0));
        return reply;
      });
      break;
    case 'exists':
      loadEverywhere(client, args.slice(2));
      if (servers.length === 0 && table.clusterName !== null) {
        client.reply(onAll(client, args.slice(2))([], []));
        return;
      }
      askAll(client, args, unlessError(onAll(client, args.slice(2))));
      break;
    case 'flush':
      flushScripts(client, args, peerAddressesOf(client.context.owners));
      break;
    default:
      kill(client, args);
  }
}

function functionCommand(client: Client, args: readonly Buffer[]): void {
  const name = String(args[1]).toLowerCase();
  if (name === 'kill') kill(client, args);
  else if (name === 'stats') stats(client, args);
  else if (name === 'list' || name === 'dump') askFirst(client, args);
  else if (client.context.servers.length === 0) client.reply(REPLY_SLOT_DOWN);
  else answerWith(client, changeFunctions(client, args));
}

/** The client gets its reply when no event loop knows the earlier functions any more. */
async function changeFunctions(client: Client, args: readonly Buffer[]): Promise<Buffer> {
  const parts = partsFor(client, args);
  const replies = await repliesTo(client, parts);
  await new Promise((resolve) => {
    client.context.loops.ask({ kind: 'functions-changed' }, resolve);
  });
  return ALIKE(parts, replies);
}

function noteLoaded({ context }: Client, body: Buffer): void {
  noteLoadedEverywhere(context, digestOfScript(body), body);
}

/**
 * SCRIPT FLUSH for the local servers and for other proxies. Otherwise a script that another proxy has kept could be
 * loaded again for an EVALSHA. Proxies that cannot be reached are left out.
 */
function flushScripts(
  client: Client,
  args: readonly Buffer[],
  peers: readonly NodeAddress[],
): void {
  const { servers, owners, isPlain, dedicated } = client.context;
  const locals = isPlain ? servers.slice(0, owners.peerStart) : servers;
  const command = encodeCommand(args);
  const peerCommand = encodeCommand(['UMCTL', ...args]);
  const parts = [
    ...locals.map((_, target) => ({ target, command, keys: [] })),
    ...peers.map(() => ({ target: -1, command: peerCommand, keys: [] })),
  ];
  const connections = [
    ...locals.map((group) => client.backendOf(group)),
    ...peers.map((peer) => dedicated.control(peer)),
  ];
  const merge: Merge = (all, replies) => {
    if (locals.length === 0) return REPLY_OK;
    const reply = ALIKE(all, replies.slice(0, locals.length));
    if (reply[0] === PLUS) forgetScriptsEverywhere(client.context);
    return reply;
  };
  if (servers.length === 0) client.reply(REPLY_SLOT_DOWN);
  else sendParts(client, parts, merge, connections);
}

/**
 * UMCTL SCRIPT GET <digest> returns the script, or null. UMCTL SCRIPT FLUSH does the same as SCRIPT FLUSH, but only
 * for this proxy.
 */
export function answerPeerScript(client: Client, args: readonly Buffer[]): void {
  const [, , name, ...rest] = args;
  const word = String(name).toUpperCase();
  if (word === 'GET' && rest.length === 1) {
    const digest = String(rest[0]).toLowerCase();
    askLoops(client, { kind: 'script-body', digest }, ({ body }) =>
      written(client, (writer) => (body === null ? writer.null() : writer.bulk(body))),
    );
  } else if (word === 'FLUSH') flushScripts(client, args.slice(1), []);
  else client.reply(INVALID);
}

/** Forgets all scripts, because a transaction with SCRIPT FLUSH is being sent to the local server. */
export function flushEverywhere(context: ProxyContext): void {
  forgetScriptsEverywhere(context);
  for (const peer of peerAddressesOf(context.owners)) {
    askOver(context.dedicated.control(peer), ['UMCTL', 'SCRIPT', 'FLUSH']);
  }
}

/**
 * Loads scripts that the proxy knows into all servers. SCRIPT EXISTS counts them as existing, so they have to be
 * there.
 */
function loadEverywhere(client: Client, digests: readonly Buffer[]): void {
  for (const digest of digests) {
    for (const group of client.context.servers) {
      loadInto(client, group, client.backendOf(group), String(digest).toLowerCase());
    }
  }
}

/** A script exists if every server has it. If servers get scripts with a guard, the proxy also needs its text. */
function onAll({ context }: Client, digests: readonly Buffer[]): Merge {
  const isTextNeeded = context.servers.length === 0 || isAnyGuarded(context);
  return (_, replies) => {
    const lists = replies.map((reply) => elementsOf(reply).map(String));
    const lines = digests.map((digest, i) => {
      const isKnown = !isTextNeeded || context.scripts.has(String(digest).toLowerCase());
      return isKnown && lists.every((list) => list[i] === YES) ? YES : NO;
    });
    return Buffer.from(`*${lines.length}\r\n${lines.join('')}`);
  };
}

/**
 * Uses connections on which no script is running. The answer is that of the server that runs one, whether it killed
 * it or not.
 */
function kill(client: Client, args: readonly Buffer[]): void {
  const { dedicated, servers } = client.context;
  const merge: Merge = (parts, replies) =>
    replies.find((reply) => reply[0] === PLUS) ??
    replies.find((reply) => reply.toString('latin1', 0, NOT_BUSY.length) !== NOT_BUSY) ??
    ALIKE(parts, replies);
  const connections = servers.map(({ address }) => dedicated.control(address));
  askAll(client, args, merge, connections);
}

/**
 * The server that runs a function has the answer. It gives that only on another connection than the one that the
 * function keeps busy.
 */
function stats(client: Client, args: readonly Buffer[]): void {
  const { dedicated, servers } = client.context;
  const merge: Merge = (parts, replies) => {
    const busy = replies.find((reply) =>
      IS_RUNNING.test(reply.toString('latin1', 0, STATS_HEAD_BYTES)),
    );
    const reply = busy ?? ALIKE(parts, replies);
    return client.session.protocol === 2 ? reply : Buffer.from(withMaps(String(reply)));
  };
  const connections = servers.map(({ address }) => dedicated.control(address));
  askAll(client, args, merge, connections);
}

/** The reply to FUNCTION STATS in protocol 3. It came over a connection with protocol 2. */
function withMaps(reply: string): string {
  return reply
    .replace(/^\*4/, '%2')
    .replace(/(\r\nrunning_script\r\n)[*$]-1/, '$1_')
    .replace(/(\r\nrunning_script\r\n)\*6/, '$1%3')
    .replace(/(\r\nengines\r\n)\*2(\r\n\$3\r\nLUA\r\n)\*4/, '$1%1$2%2');
}

function askAll(
  client: Client,
  args: readonly Buffer[],
  merge: Merge,
  connections: readonly BackendConnection[] | null = null,
): void {
  if (client.context.servers.length === 0) client.reply(REPLY_SLOT_DOWN);
  else sendParts(client, partsFor(client, args), merge, connections);
}

/** The same command for each server. */
function partsFor({ context }: Client, args: readonly Buffer[]): readonly FanOutPart[] {
  const command = encodeCommand(args);
  return context.servers.map((_, target) => ({ target, command, keys: [] }));
}

/** Asks one server, because all of them would give the same answer. */
function askFirst(client: Client, args: readonly Buffer[]): void {
  const [group] = client.context.servers;
  const command = encodeCommand(args);
  if (group === undefined) client.reply(REPLY_SLOT_DOWN);
  else {
    const backend = client.backendOf(group);
    if (forwardOver(client, backend, command, 0, command.length, 1)) return;
    client.reply(lossReply(backend, 'unreachable'));
  }
}
