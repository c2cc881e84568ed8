// ACL LOG. Each event loop records what the proxy has denied. Commands in scripts are denied by the servers, so their
// logs are merged in.
import type { AclDenial } from '@undermoon/acl';
import { formatDenial } from '@undermoon/acl/internal';
import { type CommandFrame, parseRedisInteger } from '@undermoon/commands';
import { renderClient } from '../../session/client-line.ts';
import { type DeniedAttempt, type DenialEntry, mergeDenied } from '../../auth/denial-log.ts';
import { errorReply, quotedBytes, REPLY_OK } from '../../protocol/replies.ts';
import { replyWhenDone } from '../../request/reply-when-done.ts';
import type { LoopKind, LoopRequest, LoopResponse } from '../../event-loop/loop-request.ts';
import { queryScriptDenials } from './script-denials.ts';
import { getClientInfo } from './client-directory.ts';
import {
  CHANNELS_DENIED,
  COMMANDS_DENIED,
  KEYS_DENIED,
  LOGINS_DENIED,
} from '../../stats/loop-counters.ts';
import type { LocalClient } from '../../request/context.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';

const DEFAULT_COUNT = 10;
const SERVER_ENTRIES_MAX = '128';
const COMMAND_BYTES_MAX = 16;
const OBJECT_BYTES_MAX = 1024;
/** For each reason, the index of its INFO counter in `context.counters`. */
const COUNTERS = {
  auth: LOGINS_DENIED,
  command: COMMANDS_DENIED,
  key: KEYS_DENIED,
  channel: CHANNELS_DENIED,
};
const NOT_AN_INTEGER = errorReply('ERR value is not an integer or out of range');

/** Handles ACL LOG [count | RESET] across all event loops. The caller has checked the arity. */
export function aclLog(client: LocalClient, given: Buffer | undefined): void {
  if (given !== undefined && String(given).toLowerCase() === 'reset') {
    queryLogs(client, 'RESET', { kind: 'denied-clear' }, () => REPLY_OK);
    return;
  }
  const count = given === undefined ? DEFAULT_COUNT : parseRedisInteger(given);
  if (Number.isNaN(count)) client.reply(NOT_AN_INTEGER);
  else {
    queryLogs(client, SERVER_ENTRIES_MAX, { kind: 'denied' }, (denied, inScripts) => {
      const entries = inScripts.length === 0 ? denied : mergeDenied([denied, inScripts]);
      return encodeLogReply(client, entries.slice(0, Math.max(0, count)));
    });
  }
}

/**
 * Queries the logs of the servers and of the event loops, and replies with `toReply` of both results.
 * @param argument What the servers get after ACL LOG: a count or RESET.
 */
function queryLogs<Kind extends LoopKind>(
  client: LocalClient,
  argument: string,
  request: LoopRequest<Kind>,
  toReply: (response: LoopResponse<Kind>, inScripts: readonly DenialEntry[]) => Buffer,
): void {
  const { context } = client;
  replyWhenDone(client, (done) => {
    queryScriptDenials(context, argument, (inScripts) => {
      context.loops.query(request, (response) => done(toReply(response, inScripts)));
    });
  });
}

/** Records a failed login. `command` is the command name as the client spelled it. */
export function recordDeniedLogin(
  client: LocalClient,
  command: Buffer | undefined,
  username: Buffer,
): void {
  record(client, { reason: 'auth', object: quotedBytes(command, COMMAND_BYTES_MAX), username });
}

/**
 * Records in ACL LOG and INFO that the client's user may not run the command in `frame`. The context is `multi` while
 * the session has a transaction.
 * @returns The error reply.
 */
export function recordDenial(
  client: LocalClient,
  denial: AclDenial,
  bytes: Buffer,
  frame: CommandFrame,
): Buffer {
  const { reason, command, index } = denial;
  // A denied BY or GET pattern of SORT only gets an error. ACL LOG has no reason for it.
  if (reason !== 'sort-by' && reason !== 'sort-get') {
    const start = frame.argStart[index] ?? 0;
    const end = Math.min(frame.argEnd[index] ?? 0, start + OBJECT_BYTES_MAX);
    // `index` is the argument with the denied key or channel, or 0 if the denial concerns the command as a whole.
    const object = index === 0 ? command : bytes.toString('latin1', start, end);
    record(client, { reason, object, username: Buffer.from(client.session.principal.user ?? '') });
  }
  return errorReply(formatDenial(denial));
}

function record(client: LocalClient, attempt: Omit<DeniedAttempt, 'context' | 'client'>): void {
  const { context, session } = client;
  const counter = COUNTERS[attempt.reason];
  context.counters[counter] = (context.counters[counter] ?? 0) + 1;
  context.denialLog.record(
    {
      ...attempt,
      context: session.transaction === null ? 'toplevel' : 'multi',
      client: renderClient(getClientInfo(client.underlying)),
    },
    context.clock.now(),
  );
}

function encodeLogReply(client: LocalClient, entries: readonly DenialEntry[]): Buffer {
  const nowMs = client.context.clock.now();
  return encodeClientReply(client, (writer) => {
    writer.array(entries.length);
    for (const entry of entries) {
      writer.map(10).bulk('count').integer(entry.count);
      writer.bulk('reason').bulk(entry.reason).bulk('context').bulk(entry.context);
      writer.bulk('object').bulk(Buffer.from(entry.object, 'latin1'));
      writer.bulk('username').bulk(entry.username);
      writer.bulk('age-seconds').double(Math.max(0, Math.floor(nowMs - entry.updatedMs)) / 1000);
      writer.bulk('client-info').bulk(entry.client).bulk('entry-id').integer(entry.id);
      writer.bulk('timestamp-created').integer(Math.floor(entry.createdMs));
      writer.bulk('timestamp-last-updated').integer(Math.floor(entry.updatedMs));
    }
  });
}
