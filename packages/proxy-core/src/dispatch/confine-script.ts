import { commandName, COMMAND_ID, getArgViews, integerArgument } from '@undermoon/commands';
import { encodeCommand, type RequestScanner } from '@undermoon/resp';
import { guardScript, type ScriptCall } from '../commands/scripts/guarded-call.ts';
import { findScriptSource } from '../commands/scripts/script-source.ts';
import { queueForwarded } from '../commands/transactions/queue-commands.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import { forwardScript, getScriptConnection } from '../peers/script-envelope.ts';
import { sendAsUser } from '../forwarding/send-as-user.ts';
import { errorReply } from '../protocol/replies.ts';
import { encodeUserTag, findUserTag } from '../protocol/script-user.ts';
import type { Progress, Span } from '../request/client.ts';
import type { Client } from '../request/context.ts';
import { buildConfinedScript } from '../lua/confined-script.ts';
import { rejectCommand } from './validate-command.ts';

const TOO_LARGE = errorReply('ERR the script or its number of arguments is too large');

/**
 * Sends or queues a script that a restricted user runs, through this proxy or another one. Every form becomes EVAL or
 * EVAL_RO of a wrapped source: a digest or a function name could stand for code without the wrapper.
 */
export function sendConfinedScript(client: Client, original: ScriptCall, slot: number): Progress {
  const { context, session } = client;
  const { transaction } = session;
  const group = context.groups[original.target];
  if (group === undefined) throw new RangeError(`there is no server ${original.target}`);
  const call = session.acl === null ? original : tagScript(client, original, group);
  if (call === 'parked') return call;
  const tag = call.span.end < 0 ? null : findUserTag(call.id, call.span.bytes, call.scanner);
  let error: Buffer | 'parked' | null = tag === null ? TOO_LARGE : null;
  if (tag !== null && tag !== transaction?.userTag) {
    error = context.mirrors.prepare(client, group.connection(session.protocol, 0), tag);
  }
  if (error === 'parked') return error;
  if (error !== null) {
    rejectCommand(client, call.id, error);
    return 'done';
  }
  const sent = guardScript(client, call);
  if (typeof sent === 'string') return sent;
  if (transaction !== null) {
    transaction.userTag = tag;
    queueForwarded(client, call.id, sent, slot);
    return 'done';
  }
  const connection = getScriptConnection(client, group);
  sendAsUser(client, connection, tag, () => forwardScript(client, connection, sent));
  return 'done';
}

/** Wraps the script, adds the user tag, and leaves the scanner positioned on the result. */
function tagScript(client: Client, call: ScriptCall, group: BackendGroup): ScriptCall | 'parked' {
  const { scanner, span, id } = call;
  const { session } = client;
  const source = findScriptSource(client, id, scanner, span.bytes, group);
  if (source === 'waits') return 'parked';
  const taggedId = commandName(id).endsWith('_ro') ? COMMAND_ID.EVAL_RO : COMMAND_ID.EVAL;
  const { principal, database, tenant } = session;
  const rules = principal.grant?.rules ?? null;
  // Grants that differ only in their labels share a mirror.
  const name = rules === null ? (principal.user ?? '') : 'grant';
  const tag = encodeUserTag({ name, database, rules, tenant });
  const args = getArgViews(scanner, span.bytes);
  const keysEnd = 3 + integerArgument(span.bytes, scanner, 2);
  const bytes = encodeCommand([
    commandName(taggedId),
    buildConfinedScript(source),
    ...args.slice(2, keysEnd),
    tag,
    ...args.slice(keysEnd),
  ]);
  return { ...call, id: taggedId, span: rescan(scanner, bytes) };
}

function rescan(scanner: RequestScanner, bytes: Buffer): Span {
  return { bytes, start: 0, end: scanner.scan(bytes, 0, bytes.length) };
}
