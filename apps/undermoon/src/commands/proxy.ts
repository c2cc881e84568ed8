import {
  AdminError,
  assignProxy,
  listProxies,
  registerProxy,
  removeProxy,
  type RegisterProxyOptions,
} from '@undermoon/admin';
import { confirmResult, toAddress, toClusterName } from '@undermoon/admin/internal';
import type { StoredProxy } from '@undermoon/broker-api/client';
import { getOwner, mayServe } from '@undermoon/broker-api/internal';
import { getAddressHost, type NodeAddress } from '@undermoon/cluster-meta';
import { quoteForShell } from '@undermoon/runtime';

import { readInteger, usage, type Command, type Invocation } from '../command-line.ts';
import { NO_PROXIES, printJson, printText } from '../output/print.ts';
import { formatOwner, formatTable } from '../output/status-table.ts';
import { runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { printResult } from './run-action.ts';

const WEIGHT_MAX = 1000;
const WEIGHT_DEFAULT = 100;
const INDEX_MAX = 999_999_999;
const ASSIGN_FLAGS = [
  { name: 'force', doc: 'No client or load balancer of its former cluster has its address' },
  ...BROKER_FLAGS,
];

/** `undermoon proxy …`. */
export const PROXY_COMMANDS: readonly Command[] = [
  {
    name: 'proxy list',
    args: [],
    summary: 'List the registered proxies.',
    flags: BROKER_FLAGS,
    examples: ['undermoon proxy list', 'undermoon proxy list --json'],
    run: (invocation) => runWithBroker(invocation, list),
  },
  {
    name: 'proxy add',
    args: ['address'],
    summary: 'Register a proxy and its Redis servers, or re-enable a failed proxy.',
    details:
      'For a registered proxy, omitted options keep their values. Its host cannot be changed, and --redis must include the servers that are in shards. A new server that has data is refused: copy the data with "undermoon import", or pass --erase.',
    flags: [
      {
        name: 'redis',
        value: 'addresses',
        doc: 'Comma-separated addresses of its 1 to 64 Redis servers (required for a new proxy)',
      },
      {
        name: 'cluster',
        value: 'name',
        doc: 'Assign it to this cluster (default: any cluster may take it)',
      },
      { name: 'host', value: 'name', doc: 'Failure domain (default: the host of the address)' },
      { name: 'zone', value: 'name', doc: 'Rack or availability zone' },
      { name: 'weight', value: 'number', doc: 'Relative share of slots, 1 to 1000 (default: 100)' },
      {
        name: 'replica-address',
        value: 'address',
        doc: 'Address that clients use for replica reads (the replica_address of the proxy)',
      },
      {
        name: 'metrics-address',
        value: 'address',
        doc: 'Address at which Prometheus scrapes the proxy (default: what the running proxy reports)',
      },
      {
        name: 'index',
        value: 'number',
        doc: 'Position of the proxy, for a broker with enable_ordered_proxy',
        isAdvanced: true,
      },
      { name: 'skip-check', doc: 'Even if it is down, or it and the others cannot connect' },
      { name: 'erase', doc: 'Delete the existing data of its unused Redis servers now' },
      ...BROKER_FLAGS,
    ],
    examples: [
      'undermoon proxy add 10.0.1.1:6001 --redis 10.0.1.1:7001,10.0.1.1:7002',
      'undermoon proxy add 10.0.1.1:6001',
    ],
    run: (invocation) => runWithBroker(invocation, add),
  },
  {
    name: 'proxy assign',
    args: ['address', 'name'],
    summary: 'Reserve a spare proxy for one cluster.',
    details:
      "The spare serves that cluster's clients, and repairs no other cluster. The cluster need not exist yet. Taking it from another cluster is refused while that has its default user on, whose clients could then reach the new one.",
    flags: ASSIGN_FLAGS,
    examples: ['undermoon proxy assign 10.0.1.1:6001 shop'],
    run: (invocation) => runWithBroker(invocation, assign),
  },
  {
    name: 'proxy release',
    args: ['address'],
    summary: 'Let any cluster use a spare proxy.',
    details:
      'The spare disconnects its clients, and serves none until a cluster takes it. This is refused while its cluster has the default user on, whose clients could later reach another one.',
    flags: ASSIGN_FLAGS,
    examples: ['undermoon proxy release 10.0.1.1:6001'],
    run: (invocation) => runWithBroker(invocation, assign),
  },
  {
    name: 'proxy remove',
    args: ['address'],
    summary: 'Unregister a proxy whose servers are in no shard.',
    details: 'The proxy and its Redis servers keep running, and their data is not deleted.',
    flags: BROKER_FLAGS,
    examples: ['undermoon proxy remove 10.0.1.1:6001'],
    run: (invocation) => runWithBroker(invocation, remove),
  },
];

async function list({ admin, invocation }: Call): Promise<void> {
  const proxies = await listProxies(admin);
  if (invocation.has('json')) printJson({ proxies });
  else if (proxies.length === 0) printText(NO_PROXIES);
  else {
    const rows = proxies.map(
      ({ address, host, zone, weight, cluster, assignedTo, state, redis, freeServers }) => [
        address,
        host,
        zone ?? '-',
        String(weight),
        formatOwner({ cluster, assignedTo, isFailed: state === 'failed' }),
        state,
        redis.map((each) => (freeServers.includes(each) ? `${each} (free)` : each)).join(' '),
      ],
    );
    printText(formatTable(['PROXY', 'HOST', 'ZONE', 'WEIGHT', 'CLUSTER', 'STATE', 'REDIS'], rows));
  }
}

function checkOwner(
  address: NodeAddress,
  proxy: Pick<StoredProxy, 'cluster' | 'assignedTo'>,
  cluster: string | undefined,
): void {
  if (cluster === undefined || mayServe(proxy, toClusterName(cluster))) return;
  const message = `proxy ${address} is registered, but belongs to cluster ${getOwner(proxy)}. To change this, run "undermoon proxy assign ${address} ${cluster}"`;
  throw new AdminError('REFUSED', message);
}

async function add({ admin, broker, invocation }: Call): Promise<void> {
  const options = { ...admin, ...readRegistration(invocation) };
  const { cluster } = options;
  const address = readProxyAddress(invocation);
  const known = cluster && (await broker.topology()).proxies.get(address);
  if (known) checkOwner(address, known, cluster);
  const result = await registerProxy(options).catch((error: unknown) => {
    // The message starts with the option name. Only `redis` is not validated earlier, and its flag has the same
    // name.
    if (error instanceof AdminError && error.code === 'INVALID_ARGUMENT')
      throw usage(`--${error.message}`);
    throw error;
  });
  const { proxy, wasKnown, wasFailed, isReachable } = result;
  invocation.onChange?.();
  // The proxy may have been assigned in the meantime.
  checkOwner(address, proxy, cluster);
  const { nodeAddresses: redis, host } = proxy;
  if (invocation.has('json')) {
    printJson({ added: address, redis, host, wasKnown, wasFailed, isReachable });
    return;
  }
  if (wasFailed)
    printText(`proxy ${address} is no longer marked as failed and is ${describeUse(proxy)}`);
  else if (wasKnown)
    printText(`proxy ${address} is already registered, with the Redis servers ${redis.join(' ')}`);
  else printText(`proxy ${address} added: Redis servers ${redis.join(' ')}, host ${host}`);
  if (invocation.has('erase'))
    printText('any data that kept its Redis servers from being used is erased');
  if (!isReachable)
    printText(
      'the proxy is unreachable; coordinators will report it as failed unless it starts soon',
    );
}

// A failed proxy stays in its cluster if no spare was available to replace it.
function describeUse({ cluster }: StoredProxy): string {
  return cluster === null ? 'available as a spare' : `still in cluster ${cluster}`;
}

function readRegistration(invocation: Invocation): Omit<RegisterProxyOptions, 'broker'> {
  const readNumber = (flag: string, min: number, max: number): number | undefined =>
    invocation.has(flag) ? readInteger(invocation, flag, { min, max, otherwise: min }) : undefined;
  const readAddress = (flag: string): string | undefined => {
    const text = invocation.text(flag);
    return text === null ? undefined : toAddress(text, `--${flag}`);
  };
  const cluster = invocation.text('cluster');
  return {
    address: readProxyAddress(invocation),
    cluster: cluster === null ? undefined : toClusterName(cluster, '--cluster'),
    redis: invocation
      .text('redis')
      ?.split(',')
      .map((part) => part.trim()),
    host: invocation.text('host') ?? undefined,
    zone: invocation.text('zone') ?? undefined,
    weight: readNumber('weight', 1, WEIGHT_MAX),
    index: readNumber('index', 0, INDEX_MAX),
    replicaAddress: readAddress('replica-address'),
    metricsAddress: readAddress('metrics-address'),
    skipCheck: invocation.has('skip-check'),
    erase: invocation.has('erase'),
  };
}

async function assign({ admin, broker, invocation }: Call): Promise<number> {
  const address = readProxyAddress(invocation);
  const cluster = invocation.args[1] ?? null;
  const epochBefore = await broker.epoch();
  await assignProxy({ ...admin, address, cluster, force: invocation.has('force') });
  const message = `proxy ${address} is ${cluster === null ? 'released' : `assigned to cluster ${cluster}`}`;
  const stored = { message, details: { address, assignedTo: cluster } };
  const result = await confirmResult(admin, stored, (proxy) => proxy.address === address, {
    needsAll: true,
    epochBefore,
  });
  return printResult(invocation, result);
}

async function remove({ admin, invocation }: Call): Promise<void> {
  const address = readProxyAddress(invocation);
  const proxy = await removeProxy({ ...admin, address });
  if (invocation.has('json')) printJson({ removed: address });
  else {
    const again = proxy === null ? '' : `. To add it again, run: ${formatAddCommand(proxy)}`;
    printText(`proxy ${address} removed${again}`);
  }
}

/** Formats the command that would register the proxy again with the same options. */
function formatAddCommand(proxy: StoredProxy): string {
  const { proxyAddress, nodeAddresses, host, zone, weight, index, replicaAddress } = proxy;
  const flags: [string, string | null][] = [
    ['redis', nodeAddresses.join(',')],
    ['host', host === getAddressHost(proxyAddress) ? null : host],
    ['cluster', getOwner(proxy)],
    ['zone', zone],
    ['weight', weight === WEIGHT_DEFAULT ? null : String(weight)],
    ['index', index === 0 ? null : String(index)],
    ['replica-address', replicaAddress],
    ['metrics-address', proxy.metricsAddress ?? null],
  ];
  const flagArgs = flags.flatMap(([flag, value]) =>
    value === null ? [] : [`--${flag}`, quoteForShell(value)],
  );
  return ['undermoon proxy add', proxyAddress, ...flagArgs].join(' ');
}

/** Returns the proxy address in the first argument. */
export function readProxyAddress({ args: words }: Invocation): NodeAddress {
  return toAddress(words[0] ?? '');
}
