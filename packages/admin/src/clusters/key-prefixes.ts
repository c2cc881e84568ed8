// Shows and changes the prefix rules of a cluster.
import { pollBroker } from '@undermoon/broker-api/internal';
import {
  findPrefixProblem,
  formatPrefixes,
  getKeyPlacement,
  listMovingPrefixes,
  type ClusterMeta,
} from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import { err, ok } from '@undermoon/runtime';
import { hasSlot, keySlot } from '@undermoon/slots';

import { throwIfAborted } from '../abort.ts';
import { runAbortable, toClusterName, type ClusterOptions, type Context } from '../context.ts';
import { AdminError } from '../errors.ts';
import { queryProxies } from '../keys/query-proxies.ts';
import { fetchCluster } from './fetch-cluster.ts';
import { rethrowUnconfirmed, waitForProxies } from './wait-for-proxies.ts';

const OPTION_NAMES = ['cluster', 'add', 'remove'] as const;
const SCAN_MS = 2000;

/** A rule: the keys of database 0 that start with `prefix` are in one slot, unless they have a hash tag. */
export interface PrefixRule {
  readonly prefix: string;
  readonly slot: number;
  /** The Redis server that has the slot. */
  readonly master: string | null;
  readonly state: 'active' | 'adding' | 'removing';
}

/** Options of `planKeyPrefixes` and `changeKeyPrefixes`. A prefix may end with `*`, and replaces the longer ones that start with it. */
export interface PrefixOptions extends ClusterOptions {
  readonly add?: readonly string[] | undefined;
  readonly remove?: readonly string[] | undefined;
}

/** What a change of the prefix rules would do. */
export interface PrefixPlan {
  /** The rules that change. There are none if the cluster is as requested. */
  readonly changes: readonly PrefixRule[];
  /** The number of keys that pause, of those that move to another shard, and the memory of those. */
  readonly pausedKeys: number;
  readonly movedKeys: number;
  readonly movedBytes: number;
  /** True if the numbers are from a sample of the keys. */
  readonly isEstimate: boolean;
}

/** Lists the prefix rules of a cluster, with those that are being added or removed. */
export function listKeyPrefixes(options: ClusterOptions): Promise<PrefixRule[]> {
  return runAbortable(options, ['cluster'], async ({ broker }) => {
    const cluster = await fetchCluster(broker, toClusterName(options.cluster));
    const { keyPrefixes = [], prefixChange } = cluster.config;
    return describeRules(cluster, prefixChange?.prefixes ?? keyPrefixes);
  });
}

/**
 * Returns what `changeKeyPrefixes` would do. It changes nothing.
 * @throws AdminError INVALID_ARGUMENT, or REFUSED if a proxy with a master does not reply
 */
export function planKeyPrefixes(options: PrefixOptions): Promise<PrefixPlan> {
  return runAbortable(options, OPTION_NAMES, async (context) => {
    const cluster = await fetchCluster(context.broker, toClusterName(options.cluster));
    const prefixes = applyOptions(cluster, options);
    const changes = describeRules(cluster, prefixes).filter(({ state }) => state !== 'active');
    const counts = changes.length === 0 ? [] : await countKeys(context, cluster, prefixes);
    const sum = (index: number): number =>
      counts.reduce((total, each) => total + (each[index] ?? 0), 0);
    return {
      changes,
      pausedKeys: sum(0),
      movedKeys: sum(1),
      movedBytes: sum(2),
      isEstimate: sum(3) > 0,
    };
  });
}

/**
 * Adds and removes prefix rules, and waits until their keys have moved. Commands for those keys pause meanwhile. After an
 * abort, the broker completes the change by itself.
 * @returns The new rules.
 * @throws AdminError INVALID_ARGUMENT, or REFUSED if the keys could not be copied. The rules then stay as they were.
 */
