import { argumentsOf, COMMAND_ID } from '@undermoon/commands';
import { encodeCommand, type RequestScanner } from '@undermoon/resp';
import { keySlot } from '@undermoon/slots';
import {
  concernsValues,
  decodeReply,
  type ValueCodec,
} from '../../protocol/compressed-arguments.ts';
import {
  concatenated,
  elementsOf,
  type FanOutPart,
  firstOf,
  type Merge,
  type Split,
  splitByKeys,
  splitOf,
  sum,
  unlessError,
} from '../../protocol/split-command.ts';
import { passedCommand } from '../../protocol/umforward.ts';
import { writeHistograms } from './merge-histograms.ts';
import {
  arityReply,
  errorReply,
  REPLY_SLOT_DOWN,
  REPLY_TOO_MANY_HOPS,
} from '../../protocol/replies.ts';
import { SLOT_UNCOVERED } from '../../routing/routing-table.ts';
import { withValues } from '../../routing/slot-runs.ts';
import { cursorText, nextScanSlot, parseCursor, type ScanCursor } from './scan-cursor.ts';
import { debugAnswer } from './debug-answer.ts';
import { minimumOf } from '../../protocol/minimum-reply.ts';
import { gatherAcross, GATHERS } from './gather-across.ts';
import { moveAcross, MOVES } from './move-across.ts';
import { setIfNone } from './set-if-none.ts';
import { isPop, popOfKeys } from './pop-across.ts';
import { isStreamRead, readStreams } from './read-streams.ts';
import { sortAcross } from './sort-across.ts';
import { connectionsTo, sendParts } from './fan-out-call.ts';
import { holdIfPaused, type Rerun } from '../../forwarding/paused-commands.ts';
import type { Client, Progress, ProxyContext, Span } from '../../request/proxy-context.ts';
import { areKeysHeld } from '../../forwarding/shard-slots.ts';
import { valueRefusal } from '../../forwarding/compressed-values.ts';
import { isReplicaNode } from '../../request/routes.ts';
import { replyBytesMax } from '../../request/whole-reply-sink.ts';
import { written } from '../../request/encode-reply.ts';

const LINE_END = 0x0a;
/** How many keys each server is asked for when some of its keys must not be seen, in the hope that one may be. */
const RANDOM_TRIES = 16;
/**
 * It is sent beside DBSIZE when some keys must not be seen, to estimate their share. SCAN returns keys of all slots
 * alike.
 */
const SAMPLE = encodeCommand(['SCAN', '0', 'COUNT', '1000']);
const INVALID_CURSOR = errorReply('ERR invalid cursor');

/**
 * Runs a command whose keys are in different slots, in parts. 'whole': the command, or this client's commands, cannot
 * be split. `rerun`: see `holdIfPaused`.
 */
export function runSplit(
  client: Client,
  { scanner, span, id, hopsMax = null }: SplitCommand,
  rerun: Rerun,
): 'whole' | Progress {
  const { context } = client;
  const inTurn = context.isPlain ? inTurnOf(id) : null;
  if (inTurn !== null) {
    const args = argumentsOf(scanner, span.bytes);
    if (holdIfPaused(client, id, span, rerun)) return 'paused';
    inTurn(client, id, args);
    return 'done';
  }
  if (context.isPlain && isForOneServer(id)) {
    if (areKeysHeld(context, scanner, span.bytes)) {
      context.park(client);
      return 'parked';
    }
    const args = argumentsOf(scanner, span.bytes);
    const places = [...context.keys.indexes.subarray(0, context.keys.count)];
    if (holdIfPaused(client, id, span, rerun)) return 'paused';
    return runAcross(client, id, args, places) ? 'done' : 'whole';
  }
  if (splitOf(id) === null) return 'whole';
  // While slots are held it is not known whether the command may be split.
  if (areKeysHeld(context, scanner, span.bytes)) {
    context.park(client);
    return 'parked';
  }
  const splitting = splittingOf(client, id);
  if (splitting === null) return 'whole';
  if (holdIfPaused(client, id, span, rerun)) return 'paused';
  runParts(client, scanner, span, { ...splitting, hopsMax });
  return 'done';
}

