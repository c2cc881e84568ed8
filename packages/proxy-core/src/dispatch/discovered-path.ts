import {
  copyArgs,
  formatUnsupportedError,
  SLOT_NONE,
  findCommonSlot,
  SLOTS_DIFFER,
} from '@undermoon/commands';
import { encodeCommand, type RequestScanner, type RespValue } from '@undermoon/resp';
import { keySlot } from '@undermoon/slots';
import {
  findDiscoveredKeys,
  isDiscoveredArityOk,
  KEYS_UNKNOWN,
  type DiscoveredCommand,
} from '../protocol/discovered-command.ts';
import {
  arityReply,
  errorReply,
  REPLY_CROSSSLOT,
  REPLY_NOT_IN_MULTI,
  REPLY_SLOT_DOWN,
} from '../protocol/replies.ts';
import { SLOW_PATH } from '../session/session.ts';
import { runBlocking } from '../commands/blocking/blocking-commands.ts';
import type { Client, Progress, Span } from '../request/proxy-context.ts';
import { forwardOne } from '../forwarding/forward-run.ts';
import type { Rerun } from '../forwarding/paused-commands.ts';
import { waitsForSlot } from '../forwarding/waits-for-table.ts';
import { rejectCommand } from './validate-command.ts';
import { findDiscoveredCommand, getDiscoveryName } from '../forwarding/discovered-lookup.ts';
import { checkSameShard, toRoutingSlot } from '../forwarding/shard-slots.ts';
import { checkSlotServed } from '../forwarding/moved-reply.ts';
import { queueForwarded } from '../commands/transactions/queue-commands.ts';
import { waitsForKeyOrder } from '../forwarding/command-order.ts';

const NO_ID = -1;
const NO_KEY = 'it names no key, so it cannot be routed; send it directly to the Redis server';
const FOR_ONE_SERVER = 'it manages one Redis server; send it to that server';
const KEYS_UNRESOLVED = 'its keys could not be determined with COMMAND GETKEYS';
const NOT_FOR_TENANTS = 'tenants can run only the commands that are built into the proxy';
const DATABASE_0_ONLY = 'commands that are not built into the proxy work only in database 0';
const HAS_STATE = 'it changes connection state, and backend connections are shared';

/**
 * Looks up a command that is not in the built-in table.
 * @returns `null` if no server knows it, or 'waits' if the client was parked while a server is queried.
 */
export function lookupDiscoveredCommand(
  client: Client,
  scanner: RequestScanner,
  bytes: Buffer,
  container: number,
): DiscoveredCommand | null | 'waits' {
  const { context } = client;
  const name = getDiscoveryName(scanner, bytes, container);
  if (name === null) return null;
  const found = findDiscoveredCommand(context, name, scanner, bytes);
  if (found !== undefined) return found;
  if (!context.discovered.discover(context, [name], () => client.unpark())) return null;
  client.park();
  return 'waits';
}

/** Applies Redis' checks to a discovered command and runs it. `rerun` is called if CLIENT PAUSE delays it. */
export function runDiscoveredCommand(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  command: DiscoveredCommand,
  rerun: Rerun,
): Progress {
  const early = validateDiscovered(client, scanner, command);
  if (early !== null) return rejectDiscovered(client, early);
  const resolved = resolveSlot(client, scanner, span, command);
  if (resolved === 'waits') return 'parked';
  if (typeof resolved !== 'number') return rejectDiscovered(client, resolved);
  const slot = toRoutingSlot(client.context, resolved);
  if (waitsForSlot(client, slot) || waitsForKeyOrder(client, scanner, span.bytes, slot))
    return 'parked';
  const isWrite = command.flags.has('write');
  const error = checkRouting(client, command, slot, isWrite);
  if (error !== null) return rejectDiscovered(client, error);
  const { context, session } = client;
  if ((session.slowPath & SLOW_PATH.PAUSE) !== 0 && session.transaction?.isPacked !== true) {
    const frame = Buffer.from(span.bytes.subarray(span.start, span.end));
    if (context.directory.deferIfPaused(client, isWrite, () => rerun(client, frame))) {
      return 'paused';
    }
  }
  if (session.transaction !== null) {
    session.transaction.isWriting ||= isWrite;
    session.transaction.needsMaster ||= isWrite;
    queueForwarded(client, NO_ID, span, slot);
  } else if (command.flags.has('blocking')) {
    session.delayedCommand = copyArgs(scanner, span.bytes);
    runBlocking(client, span, slot, isWrite);
  } else forwardOne(client, span, slot < 0 ? 0 : (context.table.slots[slot] ?? 0));
  return 'done';
}

