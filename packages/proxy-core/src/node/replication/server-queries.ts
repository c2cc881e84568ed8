import { type RespValue, getReplyText } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import { err, type Logger, type Outcome } from '@undermoon/runtime';
import { INTERNAL_DATABASE, parseMarker, READ_MARKER } from '../../protocol/commit-marker.ts';
import { parseHistory, type ServerContents } from './history.ts';

export interface ServerRun {
  readonly id: string;
  readonly uptimeMs: number;
}

interface ServerClient {
  request(args: readonly string[]): Promise<Outcome<RespValue, string>>;
}

/** A transaction, so that the connection cannot be left in the wrong database. */
const MARKER_TRANSACTION = [
  ['MULTI'],
  ['SELECT', INTERNAL_DATABASE],
  READ_MARKER,
  ['SELECT', '0'],
  ['EXEC'],
];
const TEMPORARY_ERROR = /^(?:BUSY|LOADING|MASTERDOWN|ERR max number of clients)/;

/**
 * Sends a command, and treats an error that depends only on the server's momentary state like a missing reply. Any
 * error reply that is returned therefore means that the server does not support or allow the command.
 */
export async function queryServer(
  client: ServerClient,
  args: readonly string[],
): Promise<Outcome<RespValue, string>> {
  const reply = await client.request(args);
  const error = reply.ok && reply.value.type === 'error' ? reply.value.value : '';
  return TEMPORARY_ERROR.test(error) ? err('BUSY', error) : reply;
}

/** Reads the run ID and uptime of a server: `null` if it does not report them, `busy` if it must be asked again. */
export async function readServerRun(client: ServerClient): Promise<ServerRun | null | 'busy'> {
  const reply = await queryServer(client, ['INFO', 'server']);
  if (!reply.ok) return 'busy';
  const text = getReplyText(reply.value) ?? '';
  const id = /^run_id:([0-9a-f]{40})\r?$/m.exec(text)?.[1];
  const uptime = /^uptime_in_seconds:(\d{1,12})\r?$/m.exec(text)?.[1];
  return id === undefined ? null : { id, uptimeMs: Number(uptime ?? 0) * 1000 };
}

/** Samples the data set of a server, including its commit marker if `withMarker` is set. */
export async function readContents(
  client: RedisControlClient,
  withMarker: boolean,
): Promise<ServerContents> {
  const markerCommands = withMarker ? MARKER_TRANSACTION : [];
  const [size, replication, persistence, markerReplies] = await Promise.all([
    client.request(['DBSIZE']),
    client.request(['INFO', 'replication']),
    queryServer(client, ['INFO', 'persistence']),
    Promise.all(markerCommands.map((command) => queryServer(client, command))),
  ]);
  const isLoading =
    size.ok && size.value.type === 'error' && size.value.value.startsWith('LOADING');
  const executed = markerReplies.at(-1);
  const [selected, entries] =
    executed?.ok && executed.value.type === 'array' ? executed.value.items : [];
  const supportsMarker = selected?.type === 'simple' && entries?.type === 'array';
  // A marker that could not be read must not be mistaken for a missing one.
  const isComplete = size.ok && persistence.ok && markerReplies.every(({ ok }) => ok);
  return {
    isLoading,
    keyCount: isComplete && size.value.type === 'integer' ? Number(size.value.value) : null,
    history: replication.ok ? parseHistory(replication.value) : null,
    hasAof: persistence.ok && /^aof_enabled:1/m.test(getReplyText(persistence.value) ?? ''),
    supportsMarker,
    marker: supportsMarker ? parseMarker(entries) : null,
  };
}

/** Deletes the keys left from a server's earlier use. Resolves to false if there was no reply. */
export async function emptyServer(
  client: RedisControlClient,
  keyCount: number,
  logger: Logger,
): Promise<boolean> {
  // The keys are invisible once the reply arrives; their memory is freed in the background.
  const reply = await queryServer(client, ['FLUSHALL', 'ASYNC']);
  if (!reply.ok) return false;
  const fields = { node: client.address, keys: keyCount };
  if (reply.value.type === 'error') {
    logger.error(
      { ...fields, reason: reply.value.value },
      'cannot flush a server that is joining a cluster',
    );
  } else if (keyCount > 0)
    logger.warn(fields, 'flushed old keys from a server that is joining a cluster');
  return true;
}

/** Logs an error if a server that is reached over TLS would connect to its master's TLS port in plaintext. */
export async function checkTlsReplication(
  client: RedisControlClient,
  logger: Logger,
): Promise<void> {
  const reply = await client.request(['CONFIG', 'GET', 'tls-replication']);
  const value = reply.ok && reply.value.type === 'array' ? reply.value.items[1] : undefined;
  if (value === undefined || getReplyText(value) !== 'no') return;
  logger.error(
    { node: client.address },
    'Redis server cannot replicate: backend_tls is on, but the server would connect to its master in plaintext; set "tls-replication yes"',
  );
}
