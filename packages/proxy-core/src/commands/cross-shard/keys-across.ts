// Finds the path of a command whose keys are in several slots, and runs it unless that is the commit protocol. See
// `forwarding/choose-path.ts`.
//
// The targets of other proxies start at `table.peerStart`. A slot is blocked during its handover to another server.
import { copyArgs, COMMAND_ID, isScript, readKeyword } from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { getValueUse, usesStringValues } from '../../protocol/compressed-arguments.ts';
import { getSplitRule, lacksLastValue } from '../../protocol/split-command.ts';
import type { SplitRule } from '../../protocol/command-splitter.ts';
import { arityReply, REPLY_TOO_MANY_HOPS } from '../../protocol/replies.ts';
import { hasOneShard } from '../../routing/routing-table.ts';
import { combineAcross, MULTI_SOURCE_COMMANDS } from './combine-across.ts';
import { isPop, runPopCommand } from './pop-across.ts';
import { isStreamRead, readStreams } from './read-streams.ts';
import { sortAcross } from './sort-across.ts';
import { parkForEarlierCommands } from '../../forwarding/command-order.ts';
import { deferIfPaused, type Rerun } from '../../forwarding/paused-commands.ts';
import type { Progress } from '../../request/client.ts';
import type { Client, ProxyContext } from '../../request/context.ts';
import { areKeysBlocked, getKeySlots } from '../../forwarding/shard-slots.ts';
import {
  checkCompressionSupport,
  compressCommand,
  forwardDecoded,
} from '../../forwarding/compressed-values.ts';
import { forwardWithHops } from '../../forwarding/forward-over.ts';
import { forwardSplit, type SendPart } from '../../forwarding/forward-split.ts';
import type { ScannedCall } from '../../forwarding/wrap-call.ts';
import type { CommandKind, Path, Spread } from '../../forwarding/choose-path.ts';
import { findPath, getSpread } from '../../forwarding/find-path.ts';
import { replyAsync } from '../../request/reply-async.ts';
import { getShards } from '../../routing/slot-shards.ts';
import { isBlockingMove, runBlockingMove } from './blocking-move.ts';
import { copyValue } from './copy-value.ts';
import { requireDefined } from '@undermoon/runtime';

const EMPTY = Buffer.alloc(0);

/** Returns the path of the command whose keys are in `context.keys`. */
export function findCommandPath(client: Client, call: ScannedCall, isBlocking: boolean): Path {
  const { scanner, span, id } = call;
  if (id === COMMAND_ID.WATCH) return 'refused';
  const kind = classify(call, isBlocking);
  const path = findPath(client, kind, findSpread(client.context, scanner, span.bytes));
  // `runParts` rejects an MSET whose last key has no value, which passes the arity check.
  return path === 'commit' && kind === 'divisible' && lacksLastValue(id, scanner) ? 'parts' : path;
}

function classify({ scanner, span, id }: ScannedCall, isBlocking: boolean): CommandKind {
  if (getSplitRule(id, span.bytes, scanner) !== null) return 'divisible';
  if (isScript(id)) return 'script';
  if (isBlockingMove(id)) return 'blocking-move';
  if (isPop(id) || isStreamRead(id)) return isBlocking ? 'blocking-pop' : 'pop';
  const isCombining =
    MULTI_SOURCE_COMMANDS.has(id) || id === COMMAND_ID.COPY || id === COMMAND_ID.SORT;
  return isCombining ? 'combining' : 'indivisible';
}

/** Allocates nothing. */
function findSpread(context: ProxyContext, scanner: RequestScanner, bytes: Buffer): Spread {
  const { keys, splitBy } = context;
  const { argStart, argEnd } = scanner;
  const { table } = splitBy ?? context;
  if (table.peerStart === 1 && hasOneShard(table)) return 'local';
  const shards = getShards(table);
  let first = -1;
  for (let i = 0; i < keys.count; i++) {
    const index = keys.indexes[i] ?? 0;
    const slot = context.placement.getSlot(bytes, argStart[index] ?? 0, argEnd[index] ?? 0);
    if (i === 0) first = slot;
    else if (shards[slot] !== shards[first]) return 'shards';
  }
  return getSpread(table, first);
}

/**
 * Runs a command on its path.
 * @param rerun Dispatches the command again after a CLIENT PAUSE.
 * @returns `refused` if the caller has to reply with CROSSSLOT.
 */
