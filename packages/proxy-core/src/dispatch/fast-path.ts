// The hot loop, through which every command passes. A command takes the fast path if it can go to a backend unchanged.
// Any other goes through `dispatchOne` to the slow path.
//
// A negative target means that the fast path does not apply. Target, run, head and the other terms are defined in
// docs/architecture.md#terms.
//
// Invariant: the open run is forwarded before any later command is handled, so commands keep their order.
//
// `mayStayBound` checks that the ACL user of the client's backend connections, which changes for scripts, may run a
// command.
import {
  findKeys,
  isArityOk,
  isForwarded,
  isScript,
  lookupCommand,
  singleKeyIndex,
  resolveCommand,
  resolveSubcommand,
} from '@undermoon/commands';
import {
  encodeCommand,
  isHttpCommand,
  MALFORMED,
  type RequestScanner,
  splitInline,
  UNBALANCED_QUOTES_TEXT,
} from '@undermoon/resp';
import { usesStringValues } from '../protocol/compressed-arguments.ts';
import { Block } from '../protocol/block-pool.ts';
import { errorReply } from '../protocol/replies.ts';
import { mayReplicateInexactly } from '../forwarding/exact-writes.ts';
import { hasCursor } from '../protocol/server-cursor.ts';
import { hasReadQueue } from '../request/routes.ts';
import { SLOT_BLOCKED } from '../routing/routing-table.ts';
import { forwardRun } from '../forwarding/forward-run.ts';
import { findRoutingSlot, getKeySlot } from '../forwarding/shard-slots.ts';
import { COMMANDS_PROCESSED } from '../stats/loop-counters.ts';
import { admitCommand, admitToOneQueue, parkForAdmission } from './admit-command.ts';
import { rewriteForNamespace } from './databases.ts';
import { namesDatabase } from './validate-command.ts';
import { authorize, isAllowed, isKeyAllowed } from './authorize-command.ts';
import { classifyConnection } from './internal-traffic.ts';
import { forwardKeyCommand, forwardPrefixed } from './key-commands.ts';
import { passesPlugins, refuse, runWithPlugins, usesPlugins } from './plugin-path.ts';
import { parkForRate } from './rate-limit.ts';
import { sampleCommand } from './sample-command.ts';
import { handleSlowPath } from './slow-path.ts';
import type { Span } from '../request/client.ts';
import type { Client } from '../request/context.ts';
import { logHttpRequest } from '../request/log-http-request.ts';
import { parkForLogin } from '../request/login-delay.ts';
import { findReadonlyTarget } from '../forwarding/readonly-mode.ts';
import { chooseScriptPath, chosenScript } from '../commands/scripts/script-calls.ts';
import { STEP_COST } from '../event-loop/turn-budget.ts';
import { needsOrderChecks } from '../forwarding/command-order.ts';
import { mayStayBound } from '../forwarding/bind-client.ts';
import { parkForReadRoutes } from '../forwarding/syncing-replicas.ts';
import { mayBeLockedKey } from '../forwarding/park-for-locks.ts';
import { parkForTurn } from './park-for-turn.ts';
import { recordWrite } from '../forwarding/record-writes.ts';
import { toReadOnlyCall } from './reader-port.ts';
import { findLane } from '../forwarding/write-kinds.ts';

/**
 * The slot of the command that was routed last, and the offsets of its key, as in `ScannedRun`. Returning them along with
 * the target would allocate.
 */
const routed = { slot: -1, keyStart: -1, keyEnd: -1 };

/**
 * Parses the commands in `bytes[start, length)` and routes each one. Consecutive commands for the same shard are
 * forwarded as one slice of the input.
 * @returns The offset of the first unconsumed byte, where a command is incomplete or has to wait.
 */
