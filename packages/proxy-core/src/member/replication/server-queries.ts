// Small requests that the parts of a `NodeWorker` send on the control connection to a local Redis server.
import { getReplyText, parseInfo } from '@undermoon/resp';
import type { ControlResult, RedisControlClient } from '@undermoon/resp/node';
import type { Logger } from '@undermoon/runtime';
import { BOOKKEEPING_DATABASE } from '@undermoon/slots/internal';
import { buildMarkerCommand } from '../../protocol/commit-marker.ts';
import { findInfoField } from '../../protocol/info-field.ts';
import type { NodeAssignment } from './replication.ts';
import { isRejected } from '../../sockets/is-rejected.ts';
import { requestEvenIfStale } from './stale-reads.ts';

export const TOO_FEW_DATABASES =
  'Redis server has fewer than 16 databases, so it cannot migrate slots, be backed up or store a commit marker; set "databases 17"';

/** One lifetime of a Redis server process. `id` is its `run_id`. */
export interface ServerRun {
  readonly id: string;
  readonly uptimeMs: number;
}

/** Reads a configuration parameter. Resolves to `null` if that fails. */
export async function readConfig(client: RedisControlClient, name: string): Promise<string | null> {
  const reply = await client.request(['CONFIG', 'GET', name]);
  const value = reply.ok && reply.value.type === 'array' ? reply.value.items[1] : undefined;
  return getReplyText(value);
}

/** Reads the run ID and uptime of a server: `null` if it does not report them, `busy` if it must be asked again. */
export async function readServerRun(
  client: RedisControlClient,
): Promise<ServerRun | null | 'busy'> {
  const reply = await client.request(['INFO', 'server']);
  if (!reply.ok) return isRejected(reply) ? null : 'busy';
  const info = parseInfo(getReplyText(reply.value) ?? '');
  const id = info.get('run_id')?.match(/^[0-9a-f]{40}$/)?.[0];
  const uptime = info.get('uptime_in_seconds')?.match(/^\d{1,12}$/)?.[0];
  return id === undefined ? null : { id, uptimeMs: Number(uptime ?? 0) * 1000 };
}

/** Writes a commit marker with `async`. If that fails, the next sample shows that it is still due. */
export async function writeAsyncMarker(
  client: RedisControlClient,
  { nodeAddress, sync }: NodeAssignment,
): Promise<void> {
  await requestInternal(client, buildMarkerCommand(nodeAddress, sync?.version ?? 0, true));
}

/**
 * Runs a command in the database of the proxy's own keys. The first and the last result are those of SELECT. If the
 * first has failed, the command has run in database 0.
 */
export function requestInternal(
  client: RedisControlClient,
  command: readonly string[],
): Promise<[ControlResult, ControlResult, ControlResult]> {
  return requestEvenIfStale(client, [
    ['SELECT', `${BOOKKEEPING_DATABASE}`],
    command,
    ['SELECT', '0'],
  ]);
}

/** Returns the number of the proxy's own keys on a server, given the text of its INFO. */
export function countInternalKeys(info: string): number {
  const keyspace = findInfoField(info, `db${BOOKKEEPING_DATABASE}`) ?? '';
  return Number(/\d+/.exec(keyspace)?.[0] ?? 0);
}

/** Logs an error if a server that is reached over TLS would connect to its master's TLS port in plaintext. */
export async function checkTlsReplication(
  client: RedisControlClient,
  logger: Logger,
): Promise<void> {
  if ((await readConfig(client, 'tls-replication')) !== 'no') return;
  logger.error(
    { node: client.address },
    'Redis server cannot replicate: backend_tls is on, but the server would connect to its master in plaintext; set "tls-replication yes"',
  );
}
