import { refusalText, SLOT_NONE, slotOfKeys, SLOTS_DIFFER } from '@undermoon/commands';
import { encodeCommand, type RequestScanner, type RespValue } from '@undermoon/resp';
import { keySlot } from '@undermoon/slots';
import {
  findLearnedKeys,
  isLearnedArityOk,
  KEYS_UNKNOWN,
  type LearnedCommand,
} from '../protocol/learned-command.ts';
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
import { refuse } from './refusals.ts';
import { knownCommand, learnedName } from '../forwarding/learned-lookup.ts';
import { shardRefusal } from '../forwarding/shard-slots.ts';
import { slotRefusal } from '../forwarding/moved-reply.ts';
import { queueForwarded } from '../commands/transactions/queue-commands.ts';

const NO_ID = -1;
const NO_KEY = 'it names no key, so no node can be chosen for it; send it to the Redis server';
const FOR_ONE_SERVER = 'it manages one Redis server; send it to that server';
const KEYS_NOT_TOLD = 'no server told which of its words are keys';
const IN_FIRST_ONLY = 'it is not known to the proxy, and available in database 0 only';
const HAS_STATE = 'it changes the state of its connection, and connections are shared';

/**
 * Looks up a command that is not in the proxy's table. 'waits': a server was asked, and the client has to wait. Null:
 * nobody knows it.
 */
export function learnedOf(
  client: Client,
  scanner: RequestScanner,
  bytes: Buffer,
  container: number,
): LearnedCommand | null | 'waits' {
  const { context } = client;
  const name = learnedName(scanner, bytes, container);
  if (name === null) return null;
  const found = knownCommand(context, name, scanner, bytes);
  if (found !== undefined) return found;
  if (!context.learned.learn(context, [name], () => client.unpark())) return null;
  client.park();
  return 'waits';
}

/** Runs a learned command, after the checks of Redis. `rerun`: see `holdIfPaused`. */
export function runLearned(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  command: LearnedCommand,
  rerun: Rerun,
): Progress {
  const early = refusalOf(client, scanner, command);
  if (early !== null) return refused(client, early);
  const slot = slotOf(client, scanner, span, command);
  if (slot === 'waits') return 'parked';
  if (typeof slot !== 'number') return refused(client, slot);
  if (waitsForSlot(client, slot)) return 'parked';
  const isWrite = command.flags.has('write');
  const refusal = placeRefusal(client, command, slot, isWrite);
  if (refusal !== null) return refused(client, refusal);
  const { context, session } = client;
  if ((session.slowPath & SLOW_PATH.PAUSE) !== 0 && session.transaction?.isWhole !== true) {
    const frame = Buffer.from(span.bytes.subarray(span.start, span.end));
    if (context.directory.holdIfPaused(client, isWrite, () => rerun(client, frame))) {
      return 'paused';
    }
  }
  if (session.transaction !== null) {
    session.transaction.isWriting ||= isWrite;
    session.transaction.needsMaster ||= isWrite;
    queueForwarded(client, NO_ID, span, slot);
  } else if (command.flags.has('blocking')) runBlocking(client, span, slot, isWrite);
  else forwardOne(client, span, slot < 0 ? 0 : (context.table.slots[slot] ?? 0));
  return 'done';
}

function refused(client: Client, refusal: Buffer): Progress {
  refuse(client, NO_ID, refusal);
  return 'done';
}

function refusalOf(
  { session }: Client,
  { argc }: RequestScanner,
  command: LearnedCommand,
): Buffer | null {
  const { name, flags } = command;
  if (!isLearnedArityOk(command, argc)) return arityReply(name);
  if (session.database > 0) return errorReply(refusalText(name, IN_FIRST_ONLY));
  if (flags.has('admin')) return errorReply(refusalText(name, FOR_ONE_SERVER));
  if (flags.has('pubsub')) return errorReply(refusalText(name, HAS_STATE));
  return session.transaction !== null && flags.has('no_multi') ? REPLY_NOT_IN_MULTI : null;
}

/** The slot of the keys, or the error if there is none. */
function slotOf(
  client: Client,
  scanner: RequestScanner,
  { bytes }: Span,
  command: LearnedCommand,
): number | Buffer | 'waits' {
  const { keys, learned } = client.context;
  if (findLearnedKeys(command, bytes, scanner, keys) !== KEYS_UNKNOWN) {
    return slotOfKeys(bytes, scanner, keys);
  }
  const words = Array.from({ length: scanner.argc }, (_, i) =>
    bytes.subarray(scanner.argStart[i], scanner.argEnd[i]),
  );
  const question = encodeCommand(['COMMAND', 'GETKEYS', ...words]);
  const reply = learned.answerTo(client, question);
  if (reply !== undefined) return slotOfReply(command, reply);
  if (!learned.ask(client, question)) return REPLY_SLOT_DOWN;
  client.park();
  return 'waits';
}

/** The slot of the keys that the server has named. */
function slotOfReply({ name }: LearnedCommand, reply: RespValue | null): number | Buffer {
  if (reply?.type === 'error') {
    return /no key arguments/.test(reply.value) ? SLOT_NONE : errorReply(reply.value);
  }
  if (reply?.type !== 'array') return errorReply(refusalText(name, KEYS_NOT_TOLD));
  let slot = SLOT_NONE;
  for (const item of reply.items) {
    if (item.type !== 'bulk') return errorReply(refusalText(name, KEYS_NOT_TOLD));
    const next = keySlot(item.value, 0, item.value.length);
    if (slot >= 0 && next !== slot) return SLOTS_DIFFER;
    slot = next;
  }
  return slot;
}

function placeRefusal(
  client: Client,
  { name, flags }: LearnedCommand,
  slot: number,
  isWrite: boolean,
): Buffer | null {
  const { context } = client;
  if (slot === SLOTS_DIFFER) return REPLY_CROSSSLOT;
  if (slot !== SLOT_NONE) {
    return slotRefusal(context, slot, isWrite) ?? shardRefusal(client, NO_ID, slot);
  }
  if (isWrite || flags.has('blocking')) return errorReply(refusalText(name, NO_KEY));
  return context.servers.length > 0 ? null : REPLY_SLOT_DOWN;
}
