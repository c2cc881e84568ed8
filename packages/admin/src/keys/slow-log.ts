import type { NodeAddress } from '@undermoon/cluster-meta';
import { escapeBytes, getReplyItems, type RespValue } from '@undermoon/resp';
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

interface RawEntry extends Pick<SlowLogEntry, 'proxy' | 'id' | 'atMs' | 'durationUs'> {
  readonly args: readonly RespValue[];
  readonly client: RespValue | undefined;
  readonly name: RespValue | undefined;
}

const DEFAULT_COUNT = 20;
/** Servers truncate arguments to less than this, but not client names. */
const TEXT_BYTES_MAX = 256;
const ARGS_MAX = 32;

/**
 * Merges the slow logs of all proxies of a cluster and of their masters. The arguments include key names and values.
 * @throws AdminError REFUSED if the cluster does not exist or no proxy replies, or INVALID_ARGUMENT
 */
export function getSlowLog(options: SlowLogOptions): Promise<SlowLog> {
  return runAbortable(options, ['cluster', 'count'], async (context) => {
    const { count = DEFAULT_COUNT } = options;
    checkPositiveInteger('count', count);
    // Clients can fill the logs, so only the newest entries are kept, and only those are escaped.
    let newest: readonly RawEntry[] = [];
    const { failures } = await queryProxies(context, options.cluster, {
      command: ['SLOWLOG', 'GET', `${count}`],
      durationMs: 0,
      checksCluster: true,
      parse: (reply, proxy) => {
        const entries = parseEntries(reply, proxy);
        if (!entries.ok) return entries;
        newest = [...newest, ...entries.value].toSorted(byAge).slice(0, count);
        return ok(null);
      },
    });
    return { entries: newest.map(escapeEntry), failures };
  });
}

function byAge(a: RawEntry, b: RawEntry): number {
  return b.atMs - a.atMs || a.proxy.localeCompare(b.proxy);
}

function parseEntries(reply: RespValue, proxy: NodeAddress): Outcome<RawEntry[], 'FAILED'> {
  const malformed = err('FAILED', 'its slow log is malformed');
  if (reply.type !== 'array') return malformed;
  const entries: RawEntry[] = [];
  for (const item of reply.items) {
    const [id, second, duration, args, client, name] = getReplyItems(item);
    const hasNumbers =
      id?.type === 'integer' && second?.type === 'integer' && duration?.type === 'integer';
    if (!hasNumbers || args?.type !== 'array') return malformed;
    const atMs = new Date(1000 * Number(second.value)).getTime();
    if (Number.isNaN(atMs)) return malformed;
    entries.push({
      proxy,
      id: Number(id.value),
      atMs,
      durationUs: Number(duration.value),
      args: args.items.slice(0, ARGS_MAX),
      client,
      name,
    });
  }
  return ok(entries);
}

function escapeEntry({ args, client, name, ...entry }: RawEntry): SlowLogEntry {
  return {
    ...entry,
    args: args.map(escapeBulk),
    client: escapeBulk(client),
    clientName: escapeBulk(name),
  };
}

function escapeBulk(value: RespValue | undefined): string {
  return value?.type === 'bulk' ? escapeBytes(value.value.subarray(0, TEXT_BYTES_MAX)) : '';
}
