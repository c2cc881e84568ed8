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
import type { ProxyStatus } from '../status/snapshot.ts';

/** One kind of port of a cluster. */
interface Endpoint {
  readonly kind: 'cluster' | ClientPort;
  /** Which clients it is for. */
  readonly purpose: string;
  readonly addresses: readonly string[];
  /** A shell command that connects to the first address. It contains no secret. */
  readonly command: string;
}

/** What is known about the shell into which the commands are pasted. */
interface Shell {
  /** Default: the placeholder `ca.crt`. */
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

/** Lists the ports of a cluster's working proxies. If none replies, it lists those that the broker knows. */
export function listEndpoints(
  all: readonly ProxyStatus[],
  cluster: string,
  shell: Shell = {},
): Endpoint[] {
  const members = all.filter((proxy) => proxy.cluster === cluster);
  const working = members.filter(({ epoch, isFailed }) => epoch !== null && !isFailed);
  const proxies = working.length > 0 ? working : members;
  const { tlsMode, hasPassword } = proxies[0]?.report ?? {};
  const caFile = quoteForShell(shell.caFile ?? 'ca.crt');
  const tls = tlsMode === 'require' || tlsMode === 'prefer' ? ` --tls --cacert ${caFile}` : '';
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
