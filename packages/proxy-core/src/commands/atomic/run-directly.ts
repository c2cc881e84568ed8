// Runs commands whose keys share a local server. They need no lock of their own, so any
// event loop sends them, on the connections that clients share.
import { GIVE_UP_SILENCE_MS } from '../../backend/abandoned-writes.ts';
import { awaitObstacle, findKeyObstacle } from '../../backend/lock-rules.ts';
import { STALE_MS } from '../../event-loop/key-locks.ts';
import { hasReadQueue } from '../../request/routes.ts';
import { pickConnection } from './aged-read.ts';
import { EXEC, exchange, findError, MULTI, readExec } from './exchange.ts';
import { LOCK_WAIT_MS } from './holds.ts';
import type { LoopServers } from './local-host.ts';
import {
  DONE,
  EMPTY,
  failWith,
  joinBuffers,
  LATER,
  type DirectPart,
  type Request,
  type Response,
} from './messages.ts';
import { confineScripts, type Server } from './server-calls.ts';
import { checkServed, findLocalServer } from './shard-map.ts';

export function runDirectly(
  servers: LoopServers,
  request: Request,
  sinceMs: number = servers.cluster.loop.runningMs,
): Promise<Response> {
  const { cluster, standalone: context } = servers;
  const { direct: part, body = EMPTY } = request;
  const served = part === undefined ? LATER : checkServed(cluster, part.slots);
  const group = findLocalServer(cluster, request.slot);
  if (served !== DONE) return Promise.resolve(served);
  if (part === undefined || !group?.gate) return Promise.resolve(LATER);
  const { keyLocks, runningMs } = context.loop;
  const { marks } = group.gate.unconfirmed;
  const view = { locks: keyLocks, marks, database: part.database };
  const obstacle = findKeyObstacle(view, part.keys, part.isWholeShard);
  if (obstacle === null) return send({ context, group }, part, body);
  const { lock } = obstacle;
  const isStuck = runningMs - lock.sinceMs >= STALE_MS || undefined;
  // Only the coordinator knows whether the client of a write has timed out since.
  const waitMs = part.isRead ? LOCK_WAIT_MS : GIVE_UP_SILENCE_MS;
  if (
    request.mayWait !== true ||
    runningMs - sinceMs >= waitMs ||
    (isStuck && request.skipsStuck === true)
  )
    return Promise.resolve({
      status: 'busy',
      key: part.keys.find((key) => lock.hasKey(key)),
      isStuck,
    });
  // It must be sent during the wake-up, before the next transaction takes the key.
  return new Promise((resolve) =>
    awaitObstacle(keyLocks, obstacle, () => resolve(runDirectly(servers, request, sinceMs))),
  );
}

async function send(server: Server, part: DirectPart, body: Buffer): Promise<Response> {
  const { context, group } = server;
  const [slot = -1] = part.slots;
  const queue = group.getQueue(slot, part.isRead && hasReadQueue(context));
  const { connection, commands } =
    part.hasScripts === true
      ? confineScripts(server, part, body)
      : { connection: pickConnection(group, queue, part), commands: body };
  const all = await (part.isTransaction
    ? exchange(context, connection, [MULTI, commands, EXEC], part.count + 2)
    : exchange(context, connection, [commands], part.count));
  if (!Array.isArray(all)) return all;
  const replies = part.isTransaction ? readExec(all) : all;
  if (replies === null) return failWith('rejected', findError(all) ?? EMPTY);
  return { status: 'done', body: joinBuffers(replies) };
}