export function runAcross(
  client: Client,
  command: SplitCommand,
  path: Exclude<Path, 'commit'>,
  rerun: Rerun,
): 'refused' | Progress {
  const { context } = client;
  const { scanner, span, id } = command;
  if (path === 'refused') {
    // Before the first metadata, the proxy does not know yet that it can lock keys.
    if (!context.isStandalone || !areKeysBlocked(context, scanner, span.bytes)) return path;
    context.park(client);
    return 'parked';
  }
  // Several steps could overtake an earlier command that is redirected, so wait for such commands.
  if ((path === 'polling' || path === 'copies') && parkForEarlierCommands(client)) return 'parked';
  if (path !== 'polling' && areKeysBlocked(context, scanner, span.bytes)) {
    context.park(client);
    return 'parked';
  }
  if (deferIfPaused(client, id, span, rerun)) return 'paused';
  if (path === 'copies') return runOnCopies(client, command) ? 'done' : 'refused';
  if (path === 'polling') {
    const poll = isPop(id) ? runPopCommand : isStreamRead(id) ? readStreams : runBlockingMove;
    poll(client, id, copyArgs(scanner, span.bytes));
  } else
    runParts(client, command, requireDefined(getSplitRule(id, span.bytes, scanner) ?? undefined));
  return 'done';
}

/** Returns `false` if the command cannot run that way. */
function runOnCopies(client: Client, { scanner, span, id }: SplitCommand): boolean {
  const { keys, compression } = client.context;
  const args = copyArgs(scanner, span.bytes);
  if (id === COMMAND_ID.SORT) sortAcross(client, id, args);
  else if (id === COMMAND_ID.COPY) {
    const [, source = EMPTY, destination = EMPTY, ...options] = args;
    const isReplacing = readKeyword(options[0]) === 'REPLACE';
    // Any other option, such as DB, is not emulated here.
    if (options.length > (isReplacing ? 1 : 0)) return false;
    replyAsync(client, copyValue(client, source, destination, { isReplacing }));
  }
  // The copies are not decompressed.
  else if (usesStringValues(id) && compression !== null) return false;
  else combineAcross(client, id, args, [...keys.indexes.subarray(0, keys.count)]);
  return true;
}

interface SplitCommand extends ScannedCall {
  /** Remaining forwarding hops if the command came from another proxy, or `null` if it came from a client. */
  readonly hopsMax?: number | null;
}

/** Splits a command and sends its parts. The caller has checked for blocked slots and CLIENT PAUSE. */
function runParts(
  client: Client,
  { scanner, span, id, hopsMax = null }: SplitCommand,
  rule: SplitRule,
): void {
  const { context } = client;
  const { compression, secondScanner } = context;
  if (lacksLastValue(id, scanner)) return client.reply(arityReply('mset'));
  // How the command reads or writes values, or `null` if compression is off or does not affect it.
  const use = compression && getValueUse(id, span.bytes, scanner);
  const error = use && compression && checkCompressionSupport(compression, use);
  if (error !== null) return client.reply(error);
  // `splitBy` has the routes that the parts take, which include the other proxies.
  const { slots, peerStart } = (context.splitBy ?? context).table;
  const isRemote = (slot: number): boolean => (slots[slot] ?? -1) >= peerStart;
  if (hopsMax === 0 && [...getKeySlots(context, scanner, span.bytes)].some(isRemote))
    return client.reply(REPLY_TOO_MANY_HOPS);
  const codec = use && (compression?.codec ?? null);
  // Sends a part that needs a hop count or compression. Returning `false` leaves the part to `forwardSplit`.
  const sendPart: SendPart = (backend, part) => {
    const { bytes, start, end } = part;
    // Other proxies compress and decompress their own values.
    if (backend.options.kind.isProxy) {
      if (hopsMax !== null) forwardWithHops(client, backend, bytes.subarray(start, end), hopsMax);
      return hopsMax !== null;
    }
    secondScanner.scan(bytes, start, end);
    const partUse = getValueUse(id, bytes, secondScanner);
    if (codec === null || partUse === null) return false;
    const stored = compressCommand(codec, secondScanner, part, partUse);
    forwardDecoded(client, backend, stored.span, codec, null);
    return true;
  };
  forwardSplit(client, scanner, span, rule, codec === null && hopsMax === null ? null : sendPart);
}
