import { changeSettings, listSettings, planSettings } from '@undermoon/admin';
import { findConfigField, findRedisSettingName } from '@undermoon/cluster-meta';

import { usage, type Command } from '../command-line.ts';
import { formatWarning, printJson, printText } from '../output/print.ts';
import { formatTable } from '../output/status-table.ts';
import { readClusterName, runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { fetchCluster } from './cluster.ts';
import { requireConfirmation, YES_FLAG } from './confirm.ts';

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
      'Nothing is changed if a pair is invalid. A cluster setting that endangers data must be confirmed.\n' +
      'Redis settings need no confirmation, although a lower maxmemory can evict keys.\n' +
      'Proxies apply Redis settings to every server that joins or restarts. A value that a server rejects stays stored, and the exit code is 1.\n' +
      'On Kubernetes, set durability and failover_max_loss in the Undermoon resource.',
    flags: [YES_FLAG, ...BROKER_FLAGS],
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
    flags: [YES_FLAG, ...BROKER_FLAGS],
    examples: ['undermoon cluster config unset demo split_commands maxmemory-policy'],
    run: (invocation) => runWithBroker(invocation, unset),
  },
];

function startsWithSetting([name = '']: readonly string[]): boolean {
  return Boolean(findConfigField(name) ?? findRedisSettingName(name));
}

function set(call: Call): Promise<number> {
  const rest = call.invocation.args.slice(1);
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
    setting.description.replaceAll(/(.{1,44})(?: |$)/g, '$1\n').trimEnd(),
  ]);
  printText(formatTable(['SETTING', 'VALUE', 'DEFAULT', 'DESCRIPTION'], rows));
}

async function change(call: Call, settings: Record<string, string | null>): Promise<number> {
  const { admin, broker, invocation } = call;
  const cluster = readClusterName(invocation);
  const plan = planSettings((await fetchCluster(broker, cluster)).config, settings);
  for (const message of [...plan.notes, ...plan.risks])
    process.stderr.write(`${formatWarning({ message })}\n`);
  if (plan.risks.length > 0) await requireConfirmation(invocation, `Change cluster ${cluster}?`);
  const { pending, warnings, unchecked } = await changeSettings({ ...admin, cluster, settings });
  if (invocation.has('json'))
    printJson({ cluster, settings, ...plan, pending, warnings, unchecked });
  else {
    if (plan.changes.length === 0) printText(`cluster ${cluster} already has these settings`);
    for (const { name, from, to } of plan.changes)
      printText(`${name}: ${from ?? 'not set'} -> ${to ?? 'not set'}`);
    for (const warning of warnings) printText(formatWarning(warning));
    for (const name of unchecked) {
      const message = `${name} is stored, but no server could check its value. Run "undermoon status" once the servers are up`;
      printText(formatWarning({ message }));
    }
    for (const proxy of pending) {
      const message = `proxy ${proxy} has not confirmed the change. It applies it once a coordinator reaches it`;
      printText(formatWarning({ message }));
    }
  }
  if (unchecked.length > 0) return 1;
  return warnings.some(({ code }) => code === 'REDIS_SETTING_REJECTED') ? 1 : 0;
}