function rejectDiscovered(client: Client, error: Buffer): Progress {
  rejectCommand(client, NO_ID, error);
  return 'done';
}

function validateDiscovered(
  { session }: Client,
  { argc }: RequestScanner,
  command: DiscoveredCommand,
): Buffer | null {
  const { name, flags } = command;
  if (!isDiscoveredArityOk(command, argc)) return arityReply(name);
  if (session.tenant !== null) return errorReply(formatUnsupportedError(name, NOT_FOR_TENANTS));
  if (session.database > 0) return errorReply(formatUnsupportedError(name, DATABASE_0_ONLY));
  if (flags.has('admin')) return errorReply(formatUnsupportedError(name, FOR_ONE_SERVER));
  if (flags.has('pubsub')) return errorReply(formatUnsupportedError(name, HAS_STATE));
  return session.transaction !== null && flags.has('no_multi') ? REPLY_NOT_IN_MULTI : null;
}

/** Returns the slot of the command's keys, an error reply, or 'waits' if the client was parked for COMMAND GETKEYS. */
function resolveSlot(
  client: Client,
  scanner: RequestScanner,
  { bytes }: Span,
  command: DiscoveredCommand,
): number | Buffer | 'waits' {
  const { keys, discovered } = client.context;
  if (findDiscoveredKeys(command, bytes, scanner, keys) !== KEYS_UNKNOWN) {
    return findCommonSlot(bytes, scanner, keys);
  }
  const args = Array.from({ length: scanner.argc }, (_, i) =>
    bytes.subarray(scanner.argStart[i], scanner.argEnd[i]),
  );
  const request = encodeCommand(['COMMAND', 'GETKEYS', ...args]);
  const reply = discovered.takeReply(client, request);
  if (reply !== undefined) return parseSlotFromReply(command, reply);
  if (!discovered.query(client, request)) return REPLY_SLOT_DOWN;
  client.park();
  return 'waits';
}

/** Computes the slot from a reply to COMMAND GETKEYS. */
function parseSlotFromReply({ name }: DiscoveredCommand, reply: RespValue | null): number | Buffer {
  if (reply?.type === 'error') {
    return /no key arguments/.test(reply.value) ? SLOT_NONE : errorReply(reply.value);
  }
  if (reply?.type !== 'array') return errorReply(formatUnsupportedError(name, KEYS_UNRESOLVED));
  let slot = SLOT_NONE;
  for (const item of reply.items) {
    if (item.type !== 'bulk') return errorReply(formatUnsupportedError(name, KEYS_UNRESOLVED));
    const next = keySlot(item.value, 0, item.value.length);
    if (slot >= 0 && next !== slot) return SLOTS_DIFFER;
    slot = next;
  }
  return slot;
}

function checkRouting(
  client: Client,
  { name, flags }: DiscoveredCommand,
  slot: number,
  isWrite: boolean,
): Buffer | null {
  const { context } = client;
  if (slot === SLOTS_DIFFER) return REPLY_CROSSSLOT;
  if (slot !== SLOT_NONE) {
    return checkSlotServed(context, slot, isWrite) ?? checkSameShard(client, NO_ID, slot);
  }
  if (isWrite || flags.has('blocking')) return errorReply(formatUnsupportedError(name, NO_KEY));
  return context.servers.length > 0 ? null : REPLY_SLOT_DOWN;
}
