import { isScriptCall, resolveCommand } from '@undermoon/commands';
import { guardScript, releaseGuarded, type ScriptCall } from '../commands/scripts/guarded-call.ts';
import { isScriptReady } from '../commands/scripts/script-calls.ts';
import { encodeWrappedCall, wrapSource } from '../commands/scripts/wrap-call.ts';
import { findScriptSource } from '../commands/scripts/script-source.ts';
import { queueForwarded } from '../commands/transactions/queue-commands.ts';
import { forwardScript, getScriptConnection } from '../peers/script-envelope.ts';
import { bindForScript } from '../forwarding/bind-client.ts';
import { errorReply } from '../protocol/replies.ts';
import type { Progress } from '../request/client.ts';
import type { Client } from '../request/context.ts';
import { CONFINEMENT } from '../lua/confined-script.ts';
import { rejectCommand } from './validate-command.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';

const TOO_LARGE = errorReply('ERR the script or its number of arguments is too large');

/** Gives the client the binding for a script, or records it in the transaction. Returns `null` to continue. */
export function bindScript(client: Client, id: number): Progress | null {
  const { acl, transaction } = client.session;
  const kind = acl === null ? null : 'sandbox';
  let error: Buffer | 'parked' | null = null;
  if (transaction === null) error = bindForScript(client, kind);
  else if (kind !== null) {
    error = client.context.mirrors.check();
    transaction.mirrorKind = kind;
  }
  if (error === null || error === 'parked') return error;
  rejectCommand(client, id, error);
  return 'done';
}

/** Sends or queues a script that a restricted user runs, through this proxy or another one. */
export function sendConfinedScript(client: Client, call: ScriptCall, slot: number): Progress {
  const { context } = client;
  const { scanner, span, id, target, isKeyless } = call;
  const group = context.groups[target];
  if (group === undefined) throw new RangeError(`there is no server ${target}`);
  const source = findScriptSource(client, id, scanner, span.bytes, group);
  if (source === 'waits') return 'parked';
  const block = encodeWrappedCall(
    client,
    call,
    wrapSource(client, call, CONFINEMENT, source),
    null,
  );
  let progress: Progress = 'done';
  if (scanner.scan(block.bytes, block.start, block.end) < 0) rejectCommand(client, id, TOO_LARGE);
  else {
    const wrappedId = resolveCommand(block.bytes, scanner);
    progress = sendWrapped(
      client,
      { scanner, span: block, id: wrappedId, target, isKeyless },
      group,
      slot,
    );
  }
  context.loop.arena.blocks.release(block);
  return progress;
}

function sendWrapped(
  client: Client,
  call: ScriptCall,
  group: BackendGroup,
  slot: number,
): Progress {
  const { session } = client;
  const { scanner, span, id, target } = call;
  if (isScriptCall(id) && !isScriptReady(client, id, scanner, span.bytes, target)) return 'parked';
  const sent = guardScript(client, call);
  if (typeof sent === 'string') return sent;
  if (session.transaction !== null) queueForwarded(client, id, sent, slot);
  else forwardScript(client, getScriptConnection(client, group), sent);
  releaseGuarded(client, call, sent);
  return 'done';
}
