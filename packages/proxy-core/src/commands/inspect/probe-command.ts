// UMCTL PROBE: finds out whether a client of this port could read and write, without changing or replicating anything.
//
// The read is DBSIZE, which counts as neither a hit nor a miss. It goes over a connection of the clients, and so needs
// the lease. The write is an empty SETRANGE, which passes the server's checks (OOM, MISCONF, NOREPLICAS, READONLY) and
// does nothing. It goes over the control connection, because on a shared one the reads of clients would queue behind it
// until a replica has acknowledged it. The replicas are judged by their leases instead.
//
// Anyone may send it, so all callers on an event loop share one result, and that contains no address.
import { encodeProbeReply, PROBE_WAIT_MS, type ProbedBackend } from '@undermoon/cluster-meta';
import { SLOT_NONE } from '@undermoon/commands';
import { RespWriter } from '@undermoon/resp';
import type { CancelTimer } from '@undermoon/runtime';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { lossReply } from '../../backend/loss-reply.ts';
import { sendOnce } from '../../backend/reply-text.ts';
import { DEFAULT_BINDING } from '../../protocol/binding.ts';
import { errorReply, REPLY_OK } from '../../protocol/replies.ts';
import { RESERVED_KEY_PREFIX } from '../../protocol/reserved-names.ts';
import type { Client, ProxyContext } from '../../request/context.ts';
import { hasReadQueue } from '../../request/routes.ts';
import { findLocalRanges } from '../../routing/departures.ts';
import { SLOT_BLOCKED } from '../../routing/routing-table.ts';

const CACHE_MS = 500;
/** Limits the size of the reply. */
const RANGES_MAX = 16;
const WRITE = ['SETRANGE', `${RESERVED_KEY_PREFIX}probe`, '0', ''];
const NO_REPLY = `no reply from the backend within ${PROBE_WAIT_MS} ms`;
const PAUSED = 'commands wait for the end of CLIENT PAUSE';

/** Resolves to the reply, or to an error that stands for a lost or late one. */
type Send = (connection: BackendConnection, args: readonly string[]) => Promise<string>;

/** The reply for each port, from the start of a probe until `CACHE_MS` after its end. */
const results = new WeakMap<ProxyContext, Promise<Buffer>>();
/** The connections that have not answered an earlier probe. They get no further one, so their queues cannot grow. */
const awaited = new WeakSet<BackendConnection>();

/** Handles UMCTL PROBE. With `PORT`, it shows only that this port serves clients. */
export function handleProbe(client: Client, args: readonly Buffer[]): void {
  if (args.length > 2) {
    const isValid = args.length === 3 && args[2]?.toString('latin1').toUpperCase() === 'PORT';
    return client.reply(
      isValid ? REPLY_OK : errorReply('ERR syntax error, expected UMCTL PROBE [PORT]'),
    );
  }
  const { context } = client;
  const result = results.get(context) ?? probePort(context);
  results.set(context, result);
  client.deferReply();
  void result.then((reply) => client.replyDeferred(reply));
}

async function probePort(context: ProxyContext): Promise<Buffer> {
  const { clock, groups, table } = context;
  let cancelTimer: CancelTimer | undefined;
  const late = new Promise<string>((resolve) => {
    cancelTimer = clock.after(PROBE_WAIT_MS, () => resolve(`-${NO_REPLY}`));
  });
  const send: Send = (connection, args) => Promise.race([request(connection, args), late]);
  const probes = groups.flatMap((group, index) => {
    const address = table.localNodes[index];
    // Checking every peer would take time quadratic in the size of the cluster.
    if (address === undefined || (group.isProxy && !isSuspect(group))) return [];
    const slots = findLocalRanges(table, [address]);
    return slots.length === 0 ? [] : probeBackend(context, group, slots, send);
  });
  // Peers are reported only if they fail.
  const backends = (await Promise.all(probes)).filter(
    ({ isPeer, readError }) => !isPeer || readError !== null,
  );
  cancelTimer?.();
  clock.after(CACHE_MS, () => results.delete(context));
  return new RespWriter(2).bulk(encodeProbeReply({ backends })).take();
}