/** Runs a command by several others, each for one server. Null: this command has no such way. */
function inTurnOf(
  id: number,
): ((client: Client, id: number, args: readonly Buffer[]) => void) | null {
  if (isPop(id)) return popOfKeys;
  if (isStreamRead(id)) return readStreams;
  return id === COMMAND_ID.SORT ? sortAcross : null;
}

/** Whether a command cannot be split, and yet has a way to run with keys at several servers. */
function isForOneServer(id: number): boolean {
  return GATHERS.has(id) || MOVES.has(id) || id === COMMAND_ID.MSETNX;
}

/** Runs such a command. `places`: which words are keys. False: it cannot be done. */
function runAcross(
  client: Client,
  id: number,
  words: readonly Buffer[],
  places: readonly number[],
): boolean {
  if (MOVES.has(id)) return moveAcross(client, id, words);
  // Values would have to be compressed, or read as they are.
  if (concernsValues(id) && client.context.compression !== null) return false;
  if (GATHERS.has(id)) return gatherAcross(client, id, words, places);
  if (words.length % 2 === 0) client.reply(arityReply('msetnx'));
  else setIfNone(client, words);
  return true;
}

interface SplitCommand {
  readonly scanner: RequestScanner;
  readonly span: Span;
  readonly id: number;
  /** Through how many more proxies its parts may go, if another proxy sent it. Null: a client did. */
  readonly hopsMax?: number | null;
}

/** How a command is split, and by which routing table. */
interface Splitting extends Split {
  readonly id: number;
  readonly by: ProxyContext;
}

/** Null: commands like this, or those of this client, are not split. */
function splittingOf({ context: { splitBy } }: Client, id: number): Splitting | null {
  const split = splitOf(id);
  return split === null || splitBy === null ? null : { ...split, id, by: splitBy };
}

/** Sends the parts of a command, after it is known that it may run now. */
function runParts(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  { id, by, argumentsPerKey, merge, hopsMax }: Splitting & { readonly hopsMax: number | null },
): void {
  const { context } = client;
  if ((scanner.argc - 1) % argumentsPerKey !== 0) {
    client.reply(arityReply('mset'));
    return;
  }
  const { slots, groups } = by;
  const { peerStart } = by.table;
  const compression = concernsValues(id) ? context.compression : null;
  const refusal = compression === null ? null : valueRefusal(compression, id);
  if (refusal !== null) {
    client.reply(refusal);
    return;
  }
  const codec = compression?.codec ?? null;
  const store = (value: Uint8Array): Uint8Array => codec?.encode(value) ?? value;
  const routes = { slots, peerStart, argumentsPerKey, store };
  const parts = splitByKeys(span.bytes, scanner, context.keys, routes);
  if (hopsMax === 0 && parts.some(({ target }) => target >= peerStart)) {
    client.reply(REPLY_TOO_MANY_HOPS);
    return;
  }
  const merged = codec === null ? merge : decoding(client, { codec, peerStart }, merge);
  const sent = hopsMax === null ? parts : parts.map((part) => passedPart(part, peerStart, hopsMax));
  sendParts(client, sent, merged, connectionsTo(client, groups, sent));
}

/** Each other proxy may pass its part on one time less. */
function passedPart(part: FanOutPart, peerStart: number, hopsMax: number): FanOutPart {
  if (part.target < peerStart) return part;
  return { ...part, command: passedCommand(part.command, hopsMax - 1), isPassedOn: true };
}

/** The same merge for replies with compressed values in them. Other proxies have decompressed theirs already. */
function decoding(
  { context }: Client,
  { codec, peerStart }: { readonly codec: ValueCodec; readonly peerStart: number },
  merge: Merge,
): Merge {
  return unlessError((parts, replies) => {
    const decoded = replies.map((reply, i) =>
      (parts[i]?.target ?? peerStart) < peerStart
        ? decodeReply(reply, codec, replyBytesMax(context))
        : reply,
    );
    return unlessError(merge)(parts, decoded);
  });
}

/** What each server gets of a command, and how one reply is made of theirs. */
export interface Plan {
  /** A part's target is an index into the servers of the port. */
  readonly parts: readonly FanOutPart[];
  readonly merge: Merge;
}