// oxlint-disable-next-line max-lines-per-function -- the hot loop keeps its state in local variables
export function dispatch(client: Client, bytes: Buffer, start: number, length: number): number {
  const { signal, loop, monitor, sampler } = client.context;
  // Apply pending messages of the control plane, such as a new routing table, before anything is routed.
  if (signal.sequence[0] !== signal.seen) signal.drain();
  const { scanner, heads, run, keyLocks } = loop;
  const { session, meter } = client;
  const { writeOrder } = session;
  let pos = start;
  // The open run has the `runCount` commands in `bytes[runStart, pos)`.
  let runStart = start;
  let runCount = 0;
  let runTarget = -1;
  /** The slot of the run's first command. */
  let runSlot = -1;
  /** Set if the run's target is a proxy with several shards. See `BackendGroup.shards`. */
  let runShards: Int16Array | null = null;
  const separatesReads = hasReadQueue(client.context);
  /** True from the first script on. Earlier runs need not be searched for scripts again. */
  let mayRunLua = false;
  let end = 0;
  /** True if the last command was matched by its cached head. The other paths set `session.lastCommand` themselves. */
  let isByHead = false;
  let isBatchable = canBatch(client);
  let isHooked = usesPlugins(client);
  let isAccepting = client.isAccepting;
  while (pos < length && isAccepting) {
    // Find the command's end and its target: by its cached head if possible, or else by a full scan.
    let target = -1;
    const rest = isBatchable ? heads.find(bytes, pos, length) : -1;
    if (rest >= 0) {
      end = scanner.scanRest(bytes, rest, length, heads.argsLeft);
      if (end >= 0)
        target = routeKey(client, heads.id, bytes, scanner.argStart[0]!, scanner.argEnd[0]!);
    }
    if (target >= 0) isByHead = true;
    else {
      end = scanner.scan(bytes, pos, length);
      if (end < 0) break;
      isByHead = false;
      target = findLocalTarget(client, scanner, bytes, pos);
      if (target >= 0 && isScript(session.lastCommand)) mayRunLua = true;
    }
    const { slot, keyStart, keyEnd } = routed;
    const id = isByHead
      ? heads.id
      : target >= 0
        ? session.lastCommand
        : resolveCommand(bytes, scanner);
    // An inline command is admitted when it is dispatched again as a RESP array.
    const isInline = target < 0 && scanner.isInline;
    const inFlight = client.pendingReplies + runCount;
    const isAdmitted =
      isInline ||
      (separatesReads
        ? admitCommand(client, id, inFlight, bytes, end, length, isByHead)
        : admitToOneQueue(session, id, inFlight));
    if (!isAdmitted) {
      if (runCount > 0)
        forwardScanned(client, bytes, runStart, pos, runTarget, runSlot, runCount, mayRunLua);
      runCount = 0;
      runTarget = -1;
      // If no reply is pending after all, because the run could not be sent, try the same command again.
      if (parkForAdmission(client, id)) break;
      continue;
    }
    // Enforce the user's limit on commands per second.
    if (session.limitedUser !== null && parkForRate(client, isByHead ? null : scanner, bytes))
      break;
    const isInRun =
      target === runTarget && (runShards === null || runShards[slot] === runShards[runSlot]);
    if (
      target >= 0 &&
      ((keyLocks.hasAny && mayBeLocked(client, target, bytes)) ||
        (writeOrder.kind !== 0 && !keepsWriteOrder(client, target)) ||
        (isHooked &&
          !passesPlugins(client, id, { bytes, start: pos, end }, target, runCount === 0)))
    ) {
      // A lock, an earlier write or a plugin needs the slow path, which expects the scanner to have all arguments.
      scanner.scan(bytes, pos, length);
      isByHead = false;
      target = -1;
    }
    const continuesRun = target >= 0 && isInRun;
    if (isBatchable && continuesRun) runCount++;
    else {
      // An inline command is dispatched again as a RESP array, and reported to MONITOR then.
      const line =
        monitor.isOn && !scanner.isInline ? monitor.formatLine(client, scanner, bytes) : null;
      if (!continuesRun) {
        if (runCount > 0)
          forwardScanned(client, bytes, runStart, pos, runTarget, runSlot, runCount, mayRunLua);
        runStart = pos;
        runCount = 0;
        runTarget = target;
        runSlot = slot;
        runShards = target < 0 ? null : client.context.groups[target]!.shards;
      }
      if (target >= 0) runCount++;
      else if (target === SLOT_BLOCKED) {
        // The slot's owner is changing. Wait for the next routing table.
        client.context.park(client);
        break;
      } else if (!dispatchOne(client, scanner, { bytes, start: pos, end })) break;
      if (line !== null) monitor.show(client, line);
      // The command may have changed the client's state, as MULTI and AUTH do.
      isBatchable = canBatch(client);
      isHooked = usesPlugins(client);
      isAccepting = client.isAccepting;
      // Commands on the slow path are expensive, so let other clients run if this turn's time is used up.
      if (target < 0 && isAccepting && end < length)
        isAccepting = !parkForTurn(client, length - end, 'resumed');
    }
    if (target >= 0) {
      meter.count(id);
      run.set(runCount - 1, id, keyStart, keyEnd, end);
    }
    if (--sampler.countdown === 0) sampleCommand(client, bytes, pos, end);
    session.isCommandCharged = false;
    pos = end;
  }
  if (runCount > 0)
    forwardScanned(client, bytes, runStart, pos, runTarget, runSlot, runCount, mayRunLua);
  if (isByHead) session.lastCommand = heads.id;
  if (end === MALFORMED) failProtocol(client, scanner.errorText);
  return pos;
}

