// Where clients connect, for the CLI and the console.
import {
  getAddressHost,
  getAddressPort,
  joinHostPort,
  parseNodeAddress,
  type ClientPort,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { quoteForShell } from '@undermoon/runtime';

import { runAbortable, type ClusterOptions } from '../context.ts';
import { withMonitor } from '../monitor/cluster-monitor.ts';
import { getInstructions, type InstallationState } from '../status/describe/installation.ts';
import type { ProxyStatus } from '../status/snapshot.ts';
import { formatClientCode } from './client-code.ts';

/** Stands for the path of the user's CA certificate. */
const CA_FILE = 'ca.crt';

/** One kind of port of a cluster. */
interface Endpoint {
  readonly kind: 'cluster' | ClientPort;
  /** Which clients it is for. */
  readonly purpose: string;
  readonly addresses: readonly NodeAddress[];
  /** A shell command that connects to the first address. It contains no secret. */
  readonly command: string;
}

/** What is known about the shell into which the commands are pasted. */
interface Shell {
  /** Default: `CA_FILE`. */
  readonly caFile?: string | undefined;
  /** `REDISCLI_AUTH` is set, so redis-cli need not ask for the password. */
  readonly hasPassword?: boolean;
}

/** The ports of a cluster, and the addresses of its proxies that did not reply. */
export interface ClusterEndpoints {
  readonly endpoints: readonly Endpoint[];
  readonly unreachable: readonly string[];
}

/** Queries the proxies for `listEndpoints`. */
export function fetchEndpoints(options: ClusterOptions, shell: Shell): Promise<ClusterEndpoints> {
  return runAbortable(options, ['cluster'], async (context) => {
    const view = await withMonitor(context, (monitor) => monitor.next({ skipProbes: true }));
    const members = view.snapshot.proxies.filter(({ cluster }) => cluster === options.cluster);
    const unreachable = members.flatMap(({ epoch, address }) => (epoch === null ? address : []));
    return { endpoints: listEndpoints(members, options.cluster, shell), unreachable };
  });
}

/** The ports of a cluster with their URLs, and code for client libraries. Placeholders stand for the credentials. */
export interface ClusterAccess {
  /** The Sentinel port has no URL, because clients do not agree on a format. */
  readonly endpoints: readonly (Endpoint & { readonly url: string | null })[];
  /** Where the password and `ca.crt` come from, if they are needed, in one sentence each. */
  readonly credentials: readonly string[];
  /** The lines of a program that connects, by client library. */
  readonly clientCode: Readonly<Record<string, readonly string[]>>;
}

/**
 * Describes how applications connect to a cluster. Without sharding, only the standalone port accepts any keys together,
 * so it comes first, and the code finds it through Sentinel, which outlasts any one host.
 */
export function describeAccess(
  state: InstallationState & { readonly proxies: readonly ProxyStatus[] },
  cluster: string,
  isSharded: boolean,
): ClusterAccess {
  const all = state.proxies;
  const { hasTls, hasPassword } = selectProxies(all, cluster);
  const prefix = `${hasTls ? 'rediss' : 'redis'}://${hasPassword ? 'default:PASSWORD@' : ''}`;
  const isPreferred = ({ kind }: Endpoint): number => Number(!isSharded && kind === 'standalone');
  const endpoints = listEndpoints(all, cluster)
    .toSorted((a, b) => isPreferred(b) - isPreferred(a))
    .map((endpoint) => ({
      ...endpoint,
      url: endpoint.kind === 'sentinel' ? null : `${prefix}${endpoint.addresses[0]}`,
    }));
  const { findPassword, findCa } = getInstructions(state);
  const credentials = [
    ...(hasPassword
      ? [`PASSWORD and REDIS_PASSWORD stand for the client password: ${findPassword}.`]
      : []),
    ...(hasTls ? [`The file ${CA_FILE} is the certificate of the cluster's CA: ${findCa}.`] : []),
  ];
  const port = (isSharded ? ['cluster'] : ['sentinel', 'standalone', 'cluster'])
    .map((wanted) => endpoints.find(({ kind }) => kind === wanted))
    .find((each) => each !== undefined);
  const seeds = port?.addresses.slice(0, 3) ?? [];
  if (seeds.length === 0) return { endpoints, credentials, clientCode: {} };
  const clientCode = formatClientCode({
    seeds: seeds.map((seed) => ({ host: getAddressHost(seed), port: getAddressPort(seed) })),
    password: hasPassword ? { variable: 'REDIS_PASSWORD' } : null,
    caFile: hasTls ? CA_FILE : null,
    isStandalone: port?.kind === 'standalone',
    masterName: port?.kind === 'sentinel' ? cluster : undefined,
  });
  return { endpoints, credentials, clientCode };
}

/** Selects a cluster's working proxies, preferably undrained ones. If none replies, it selects those that the broker knows. */
function selectProxies(all: readonly ProxyStatus[], cluster: string) {
  const members = all.filter((proxy) => proxy.cluster === cluster);
  const working = members.filter(({ epoch, isFailed }) => epoch !== null && !isFailed);
  const staying = working.filter(({ isDrained }) => !isDrained);
  const proxies = [staying, working].find(({ length }) => length > 0) ?? members;
  const { tlsMode, hasPassword } = proxies[0]?.report ?? {};
  return { proxies, hasPassword, hasTls: tlsMode === 'require' || tlsMode === 'prefer' };
}

function listEndpoints(
  all: readonly ProxyStatus[],
  cluster: string,
  shell: Shell = {},
): Endpoint[] {
  const { proxies, hasTls, hasPassword } = selectProxies(all, cluster);
  const caFile = quoteForShell(shell.caFile ?? CA_FILE);
  const tls = hasTls ? ` --tls --cacert ${caFile}` : '';
  const login = hasPassword && !shell.hasPassword ? ' --askpass' : '';
  const kinds = [
    ['cluster', 'Cluster clients', ` -c${login}`],
    ['standalone', 'Clients without cluster support', login],
    [
      'sentinel',
      `Sentinel clients, with the master name ${cluster}`,
      ` sentinel get-master-addr-by-name ${cluster}`,
    ],
    ['reader', 'Reads from replicas, without cluster support', login],
    ['replica', 'Reads from replicas; cluster clients discover it', ` -c${login}`],
  ] as const;
  return kinds.flatMap(([kind, purpose, args]) => {
    const addresses = [...new Set(proxies.flatMap((proxy) => findAddress(proxy, kind) ?? []))];
    const [first] = addresses;
    if (first === undefined) return [];
    const target = `-h ${quoteForShell(getAddressHost(first))} -p ${getAddressPort(first)}`;
    return { kind, purpose, addresses, command: `redis-cli ${target}${tls}${args}` };
  });
}

function findAddress(proxy: ProxyStatus, kind: Endpoint['kind']): NodeAddress | null {
  if (kind !== 'cluster' && kind !== 'replica') return proxy.report?.[`${kind}Address`] ?? null;
  const address = kind === 'cluster' ? proxy.address : proxy.replicaAddress;
  const host = proxy.report?.clientHost;
  return address && host ? parseNodeAddress(joinHostPort(host, getAddressPort(address))) : address;
}
