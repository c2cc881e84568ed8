import { createHash } from 'node:crypto';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

import {
  describeUnreachableBroker,
  findDownSlots,
  surveyProxies,
  toAddress,
  type Problem,
  type Snapshot,
  type SurveyedProxy,
} from '@undermoon/admin';
import {
  BrokerClientError,
  createBrokerClient,
  isBrokerUnavailable,
  type BrokerClient,
} from '@undermoon/broker-api/client';
import { parseNodeAddress } from '@undermoon/cluster-meta';

import type { Flag, Invocation } from '../command-line.ts';
import { CommandError } from '../errors.ts';
import { hasColor, printJson, printText } from '../output/print.ts';
import { formatProblems, getTextStyle } from '../output/problem-list.ts';
import { formatTable } from '../output/status-table.ts';
import { explainBrokerError } from './broker-errors.ts';
import { resolveBrokerTarget } from './broker-target.ts';

/** `--proxy` of `undermoon status`. */
export const PROXY_FLAG: Flag = {
  name: 'proxy',
  value: 'host:port',
  doc: 'If no broker is available, query these proxies (comma-separated) and the rest of their clusters (default: $UNDERMOON_STATUS_PROXIES and those of the last status)',
};

/** A broker counts as unavailable after this long, provided that there is something else to show. */
const BROKER_WAIT_MS = 2000;
const SLOWDOWN_MAX = 5;
/** The proxies are queried after this long, while the brokers may still respond. */
const HEAD_START_MS = 300;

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
  const seeds = await readSeeds(invocation);
  const login = { token: target.token, tls, timeoutMs: Math.round(BROKER_WAIT_MS * getSlowdown()) };
  const brokers = target.addresses.map((url) => createBrokerClient({ ...login, brokers: [url] }));
  try {
    const probe = failure ? Promise.resolve(false) : isAnyAvailable(brokers);
    if (await Promise.race([probe, sleep(HEAD_START_MS, false, { ref: false })])) return false;
    // A broker without its storage still polls the proxies, and has the password for them.
    const replies = brokers.map(async (broker) => (await broker.call('problems', {})).problems);
    const fetching = Promise.all([
      Promise.any(replies).catch(() => null),
      seeds.length === 0 ? [] : surveyProxies({ seeds, credentials, tls }),
    ]);
    const verdict = isOutageConfirmed(replies).then((isConfirmed) => !isConfirmed && probe);
    if (await Promise.race([probe, verdict])) return false;
    const [problems, proxies] = await fetching;
    // A broker that reports no trouble with its storage may only have been slow.
    const isInDoubt = !failure && problems !== null && !lacksStorage(problems);
    if (isInDoubt && (await isAnyAvailable(brokers))) return false;
    if (problems !== null || proxies.some(({ epoch }) => epoch !== null)) {
      printReports(invocation, target.url, problems, proxies);
      return true;
    }
    if (failure === undefined) return false;
    const lines = [
      explainBrokerError(target, failure),
      ...(proxies.length === 0
        ? []
        : [`Cannot query the proxies either: ${proxies.map(describeSeedFailure).join('; ')}`]),
      'The state of the clusters is unknown. To ask a proxy, run "undermoon status --proxy <host:port>"',
    ];
    throw new CommandError('FAILED', lines.join('\n'), { cause: failure });
  } finally {
    await Promise.all(brokers.map((broker) => broker.close()));
  }
}

/** Returns a factor above 1 if this process has had less than half a core, for which the broker must not be blamed. */
function getSlowdown(): number {
  const { user, system } = process.cpuUsage();
  const coreShare = (user + system) / 1000 / performance.now();
  return Math.min(SLOWDOWN_MAX, Math.max(1, 0.5 / coreShare));
}

function isAnyAvailable(brokers: readonly BrokerClient[]): Promise<boolean> {
  const probes = brokers.map((broker) =>
    broker.epoch().catch((error: unknown) => {
      // The regular request explains any other error.
      if (
        error instanceof BrokerClientError &&
        isBrokerUnavailable(error) &&
        error.code !== 'BROKER_TLS_FAILED'
      )
        throw error;
    }),
  );
  return Promise.any(probes).then(
    () => true,
    () => false,
  );
}

function lacksStorage(problems: readonly Problem[] | null): boolean {
  return problems?.some(({ code }) => code === 'BROKER_UNREACHABLE') ?? false;
}

/** Resolves to true if a broker says that it lacks its storage, and every other one says so too or is down. */
async function isOutageConfirmed(
  replies: readonly Promise<readonly Problem[] | null>[],
): Promise<boolean> {
  const results = await Promise.allSettled(replies);
  const lists = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
  return lists.length > 0 && lists.every(lacksStorage);
}

function printReports(
  invocation: Invocation,
  url: string,
  relayed: readonly Problem[] | null,
  proxies: readonly SurveyedProxy[],
): void {
  const problem = relayed === null ? 'is unavailable' : 'cannot access its storage';
  // The broker's own list may be a moment older than the outage.
  const own = [...findDownSlots(proxies), describeUnreachableBroker(`it ${problem}`)].filter(
    ({ code }) => !relayed?.some((other) => other.code === code),
  );
  const problems = [...own, ...(relayed ?? [])];
  if (invocation.has('json')) {
    const broker = { url, isAvailable: false, problem: `the broker ${problem}` };
    return printJson({ broker, problems, proxyReports: proxies });
  }
  const style = getTextStyle(hasColor(invocation.env));
  printText([...formatProblems(problems, style), '', `broker   ${url} ${problem}`].join('\n'));
  if (proxies.length === 0) return;
  const head = ['PROXY', 'CLUSTER', 'EPOCH', 'HEALTH', 'REDIS', 'ROLE', 'STATE', 'SLOTS'];
  printText('\nAs reported by these proxies; there may be other clusters:');
  printText(formatTable(head, proxies.flatMap(formatRows)));
}

function describeSeedFailure({ address, health }: SurveyedProxy): string {
  return health === 'auth required'
    ? `${address} requires a password. Set UNDERMOON_CONTROL_PASSWORD`
    : `${address} is ${health}`;
}

function formatRows({ address, cluster, epoch, health, nodes }: SurveyedProxy): string[][] {
  const head = [address, cluster ?? '-', String(epoch ?? '-'), health];
  if (cluster === null) return [[...head, '', '', '', '']];
  return nodes.map((node, index) => [
    ...(index === 0 ? head : head.map(() => '')),
    node.address,
    node.role === 'replica' && node.peer !== null ? `replica of ${node.peer}` : node.role,
    node.state,
    node.slots,
  ]);
}
