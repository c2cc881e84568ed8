import { integerArgument, isScriptCall, resolveCommand } from '@undermoon/commands';
import { guardScript, releaseGuarded, type ScriptCall } from '../commands/scripts/guarded-call.ts';
import { isScriptReady } from '../commands/scripts/script-calls.ts';
import { encodeWrappedCall, wrapSource } from '../commands/scripts/wrap-call.ts';
import { findScriptSource } from '../commands/scripts/script-source.ts';
import { queueForwarded } from '../commands/transactions/queue-commands.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import { forwardScript, getScriptConnection } from '../peers/script-envelope.ts';
import { sendAsUser } from '../forwarding/send-as-user.ts';
import { errorReply } from '../protocol/replies.ts';
import { encodeUserTag, findUserTag } from '../protocol/script-user.ts';
import type { Progress } from '../request/client.ts';
import type { Client } from '../request/context.ts';
import { CONFINEMENT } from '../lua/confined-script.ts';
import type { Session } from '../session/session.ts';
import { rejectCommand } from './validate-command.ts';

const TOO_LARGE = errorReply('ERR the script or its number of arguments is too large');

/** The last tag of each principal, which never changes and determines the tenant. */
const userTags = new WeakMap<object, { readonly database: number; readonly tag: string }>();

/** Sends or queues a script that a restricted user runs, through this proxy or another one. */
export function sendConfinedScript(client: Client, call: ScriptCall, slot: number): Progress {
  const { context, session } = client;
  const { scanner, span, id, target, isKeyless } = call;
  const group = context.groups[target];
  if (group === undefined) throw new RangeError(`there is no server ${target}`);
  const peerTag = session.acl === null ? findUserTag(id, span.bytes, scanner) : null;
  if (peerTag !== null) return sendTagged(client, call, { group, slot, tag: peerTag });
  const source = findScriptSource(client, id, scanner, span.bytes, group);
  if (source === 'waits') return 'parked';
  const tag = getUserTag(session);
  const script = wrapSource(client, call, CONFINEMENT, source);
  const keysEnd = 3 + integerArgument(span.bytes, scanner, 2);
  const block = encodeWrappedCall(client, call, script, tag, keysEnd);
  let progress: Progress = 'done';
  if (scanner.scan(block.bytes, block.start, block.end) < 0) rejectCommand(client, id, TOO_LARGE);
  else {
    const taggedId = resolveCommand(block.bytes, scanner);
    const tagged = { scanner, span: block, id: taggedId, target, isKeyless };
    progress = sendTagged(client, tagged, { group, slot, tag });
  }
  context.loop.arena.blocks.release(block);
  return progress;
}

/** Sends or queues a script that has its wrapper and its user tag. */
function sendTagged(
  client: Client,
  call: ScriptCall,
  { group, slot, tag }: { group: BackendGroup; slot: number; tag: string },
): Progress {
  const { context, session } = client;
  const { transaction } = session;
  const { scanner, span, id, target } = call;
  if (isScriptCall(id) && !isScriptReady(client, id, scanner, span.bytes, target)) return 'parked';
  const error =
    tag === transaction?.userTag
      ? null
      : context.mirrors.prepare(client, group.connection(session.protocol, 0), tag);
  if (error === 'parked') return error;
  if (error !== null) {
    rejectCommand(client, id, error);
    return 'done';
  }
  const sent = guardScript(client, call);
  if (typeof sent === 'string') return sent;
  if (transaction === null) {
    const connection = getScriptConnection(client, group);
    sendAsUser(client, connection, tag, () => forwardScript(client, connection, sent));
  } else {
    transaction.userTag = tag;
    queueForwarded(client, id, sent, slot);
  }
  releaseGuarded(client, call, sent);
  return 'done';
}

function getUserTag({ principal, database, tenant }: Session): string {
  const cached = userTags.get(principal);
  if (cached?.database === database) return cached.tag;
  const rules = principal.grant?.rules ?? null;
  // Grants that differ only in their labels share a mirror.
  const name = rules === null ? (principal.user ?? '') : 'grant';
  const tag = encodeUserTag({ name, database, rules, tenant });
  userTags.set(principal, { database, tag });
  return tag;
}
