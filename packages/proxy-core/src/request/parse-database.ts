import type { Buffer } from 'node:buffer';
import { parseRedisInteger } from '@undermoon/commands';
import { errorReply } from '../protocol/replies.ts';
import { getServerKind } from '../routing/backend-kind.ts';
import type { LocalClient } from './context.ts';
import { isInCluster } from './routes.ts';

const NOT_AN_INTEGER = errorReply('ERR value is not an integer or out of range');
const BEYOND_INT32 = errorReply(
  'ERR value is out of range, value must between -2147483648 and 2147483647',
);
const IN_CLUSTER_MODE = errorReply('ERR SELECT is not allowed in cluster mode');
const OUT_OF_RANGE = 'ERR DB index is out of range';

/** Parses the number of a database. Returns an error reply if the client may not use it. */
export function parseDatabase(client: LocalClient, arg: Buffer): number | Buffer {
  const { context } = client;
  const { upstream, databases } = context.options;
  const index = parseRedisInteger(arg);
  if (Number.isNaN(index)) return NOT_AN_INTEGER;
  if (index < -(2 ** 31) || index >= 2 ** 31) return BEYOND_INT32;
  // A client keeps the database in its URL when it switches from the server to the proxy.
  if (index === 0 || index === upstream?.database) return 0;
  if (!context.isStandalone) return IN_CLUSTER_MODE;
  if (isInCluster(client) || index < 0) return errorReply(OUT_OF_RANGE);
  if (getServerKind(context.table).isSingleSlot)
    return errorReply(
      `${OUT_OF_RANGE}: the upstream is a Redis Cluster, which has only database 0`,
    );
  if (index < databases) return index;
  const hint = upstream === null || databases > 1 ? '' : formatDatabaseHint(upstream.database);
  return errorReply(OUT_OF_RANGE + hint);
}

function formatDatabaseHint(database: number): string {
  return `: this proxy serves database ${database} of its upstream. Change the database in the upstream URL, or remove it and set databases to serve several`;
}
