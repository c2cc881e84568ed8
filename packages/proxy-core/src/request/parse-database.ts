// Validates a database number, as in SELECT or MOVE, with the errors of Redis.

import type { Buffer } from 'node:buffer';
import { parseRedisInteger } from '@undermoon/commands';
import { errorReply } from '../protocol/replies.ts';
import { getServerKind } from '../routing/backend-kind.ts';
import type { LocalClient } from './context.ts';
import { isInCluster } from './routes.ts';
import { getFirstDatabase, isServedDatabase } from '../protocol/served-databases.ts';

const NOT_AN_INTEGER = errorReply('ERR value is not an integer or out of range');
const BEYOND_INT32 = errorReply(
  'ERR value is out of range, value must between -2147483648 and 2147483647',
);
const IN_CLUSTER_MODE = errorReply('ERR SELECT is not allowed in cluster mode');
const OUT_OF_RANGE = 'ERR DB index is out of range';

/** Parses the number of a database. Returns an error reply if the client may not use it. */
export function parseDatabase(client: LocalClient, arg: Buffer): number | Buffer {
  const { context } = client;
  const { options } = context;
  const index = parseRedisInteger(arg);
  if (Number.isNaN(index)) return NOT_AN_INTEGER;
  if (index < -(2 ** 31) || index >= 2 ** 31) return BEYOND_INT32;
  if (index !== 0 && !context.isStandalone) return IN_CLUSTER_MODE;
  // A client of the cluster port has only database 0, even if its commands are routed as on the standalone port.
  if (isServedDatabase(options, index) && (index === 0 || !isInCluster(client))) return index;
  // If the upstream would accept the number, the limit is the proxy's own, so the error explains it.
  const isHidden = options.upstream !== null && isAcceptedByRedis(client, index);
  return errorReply(isHidden ? `${OUT_OF_RANGE}: ${describeLimit(client)}` : OUT_OF_RANGE);
}

/** Checks whether the Redis that this port stands in for would let a client select a database. */
export function isAcceptedByRedis({ context }: LocalClient, database: number): boolean {
  const { databases, redisDatabases } = context.options;
  // `databases` is the proxy's limit. `redisDatabases` is that of the Redis, or `Infinity` if it is unknown.
  return context.isStandalone && database >= 0 && database < Math.max(databases, redisDatabases);
}

/** Says why the proxy does not serve a database of its upstream. */
function describeLimit({ context: { options, table } }: LocalClient): string {
  if (getServerKind(table).isSingleSlot)
    return 'the upstream is a Redis Cluster, which has only database 0';
  const first = getFirstDatabase(options);
  return first === 0
    ? `this proxy serves the databases below ${options.databases}. Raise its setting "databases"`
    : `this proxy serves only database ${first}. Remove the database from its upstream URL to serve all`;
}
