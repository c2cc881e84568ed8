import type { NodeAddress } from '@undermoon/cluster-meta';
import { escapeBytes, type RespValue } from '@undermoon/resp';
import { err, ok, type Outcome } from '@undermoon/runtime';

import { checkPositiveInteger, runAbortable, type ClusterOptions } from '../context.ts';
import { queryProxies, type ProxyFailure } from './query-proxies.ts';

/** Options of `getSlowLog`. */
export interface SlowLogOptions extends ClusterOptions {
  /** Maximum number of entries. Default: 20. */
  readonly count?: number | undefined;
}

/** A slow command. Its texts are escaped as by redis-cli, without quotes. */
export interface SlowLogEntry {
  readonly proxy: NodeAddress;
  /** Unique among the entries of `proxy`. */
  readonly id: number;
  /** When the command started, in Unix milliseconds, rounded down to a second. */
  readonly atMs: number;
  readonly durationUs: number;
  /** The command name and arguments, truncated as in Redis. Passwords are replaced by `(redacted)`. */
  readonly args: readonly string[];
  /** The client's `host:port`. It is that of a proxy's connection if only the Redis server has timed the command. */
  readonly client: string;
  /** The name from `CLIENT SETNAME`, or an empty string. */
  readonly clientName: string;
}

/** The slow log of a cluster. */
export interface SlowLog {
  /** Newest first. */
  readonly entries: readonly SlowLogEntry[];
  /** The proxies whose entries are missing. */
  readonly failures: readonly ProxyFailure[];
}

const DEFAULT_COUNT = 20;

/**
 * Merges the slow logs of all proxies of a cluster and of their masters. The arguments include key names and values.
 * @throws AdminError REFUSED if the cluster does not exist or no proxy replies, or INVALID_ARGUMENT
 */
export function getSlowLog(options: SlowLogOptions): Promise<SlowLog> {
  return runAbortable(options, ['cluster', 'count'], async (context) => {
    const { count = DEFAULT_COUNT } = options;
    checkPositiveInteger('count', count);
    const { values, failures } = await queryProxies(context, options.cluster, {
      command: ['SLOWLOG', 'GET', `${count}`],
      durationMs: 0,
      parse: parseEntries,
    });
    const entries = values.flat().toSorted((a, b) => b.atMs - a.atMs);
    return { entries: entries.slice(0, count), failures };
  });
}

function parseEntries(reply: RespValue, proxy: NodeAddress): Outcome<SlowLogEntry[], 'FAILED'> {
  const malformed = err('FAILED', 'its slow log is malformed');
  if (reply.type !== 'array') return malformed;
  const entries: SlowLogEntry[] = [];
  for (const item of reply.items) {
    const [id, second, duration, args, client, name] = item.type === 'array' ? item.items : [];
    const hasNumbers =
      id?.type === 'integer' && second?.type === 'integer' && duration?.type === 'integer';
    if (!hasNumbers || args?.type !== 'array') return malformed;
    entries.push({
      proxy,
      id: Number(id.value),
      atMs: 1000 * Number(second.value),
      durationUs: Number(duration.value),
      args: args.items.map(escapeBulk),
      client: escapeBulk(client),
      clientName: escapeBulk(name),
    });
  }
  return ok(entries);
}

function escapeBulk(value: RespValue | undefined): string {
  return value?.type === 'bulk' ? escapeBytes(value.value) : '';
}
