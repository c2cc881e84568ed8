import { listSettings } from '@undermoon/admin';
import { fetchCluster } from '@undermoon/admin/internal';
import { findConfigField, findRedisSettingName } from '@undermoon/cluster-meta';
import { parseDuration, parseSize } from '@undermoon/runtime';

import { usage, type Command } from '../command-line.ts';
import { printJson, printText } from '../output/print.ts';
import { formatTable } from '../output/status-table.ts';
import { readClusterName, runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { YES_FLAG } from './confirm.ts';
import { DRY_RUN, runAction } from './run-action.ts';

/** `undermoon cluster config …`. */
export const CONFIG_COMMANDS: readonly Command[] = [
  {
    name: 'cluster config get',
    args: ['[cluster]'],
    rest: 'settings',
    omitsCluster: startsWithSetting,
    summary: 'Show settings with their defaults and descriptions.',
    flags: BROKER_FLAGS,
    examples: ['undermoon cluster config get demo', 'undermoon cluster config get demo durability'],
    run: (invocation) => runWithBroker(invocation, show),
  },
  {
    name: 'cluster config set',
    args: ['[cluster]', 'setting', 'value'],
    rest: 'pairs',
    omitsCluster: (args) =>
      args.length === 2 ? !startsWithSetting(args.slice(1)) : startsWithSetting(args),
    summary: 'Change cluster settings and Redis settings.',
    details:
      'Nothing is changed if a pair is invalid. A change that endangers data must be confirmed, such as a maxmemory below the memory in use.\n' +
      'Proxies apply Redis settings to every server that joins or restarts. If the change is stored but not in effect everywhere, the exit code is 4.\n' +
      'On Kubernetes, set durability and failover_max_loss in the Undermoon resource.',
    flags: [YES_FLAG, DRY_RUN, ...BROKER_FLAGS],
    examples: [
      'undermoon cluster config set demo durability replicated',
      'undermoon cluster config set demo maxmemory 2gb maxmemory-policy allkeys-lru',
    ],
    run: (invocation) => runWithBroker(invocation, set),
  },
  {
    name: 'cluster config unset',
    args: ['[cluster]', 'setting'],
    rest: 'settings',
    omitsCluster: startsWithSetting,
    summary: 'Reset settings to their defaults.',
    flags: [YES_FLAG, DRY_RUN, ...BROKER_FLAGS],
    examples: ['undermoon cluster config unset demo split_commands maxmemory-policy'],
    run: (invocation) => runWithBroker(invocation, unset),
  },
];

function startsWithSetting([name = '']: readonly string[]): boolean {
  return Boolean(findConfigField(name) ?? findRedisSettingName(name));
}

function set(call: Call): Promise<number> {
  const rest: string[] = [];
  for (const arg of call.invocation.args.slice(1)) {
    // The shell splits a value such as "64 MiB".
    const joined = `${rest.at(-1)} ${arg}`;
    const isUnit = rest.length % 2 === 0 && (parseSize(joined) ?? parseDuration(joined)) !== null;
    if (isUnit) rest[rest.length - 1] = joined;
    else rest.push(arg);
  }
  if (rest.length % 2 !== 0) throw usage(`setting ${rest.at(-1)} requires a value`);
  const pairs = rest.flatMap((name, i) =>
    i % 2 === 0 ? [[name, rest[i + 1] ?? ''] as const] : [],
  );
  return change(call, Object.fromEntries(pairs));
}

function unset(call: Call): Promise<number> {
  const names = call.invocation.args.slice(1);
  return change(call, Object.fromEntries(names.map((name) => [name, null])));
}

async function show({ broker, invocation }: Call): Promise<void> {
  const cluster = readClusterName(invocation);
  const { config } = await fetchCluster(broker, cluster);
  const details = listSettings(config, invocation.args.slice(1));
  const settings = Object.fromEntries(details.map(({ name, value }) => [name, value]));
  if (invocation.has('json')) return printJson({ cluster, settings, details });
  const rows = details.map((setting) => [
    setting.name,
    setting.value ?? 'not set',
    setting.default ?? '-',
    // Wrapped, so that the table fits in about 100 columns.
    setting.description
      .replaceAll(/(.{1,44})(?: |$)/g, '$1\n')
      .trimEnd()
      .split('\n'),
  ]);
  printText(formatTable(['SETTING', 'VALUE', 'DEFAULT', 'DESCRIPTION'], rows));
}

function change(call: Call, settings: Record<string, string | null>): Promise<number> {
  const cluster = readClusterName(call.invocation);
  return runAction(call, { kind: 'configure', cluster, settings });
}