export function changeKeyPrefixes(options: PrefixOptions): Promise<PrefixRule[]> {
  return runAbortable(options, OPTION_NAMES, async (context) => {
    const { broker, signal } = context;
    const name = toClusterName(options.cluster);
    const prefixes = applyOptions(await fetchCluster(broker, name), options);
    await broker.changeClusterConfig(name, { key_prefixes: formatPrefixes(prefixes) });
    const observe = (): Promise<ClusterMeta> => {
      throwIfAborted(signal);
      return fetchCluster(broker, name);
    };
    let cluster: ClusterMeta;
    do cluster = await pollBroker(observe, 60_000, isChanging).catch(rethrowUnconfirmed);
    while (isChanging(cluster));
    if (listMovingPrefixes(cluster.config, prefixes).length > 0) {
      const { events } = await broker.events({ cluster: name });
      const found = events.filter(({ message }) => message.startsWith('The prefixes'));
      const last = found.toSorted((a, b) => a.id - b.id).at(-1);
      throw new AdminError(
        'REFUSED',
        last?.message ?? `the prefixes of cluster ${name} were not changed`,
      );
    }
    await waitForProxies(context, (proxy) => proxy.cluster === name && proxy);
    return describeRules(cluster, prefixes);
  });
}

/**
 * Returns a cluster's rules without the `*` at their ends, sorted.
 * @throws AdminError INVALID_ARGUMENT
 */
export function readPrefixes(given: readonly string[]): string[] {
  const prefixes = [...new Set(stripStars(given))].toSorted();
  const problem = findPrefixProblem(prefixes);
  if (problem !== null) throw new AdminError('INVALID_ARGUMENT', problem);
  return prefixes;
}

function stripStars(given: readonly string[]): string[] {
  if (!Array.isArray(given) || given.some((each) => typeof each !== 'string'))
    throw new AdminError('INVALID_ARGUMENT', 'prefixes: expected an array of strings');
  return given.map((prefix: string) => prefix.replace(/\*$/, ''));
}

function isChanging({ config }: ClusterMeta): boolean {
  return config.prefixChange !== undefined;
}

function applyOptions(cluster: ClusterMeta, { add = [], remove = [] }: PrefixOptions): string[] {
  const { name, config } = cluster;
  const [added, removed] = [stripStars(add), stripStars(remove)];
  const isKept = (prefix: string): boolean =>
    !removed.includes(prefix) && !added.some((each) => each !== '' && prefix.startsWith(each));
  const prefixes = readPrefixes([...getKeyPlacement(config).prefixes.filter(isKept), ...added]);
  const { prefixChange: change } = config;
  if (change === undefined) return prefixes;
  if (change.phase !== 'undoing' && formatPrefixes(change.prefixes) === formatPrefixes(prefixes))
    return prefixes;
  const moving = formatPrefixes(listMovingPrefixes(config));
  const message = `cluster ${name} is moving the keys ${moving}; try again when that has ended`;
  throw new AdminError('REFUSED', message);
}

function describeRules({ config, nodes }: ClusterMeta, after: readonly string[]): PrefixRule[] {
  const before = config.keyPrefixes ?? [];
  return [...new Set([...before, ...after])].toSorted().map((prefix) => {
    const slot = keySlot(prefix);
    const owner = nodes.find(({ slots }) =>
      slots.some(({ ranges, tag }) => tag.kind !== 'importing' && hasSlot(ranges, slot)),
    );
    const state = before.includes(prefix)
      ? after.includes(prefix)
        ? 'active'
        : 'removing'
      : 'adding';
    return { prefix, slot, master: owner?.address ?? null, state };
  });
}

async function countKeys(
  context: Context,
  { name, nodes }: ClusterMeta,
  prefixes: readonly string[],
): Promise<readonly (readonly number[])[]> {
  const { values, failures } = await queryProxies(context, name, {
    command: ['UMCTL', 'KEYSTATS', 'PREFIXES', formatPrefixes(prefixes)],
    durationMs: SCAN_MS,
    parse: (reply) => {
      const text = getReplyText(reply) ?? '';
      return /^\d+ \d+ \d+ [01]$/.test(text)
        ? ok(text.split(' ').map(Number))
        : err('FAILED', 'its reply is invalid');
    },
  });
  const failure = failures.find(({ proxy }) =>
    nodes.some(({ proxyAddress, slots }) => proxyAddress === proxy && slots.length > 0),
  );
  if (failure === undefined) return values;
  throw new AdminError(
    'REFUSED',
    `cannot count the keys of proxy ${failure.proxy}: ${failure.reason}`,
  );
}