/** Checks whether any connection to a backend is already silent or failing. */
function isSuspect(group: BackendGroup): boolean {
  return (
    group.isUnresponsive ||
    group.connections().some((connection) => connection.isFailing || connection.hasFailedToConnect)
  );
}

async function probeBackend(
  context: ProxyContext,
  group: BackendGroup,
  slots: ProbedBackend['slots'],
  send: Send,
): Promise<ProbedBackend> {
  const { isProxy: isPeer } = group;
  const queue = group.getQueue(SLOT_NONE, hasReadQueue(context));
  // Pick the shared connection that a RESP2 client in database 0 would get.
  const index = group.findBetterIndex(2, 0, DEFAULT_BINDING, queue);
  const shared = group.connection(2, index, DEFAULT_BINDING, queue);
  const readError =
    findBlocker(context, shared, slots) ??
    toError(await send(shared, [isPeer ? 'PING' : 'DBSIZE']));
  const writeError = readError ?? (isPeer ? null : await probeWrite(context, shared, group, send));
  return { slots: slots.slice(0, RANGES_MAX), isPeer, readError, writeError };
}

/**
 * Returns why a client's command would be held in the proxy, or `null` if it would be sent. The probe itself must not
 * be held, because that would start the clients' time limit early.
 */
function findBlocker(
  { slots, table, directory }: ProxyContext,
  connection: BackendConnection,
  ranges: ProbedBackend['slots'],
): string | null {
  // `slots` is the table's own array, unless it is a copy that marks the slots in a handover.
  const isBlocked =
    slots !== table.slots &&
    ranges.some(([start, end]) => slots.subarray(start, end + 1).includes(SLOT_BLOCKED));
  if (isBlocked) return 'commands wait for a handover of slots';
  // `false` asks about reads, and `true` about writes.
  if (directory.isPaused(false)) return PAUSED;
  // A master's gate holds back commands while it has no valid lease.
  const { gate } = connection.options;
  if (gate === null || gate.isOpen || gate.isReplica) return null;
  // Ping the server in the background, so that a later error can say why it is unavailable.
  gate.refusal.probe();
  return toError(lossReply(connection, 'unreachable').toString('latin1'));
}

/** Resolves with the reason why a write would fail, or `null` if none was found. Replicas are not tested. */
async function probeWrite(
  { dedicated, directory }: ProxyContext,
  { options: { gate } }: BackendConnection,
  { address }: BackendGroup,
  send: Send,
): Promise<string | null> {
  if (gate?.isReplica === true) return null;
  if (directory.isPaused(true)) return PAUSED;
  const control = dedicated.control(address);
  const error = toError(await send(control, WRITE));
  // A server at `maxclients` rejects this connection, but still serves those of the clients.
  if (control.hasFailedToConnect) return null;
  // The replicas matter only if the cluster's durability makes writes wait for their acknowledgement.
  if (error !== null || gate?.acks.isRequired !== true) return error;
  if (gate.acks.areReplicasAlive) return null;
  return "no replica acknowledges writes, which the cluster's durability requires";
}

/** Sends a command at once, and never resends it. Resolves with its raw reply, or with an error in its place. */
function request(connection: BackendConnection, args: readonly string[]): Promise<string> {
  return new Promise((resolve) => {
    if (awaited.has(connection)) return resolve(`-${NO_REPLY}`);
    const finish = (reply: string | null): void => {
      awaited.delete(connection);
      resolve(reply ?? lossReply(connection, 'unreachable').toString('latin1'));
    };
    awaited.add(connection);
    if (sendOnce(connection, args, finish)) connection.flushTurn();
    else finish(null);
  });
}

/** Returns the text of an error reply with its addresses removed, or `null` for any other reply. */
function toError(reply: string): string | null {
  if (!reply.startsWith('-')) return null;
  return reply
    .slice(1)
    .trimEnd()
    .replaceAll(/(?:Redis server )?\S+:\d+/g, 'the backend');
}
