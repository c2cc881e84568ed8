import { BrokerClientError, type SlowCommand } from '@undermoon/broker-api/client';
import { parseSlowEntries, type NodeAddress } from '@undermoon/cluster-meta';
import { getReplyText, type RespValue } from '@undermoon/resp';
import { escapeBytes } from '@undermoon/resp/internal';
import { err, ok, type Outcome } from '@undermoon/runtime';

import {
  checkPositiveInteger,
  runAbortable,
  toClusterName,
  type ClusterOptions,
} from '../context.ts';
import { AdminError } from '../errors.ts';
import { runQueries, type ProxyFailure } from './query-proxies.ts';
import type { UpstreamProxyOptions } from '../upstream-proxy.ts';

/** Options of `getSlowLog`. */
export interface SlowLogOptions extends ClusterOptions {
  /** Maximum number of entries, for a cluster at most 1,000. Default: 20. */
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
  /** The command name and arguments, truncated as in Redis. `(redacted)` replaces passwords, and values that the caller may not see. */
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

const DEFAULT_COUNT = 20;
/** Servers truncate arguments to less than this, but not client names. */
const TEXT_BYTES_MAX = 256;
/** The broker queries the proxies twice, and waits for each that hangs. */
const BROKER_WAIT_MS = 60_000;

/**
 * Fetches the merged slow logs of all proxies of a cluster and of their masters from the broker. It needs the role
 * `operate`, and shows values only to the role `admin`. With `proxy` instead of `broker` and `cluster`, it queries a
 * proxy in upstream mode.
 * @throws AdminError REFUSED if the cluster does not exist or no proxy replies, or INVALID_ARGUMENT
 * @throws BrokerClientError
 */
export async function getSlowLog(
  options: SlowLogOptions | (UpstreamProxyOptions & Pick<SlowLogOptions, 'count'>),
): Promise<SlowLog> {
  const { count = DEFAULT_COUNT } = options;
  checkPositiveInteger('count', count);
  if (!('proxy' in options)) return fetchFromBroker(options, count);
  const command = ['UMCTL', 'SLOWLOG', 'ENTRIES', `${count}`];
  const { values } = await runQueries(options, ['count'], (send) =>
    send({ command, durationMs: 0, parse: parseEntries }),
  );
  return { entries: values.flat().map(escapeEntry), failures: [] };
}

function fetchFromBroker(options: SlowLogOptions, count: number): Promise<SlowLog> {
  return runAbortable(options, ['cluster', 'count'], async ({ broker, signal }) => {
    const name = toClusterName(options.cluster);
    const log = await broker
      .call('slowLog', { params: { name }, query: { count }, signal, waitMs: BROKER_WAIT_MS })
      .catch((error: unknown) => {
        const isMissing = error instanceof BrokerClientError && error.code === 'CLUSTER_NOT_FOUND';
        throw isMissing ? new AdminError('REFUSED', `cluster "${name}" does not exist`) : error;
      });
    const failures = log.failures.map(({ proxy, reason }) => ({
      proxy,
      reason: reason.replaceAll(/[^ -~]/g, '?'),
    }));
    const [first] = failures;
    if (first === undefined || failures.length < log.proxyCount)
      return { entries: log.entries.map(escapeEntry), failures };
    const message = `the broker cannot query any proxy of cluster "${name}": ${first.proxy}: ${first.reason}`;
    throw new AdminError('REFUSED', message);
  });
}

function parseEntries(reply: RespValue, proxy: NodeAddress): Outcome<SlowCommand[], 'FAILED'> {
  const parsed = parseSlowEntries(getReplyText(reply) ?? '');
  if (!parsed.ok) return err('FAILED', 'its slow log is malformed');
  return ok(parsed.value.map((entry) => ({ ...entry, proxy })));
}

function escapeEntry({ proxy, id, second, durationUs, ...texts }: SlowCommand): SlowLogEntry {
  return {
    proxy,
    id,
    atMs: 1000 * second,
    durationUs,
    args: texts.args.map(escapeText),
    client: escapeText(texts.client),
    clientName: escapeText(texts.clientName),
    user: escapeText(texts.user),
  };
}

function escapeText(text: string): string {
  return escapeBytes(Buffer.from(text.slice(0, TEXT_BYTES_MAX), 'latin1'));
}
