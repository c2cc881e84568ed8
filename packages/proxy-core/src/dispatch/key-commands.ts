// Shortcuts for key commands that cannot be forwarded as a slice of the input, because they are prefixed for a tenant,
// split, queued in MULTI, or put in an envelope (see `peers/script-envelope.ts`). They handle only the ordinary case.
// For a command that has to wait or fails, they return `false` before sending anything, and `runAtServer` takes over.
//
// A target is negative if the slot is blocked or not served here.
import {
  COMMAND_FLAG,
  commandName,
  findKeys,
  hasFlag,
  isArityOk,
  isForwarded,
  isOptional,
  isScript,
  singleKeyIndex,
  SLOT_NONE,
  SLOTS_DIFFER,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { chooseScriptPath } from '../commands/scripts/script-calls.ts';
import { needsOrderChecks } from '../forwarding/command-order.ts';
import { mayReplicateInexactly } from '../forwarding/exact-writes.ts';
import { forwardOne, forwardRun } from '../forwarding/forward-run.ts';
import { forwardSplit } from '../forwarding/forward-split.ts';
import { findRoutingSlot, getFirstSlot, getKeySlot } from '../forwarding/shard-slots.ts';
import { forwardScript } from '../peers/script-envelope.ts';
import { locateKeysInReply } from '../protocol/namespaced-reply.ts';
import { hasCursor } from '../protocol/server-cursor.ts';
import { getSplitRule, lacksLastValue } from '../protocol/split-command.ts';
import type { Span } from '../request/client.ts';
import type { Client } from '../request/context.ts';
import { SLOW_PATH } from '../session/session.ts';
import type { Transaction } from '../session/transaction.ts';
import { queueForwarded } from '../commands/transactions/queue-commands.ts';
import { usesStringValues } from '../protocol/compressed-arguments.ts';
import { isPeerProxy } from '../forwarding/escaped-errors.ts';
import { isKeyAllowed } from './authorize-command.ts';
import { hasOnlyPlainKeys, prefixKeys } from './prefix-command.ts';
import { namesDatabase } from './validate-command.ts';
import { mayStayBound } from '../forwarding/bind-client.ts';
import { recordWrite, recordWrites } from '../forwarding/record-writes.ts';
import { findCommandPath } from '../commands/cross-shard/keys-across.ts';
import { mayOvertake, recordDestination } from '../forwarding/write-kinds.ts';

/** The reasons for the slow path that this module can deal with. */
const HANDLED_MODES = SLOW_PATH.NAMESPACE | SLOW_PATH.TRANSACTION;

/** Authorizes, prefixes and forwards a single-key command of a tenant. Returns `false` for any other command. */
export function forwardPrefixed(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  id: number,
): boolean {
  const { context, session } = client;
  // The prefix must be the only reason why the command has missed the fast path.
  if (session.slowPath !== SLOW_PATH.NAMESPACE || context.compression !== null) return false;
  // The command must be known and valid, with its only key as the first argument.
  if (id < 0 || singleKeyIndex(id) !== 1 || !isArityOk(id, scanner.argc)) return false;
  // Patterns would need the prefix too, and key names in the reply would need it removed.
  if (!hasOnlyPlainKeys(id) || locateKeysInReply(id, session.keyPrefix) !== null) return false;
  // Only the slow path can switch back from the ACL user of an earlier script, or mark a scan cursor with its server.
  if (!mayStayBound(session, id) || hasCursor(id) || context.loop.keyLocks.hasAny) return false;
  if (mayReplicateInexactly(client, id, scanner, span.bytes)) return false;
  const start = scanner.argStart[1]!;
  const end = scanner.argEnd[1]!;
  const { keys, loop, options, slots } = context;
  const keyBytes = session.keyPrefixBytes.length + end - start;
  // The slow path reports a key that is too long with its prefix, or that the user may not access.
  if (keyBytes > options.limits.bulkBytesMax || !isKeyAllowed(client, id, span.bytes, start, end))
    return false;
  // The only key is argument 1.
  keys.count = 0;
  keys.add(1);
  const block = prefixKeys(span, scanner, keys, session.keyPrefixBytes, loop.arena.blocks);
  // The bytes after the key are unchanged, so the prefixed key ends at the same distance from the end of the copy.
  const keyEnd = block.end - (span.end - end);
  const slot = getKeySlot(client, block.bytes, keyEnd - keyBytes, keyEnd);
  const target = mayOvertake(client, slot) ? -1 : slots[slot]!;
  if (target >= 0) {
    recordWrite(client, id, slot);
    recordDestination(client, slot);
    session.lastCommand = id;
    client.meter.count(id);
    // A run of one command, which is not a script (`false`).
    forwardRun(client, block.bytes, block.start, block.end, target, slot, 1, false);
  }
  loop.arena.blocks.release(block);
  return target >= 0;
}

/**
 * Forwards or queues the authorized command that the scanner has just read. Returns `false` if the slow path must
 * handle it.
 */
export function forwardKeyCommand(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  id: number,
): boolean {
  const { context, session } = client;
  const { keys, slots, table } = context;
  const { bytes } = span;
  if ((session.slowPath & ~HANDLED_MODES) !== 0 || context.compression !== null) return false;
  // The command must be known, have keys and be meant for a server. `slots` differs from `table.slots` while any slot
  // is blocked.
  if (id < 0 || singleKeyIndex(id) === 0 || !isForwarded(id) || slots !== table.slots) return false;
  // Key names in the reply have to be rewritten.
  if (locateKeysInReply(id, session.keyPrefix) !== null) return false;
  // COPY with DB, blocking reads, keyless scripts and invalid key arguments all need special handling.
  if (namesDatabase(id, scanner, bytes) || findKeys(id, bytes, scanner, keys) <= 0) return false;
  if (mayReplicateInexactly(client, id, scanner, bytes)) return false;
  session.lastCommand = id;
  const slot = findRoutingSlot(client, id, scanner, bytes);
  recordWrites(client, id, slot, scanner, bytes);
  if (session.transaction !== null) {
    // Another proxy's command for a locked key may have to be redirected.
    if (context.loop.keyLocks.hasAny && isPeerProxy(client)) return false;
    return queueInSlot(client, session.transaction, span, id, slot);
  }
  // Only the slow path can switch back from the ACL user of an earlier script, or mark a scan cursor with its server.
  if (!mayStayBound(session, id) || hasCursor(id)) return false;
  if (slot === SLOTS_DIFFER) {
    const rule = getSplitRule(id, bytes, scanner);
    // An MSET whose last key has no value passes the arity check, but must not run in part.
    if (rule === null || lacksLastValue(id, scanner)) return false;
    const path = findCommandPath(client, { scanner, span, id }, false);
    if (path === 'commit') return context.atomic.readAlone(client, scanner, span, id);
    const shardSlot = path === 'direct' ? getFirstSlot(context, scanner, bytes) : SLOTS_DIFFER;
    if (path === 'refused' || mayOvertake(client, shardSlot)) return false;
    recordDestination(client, shardSlot);
    forwardSplit(client, scanner, span, rule);
    return true;
  }
  if (context.loop.keyLocks.hasAny || mayOvertake(client, slot)) return false;
  const target = slots[slot]!;
  // 'slow' is for a script that must be looked up, wrapped or run as another user. Other commands are 'unchanged'.
  const path = target < 0 ? 'slow' : chooseScriptPath(client, id, scanner, bytes, target);
  if (isScript(id)) session.isLastScriptChanged = path !== 'unchanged';
  if (path === 'slow') return false;
  // A Redis Cluster node may refuse a multi-key command and run the next one, so the next one has to wait. A client
  // that pipelines (not `isAlone`) takes the slow path instead, where `parkForKeyOrder` lets commands for other keys
  // continue.
  const mayBeOvertaken = keys.count > 1 && needsOrderChecks(table);
  if (mayBeOvertaken && !client.isAlone) return false;
  recordDestination(client, slot);
  // The envelope is MULTI … EXEC around a script, which tells a real redirect from an error of the script.
  if (path === 'envelope')
    forwardScript(client, client.getBackend(context.groups[target]!, slot), span, true);
  else forwardOne(client, span, target, slot, isScript(id));
  if (mayBeOvertaken) client.holdInput();
  return true;
}

/** Queues a command that keeps the transaction in one slot and needs no further checks. Otherwise returns `false`. */
function queueInSlot(
  client: Client,
  transaction: Transaction,
  span: Span,
  id: number,
  slot: number,
): boolean {
  const { slots } = client.context;
  const isInSlot = slot >= 0 && (transaction.slot === slot || transaction.slot === SLOT_NONE);
  if (!isInSlot || slots[slot]! < 0 || isScript(id) || hasFlag(id, COMMAND_FLAG.NO_MULTI))
    return false;
  // Only some server versions have this command, and none has confirmed it yet.
  if (isOptional(id) && !client.context.discovered.byName.has(commandName(id))) return false;
  // Only READONLY clients can do without the master.
  transaction.needsMaster = true;
  // Record that the values are uncompressed, in case compression is enabled before EXEC.
  if (usesStringValues(id)) transaction.noteValues(null, false);
  queueForwarded(client, id, span, slot);
  return true;
}
