import {
  AdminError,
  listProxies,
  registerProxy,
  removeProxy,
  toAddress,
  type RegisterProxyOptions,
} from '@undermoon/admin';
import type { StoredProxy } from '@undermoon/broker-api/client';
import { hostOf, type NodeAddress } from '@undermoon/cluster-meta';

import { readInteger, usage, type Command, type Invocation } from '../command-line.ts';
import { NO_PROXIES, printJson, printText } from '../output/print.ts';
import { formatTable } from '../output/status-table.ts';
import { runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';

const WEIGHT_MAX = 1000;
const WEIGHT_DEFAULT = 100;
const INDEX_MAX = 999_999_999;

/** `undermoon proxy …`. */
export const PROXY_COMMANDS: readonly Command[] = [
  {
    name: 'proxy list',
    args: [],
    summary: 'List the proxies that the broker knows.',
    flags: BROKER_FLAGS,
    examples: ['undermoon proxy list', 'undermoon proxy list --json'],
    run: (invocation) => runWithBroker(invocation, list),
  },
  {
    name: 'proxy add',
    args: ['address'],
    summary: 'Register a proxy with its two Redis servers, or bring a failed one back.',
    details:
      'Of a proxy that is known already, what is not given stays as it is; its Redis servers and its host cannot be changed.',
    flags: [
      {
        name: 'redis',
        value: 'addresses',
        doc: 'Its two Redis servers, host:port,host:port (required for a new proxy)',
      },
      { name: 'host', value: 'name', doc: 'Fault domain (default: the host of the address)' },
      { name: 'zone', value: 'name', doc: 'Rack, availability zone or the like' },
      { name: 'weight', value: 'number', doc: 'Share of the slots, 1 to 1000 (default: 100)' },
      {
        name: 'replica-address',
        value: 'address',
        doc: 'Where clients reach it as a replica: its replica_address',
      },
      {
        name: 'index',
        value: 'number',
        doc: 'Its place, for a broker that places proxies by their index',
      },
      ...BROKER_FLAGS,
    ],
    examples: [
      'undermoon proxy add 10.0.1.1:6001 --redis 10.0.1.1:7001,10.0.1.1:7002',
      'undermoon proxy add 10.0.1.1:6001',
    ],
    run: (invocation) => runWithBroker(invocation, add),
  },
  {
    name: 'proxy remove',
    args: ['address'],
    summary: 'Make the broker forget a proxy that is in no cluster.',
    details: 'The proxy and its Redis servers go on running, with all that they hold.',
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
    const rows = proxies.map(({ address, host, zone, weight, cluster, state, redis }) => [
      address,
      host,
      zone ?? '-',
      String(weight),
      cluster ?? (state === 'failed' ? '-' : '(spare)'),
      state,
      redis.join(' '),
    ]);
    printText(formatTable(['PROXY', 'HOST', 'ZONE', 'WEIGHT', 'CLUSTER', 'STATE', 'REDIS'], rows));
  }
}

async function add({ admin, invocation }: Call): Promise<void> {
  const options = { ...admin, ...readRegistration(invocation) };
  const result = await registerProxy(options).catch((error: unknown) => {
    // The message starts with the name of the option, and `redis` is the one that is not checked here.
    if (error instanceof AdminError && error.code === 'INVALID_ARGUMENT')
      throw usage(`--${error.message}`);
    throw error;
  });
  const { proxy, wasKnown, wasFailed, isReachable: answers } = result;
  const { proxyAddress: address, nodeAddresses: redis, host } = proxy;
  if (invocation.has('json')) {
    printJson({ added: address, redis, host, wasKnown, wasFailed, answers });
    return;
  }
  if (wasFailed) printText(`proxy ${address} is no longer failed, and ${describeUse(proxy)}`);
  else if (wasKnown) printText(`proxy ${address} was known already`);
  else printText(`proxy ${address} added: Redis servers ${redis.join(' ')}, host ${host}`);
  if (!answers) printText('it does not answer; unless it does soon, coordinators report it');
}

// One that no spare could replace is still in its cluster.
function describeUse({ cluster }: StoredProxy): string {
  return cluster === null ? 'free to be used' : `still in cluster ${cluster}`;
}

function readRegistration(invocation: Invocation): Omit<RegisterProxyOptions, 'broker'> {
  const readNumber = (flag: string, min: number, max: number): number | undefined =>
    invocation.has(flag) ? readInteger(invocation, flag, { min, max, otherwise: min }) : undefined;
  const replica = invocation.text('replica-address');
  return {
    address: readProxyAddress(invocation),
    redis: invocation
      .text('redis')
      ?.split(',')
      .map((part) => part.trim()),
    host: invocation.text('host') ?? undefined,
    zone: invocation.text('zone') ?? undefined,
    weight: readNumber('weight', 1, WEIGHT_MAX),
    index: readNumber('index', 0, INDEX_MAX),
    replicaAddress: replica === null ? undefined : toAddress(replica, '--replica-address'),
  };
}

async function remove({ admin, invocation }: Call): Promise<void> {
  const address = readProxyAddress(invocation);
  const proxy = await removeProxy({ ...admin, address });
  if (invocation.has('json')) printJson({ removed: address });
  else {
    const again = proxy === null ? '' : `; to have it again: ${formatAddCommand(proxy)}`;
    printText(`proxy ${address} removed${again}`);
  }
}

/** The command that registers it as it is. */
function formatAddCommand(proxy: StoredProxy): string {
  const { proxyAddress, nodeAddresses, host, zone, weight, index, replicaAddress } = proxy;
  const flags: [string, string | null][] = [
    ['redis', nodeAddresses.join(',')],
    ['host', host === hostOf(proxyAddress) ? null : host],
    ['zone', zone],
    ['weight', weight === WEIGHT_DEFAULT ? null : String(weight)],
    ['index', index === 0 ? null : String(index)],
    ['replica-address', replicaAddress],
  ];
  const words = flags.flatMap(([flag, value]) =>
    value === null ? [] : [`--${flag}`, quoteForShell(value)],
  );
  return ['undermoon proxy add', proxyAddress, ...words].join(' ');
}

/** As a word for a shell. */
function quoteForShell(text: string): string {
  return /^[\w.:,@/-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
}

/** The proxy that the first word names. */
export function readProxyAddress({ words }: Invocation): NodeAddress {
  return toAddress(words[0] ?? '');
}
