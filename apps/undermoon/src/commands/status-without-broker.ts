import { createHash } from 'node:crypto';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';

import {
  findBrokerOutage,
  type BrokerOutage,
  type Snapshot,
  type SurveyedProxy,
} from '@undermoon/admin';
import { toAddress } from '@undermoon/admin/internal';
import type { BrokerClientError } from '@undermoon/broker-api/client';
import { parseNodeAddress } from '@undermoon/cluster-meta';

import type { Flag, Invocation } from '../command-line.ts';
import { CommandError } from '../errors.ts';
import { hasColor, printJson, printText } from '../output/print.ts';
import { formatProblems, getTextStyle } from '../output/problem-list.ts';
import { formatTable } from '../output/status-table.ts';
import { explainBrokerError } from './broker-errors.ts';
import { findInstallation, resolveBrokerTarget } from './broker-target.ts';

/** `--proxy` of `undermoon status`. */
export const PROXY_FLAG: Flag = {
  name: 'proxy',
  value: 'host:port',
  doc: 'If no broker is available, query these proxies (comma-separated) and the rest of their clusters (default: $UNDERMOON_STATUS_PROXIES and those of the last status)',
};

/** A broker counts as unavailable after this long, provided that there is something else to show. */
const BROKER_WAIT_MS = 2000;
const SLOWDOWN_MAX = 5;

/** Remembers the members of all clusters for the time when the broker is unavailable. It is only a cache, and never fails. */
export async function rememberProxies(
  invocation: Invocation,
  { proxies }: Snapshot,
): Promise<void> {
  const file = findCacheFile(invocation);
  const members = proxies.flatMap(({ cluster, address }) => (cluster === null ? [] : address));
  if (file === null || members.length === 0) return;
  await mkdir(path.dirname(file), { recursive: true, mode: 0o700 })
    .then(() => writeFile(file, members.join()))
    .catch(() => undefined);
}

function findCacheFile(invocation: Invocation): string | null {
  const { XDG_CACHE_HOME, HOME } = invocation.env;
  const folder = XDG_CACHE_HOME || (HOME && path.join(HOME, '.cache'));
  const name = createHash('sha256').update(resolveBrokerTarget(invocation).url).digest('hex');
  return folder ? path.join(folder, 'undermoon', `proxies-${name.slice(0, 16)}`) : null;
}

/** Returns the addresses given with `--proxy`, or else those that are known for this installation. */
export async function readSeeds(invocation: Invocation): Promise<string[]> {
  const given = invocation.text('proxy');
  if (given !== null) return given.split(',').map((seed) => toAddress(seed, '--proxy'));
  const cached = await readFile(findCacheFile(invocation) ?? '', 'utf8').catch(() => '');
  const seeds = `${cached},${invocation.env['UNDERMOON_STATUS_PROXIES'] ?? ''}`.split(',');
  return seeds.flatMap((seed) => parseNodeAddress(seed) ?? []);
}

/**
 * Prints what the proxies report if no broker is available, and returns whether it did.
 * @param failure The error of an earlier request to the brokers. Without one, they are probed.
 * @throws CommandError FAILED after a `failure` if the proxies cannot be queried either
 */
export async function printStatusWithoutBroker(
  invocation: Invocation,
  failure?: BrokerClientError,
): Promise<boolean> {
  const target = resolveBrokerTarget(invocation);
  const { credentials, tls } = target.access;
  const outage = await findBrokerOutage({
    broker: target.url,
    token: target.token,
    credentials,
    tls,
    seeds: await readSeeds(invocation),
    installation: findInstallation(invocation, target),
    hasFailed: failure !== undefined,
    timeoutMs: Math.round(BROKER_WAIT_MS * getSlowdown()),
  });
  if (outage === null) return false;
  if (failure === undefined || outage.hasReports) {
    printOutage(invocation, target.url, outage);
    return true;
  }
  const { proxies } = outage;
  const lines = [
    explainBrokerError(target, failure),
    ...(proxies.length === 0
      ? []
      : [`Cannot query the proxies either: ${proxies.map(describeSeedFailure).join('; ')}`]),
    'The state of the clusters is unknown. To ask a proxy, run "undermoon status --proxy <host:port>"',
  ];
  throw new CommandError('FAILED', lines.join('\n'), { cause: failure });
}

/** Returns a factor above 1 if this process has had less than half a core, for which the broker must not be blamed. */
function getSlowdown(): number {
  const { user, system } = process.cpuUsage();
  const coreShare = (user + system) / 1000 / performance.now();
  return Math.min(SLOWDOWN_MAX, Math.max(1, 0.5 / coreShare));
}

function printOutage(invocation: Invocation, url: string, outage: BrokerOutage): void {
  const { reason, problems, proxies } = outage;
  if (invocation.has('json')) {
    const broker = { url, isAvailable: false, problem: `the broker ${reason}` };
    return printJson({ broker, problems, proxyReports: proxies });
  }
  const style = getTextStyle(hasColor(invocation.env));
  printText([...formatProblems(problems, style), '', `broker   ${url} ${reason}`].join('\n'));
  if (proxies.length === 0) return;
  const head = ['PROXY', 'CLUSTER', 'HEALTH', 'REDIS', 'SHARD', 'ROLE', 'STATE', 'SLOTS'];
  printText('\nAs reported by these proxies; there may be other clusters:');
  printText(formatTable(head, proxies.flatMap(formatRows)));
}

function describeSeedFailure({ address, health }: SurveyedProxy): string {
  return health === 'auth required'
    ? `${address} requires a password. Set UNDERMOON_CONTROL_PASSWORD`
    : `${address} is ${health}`;
}

function describeRole({ role, shard, peers, slots }: SurveyedProxy['nodes'][number]): string {
  if (role === 'replica') return peers[0] === undefined ? role : `replica of ${peers[0]}`;
  return shard === undefined && peers.length === 0 && slots === '' ? 'free' : role;
}

function formatRows({ address, cluster, health, nodes }: SurveyedProxy): string[][] {
  const head = [address, cluster ?? '-', health];
  if (cluster === null) return [[...head, '', '', '', '', '']];
  return nodes.map((node, index) => [
    ...(index === 0 ? head : head.map(() => '')),
    node.address,
    String(node.shard ?? ''),
    describeRole(node),
    node.state,
    node.slots,
  ]);
}
