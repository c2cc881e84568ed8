// Runs a script again, with copies of the keys that it has missed, after the guard has undone its writes.
//
// The next attempt is an ordinary script across shards: it declares those keys too, and starts by removing them from
// `KEYS`. So the shards need to know nothing about this.
import { COMMAND_ID } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { recordWrite } from '../../forwarding/record-writes.ts';
import { hashScript } from '../../forwarding/script-loading.ts';
import { noteMiss } from '../../forwarding/script-misses.ts';
import { shortenMiss } from '../../lua/script-guard.ts';
import { findCodeStart } from '../../lua/script-text.ts';
import type { Script } from '../../lua/script.ts';
import { isError } from '../../protocol/replies.ts';
import { RESERVED_KEY_PREFIX } from '../../protocol/reserved-names.ts';
import type { AtomicCommand, Rerun } from '../../request/atomic.ts';
import type { Client } from '../../request/context.ts';
import { splitBulks } from './messages.ts';
import { describeCommand } from './operation.ts';

/** An attempt can fail again because another client has changed what the script computes its keys from. */
const ATTEMPTS_MAX = 32;
const KEYS_MAX = 4096;
/** The last argument is the number of keys to hide. */
const HIDE_KEYS = Buffer.from('for _=1,table.remove(ARGV)do table.remove(KEYS)end ');

/** @param call Calls the script in any way, with its keys as they are stored. */
export function createRerun(client: Client, script: Script, call: Buffer): Rerun {
  const { keyPrefix } = client.session;
  const missed = new Set<string>();
  let attemptCount = 0;
  let digest = script.digest;
  return (reply) => {
    if (!isError(reply)) return reply;
    const keys = noteMiss(client.context, reply, script)?.map((key) => keyPrefix + key) ?? [];
    const knownCount = missed.size;
    for (const key of keys) if (!key.startsWith(RESERVED_KEY_PREFIX)) missed.add(key);
    if (missed.size === knownCount || missed.size > KEYS_MAX || ++attemptCount > ATTEMPTS_MAX) {
      const text = shortenMiss(reply.toString('latin1')).replace(digest, script.digest);
      return Buffer.from(text, 'latin1');
    }
    const start = findCodeStart(script.body);
    const body = Buffer.concat([
      script.body.subarray(0, start),
      HIDE_KEYS,
      script.body.subarray(start),
    ]);
    digest = hashScript(body);
    client.context.scripts.addRun(digest, body);
    return describeWith(client, body, call, [...missed]);
  };
}

function describeWith(client: Client, body: Buffer, call: Buffer, keys: string[]): AtomicCommand {
  const [name, , count, ...rest] = splitBulks(call);
  const declared = rest.splice(0, Number(count));
  const all = [...declared, ...keys.map((key) => Buffer.from(key, 'latin1'))];
  const isRead = /_ro$/i.test(String(name));
  const words = [isRead ? 'EVAL_RO' : 'EVAL', body, all.length, ...all, ...rest, keys.length];
  const command = describeCommand(client, encodeCommand(words));
  if (isRead) return command;
  client.session.writes.mayUsePeers = true;
  for (const slot of command.slots) recordWrite(client, COMMAND_ID.EVAL, slot);
  return command;
}
