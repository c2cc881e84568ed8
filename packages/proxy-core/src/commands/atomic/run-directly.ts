// Runs commands whose keys share a local server, or a shard's share of a read. They need no lock of their own, so any
// event loop sends them, on the connections that clients share.
import { requireDefined } from '@undermoon/runtime';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import { readMicroseconds } from '../../event-loop/key-marks.ts';
import { getBinding } from '../../protocol/binding.ts';
import type { ProxyContext } from '../../request/context.ts';
import { hasReadQueue } from '../../request/routes.ts';
import { EXEC, exchange, findError, MULTI, readExec } from './exchange.ts';
import { hashKeys } from './hash-keys.ts';
import { LOCK_WAIT_MS, type LoopServers } from './holds.ts';
import {
  DONE,
  EMPTY,
  failWith,
  LATER,
  type DirectPart,
  type Request,
  type Response,
} from './messages.ts';
import { confineScripts, type Server } from './server-steps.ts';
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
  const hashes = hashKeys(group.gate.unconfirmed.marks, part.keys);
  const locked = keyLocks.hasAny ? hashes.findIndex((hash) => keyLocks.has(hash)) : -1;
  if (locked < 0) return send({ context, group }, part, body, hashes);
  if (request.mayWait !== true || runningMs - sinceMs >= LOCK_WAIT_MS)
    return Promise.resolve({ status: 'busy', key: part.keys[locked] });
  // It must be sent during the wake-up, before the next transaction takes the key.
  return new Promise((resolve) =>
    keyLocks.wait(() => resolve(runDirectly(servers, request, sinceMs))),
  );
}

async function send(
  server: Server,
  part: DirectPart,
  body: Buffer,
  hashes: readonly number[],
): Promise<Response> {
  const { context, group } = server;
  const { connection, commands } =
    part.hasScripts === true
      ? confineScripts(server, part, body)
      : { connection: connect(server, part), commands: body };
  const all = await (part.isTransaction
    ? exchange(context, connection, [MULTI, commands, EXEC], part.count + 2)
    : exchange(context, connection, [commands], part.count));
  if (!Array.isArray(all)) return all;
  const replies = part.isTransaction ? readExec(all) : all;
  if (replies === null) return failWith('rejected', findError(all) ?? EMPTY);
  const { marks } = requireDefined(group.gate ?? undefined).unconfirmed;
  const nowUs = readMicroseconds();
  let ageUs = hasValidMarks(context, server, part) ? 2 ** 30 : 0;
  for (const hash of hashes) ageUs = Math.min(ageUs, marks.measureAgeUs(hash, nowUs));
  return {
    status: 'done',
    body: replies.length === 1 ? replies[0] : Buffer.concat(replies),
    ageUs,
  };
}

/** Writes leave no marks with `async`, or once the slot has another master. */
function hasValidMarks(
  context: ProxyContext,
  { group }: Server,
  { slots: [slot = -1] }: DirectPart,
): boolean {
  return hasReadQueue(context) && findLocalServer(context, slot) === group;
}

function connect(
  { context, group }: Server,
  { protocol, database, isRead, slots: [slot = -1] }: DirectPart,
): BackendConnection {
  const binding = getBinding(database);
  const queue = group.getQueue(slot, isRead && hasReadQueue(context));
  const { reader, hasFailedToConnect } = group.connection(protocol, 0, binding, queue);
  const index =
    reader.isCongested || hasFailedToConnect
      ? group.findBetterIndex(protocol, 0, binding, queue)
      : 0;
  return group.connection(protocol, index, binding, queue);
}