export function runOnAll(client: Client, id: number, args: readonly Buffer[]): void {
  const plan = planOnAll(client, id, args);
  if (Buffer.isBuffer(plan)) client.reply(plan);
  else sendParts(client, plan.parts, plan.merge);
}

/** Encodes a command for all servers. All keys of clients are in database 0, and FLUSHALL would also delete the migration record. */
export function encodeForServers(id: number, args: readonly Buffer[]): Buffer {
  return encodeCommand(id === COMMAND_ID.FLUSHALL ? ['FLUSHDB', ...args.slice(1)] : args);
}

/** Divides a command for all servers. A buffer: the reply, if no server has to be asked. */
export function planOnAll(client: Client, id: number, args: readonly Buffer[]): Plan | Buffer {
  const { servers } = client.context;
  if (servers.length === 0) return REPLY_SLOT_DOWN;
  if (id === COMMAND_ID.SCAN) return planScan(client, args);
  const command = encodeForServers(id, args);
  const parts = servers.map((_, target): FanOutPart => ({ target, command, keys: [] }));
  return {
    parts: client.context.table.hasStrayKeys ? partsAmongStrays(client, id, parts) : parts,
    merge: id === COMMAND_ID.DEBUG ? debugAnswer : unlessError(mergeOf(client, id)),
  };
}

/** Adds questions for servers that have keys which must not be seen. */
function partsAmongStrays(
  { context }: Client,
  id: number,
  parts: readonly FanOutPart[],
): readonly FanOutPart[] {
  if (id === COMMAND_ID.RANDOMKEY) return Array.from({ length: RANDOM_TRIES }, () => parts).flat();
  if (id !== COMMAND_ID.DBSIZE) return parts;
  return parts.flatMap((part) =>
    part.target >= context.table.peerStart ? [part] : [part, { ...part, command: SAMPLE }],
  );
}

function mergeOf(client: Client, id: number): Merge {
  switch (id) {
    case COMMAND_ID.DBSIZE:
      return (parts, replies) => sum(parts, servedCounts(client, parts, replies));
    case COMMAND_ID.KEYS:
      return (parts, replies) =>
        concatenated(
          parts,
          replies.map((reply, i) => ownKeys(client, parts[i]?.target ?? 0, reply)),
        );
    case COMMAND_ID.LASTSAVE:
      return (_, replies) => Buffer.from(minimumOf(replies.map(String)));
    case COMMAND_ID.LATENCY_HISTOGRAM:
      return (parts, replies) => histograms(client, parts, replies);
    case COMMAND_ID.RANDOMKEY:
      return (parts, replies) =>
        anyKey(
          client,
          replies.filter((reply, i) => isOwnKey(client, parts[i]?.target ?? 0, reply)),
        );
    default:
      return firstOf;
  }
}

/**
 * The replies to DBSIZE without keys that are at a server only because slots move. This is exact for few keys, and an
 * estimate for many.
 */
function servedCounts(
  client: Client,
  parts: readonly FanOutPart[],
  replies: readonly Buffer[],
): readonly Buffer[] {
  return replies.flatMap((reply, i) => {
    if (parts[i]?.command === SAMPLE) return [];
    const page = parts[i + 1]?.command === SAMPLE ? replies[i + 1] : undefined;
    const keys = page === undefined ? [] : elementsOf(elementsOf(page)[1] ?? page);
    if (keys.length === 0) return [reply];
    const own = keys.filter((key) => isOwnKey(client, parts[i]?.target ?? 0, key)).length;
    const count = Number(reply.toString('latin1', 1)) * (own / keys.length);
    return [Buffer.from(`:${Math.round(count)}\r\n`)];
  });
}

/** The reply of a single server is passed on unchanged. */
function histograms(
  client: Client,
  parts: readonly FanOutPart[],
  replies: readonly Buffer[],
): Buffer {
  if (replies.length === 1) return firstOf(parts, replies);
  return written(client, (writer) => writeHistograms(writer, replies));
}

