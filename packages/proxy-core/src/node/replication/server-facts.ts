import { type RespValue, textOf } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { Logger, Outcome } from '@undermoon/runtime';
import { historyOf, type ServerContents } from './history.ts';
import type { ServerRun } from './master-guard.ts';

/** The process of a server; null: the server does not tell. */
export async function runOf(client: {
  request(args: readonly string[]): Promise<Outcome<RespValue, string>>;
}): Promise<ServerRun | null> {
  const reply = await client.request(['INFO', 'server']);
  const text = reply.ok ? (textOf(reply.value) ?? '') : '';
  const id = /^run_id:([0-9a-f]{40})\r?$/m.exec(text)?.[1];
  const uptime = /^uptime_in_seconds:(\d{1,12})\r?$/m.exec(text)?.[1];
  return id === undefined ? null : { id, uptimeMs: Number(uptime ?? 0) * 1000 };
}

/** How much data a server has now. */
export async function contentsOf(client: RedisControlClient): Promise<ServerContents> {
  const [size, replication] = await Promise.all([
    client.request(['DBSIZE']),
    client.request(['INFO', 'replication']),
  ]);
  const isLoading =
    size.ok && size.value.type === 'error' && size.value.value.startsWith('LOADING');
  return {
    isLoading,
    keyCount: size.ok && size.value.type === 'integer' ? Number(size.value.value) : null,
    history: replication.ok ? historyOf(replication.value) : null,
  };
}

/** Deletes the keys that a server has from its earlier use. False: it did not answer. */
export async function emptyServer(
  client: RedisControlClient,
  keyCount: number,
  logger: Logger,
): Promise<boolean> {
  // After the reply no client sees these keys. Their memory is freed later.
  const reply = await client.request(['FLUSHALL', 'ASYNC']);
  if (!reply.ok) return false;
  const fields = { node: client.address, keys: keyCount };
  if (reply.value.type === 'error') {
    logger.error({ ...fields, reason: reply.value.value }, 'cannot empty a server that joins');
  } else if (keyCount > 0) logger.warn(fields, 'emptied a server that joins a cluster');
  return true;
}
