import { BrokerClientError } from '@undermoon/broker-api/client';
import { isUnknownSubcommand, type NodeAddress, type NodeMeta } from '@undermoon/cluster-meta';
import type { RespValue } from '@undermoon/resp';
import { RedisControlClient } from '@undermoon/resp/node';
import { err, explainTlsError, ok, type Outcome } from '@undermoon/runtime';

import { throwIfAborted } from '../abort.ts';
import {
  checkOptionNames,
  runAbortable,
  toClusterName,
  type ClusterOptions,
  type Context,
} from '../context.ts';
import { AdminError } from '../errors.ts';
import { getConnectOptions } from '../node-probe.ts';
import {
  fetchUpstream,
  queryUpstreamProxy,
  UPSTREAM_PROXY_OPTIONS,
  type ProxyQuery,
  type UpstreamProxyOptions,
} from '../upstream-proxy.ts';

/** A proxy that is missing from a merged result. */
export interface ProxyFailure {
  readonly proxy: NodeAddress;
  readonly reason: string;
}

interface QueryResults<T> {
  readonly nodes: readonly NodeMeta[];
  readonly values: readonly T[];
  readonly failures: readonly ProxyFailure[];
}

/** The failure of a proxy that reports another cluster, or none. */
export const OTHER_CLUSTER: Outcome<never, 'FAILED'> = err(
  'FAILED',
  'it has not received the metadata of this cluster',
);

/** Maximum number of proxies that are queried concurrently. */
const BATCH_SIZE = 128;
const CONNECT_TIMEOUT_MS = 2000;
const REPLY_TIMEOUT_MS = 5000;
const AUTH_ERROR = /\b(?:NOAUTH|NOPERM|WRONGPASS)\b/;
const REPLY_BYTES_MAX = 8 * 1024 * 1024;

/** Sends a query to the proxies that an operation is about. */
type SendQuery = <T>(query: ProxyQuery<T>) => Promise<QueryResults<T>>;

/** Like `runAbortable`, for an operation on the proxies of a cluster or on one proxy in upstream mode. */
export async function runQueries<Result>(
  options: ClusterOptions | UpstreamProxyOptions,
  ownOptions: readonly string[],
  operation: (send: SendQuery) => Promise<Result>,
): Promise<Result> {
  if (!('proxy' in options)) {
    const all: ClusterOptions & Record<string, unknown> = { ...options };
    return runAbortable(all, ['cluster', ...ownOptions], (context) =>
      operation((query) => queryProxies(context, options.cluster, query)),
    );
  }
  checkOptionNames(options, [...UPSTREAM_PROXY_OPTIONS, ...ownOptions]);
  return operation(async (query) => {
    const { nodes } = await fetchUpstream(options);
    return { nodes, values: [await queryUpstreamProxy(options, query)], failures: [] };
  });
}

/**
 * Sends a command to all proxies of a cluster, directly if possible, and otherwise through the broker.
 * @throws AdminError REFUSED if the cluster does not exist, or if no proxy gives a valid reply
 */
export async function queryProxies<T>(
  context: Context,
  name: string,
  query: ProxyQuery<T>,
): Promise<QueryResults<T>> {
  const cluster = await context.broker.cluster(toClusterName(name));
  if (cluster === null) throw new AdminError('REFUSED', `cluster "${name}" does not exist`);
  const values: T[] = [];
  const failures: ProxyFailure[] = [];
  const proxies = [...new Set(cluster.nodes.map(({ proxyAddress }) => proxyAddress))];
  for (let from = 0; from < proxies.length; from += BATCH_SIZE) {
    const batch = proxies.slice(from, from + BATCH_SIZE);
    for (const { proxy, outcome } of await queryBatch(context, batch, query)) {
      if (outcome.ok) values.push(outcome.value);
      else failures.push({ proxy, reason: explainFailure(outcome.message) });
    }
  }
  const [first] = failures;
  if (first === undefined || values.length > 0) return { nodes: cluster.nodes, values, failures };
  const message = `cannot query any proxy of cluster "${name}": ${first.proxy}: ${first.reason}`;
  throw new AdminError('REFUSED', message);
}

async function queryBatch<T>(
  context: Context,
  proxies: readonly NodeAddress[],
  query: ProxyQuery<T>,
): Promise<readonly { readonly proxy: NodeAddress; readonly outcome: Outcome<T, string> }[]> {
  const { access, signal } = context;
  throwIfAborted(signal);
  const clients: RedisControlClient[] = [];
  const close = (): void => {
    for (const client of clients) client.destroy();
  };
  signal.addEventListener('abort', close);
  try {
    return await Promise.all(
      proxies.map(async (proxy) => {
        const client = new RedisControlClient({
          ...getConnectOptions(proxy, access.proxies),
          connectTimeoutMs: CONNECT_TIMEOUT_MS,
          commandTimeoutMs: REPLY_TIMEOUT_MS + query.durationMs,
          replyBytesMax: REPLY_BYTES_MAX,
        });
        clients.push(client);
        const direct = await client.call(query.command);
        const reply = direct.ok ? direct : await retryThroughBroker(context, proxy, query, direct);
        return { proxy, outcome: reply.ok ? query.parse(reply.value, proxy) : reply };
      }),
    );
  } finally {
    signal.removeEventListener('abort', close);
    close();
  }
}

/** Lets the broker send a command that has failed for lack of the control password or of a route to the proxy. */
async function retryThroughBroker(
  { access, broker, signal }: Context,
  address: NodeAddress,
  { command, durationMs }: ProxyQuery<unknown>,
  direct: Extract<Outcome<never, string>, { ok: false }>,
): Promise<Outcome<RespValue, string>> {
  const isDenied = AUTH_ERROR.test(direct.message);
  const isShutOut = isDenied || direct.code.includes('CONNECT');
  if (!isShutOut || access.proxies.credentials !== null) return direct;
  const input = { params: { address }, body: { command }, signal };
  try {
    const waitMs = REPLY_TIMEOUT_MS + durationMs;
    const { reply, failure } = await broker.call('proxyKeys', { ...input, waitMs });
    if (failure !== null) return err('FAILED', failure);
    return ok({ type: 'bulk', value: Buffer.from(reply ?? '') });
  } catch (error) {
    if (!(error instanceof BrokerClientError)) throw error;
    const needsRole = isDenied && error.code === 'FORBIDDEN';
    return needsRole ? err('FAILED', error.explanation ?? error.message) : direct;
  }
}

function explainFailure(message: string): string {
  if (AUTH_ERROR.test(message)) {
    return 'the control password is missing or wrong; set UNDERMOON_CONTROL_PASSWORD';
  }
  if (isUnknownSubcommand(message)) return 'it has no key statistics; upgrade it';
  return explainTlsError(message) ?? message.replaceAll(/[^ -~]/g, '?');
}
