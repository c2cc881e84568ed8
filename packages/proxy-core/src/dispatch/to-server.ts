import {
  argumentsOf,
  BLOCKS,
  COMMAND_ID,
  findKeys,
  hasPatterns,
  isDedicated,
  isOptionFault,
  keyErrorText,
  SCRIPT_WITHOUT_KEYS,
  SLOT_NONE,
  slotOfKeys,
  SLOTS_DIFFER,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { concernsValues } from '../protocol/compressed-arguments.ts';
import { errorReply } from '../protocol/replies.ts';
import { runBlocking } from '../commands/blocking/blocking-commands.ts';
import { runSplit } from '../commands/fan-out/fan-out-commands.ts';
import { sortAcross } from '../commands/fan-out/sort-across.ts';
import { forwardOne } from '../forwarding/forward-run.ts';
import { holdIfPaused } from '../forwarding/paused-commands.ts';
import type { CommandRunner } from '../commands/transactions/peer-transaction.ts';
import type { Client, Progress, Span } from '../request/proxy-context.ts';
import { connectionFor } from '../forwarding/server-connection.ts';
import {
  compressionOf,
  forwardDecoded,
  storedForm,
  valueRefusal,
} from '../forwarding/compressed-values.ts';
import { subscriberRefusal } from '../commands/pubsub/pubsub-commands.ts';
import { needsMaster } from '../forwarding/readonly-mode.ts';
import { guardScript } from '../commands/scripts/guarded-call.ts';
import { isScriptReady } from '../commands/scripts/script-calls.ts';
import { isForShard, slotOfShard, slotsOfKeys } from '../forwarding/shard-slots.ts';
import { timedCommand } from '../forwarding/timed-call.ts';
import { waitsForSlot, waitsForSlots, waitsForTable } from '../forwarding/waits-for-table.ts';
import { watch } from '../commands/blocking/watch-commands.ts';
import { keysRefusal, serverRefusal } from '../forwarding/moved-reply.ts';
import { refuse } from './refusals.ts';
import { refuseWhatServersRefuse } from './ask-before-queueing.ts';
import { queueForwarded, queueLocal } from '../commands/transactions/queue-commands.ts';

/** Handles a command for the server of its keys: it is sent, queued or redirected. */
export function runAtServer(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  id: number,
  { rerun }: CommandRunner,
): Progress {
  const { context, session } = client;
  const { keys } = context;
  const keyCount = findKeys(id, span.bytes, scanner, keys);
  const isQueued = session.transaction !== null;
  const isBlocking = isDedicated(id) || keyCount === BLOCKS;
  const isKeyless = keyCount === SCRIPT_WITHOUT_KEYS;
  const barred = subscriberRefusal(client, id);
  if (barred !== null && (context.isPlain || keyCount < 0)) {
    refuse(client, id, barred);
    return 'done';
  }
  if (hasPatterns(keyCount) && context.isPlain && !isQueued && context.compression === null) {
    if (holdIfPaused(client, id, span, rerun)) return 'paused';
    sortAcross(client, id, argumentsOf(scanner, span.bytes));
    return 'done';
  }
  if (keyCount < 0 && keyCount !== BLOCKS && !isKeyless) {
    const error = errorReply(keyErrorText(id, keyCount, context.isPlain));
    const isPlaceFirst = isOptionFault(keyCount) && !context.isPlain;
    const slot = isPlaceFirst ? slotOfKeys(span.bytes, scanner, keys) : SLOT_NONE;
    if (waitsForSlot(client, slot)) return 'parked';
    const misplaced = isPlaceFirst ? keysRefusal(client, id, slot, false) : null;
    if (misplaced !== null) refuse(client, id, misplaced);
    // Redis reports this error only when it executes the command.
    else if (isQueued) queueLocal(client, argumentsOf(scanner, span.bytes), error);
    else client.reply(error);
    return 'done';
  }
  if (isKeyless && waitsForTable(client)) return 'parked';
  const commonSlot = slotOfKeys(span.bytes, scanner, keys);
  const slots =
    commonSlot === SLOTS_DIFFER && isForShard(client, id)
      ? slotsOfKeys(context, scanner, span.bytes)
      : null;
  const slot = slots === null ? commonSlot : slotOfShard(client, id, slots);
  if (waitsForSlots(client, slots ?? [slot]) || waitsForCodec(client, id)) return 'parked';
  if (slot === SLOTS_DIFFER && !isQueued && barred === null) {
    const outcome = runSplit(client, { scanner, span, id }, rerun);
    if (outcome !== 'whole') return outcome;
  }
  const isForMaster = needsMaster(client, scanner, span, id);
  // As in Redis, the client gets a redirection for keys of other nodes even if the command itself would be refused.
  const refusal =
    (isKeyless ? serverRefusal(client) : keysRefusal(client, id, slot, isForMaster)) ?? barred;
  if (refusal !== null) {
    refuse(client, id, refusal);
    return 'done';
  }
  if (holdIfPaused(client, id, span, rerun)) return 'paused';
  if (id === COMMAND_ID.WATCH) {
    watch(client, scanner, span, slots ?? new Set([slot]));
    return 'done';
  }
  const refused = isQueued ? refuseWhatServersRefuse(client, scanner, span, id) : null;
  if (refused !== null) return refused;
  session.transaction?.noteSlots(slots ?? []);
  if (concernsValues(id) && compressionOf(context, slot) !== null) {
    runWithValues(client, { scanner, span, id, slot });
  } else {
    return send(client, { scanner, span, id, slot }, { isKeyless, isForMaster, isBlocking });
  }
  return 'done';
}

interface Placed {
  readonly scanner: RequestScanner;
  readonly span: Span;
  readonly id: number;
  readonly slot: number;
}

/** Sends or queues a command after all checks. */
function send(
  client: Client,
  { scanner, span, id, slot }: Placed,
  {
    isKeyless,
    isForMaster,
    isBlocking,
  }: { isKeyless: boolean; isForMaster: boolean; isBlocking: boolean },
): Progress {
  const { context, session } = client;
  const target = isKeyless ? 0 : (context.table.slots[slot] ?? 0);
  if (!isScriptReady(client, id, scanner, span.bytes, target)) return 'parked';
  const sent = guardScript(client, { scanner, span, id, target, isKeyless });
  if (typeof sent === 'string') return sent;
  if (session.transaction !== null) {
    if (isForMaster) session.transaction.needsMaster = true;
    if (concernsValues(id)) session.transaction.noteValues(null, false);
    queueForwarded(client, id, sent, slot);
  } else if (isBlocking) runBlocking(client, span, slot, isForMaster);
  else forwardOne(client, sent, target);
  return 'done';
}

/**
 * Whether a command has to wait, because its cluster compresses values and this event loop has not loaded the codec
 * yet.
 */
function waitsForCodec(client: Client, id: number): boolean {
  const { compression } = client.context;
  const isLoading =
    compression !== null && compression.codec === null && compression.failure === null;
  if (!isLoading || !concernsValues(id)) return false;
  client.context.park(client);
  return true;
}

/** Sends or queues a command with values, in a cluster that compresses them. */
function runWithValues(client: Client, { scanner, span, id, slot }: Placed): void {
  const { context, session } = client;
  const compression = context.compression!;
  const refusal = valueRefusal(compression, id);
  if (refusal !== null) return refuse(client, id, refusal);
  const form = storedForm(compression.codec!, scanner, span, id);
  if (session.transaction !== null) {
    session.transaction.noteValues(compression, form.codec !== null);
    queueForwarded(client, id, form.span, slot);
  } else {
    const target = context.table.slots[slot]!;
    const connection = connectionFor(client, context.groups[target]!);
    if (form.codec === null) forwardOne(client, form.span, target);
    else {
      const timed = timedCommand(client, span, id);
      forwardDecoded(client, connection, form.span, form.codec, timed);
    }
  }
}
