import { COMMAND_ID } from '@undermoon/commands';
import { encodeCommand, type RequestScanner } from '@undermoon/resp';
import { type FanOutPart, firstOf, type Merge, unlessError } from '../../protocol/split-command.ts';
import { REPLY_SLOT_DOWN } from '../../protocol/replies.ts';
import {
  findReadableName,
  findWritableName,
  patternsForServers,
  sharedNameOf,
  toldValues,
} from '../../control/server-parameters.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { connectionsTo, FanOutCall, sendParts } from './fan-out-call.ts';
import type { Client, Span } from '../../request/proxy-context.ts';

/** A longer pattern cannot match, because all names of parameters are shorter. */
const PATTERN_BYTES_MAX = 512;
/** Matches what can be neither a pattern nor the name of a parameter. */
const NO_PARAMETER = /^(?![a-z][\w-]*$)[^*?[\\]*$/i;

/** CONFIG GET and CONFIG SET for parameters of the Redis servers. False: the command is only about the proxy. */
export function takeConfigOfServers(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  id: number,
): boolean {
  if (id === COMMAND_ID.CONFIG_GET) return getFromServer(client, scanner, span);
  if (id === COMMAND_ID.CONFIG_RESETSTAT) return resetStats(client, scanner, span);
  if (id !== COMMAND_ID.CONFIG_SET) return false;
  const command = settingOf(scanner, span, findWritableName);
  if (command !== null) {
    setOnServers(client, command);
    return true;
  }
  // The proxy has its own slow log and latency monitor, whose thresholds have to be the same as those of the servers.
  const shared = settingOf(scanner, span, sharedNameOf);
  const groups = targetsOf(client);
  if (shared === null || groups.length === 0) return false;
  const parts = groups.map((_, target) => ({ target, command: shared, keys: [] }));
  askFirst(client, scanner, span, { groups, parts });
  return true;
}

/**
 * Builds the CONFIG GET that a server answers within a transaction. Its reply is not filtered, so it names only
 * parameters of the allow list.
 * @returns `null` if the command is not a CONFIG GET that is only about parameters of the servers.
 */
export function buildServerConfigGet(scanner: RequestScanner, span: Span, id: number): Span | null {
  if (id !== COMMAND_ID.CONFIG_GET) return null;
  const names: string[] = [];
  for (let i = 2; i < scanner.argc; i++) {
    const given = wordAt(scanner, span, i);
    const name = findReadableName(given);
    if (name !== null) names.push(given.toLowerCase() === name ? given : name);
    else if (!NO_PARAMETER.test(given)) return null;
  }
  if (names.length === 0) return null;
  const bytes = encodeCommand(['CONFIG', 'GET', ...names]);
  return { bytes, start: 0, end: bytes.length };
}

/**
 * CONFIG SET as the servers understand it. Null: some of its words are about something else. `nameOf`: the servers'
 * name of a parameter.
 */
function settingOf(
  scanner: RequestScanner,
  span: Span,
  nameOf: (name: string) => string | null,
): Buffer | null {
  const words: (string | Buffer)[] = ['CONFIG', 'SET'];
  if (scanner.argc < 4 || scanner.argc % 2 !== 0) return null;
  for (let i = 2; i < scanner.argc; i += 2) {
    const given = wordAt(scanner, span, i);
    const name = nameOf(given);
    if (name === null) return null;
    // The server's error repeats the name, so it is sent as the client typed it where the server accepts that.
    words.push(given.toLowerCase() === name ? given : name, bytesAt(scanner, span, i + 1));
  }
  return encodeCommand(words);
}

function setOnServers(client: Client, command: Buffer): void {
  const groups = targetsOf(client);
  if (groups.length === 0) {
    client.reply(REPLY_SLOT_DOWN);
    return;
  }
  const parts = groups.map((_, target) => ({ target, command, keys: [] }));
  const merge: Merge = (sent, replies) => {
    // It may have been about their memory.
    for (const group of groups) group.tookWritesAtMs = -1;
    return unlessError(firstOf)(sent, replies);
  };
  sendParts(client, parts, merge, connectionsTo(client, groups, parts));
}

/** Answers CONFIG GET with the proxy's own values and those of its first server. */
function getFromServer(client: Client, scanner: RequestScanner, span: Span): boolean {
  const patterns: string[] = [];
  for (let i = 2; i < scanner.argc; i++) patterns.push(wordAt(scanner, span, i));
  const asked = patternsForServers(patterns);
  const [group] = targetsOf(client);
  if (asked.length === 0 || group === undefined) return false;
  const parts = asked.map((pattern) => {
    return { target: 0, command: encodeCommand(['CONFIG', 'GET', pattern]), keys: [] };
  });
  askFirst(client, scanner, span, { groups: [group], parts });
  return true;
}

/** CONFIG RESETSTAT, for the servers and for the proxy. */
function resetStats(client: Client, scanner: RequestScanner, span: Span): boolean {
  const groups = targetsOf(client);
  if (scanner.argc !== 2 || groups.length === 0) return false;
  const command = encodeCommand(['CONFIG', 'RESETSTAT']);
  const parts = groups.map((_, target) => ({ target, command, keys: [] }));
  askFirst(client, scanner, span, { groups, parts });
  return true;
}

/** Asks the servers first, and lets the proxy answer with what they said. */
function askFirst(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  { groups, parts }: { groups: readonly BackendGroup[]; parts: readonly FanOutPart[] },
): void {
  const { admin } = client.context;
  const frame = Buffer.from(span.bytes.subarray(span.start, span.end));
  const finish = {
    atOnce: () => admin.take(client, scanner, span),
    later: (replies: readonly Buffer[]) => admin.answerDeferred(client, frame, toldValues(replies)),
  };
  new FanOutCall(client, parts, finish, connectionsTo(client, groups, parts)).start();
}

const CLUSTER_PORT = { port: 'cluster', isRedirected: false, isToldMoves: false } as const;

/**
 * The masters and copies behind this proxy and, on the plain port, the other proxies. On the cluster port no proxy is
 * asked, because with active redirection it would ask the others again.
 */
function targetsOf({ context }: Client): readonly BackendGroup[] {
  const cluster = context.contextOf({ ...CLUSTER_PORT, isReadonly: false });
  const replica = context.contextOf({ ...CLUSTER_PORT, isReadonly: true });
  // The servers behind the replica port are all copies.
  if (context.ownPort !== null) return context.groups;
  const isClusterPort =
    context !== context.contextOf({ ...CLUSTER_PORT, port: 'plain', isReadonly: false });
  const { groups } = isClusterPort ? cluster : context;
  const masters = isClusterPort ? groups.slice(0, cluster.table.peerStart) : groups;
  return [...masters, ...replica.groups.slice(cluster.table.localNodes.length)];
}

function wordAt(scanner: RequestScanner, span: Span, index: number): string {
  return bytesAt(scanner, span, index).toString('latin1', 0, PATTERN_BYTES_MAX);
}

function bytesAt(scanner: RequestScanner, { bytes }: Span, index: number): Buffer {
  return bytes.subarray(scanner.argStart[index], scanner.argEnd[index]);
}
