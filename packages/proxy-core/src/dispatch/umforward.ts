import {
  findKeys,
  isForwarded,
  lookupCommand,
  resolveSubcommand,
  SLOT_NONE,
  slotOfKeys,
  SLOTS_DIFFER,
} from '@undermoon/commands';
import { encodeCommand, type RequestScanner } from '@undermoon/resp';
import { passedCommand } from '../protocol/umforward.ts';
import { errorReply, REPLY_TOO_MANY_HOPS } from '../protocol/replies.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import { runSplit } from '../commands/fan-out/fan-out-commands.ts';
import { holdIfPaused } from '../forwarding/paused-commands.ts';
import type { CommandRunner } from '../commands/transactions/peer-transaction.ts';
import type { Client, Progress, ProxyContext, Span } from '../request/proxy-context.ts';
import { authorize } from './gate.ts';
import { runAtServer } from './to-server.ts';
import { lossReply } from '../backend/loss-reply.ts';

const NO_TIMES = errorReply('Missing sub command');
const NOT_UTF8 = errorReply('Invalid sub command');
const BAD_TIMES = errorReply('invalid redirection times');
const NO_COMMAND = errorReply('missing forwarded command');
const NOT_FOR_KEYS = errorReply('ERR UMFORWARD is for commands on keys, outside of transactions');
const ONLY_DATABASE_0 = errorReply('ERR UMFORWARD is available in database 0 only');
const WORD = /^[!-~]*$/;
// The original undermoon reads an unsigned 64-bit number here. More hops than these digits allow are the same as no
// limit.
const TIMES = /^\+?\d{1,19}$/;

/**
 * UMFORWARD times command…: a command that a proxy of the original undermoon passes on with active redirection. It
 * runs like a client's command, and it, or each of its parts, may be passed on `times` more times.
 */
export function runForwarded(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  _id: number,
  runner: CommandRunner,
): Progress {
  const { times, words, refusal } = parsePassed(scanner, span.bytes);
  if (refusal !== null) {
    client.reply(refusal);
    return 'done';
  }
  const bytes = encodeCommand(words);
  const end = scanner.scan(bytes, 0, bytes.length);
  const container = lookupCommand(bytes, scanner.argStart[0] ?? 0, scanner.argEnd[0] ?? 0);
  const id = resolveSubcommand(container, bytes, scanner);
  const { session, context } = client;
  const routes = routesOf(context);
  if (session.transaction !== null || id < 0 || !isForwarded(id)) {
    client.reply(NOT_FOR_KEYS);
    return 'done';
  }
  const denial = session.database === 0 ? authorize(client, scanner, bytes) : ONLY_DATABASE_0;
  if (denial !== null) {
    client.reply(denial);
    return 'done';
  }
  if (holdIfPaused(client, id, span, runner.rerun)) return 'paused';
  const hasKeys = findKeys(id, bytes, scanner, context.keys) > 0;
  const slot = hasKeys ? slotOfKeys(bytes, scanner, context.keys) : SLOT_NONE;
  const command = { id, span: { bytes, start: 0, end } };
  const outcome =
    slot === SLOTS_DIFFER
      ? runSplit(client, { scanner, ...command, hopsMax: times }, runner.rerun)
      : 'whole';
  if (outcome !== 'whole') return outcome;
  const target = slot < 0 ? -1 : (routes.slots[slot] ?? -1);
  if (target < routes.table.peerStart) {
    return runAtServer(client, scanner, command.span, id, runner);
  }
  if (times === 0) client.reply(REPLY_TOO_MANY_HOPS);
  else passOn(client, routes.groups[target], passedCommand(bytes, times - 1));
  return 'done';
}

/** With active redirection the command may be passed on by the routes for split commands, which count hops. */
function routesOf(context: ProxyContext): ProxyContext {
  return context.options.activeRedirection ? (context.splitBy ?? context) : context;
}

interface Passed {
  readonly times: number;
  readonly words: readonly Buffer[];
  readonly refusal: Buffer | null;
}

function parsePassed(scanner: RequestScanner, bytes: Buffer): Passed {
  const words: Buffer[] = [];
  for (let i = 1; i < scanner.argc; i++) {
    words.push(Buffer.from(bytes.subarray(scanner.argStart[i], scanner.argEnd[i])));
  }
  const [first, ...command] = words;
  const text = first?.toString('latin1') ?? '';
  const times = Number(text);
  const refused = (refusal: Buffer): Passed => ({ times: 0, words: [], refusal });
  if (first === undefined) return refused(NO_TIMES);
  if (!WORD.test(text) && first.toString('utf8').includes('\u{fffd}')) return refused(NOT_UTF8);
  if (!TIMES.test(text)) return refused(BAD_TIMES);
  if (command.length === 0) return refused(NO_COMMAND);
  return { times, words: command, refusal: null };
}

/** Passes the command on. A redirection by the next proxy goes back to the sender. */
function passOn(client: Client, group: BackendGroup | undefined, command: Buffer): void {
  const { redirects } = client.context;
  if (group === undefined) return;
  const backend = client.backendOf(group);
  const replies = redirects.repliesOf(client, backend);
  if (backend.request(replies, 1, false, command, 0, command.length)) {
    replies.passOn(1);
    client.owe(backend, 1);
  } else client.reply(lossReply(backend, 'unreachable'));
}
