import {
  getKeyStats,
  getSlowLog,
  type ClusterOptions,
  type ProxyFailure,
  type UpstreamProxyOptions,
} from '@undermoon/admin';
import { KEY_SCAN_MS_MAX } from '@undermoon/cluster-meta';
import { EXIT_CODES } from '@undermoon/settings/cli';

import { readInteger, type Command, type Flag, type Invocation } from '../command-line.ts';
import { formatBigKeys, formatHotKeys, formatSlowLog } from '../output/key-tables.ts';
import { printJson, printText } from '../output/print.ts';
import { readClusterName, runWithBroker } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { readUpstreamProxy, UPSTREAM_PROXY_FLAG } from './cluster-login.ts';

type Target = (ClusterOptions | UpstreamProxyOptions) & { readonly count: number };

const COUNT_FLAG: Flag = {
  name: 'count',
  value: 'number',
  doc: 'Maximum number of rows in each table, up to 100 (default: 10)',
};

const ACCESS =
  'Names are escaped as by redis-cli. A secured cluster needs a token with the role operate.\n' +
  'Exits with code 1 if a proxy is missing from the result.';

/** `undermoon hotkeys`, `bigkeys` and `slowlog`. */
export const KEY_COMMANDS: readonly Command[] = [
  {
    name: 'hotkeys',
    args: ['[cluster]'],
    summary: 'Show the busiest keys, key prefixes and users.',
    details: `The proxies sample their traffic all the time, so this shows the last 10 seconds at once.\n${ACCESS}`,
    flags: [COUNT_FLAG, UPSTREAM_PROXY_FLAG, ...BROKER_FLAGS],
    examples: [
      'undermoon hotkeys demo',
      'undermoon hotkeys demo --count 50 --json',
      'undermoon hotkeys --proxy 127.0.0.1:6380',
    ],
    run: (invocation) => runWithTarget(invocation, showHotKeys),
  },
  {
    name: 'bigkeys',
    args: ['[cluster]'],
    summary: 'Show the biggest keys, and memory by key prefix and user.',
    details:
      'Scans the masters, using at most a quarter of their time. If the scan does not finish, sizes are ' +
      `extrapolated, and the next scan continues where it stopped.\n${ACCESS}`,
    flags: [
      COUNT_FLAG,
      {
        name: 'sample',
        value: 'seconds',
        doc: 'Maximum duration of the scan, up to 60 (default: 10)',
      },
      UPSTREAM_PROXY_FLAG,
      ...BROKER_FLAGS,
    ],
    examples: ['undermoon bigkeys demo', 'undermoon bigkeys demo --sample 60'],
    run: (invocation) => runWithTarget(invocation, showBigKeys),
  },
  {
    name: 'slowlog',
    args: ['[cluster]'],
    summary: 'Show the latest slow commands of all proxies and masters.',
    details: `Only the role admin sees values. Others see the names of commands and keys.\n${ACCESS}`,
    flags: [COUNT_FLAG, UPSTREAM_PROXY_FLAG, ...BROKER_FLAGS],
    examples: ['undermoon slowlog demo'],
    run: (invocation) => runWithTarget(invocation, showSlowLog),
  },
];

async function showHotKeys(invocation: Invocation, target: Target): Promise<number> {
  const { memory: _, ...stats } = await getKeyStats(target);
  if (invocation.has('json')) printJson(stats);
  else printText(formatHotKeys(stats));
  return reportFailures(stats.failures);
}

async function showBigKeys(invocation: Invocation, target: Target): Promise<number> {
  const bounds = { min: 1, max: KEY_SCAN_MS_MAX / 1000, otherwise: 10 };
  const scanMs = 1000 * readInteger(invocation, 'sample', bounds);
  const { memory, failures } = await getKeyStats({ ...target, scanMs });
  if (invocation.has('json')) printJson({ ...memory, failures });
  else if (memory !== null) printText(formatBigKeys(memory));
  return reportFailures(failures);
}

async function showSlowLog(invocation: Invocation, target: Target): Promise<number> {
  const log = await getSlowLog(target);
  if (invocation.has('json')) printJson(log);
  else printText(formatSlowLog(log.entries));
  return reportFailures(log.failures);
}

function runWithTarget(invocation: Invocation, show: typeof showHotKeys): Promise<number> {
  const count = readInteger(invocation, 'count', { min: 1, max: 100, otherwise: 10 });
  const upstream = readUpstreamProxy(invocation);
  if (upstream !== null) return show(invocation, { ...upstream, count });
  return runWithBroker(invocation, (call) =>
    show(invocation, { ...call.admin, cluster: readClusterName(call.invocation), count }),
  );
}

function reportFailures(failures: readonly ProxyFailure[]): number {
  for (const { proxy, reason } of failures) {
    process.stderr.write(`undermoon: proxy ${proxy} is missing from the result: ${reason}\n`);
  }
  return failures.length === 0 ? EXIT_CODES.ok : EXIT_CODES.failure;
}
