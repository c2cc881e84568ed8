import {
  encodeSlowEntries,
  parseSlowEntries,
  type NodeAddress,
  type SlowEntry,
} from '@undermoon/cluster-meta';
import { escapeBytes, type RespValue } from '@undermoon/resp';
import { err, ok, type Outcome } from '@undermoon/runtime';

import { checkPositiveInteger, type ClusterOptions } from '../context.ts';
import { runQueries, type ProxyFailure, type SendQuery } from './query-proxies.ts';
import type { UpstreamProxyOptions } from '../upstream-proxy.ts';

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
  /** The client's `host:port`. If `user` is empty, it may be that of a proxy's connection. */
  readonly client: string;
  /** The name from `CLIENT SETNAME`, or an empty string. */
  readonly clientName: string;
  /** The client's user, or an empty string if no proxy knows the caller. */
  readonly user: string;
}

/** The slow log of a cluster. */
export interface SlowLog {
  /** Newest first. */
  readonly entries: readonly SlowLogEntry[];
  /** The proxies whose entries are missing. */
  readonly failures: readonly ProxyFailure[];
}

type RawEntry = SlowEntry & { readonly proxy: NodeAddress };

const DEFAULT_COUNT = 20;
/** Servers truncate arguments to less than this, but not client names. */
const TEXT_BYTES_MAX = 256;

/**
 * Merges the slow logs of all proxies of a cluster and of their masters. The arguments include key names and values.
 * With `proxy` instead of `broker` and `cluster`, it queries a proxy in upstream mode.
 * @throws AdminError REFUSED if the cluster does not exist or no proxy replies, or INVALID_ARGUMENT
 */
export function getSlowLog(
  options: SlowLogOptions | (UpstreamProxyOptions & Pick<SlowLogOptions, 'count'>),
): Promise<SlowLog> {
  return runQueries(options, ['count'], async (send) => {
    const { count = DEFAULT_COUNT } = options;
    checkPositiveInteger('count', count);
    // Clients can fill the logs, so only the newest entries are kept, and only those are escaped.
    let newest: readonly RawEntry[] = [];
    const { failures } = await send({
      command: ['UMCTL', 'SLOWLOG', 'ENTRIES', `${count}`],
      durationMs: 0,
      checksCluster: true,
      parse: (reply, proxy) => {
        const entries = parseEntries(reply, proxy);
        if (!entries.ok) return entries;
        newest = [...newest, ...entries.value].toSorted(byAge).slice(0, count);
        return ok(null);
      },
    });
    const entries = 'proxy' in options ? newest : await findCallers(send, newest);
    return { entries: entries.map(escapeEntry), failures };
  });
}

/** Only the proxy that a client is connected to knows it, and that may have forwarded the command. */
async function findCallers(
  send: SendQuery,
  entries: readonly RawEntry[],
): Promise<readonly RawEntry[]> {
  const unknown = entries
    .map((entry, id) => ({ ...entry, id, clientName: '' }))
    .filter(({ user }) => user === '');
  if (unknown.length === 0) return entries;
  const command = ['UMCTL', 'SLOWLOG', 'CALLERS', encodeSlowEntries(unknown)];
  const query = { command, durationMs: 0, checksCluster: true, parse: parseEntries };
  // Without their callers, the entries are still useful.
  const results = await send(query).catch(() => null);
  const found = new Map(results?.values.flat().map((entry) => [entry.id, entry]));
  return entries.map((entry, i) => ({
    ...entry,
    ...found.get(i),
    id: entry.id,
    proxy: entry.proxy,
  }));
}

function byAge(a: RawEntry, b: RawEntry): number {
  return b.second - a.second || a.proxy.localeCompare(b.proxy);
}

function parseEntries(reply: RespValue, proxy: NodeAddress): Outcome<RawEntry[], 'FAILED'> {
  const parsed = parseSlowEntries(reply.type === 'bulk' ? Buffer.from(reply.value).toString() : '');
  if (!parsed.ok) return err('FAILED', 'its slow log is malformed');
  return ok(parsed.value.map((entry) => ({ ...entry, proxy })));
}

function escapeEntry({ second, ...entry }: RawEntry): SlowLogEntry {
  return {
    ...entry,
    atMs: 1000 * second,
    args: entry.args.map(escapeText),
    client: escapeText(entry.client),
    clientName: escapeText(entry.clientName),
    user: escapeText(entry.user),
  };
}

function escapeText(text: string): string {
  return escapeBytes(Buffer.from(text.slice(0, TEXT_BYTES_MAX), 'latin1'));
}
