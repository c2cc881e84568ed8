import {
  NO_TAG,
  parseProxyReport,
  type NodeAddress,
  type NodeMeta,
  type ProxyReport,
} from '@undermoon/cluster-meta';
import { getReplyText, type RespValue } from '@undermoon/resp';
import { RedisControlClient } from '@undermoon/resp/node';
import { explainTlsError, type Outcome } from '@undermoon/runtime';

import { ABORTED, unlessAborted } from './abort.ts';
import { createClusterAccess, type AccessOptions } from './cluster-access.ts';
import { toAddress } from './context.ts';
import { AdminError } from './errors.ts';

/** Options of an operation on a proxy in upstream mode. `credentials.proxies` is the login of one of its users. */
export interface UpstreamProxyOptions extends Omit<AccessOptions, 'backendTls'> {
  /** The `host:port` to which its clients connect. */
  readonly proxy: string;
  /** Aborts the operation with the code `INTERRUPTED`. */
  readonly signal?: AbortSignal | undefined;
}

/** A command for a proxy, and the parser of its reply. */
export interface ProxyQuery<T> {
  readonly command: readonly string[];
  /** How long the command is expected to run. */
  readonly durationMs: number;
  readonly parse: (reply: RespValue, proxy: NodeAddress) => Outcome<T, string>;
}

const TIMEOUT_MS = 10_000;
const LOGIN_FIX =
  'Set UNDERMOON_PASSWORD, and UNDERMOON_USERNAME unless it is the default user. The user needs +umctl and read access to all keys';

/** The names of `UpstreamProxyOptions`. */
export const UPSTREAM_PROXY_OPTIONS: readonly string[] = ['proxy', 'credentials', 'tls', 'signal'];

/** @throws AdminError REFUSED without a valid reply, or INTERRUPTED */
export async function queryUpstreamProxy<T>(
  options: UpstreamProxyOptions,
  { command, durationMs, parse }: ProxyQuery<T>,
): Promise<T> {
  const { signal = new AbortController().signal } = options;
  const address = toAddress(options.proxy, 'proxy');
  const { credentials, tls } = createClusterAccess(options).proxies;
  const timeouts = { connectTimeoutMs: TIMEOUT_MS, commandTimeoutMs: TIMEOUT_MS + durationMs };
  const client = new RedisControlClient({ address, credentials, tls, ...timeouts });
  const reply = await unlessAborted(signal, ABORTED, () => client.call(command)).finally(() =>
    client.destroy(),
  );
  const result = reply.ok ? parse(reply.value, address) : reply;
  if (result.ok) return result.value;
  const cause = explainTlsError(result.message) ?? result.message.replaceAll(/[^ -~]/g, '?');
  const text = /^(?:NOAUTH|NOPERM|WRONGPASS)/.test(cause) ? `${cause}\n${LOGIN_FIX}` : cause;
  throw new AdminError('REFUSED', `cannot query proxy ${address}: ${text}`);
}

/**
 * Fetches the proxy's report, and describes its masters as a broker would.
 * @throws AdminError REFUSED, also if a broker manages the proxy
 */
export async function fetchUpstream(
  options: UpstreamProxyOptions,
): Promise<{ readonly report: ProxyReport; readonly nodes: readonly NodeMeta[] }> {
  const proxyAddress = toAddress(options.proxy, 'proxy');
  const report = await queryUpstreamProxy(options, {
    command: ['UMCTL', 'REPORT'],
    durationMs: 0,
    parse: (reply) => parseProxyReport(getReplyText(reply) ?? ''),
  });
  if (report.cluster !== 'upstream') {
    throw new AdminError('REFUSED', `proxy ${proxyAddress} has no upstream; query its broker`);
  }
  const nodes = report.servers.map(({ address, role, slotRanges: ranges }) => {
    return { address, proxyAddress, role, peers: [], slots: [{ ranges, tag: NO_TAG }] };
  });
  return { report, nodes };
}
