import { integerOf } from '@undermoon/commands';
import { renderClient } from '../../session/client-line.ts';
import type { DeniedLogin } from '../../auth/denied-logins.ts';
import { errorReply, quotedBytes, REPLY_OK } from '../../protocol/replies.ts';
import { askLoops } from '../../request/ask-loops.ts';
import { factsOf } from './client-directory.ts';
import { LOGINS_DENIED } from '../../stats/loop-counters.ts';
import type { AnsweredClient } from '../../request/proxy-context.ts';
import { written } from '../../request/encode-reply.ts';

const DEFAULT_COUNT = 10;
const COMMAND_BYTES_MAX = 16;
const NOT_AN_INTEGER = errorReply('ERR value is not an integer or out of range');

/** ACL LOG [count | RESET], for all event loops. The number of words was checked before. */
export function aclLog(client: AnsweredClient, given: Buffer | undefined): void {
  if (given !== undefined && String(given).toLowerCase() === 'reset') {
    askLoops(client, { kind: 'denied-clear' }, () => REPLY_OK);
    return;
  }
  const count = given === undefined ? DEFAULT_COUNT : integerOf(given);
  if (Number.isNaN(count)) client.reply(NOT_AN_INTEGER);
  else {
    askLoops(client, { kind: 'denied' }, ({ denied }) =>
      logReply(client, denied.slice(0, Math.max(0, count))),
    );
  }
}

/** Records a failed login. `command`: as the client typed it. */
export function noteDenied(
  client: AnsweredClient,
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
    client: renderClient(factsOf(client.whole)),
  };
  context.deniedLogins.note(attempt, context.clock.now());
}

function logReply(client: AnsweredClient, entries: readonly DeniedLogin[]): Buffer {
  const nowMs = client.context.clock.now();
  return written(client, (writer) => {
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