/** A key of any server that has one. Each call begins with the next server. */
function anyKey(client: Client, replies: readonly Buffer[]): Buffer {
  const found = replies.filter((reply) => !isNull(reply));
  const turn = client.context.loop.nextTurn();
  return found[turn % found.length] ?? written(client, (writer) => writer.null());
}

function isNull(reply: Buffer): boolean {
  return /^(\$-1|_)\r\n$/.test(reply.toString('latin1', 0, 6));
}

/** Removes the keys that are at the server only because slots move. */
function ownKeys(client: Client, target: number, reply: Buffer): Buffer {
  if (!client.context.table.hasStrayKeys) return reply;
  const keys = elementsOf(reply).filter((key) => isOwnKey(client, target, key));
  return Buffer.concat([Buffer.from(`*${keys.length}\r\n`), ...keys]);
}

/**
 * Whether this server serves the slot of a key, which is given as a reply. Other proxies only return keys of their
 * own.
 */
function isOwnKey(client: Client, target: number, key: Buffer): boolean {
  const { table } = client.context;
  if (!table.hasStrayKeys || target >= table.peerStart || isNull(key)) return true;
  const slot = keySlot(key, key.indexOf(LINE_END) + 1, key.length - 2);
  return scannedSlots(client)[slot] === target;
}

/** A single server gets the client's cursor, so that cursors are those of Redis. */
function planScan(client: Client, args: readonly Buffer[]): Plan | Buffer {
  const { servers, isPlain } = client.context;
  if (servers.length === 1 && !isPlain) {
    const parts = [{ target: 0, command: encodeCommand(args), keys: [] }];
    return {
      parts,
      merge: unlessError((_, [reply = INVALID_CURSOR]) => ownPage(client, 0, reply)),
    };
  }
  const slots = scannedSlots(client);
  const given = parseCursor(String(args[1]));
  if (given === null) return INVALID_CURSOR;
  const isBegin = given.inner === 0n && given.slot === 0;
  const slot = isBegin ? (nextScanSlot(slots, 0) ?? 0) : given.slot;
  const target = slots[slot] ?? -1;
  const [name = Buffer.from('SCAN'), , ...rest] = args;
  const command = encodeCommand([name, String(given.inner), ...rest]);
  const merge: Merge = (_, [reply = INVALID_CURSOR]) =>
    scanReplyFor(client, { inner: given.inner, slot }, ownPage(client, target, reply));
  return { parts: [{ target, command, keys: [] }], merge: unlessError(merge) };
}

/** A reply to SCAN without the keys that are at the server only because slots move. */
function ownPage(client: Client, target: number, reply: Buffer): Buffer {
  const [cursor, keys] = elementsOf(reply);
  if (!client.context.table.hasStrayKeys || cursor === undefined || keys === undefined)
    return reply;
  return Buffer.concat([Buffer.from('*2\r\n'), cursor, ownKeys(client, target, keys)]);
}

/** The server's reply, with the cursor that the client has to send next. */
function scanReplyFor(client: Client, asked: ScanCursor, reply: Buffer): Buffer {
  const [cursor, keys] = elementsOf(reply);
  if (cursor === undefined || keys === undefined) return reply;
  const inner = BigInt(cursor.toString('latin1').split('\r\n')[1] ?? '0');
  const next = inner === 0n ? nextServer(client, asked.slot) : { inner, slot: asked.slot };
  const head = written(client, (writer) => writer.array(2).bulk(cursorText(next)));
  return Buffer.concat([head, keys]);
}

/** The slots that SCAN covers. Copies are scanned only if the proxy has no masters. */
function scannedSlots({ context }: Client): Int16Array {
  const { servers, groups, table, owners, isPlain } = context;
  if (isReplicaNode(context) && table.replicas !== null) return table.replicas.slots;
  if (isPlain && servers.length < groups.length) {
    return withValues(table.slots, (target) => (target < servers.length ? target : SLOT_UNCOVERED));
  }
  return (servers.length === groups.length ? table : owners).slots;
}

function nextServer(client: Client, slot: number): ScanCursor {
  return { inner: 0n, slot: nextScanSlot(scannedSlots(client), slot + 1) ?? 0 };
}
