// A script that is sent to one shard, but may have to run again on copies of other shards' keys. See
// `forwarding/script-misses.ts`.
import { getScriptUser } from '../../forwarding/bind-client.ts';
import type { Script } from '../../lua/script.ts';
import type { Span } from '../../request/client.ts';
import type { Client } from '../../request/context.ts';
import type { HeldScript } from '../../session/session.ts';
import { createRerun } from '../atomic/script-rerun.ts';
import { runAgain } from '../atomic/submit.ts';
import { findMirrorKind } from './script-calls.ts';

/** Keeps what is needed to finish a call. The client's input must wait for its reply. */
export function holdScript(
  client: Client,
  { bytes, start, end }: Span,
  script: Script,
): HeldScript {
  const call = Buffer.from(bytes.subarray(start, end));
  return (reply) => {
    const rerun = createRerun(client, script, call);
    const next = rerun(reply);
    if (Buffer.isBuffer(next)) return next;
    const user = getScriptUser(client.session, findMirrorKind(client, script.facts));
    return runAgain(client, { commands: [next], user, rerun });
  };
}
