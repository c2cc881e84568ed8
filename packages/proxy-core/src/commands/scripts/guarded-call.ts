import {
  argumentsOf,
  COMMAND_ID,
  isFunctionCall,
  isScript,
  isScriptCall,
  isScriptText,
  SLOT_NONE,
  wordAt,
} from '@undermoon/commands';
import { encodeCommand, type RequestScanner } from '@undermoon/resp';
import { hasSlot } from '@undermoon/slots';
import { farSlotOf, guardedScript } from '../../session/script-guard.ts';
import { errorReply } from '../../protocol/replies.ts';
import { slotsOfKeys } from '../../forwarding/shard-slots.ts';
import { ownSlots } from '../../forwarding/own-slots.ts';
import { loadInto } from '../../forwarding/script-loading.ts';
import { connectionFor } from '../../forwarding/server-connection.ts';
import { waitsForTable } from '../../forwarding/waits-for-table.ts';
import type { Client, Progress, Span } from '../../request/proxy-context.ts';
import { answerWith } from '../fan-out/ask-server.ts';
import { repliesTo } from '../fan-out/fan-out-call.ts';
import { digestOfScript } from './script-lookup.ts';

/** No script has this digest, so a server answers as it does for an unknown script. */
const NO_DIGEST = '0'.repeat(40);
/** A script without keys is tried at so many servers, until one has the keys that it uses. */
const SERVERS_TRIED_MAX = 3;
const KEYS_ARRIVE = errorReply(
  'TRYAGAIN the script may use keys that it was not given, and its slot is still coming from a proxy of undermoon 0.6',
);

/** A command that was scanned last, and the index of its server. */
interface ScriptCall {
  readonly scanner: RequestScanner;
  readonly span: Span;
  readonly id: number;
  readonly target: number;
  /** Whether it runs a script that was given no keys. */
  readonly isKeyless: boolean;
}

/**
 * Keeps a script from using keys of other servers than it was given: nobody would ever find what it writes there.
 * Returns the command to send in place of the client's, or how far the client's command came.
 */
export function guardScript(client: Client, call: ScriptCall): Span | Progress {
  const { scanner, span, id, target, isKeyless } = call;
  const { context, session } = client;
  if (!isScript(id) || isDeclaring(client, call)) return span;
  const isQueued = session.transaction !== null;
  const own = isQueued && isKeyless ? slotsOfTransaction(client) : ownSlots(context, target);
  const isAnywhere = isKeyless && !isQueued;
  if (own === null && !(isAnywhere && context.servers.length > 1)) return span;
  // The script may use other keys, whose slots may be moving now.
  if (waitsForTable(client)) return 'parked';
  const digest = digestIn(client, call);
  if (digest === 'waits') return 'parked';
  if (digest === null) return span;
  if (isArriving(client, call)) {
    session.transaction?.abort(KEYS_ARRIVE);
    if (session.transaction?.isWhole !== true) client.reply(KEYS_ARRIVE);
    return 'done';
  }
  const words = { args: argumentsOf(scanner, span.bytes), id, digest, target };
  if (isAnywhere) {
    answerWith(client, runKeyless(client, words));
    return 'done';
  }
  const bytes = guardedCommand(client, words, own ?? '');
  return { bytes, start: 0, end: bytes.length };
}

/** Whether a source of 0.6 may still have keys in the slots of those that the script was given. */
function isArriving({ context }: Client, { scanner, span, id, isKeyless }: ScriptCall): boolean {
  const { shared } = context.table;
  if (shared.length === 0 || isKeyless) return false;
  // The client has to hear that a script is unknown, or it never sends the text.
  if (isScriptCall(id) && context.scripts.bodyOf(wordAt(span.bytes, scanner, 1)) === null)
    return false;
  const slots = [...slotsOfKeys(context, scanner, span.bytes)];
  return shared.some(({ arriving }) => slots.some((slot) => hasSlot(arriving, slot)));
}

/** Whether the script is known to use only the keys that it is given. */
function isDeclaring({ context }: Client, { scanner, span, id }: ScriptCall): boolean {
  if (isFunctionCall(id)) return false;
  const { bytes } = span;
  const [start = 0, end = 0] = [scanner.argStart[1], scanner.argEnd[1]];
  if (isScriptText(id)) return context.scripts.isDeclaring(bytes, start, end);
  return context.scripts.guardedOf(wordAt(bytes, scanner, 1), digestOfScript) === '';
}

/**
 * The digest of the script that the command runs, or of one that does the same as its function; '': it brings the text.
 * Null: its function uses only the keys that it is given. 'waits': the client was parked.
 */
function digestIn(client: Client, { scanner, span, id, target }: ScriptCall): string | null {
  if (isScriptText(id)) return '';
  const name = wordAt(span.bytes, scanner, 1);
  const group = client.context.groups[target];
  if (!isFunctionCall(id) || group === undefined) return name;
  return client.context.functions.scriptOf(client, group, name);
}

/** The slots of the server that the transaction is for, as far as that is known. */
function slotsOfTransaction({ context, session }: Client): string | null {
  const slot = session.transaction?.slot ?? SLOT_NONE;
  if (slot !== SLOT_NONE) return ownSlots(context, context.table.slots[slot] ?? 0);
  return context.servers.length === 1 ? ownSlots(context, 0) : '';
}

/** The words of such a command, and the index of its server. */
interface WordsCall {
  readonly args: readonly Buffer[];
  readonly id: number;
  /** See `digestIn`. */
  readonly digest: string;
  readonly target: number;
}

/**
 * Returns the command with the guarded script and the slots that it may use. If the command names the script by its
 * digest, the guarded one is loaded first.
 */
function guardedCommand(client: Client, call: WordsCall, own: string): Buffer {
  const { args, id, target } = call;
  const [name = '', script = Buffer.alloc(0), ...rest] = args;
  if (isScriptText(id)) return encodeCommand([name, guardedScript(script), ...rest, own]);
  const { scripts, groups } = client.context;
  const guarded = scripts.guardedOf(call.digest, digestOfScript) ?? NO_DIGEST;
  const digest = guarded === '' ? call.digest : guarded;
  const group = groups[target];
  const { transaction } = client.session;
  if (transaction !== null) transaction.scripts.push(digest);
  else if (group !== undefined) loadInto(client, group, connectionFor(client, group), digest);
  const isReading = id === COMMAND_ID.EVALSHA_RO || id === COMMAND_ID.FCALL_RO;
  return encodeCommand([isReading ? 'EVALSHA_RO' : 'EVALSHA', digest, ...rest, own]);
}

/** Runs a script that was given no keys, at the server of the first key that it uses. */
async function runKeyless(client: Client, call: WordsCall): Promise<Buffer> {
  let { target } = call;
  for (let tried = 1; ; tried++) {
    const own = ownSlots(client.context, target);
    const command =
      own === null ? encodeCommand(call.args) : guardedCommand(client, { ...call, target }, own);
    const [reply = Buffer.alloc(0)] = await repliesTo(client, [{ target, command, keys: [] }]);
    const slot = farSlotOf(reply);
    const next = slot === null ? -1 : (client.context.slots[slot] ?? -1);
    const isOver = next < 0 || next === target || tried === SERVERS_TRIED_MAX;
    if (isOver || client.isClosed) return reply;
    target = next;
  }
}
