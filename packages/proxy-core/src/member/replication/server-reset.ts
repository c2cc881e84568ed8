// A reset that has failed is still due after a restart. Two marks on the server say so: a key, which is persisted with
// the data that must go, and a disabled ACL user, which works even if the server rejects writes.
//
// A reset empties a server that joins a shard with data from an earlier use. `DataGuard` decides when one is due.

import { type ClusterName, OWNER_KEY, RESET_KEY, type Role } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import { BOOKKEEPING_DATABASE } from '@undermoon/slots/internal';
import { isRejected } from '../../sockets/is-rejected.ts';
import { requestInternal } from './server-queries.ts';

/** Matches INFO keyspace of a server whose only keys may be the reset mark and the owner mark. */
const ONLY_INTERNAL_KEYS = new RegExp(
  String.raw`^# Keyspace\s+db${BOOKKEEPING_DATABASE}:keys=[12],\S*\s*$`,
);

/** The process of a server, and the cluster that it is joining. */
export interface Joining {
  readonly runId: string | null;
  readonly clusterName: ClusterName | null;
}

/** The command that deletes each kind of data, and the line of INFO that shows that some is left. */
const FLUSHES = [
  // The keys are invisible once the reply arrives; their memory is freed in the background.
  { what: 'keys', command: ['FLUSHALL', 'ASYNC'], left: /^db\d+:keys=[1-9]/m },
  { what: 'functions', command: ['FUNCTION', 'FLUSH'], left: /^number_of_libraries:[1-9]/m },
  { what: 'scripts', command: ['SCRIPT', 'FLUSH'], left: /^number_of_cached_scripts:[1-9]/m },
] as const;

/**
 * Stops a replica's replication, because only a master can be flushed. Resolves to false if the server is still
 * loading, for example the snapshot of its former shard, or does not reply. Its reset has not failed then, but must
 * wait.
 */
export async function detachServer(client: RedisControlClient, role: Role): Promise<boolean> {
  // A master has nothing to stop. DBSIZE only tests whether it has finished loading.
  const reply = await client.request(role === 'replica' ? ['REPLICAOF', 'NO', 'ONE'] : ['DBSIZE']);
  return reply.ok || isRejected(reply);
}

/**
 * Deletes what a server holds from an earlier use, and verifies that it is empty. A rejected command is harmless if
 * there is nothing for it to delete, as on a new server or one without functions.
 * @returns The reason why the server must not be used, or `null` if it is empty.
 */
export async function emptyServer(client: RedisControlClient): Promise<string | null> {
  // If FLUSHALL is not allowed, an administrator may have deleted the clients' keys by hand. Delete the proxy's marks
  // separately, so that the server then counts as empty.
  const keyspace = await client.request(['INFO', 'keyspace']);
  if (keyspace.ok && ONLY_INTERNAL_KEYS.test(getReplyText(keyspace.value) ?? ''))
    await requestInternal(client, ['DEL', RESET_KEY, OWNER_KEY]);
  const replies = await Promise.all(FLUSHES.map(({ command }) => client.request(command)));
  const info = await client.request(['INFO']);
  if (!info.ok) return `cannot verify that it is empty: ${info.message}`;
  for (const [index, { what, command, left }] of FLUSHES.entries()) {
    const reply = replies[index];
    if (!left.test(getReplyText(info.value) ?? '')) continue;
    return `it still has ${what} after ${command.join(' ')}${reply?.ok === false ? `: ${reply.message}` : ''}`;
  }
  return null;
}

/** Records on the server that its reset has failed. `emptyServer` and `deleteResetUser` remove the marks. */
export async function writeResetMark(client: RedisControlClient, joining: Joining): Promise<void> {
  await Promise.all([
    createResetUser(client, joining),
    requestInternal(client, ['SET', RESET_KEY, `${joining.clusterName}`]),
  ]);
}

/** Checks whether an earlier reset for this cluster has failed. Resolves to `null` if it must be asked again. */
export async function hasResetMark(
  client: RedisControlClient,
  joining: Joining,
): Promise<boolean | null> {
  const [user, [selected, key]] = await Promise.all([
    client.request(['ACL', 'GETUSER', getResetUser(joining)]),
    requestInternal(client, ['GET', RESET_KEY]),
  ]);
  if (user.ok && user.value.type === 'array') return true;
  if (selected.ok && key.ok && getReplyText(key.value) === joining.clusterName) return true;
  return [user, selected, key].every((reply) => reply.ok || isRejected(reply)) ? false : null;
}

/** Records that a reset is due, without changing the server's data. */
export async function createResetUser(client: RedisControlClient, joining: Joining): Promise<void> {
  await client.request(['ACL', 'SETUSER', getResetUser(joining), 'off']);
}

/** Resolves to false if the user may still exist. */
export async function deleteResetUser(
  client: RedisControlClient,
  joining: Joining,
): Promise<boolean> {
  const reply = await client.request(['ACL', 'DELUSER', getResetUser(joining)]);
  return reply.ok || isRejected(reply);
}

function getResetUser({ runId, clusterName }: Joining): string {
  return `undermoon-reset-${runId}-${clusterName}`;
}
