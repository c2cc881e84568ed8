import { parseRedisInteger } from '@undermoon/commands';
import { renderClient } from '../../session/client-line.ts';
import type { DeniedLogin } from '../../auth/denied-logins.ts';
import { errorReply, quotedBytes, REPLY_OK } from '../../protocol/replies.ts';
import { queryLoops } from '../../request/query-loops.ts';
import { getClientInfo } from './client-directory.ts';
import { LOGINS_DENIED } from '../../stats/loop-counters.ts';
import type { LocalClient } from '../../request/proxy-context.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';

const DEFAULT_COUNT = 10;
const COMMAND_BYTES_MAX = 16;
const NOT_AN_INTEGER = errorReply('ERR value is not an integer or out of range');

/** Handles ACL LOG [count | RESET] across all event loops. The caller has checked the arity. */
export function aclLog(client: LocalClient, given: Buffer | undefined): void {
  if (given !== undefined && String(given).toLowerCase() === 'reset') {
    queryLoops(client, { kind: 'denied-clear' }, () => REPLY_OK);
    return;
  }
  const count = given === undefined ? DEFAULT_COUNT : parseRedisInteger(given);
  if (Number.isNaN(count)) client.reply(NOT_AN_INTEGER);
  else {
    queryLoops(client, { kind: 'denied' }, ({ denied }) =>
      encodeLogReply(client, denied.slice(0, Math.max(0, count))),
    );
  }
}

/** Records a failed login. `command` is the command name as the client spelled it. */
export function recordDeniedLogin(
  client: LocalClient,
  command: Buffer | undefined,
  username: Buffer,
): void {
  const { context, session } = client;
  const object = quotedBytes(command, COMMAND_BYTES_MAX);
  context.counters[LOGINS_DENIED] = (context.counters[LOGINS_DENIED] ?? 0) + 1;
  const attempt = {
    context: session.transaction === null ? ('toplevel' as const) : ('multi' as const),
    object,
    username,
    client: renderClient(getClientInfo(client.underlying)),
  };
  context.deniedLogins.record(attempt, context.clock.now());
}

function encodeLogReply(client: LocalClient, entries: readonly DeniedLogin[]): Buffer {
  const nowMs = client.context.clock.now();
  return encodeClientReply(client, (writer) => {
    writer.array(entries.length);
    for (const entry of entries) {
      writer.map(10).bulk('count').integer(entry.count);
      writer.bulk('reason').bulk('auth').bulk('context').bulk(entry.context);
      writer.bulk('object').bulk(entry.object).bulk('username').bulk(entry.username);
      writer.bulk('age-seconds').double(Math.max(0, Math.floor(nowMs - entry.updatedMs)) / 1000);
      writer.bulk('client-info').bulk(entry.client).bulk('entry-id').integer(entry.id);
      writer.bulk('timestamp-created').integer(Math.floor(entry.createdMs));
      writer.bulk('timestamp-last-updated').integer(Math.floor(entry.updatedMs));
    }
  });
}