/** Checks the command that was routed last. One whose key is not known here is left to the slow path. */
function mayBeLocked({ context }: Client, target: number, bytes: Buffer): boolean {
  if (routed.keyStart < 0) return target < context.table.peerStart;
  return mayBeLockedKey(context, target, bytes, routed.keyStart, routed.keyEnd);
}

/** Records the destination of the write that was routed last. Returns `false` instead if it could overtake another. */
function keepsWriteOrder({ context, session }: Client, target: number): boolean {
  const group = context.groups[target]!;
  return session.writeOrder.trySend(group, findLane(context, group, routed.slot), session.database);
}

/** Like `forwardRun`, for the run that `loop.run` describes. */
function forwardScanned(
  client: Client,
  bytes: Buffer,
  start: number,
  end: number,
  target: number,
  slot: number,
  count: number,
  mayRunLua: boolean,
): void {
  const { run } = client.context.loop;
  run.bytes = bytes;
  run.start = start;
  forwardRun(client, bytes, start, end, target, slot, count, mayRunLua);
  run.bytes = null;
}

/** Sends a protocol error after all pending replies and closes the connection. */
export function failProtocol(client: Client, text: string): void {
  // The error does not belong to the previous command.
  client.meter.beginCommand(-1);
  client.reply(errorReply(`ERR ${text}`));
  client.meter.endCommand(false);
  client.endAfterReplies();
}

/** Checks whether routing depends only on the key, so that consecutive commands can be forwarded together. */
function canBatch({ session, context }: Client): boolean {
  return session.slowPath === 0 && context.compression === null && !context.monitor.isOn;
}

/**
 * Returns the index of the server for a single key, or a negative number for the slow path, which also authorizes
 * reserved keys and whatever the user's rules do not clearly allow.
 */
function routeKey(
  client: Client,
  id: number,
  bytes: Buffer,
  keyStart: number,
  keyEnd: number,
): number {
  if (!isKeyAllowed(client, id, bytes, keyStart, keyEnd)) return -1;
  // After a script, the client may be on the connection of an ACL user that cannot run this command.
  if (!mayStayBound(client.session, id)) return -1;
  const slot = getKeySlot(client, bytes, keyStart, keyEnd);
  const target = client.context.slots[slot]!;
  // A later WAIT needs the slots that the client has written to.
  if (target >= 0) recordWrite(client, id, slot);
  routed.slot = slot;
  routed.keyStart = keyStart;
  routed.keyEnd = keyEnd;
  return target;
}

/**
 * Returns the index of the local server for the command's keys, or a negative number if the slow path must handle
 * it.
 */
function findLocalTarget(
  client: Client,
  scanner: RequestScanner,
  bytes: Buffer,
  start: number,
): number {
  if (scanner.argc === 0) return -1;
  // Of the special session states, only READONLY has a fast path.
  if (client.session.slowPath !== 0) {
    routed.keyStart = -1;
    const target = findReadonlyTarget(client, scanner, bytes);
    return target < 0 || isAllowed(client, scanner, bytes) ? target : -1;
  }
  const id = lookupCommand(bytes, scanner.argStart[0]!, scanner.argEnd[0]!);
  client.session.lastCommand = id;
  // The slow path looks up unknown commands, reports a wrong arity, and marks scan cursors with their server.
  if (id < 0 || !isArityOk(id, scanner.argc) || hasCursor(id)) return -1;
  if (mayReplicateInexactly(client, id, scanner, bytes)) return -1;
  // Positive for a command with exactly one key, 0 for one without keys, and negative if the keys must be searched.
  const keyIndex = singleKeyIndex(id);
  const { slots, compression, loop } = client.context;
  if (compression !== null && usesStringValues(id)) return -1;
  if (keyIndex > 0) {
    if (keyIndex === 1) loop.heads.add(bytes, start, getHeadEnd(scanner), scanner.argc, id);
    return routeKey(client, id, bytes, scanner.argStart[keyIndex]!, scanner.argEnd[keyIndex]!);
  }
  // The proxy may have to run these itself. `namesDatabase` finds COPY with the DB option.
  if (keyIndex === 0 || !isForwarded(id) || namesDatabase(id, scanner, bytes)) return -1;
  const { keys, table } = client.context;
  // On a Redis Cluster upstream, commands with several keys need the checks of `forwarding/command-order.ts`. Give up
  // before the search for keys if the command may have several, or if the last script had to leave this path too.
  const isOrdered = needsOrderChecks(table);
  if (isOrdered && (isScript(id) ? client.session.isLastScriptChanged : scanner.argc > 2))
    return -1;
  if (findKeys(id, bytes, scanner, keys) <= 0 || (isOrdered && keys.count > 1)) return -1;
  const slot = findRoutingSlot(client, id, scanner, bytes);
  const target = slot < 0 ? -1 : slots[slot]!;
  if (target < 0) return target;
  if (!mayStayBound(client.session, id) || !isAllowed(client, scanner, bytes)) return -1;
  recordWrite(client, id, slot);
  routed.slot = slot;
  routed.keyStart = -1;
  // The result is 'unchanged' except for a script that must be looked up, wrapped or run as another user.
  if (chooseScriptPath(client, id, scanner, bytes, target) !== 'unchanged') return -1;
  if (keys.count === 1 && isScript(id) && chosenScript.usesDeclaredKeysOnly) {
    routed.keyStart = scanner.argStart[keys.indexes[0]!]!;
    routed.keyEnd = scanner.argEnd[keys.indexes[0]!]!;
  }
  return target;
}

