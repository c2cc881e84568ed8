import { type RespValue, getReplyText } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { Logger, Outcome } from '@undermoon/runtime';
import { parseHistory, type ServerContents } from './history.ts';
import type { ServerRun } from './master-guard.ts';

/** Reads the run ID and uptime of a server, or `null` if that fails. */
export async function readServerRun(client: {
  request(args: readonly string[]): Promise<Outcome<RespValue, string>>;
}): Promise<ServerRun | null> {
  const reply = await client.request(['INFO', 'server']);
  const text = reply.ok ? (getReplyText(reply.value) ?? '') : '';
  const id = /^run_id:([0-9a-f]{40})\r?$/m.exec(text)?.[1];
  const uptime = /^uptime_in_seconds:(\d{1,12})\r?$/m.exec(text)?.[1];
  return id === undefined ? null : { id, uptimeMs: Number(uptime ?? 0) * 1000 };
}

/** Samples the key count and replication history of a server. */
export async function readContents(client: RedisControlClient): Promise<ServerContents> {
  const [size, replication] = await Promise.all([
    client.request(['DBSIZE']),
    client.request(['INFO', 'replication']),
  ]);
  const isLoading =
    size.ok && size.value.type === 'error' && size.value.value.startsWith('LOADING');
  return {
    isLoading,
    keyCount: size.ok && size.value.type === 'integer' ? Number(size.value.value) : null,
    history: replication.ok ? parseHistory(replication.value) : null,
  };
}

/** Deletes the keys left from a server's earlier use. Resolves to false if there was no reply. */
export async function emptyServer(
  client: RedisControlClient,
  keyCount: number,
  logger: Logger,
): Promise<boolean> {
  // The keys are invisible once the reply arrives; their memory is freed in the background.
  const reply = await client.request(['FLUSHALL', 'ASYNC']);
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