/** Returns the offset of the length header of the first argument after the command name. */
function getHeadEnd({ argEnd }: RequestScanner): number {
  return argEnd[0]! + 2;
}

/**
 * Runs a command that is not part of a run. Returns `false` if the client must wait and the command will be dispatched
 * again.
 */
function dispatchOne(client: Client, scanner: RequestScanner, span: Span): boolean {
  if (scanner.isInline) return dispatchInline(client, span);
  if (scanner.argc === 0) return true;
  // A login is delayed after many failed ones from the same address.
  if (parkForLogin(client, scanner, span.bytes)) return false;
  // A read for a replica that is still syncing goes to its master, which may mean waiting for earlier replies.
  if (client.session.isReadonly && parkForReadRoutes(client, scanner, span.bytes)) return false;
  // The id of the first word alone, such as CLIENT in CLIENT LIST.
  const container = lookupCommand(span.bytes, scanner.argStart[0]!, scanner.argEnd[0]!);
  const isHooked = usesPlugins(client);
  if (!isHooked && forwardPrefixed(client, scanner, span, container)) return true;
  const { counters, loop, upstreamGate } = client.context;
  loop.budget.charge(STEP_COST);
  counters[COMMANDS_PROCESSED]!++;
  const id = resolveSubcommand(container, span.bytes, scanner);
  client.meter.beginCommand(container, id);
  classifyConnection(client, container);
  // `upstreamGate` applies the upstream's ACL rules to a client that shares the proxy's login there.
  const denial =
    authorize(client, scanner, span.bytes, id) ??
    upstreamGate?.authorize(client, id, scanner, span.bytes) ??
    null;
  let isDone = true;
  if (denial === 'parked') isDone = false;
  else if (isHooked) isDone = runWithPlugins(client, scanner, span, denial, execute);
  else if (denial === null) isDone = execute(client, scanner, span, id);
  else refuse(client, scanner, span, denial);
  // A parked command is counted when it is dispatched again.
  if (!isDone) counters[COMMANDS_PROCESSED]!--;
  client.meter.endCommand(isDone);
  return isDone;
}

/** Prefixes and routes an authorized command. Returns `false` if the client was parked. */
function execute(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  id = resolveCommand(span.bytes, scanner),
): boolean {
  // The reader port runs scripts in their `_RO` form. A negative `end` means that this form exceeds a protocol limit.
  const readOnly = client.session.isReader ? toReadOnlyCall(id, scanner, span) : null;
  if (readOnly !== null) {
    if (readOnly.end >= 0) return execute(client, scanner, readOnly);
    failProtocol(client, scanner.errorText);
    return true;
  }
  const sent =
    client.session.tenant === null ? span : rewriteForNamespace(client, scanner, span, id);
  const isDone =
    forwardKeyCommand(client, scanner, sent, id) ||
    handleSlowPath(client, scanner, sent) !== 'parked';
  if (sent instanceof Block) client.context.loop.arena.blocks.release(sent);
  return isDone;
}

/** Re-encodes an inline command as a RESP array, which all later stages expect, and dispatches it. */
function dispatchInline(client: Client, span: Span): boolean {
  const args = splitInline(span.bytes, span.start, span.end);
  if (args === null) {
    failProtocol(client, UNBALANCED_QUOTES_TEXT);
    return true;
  }
  if (args.length === 0) return true;
  // As in Redis, this stops a web page from sending commands in the body of an HTTP request.
  if (isHttpCommand(args[0]!)) {
    logHttpRequest(client);
    client.destroy();
    return true;
  }
  const command = encodeCommand(args);
  return dispatch(client, command, 0, command.length) > 0;
}
