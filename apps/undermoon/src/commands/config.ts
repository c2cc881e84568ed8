import { changeRedisSettings } from '@undermoon/admin';
import { findRedisSettingName, type ClusterName } from '@undermoon/cluster-meta';

import { usage, type Command } from '../command-line.ts';
import { formatWarning, printJson, printText } from '../output/print.ts';
import { formatTable } from '../output/status-table.ts';
import { readClusterName, runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { fetchCluster } from './cluster.ts';

/** `undermoon cluster config get|set|unset`. */
export const CONFIG_COMMAND: Command = {
  name: 'cluster config',
  args: ['get|set|unset', 'name'],
  rest: 'settings',
  summary: 'Show or change Redis settings, such as maxmemory.',
  details:
    'The broker stores the settings, and proxies apply them to every Redis server that joins or restarts.\n' +
    '"set" takes pairs of parameter and value, and exits with code 1 if a server rejects one.\n' +
    'After "unset", servers keep their current value until they restart.',
  flags: BROKER_FLAGS,
  examples: [
    'undermoon cluster config set demo maxmemory 2gb maxmemory-policy allkeys-lru',
    'undermoon cluster config get demo',
    'undermoon cluster config unset demo maxmemory-policy',
  ],
  run: (invocation) => runWithBroker(invocation, runConfig),
};

async function runConfig(call: Call): Promise<number> {
  const [action, ...args] = call.invocation.args;
  const cluster = readClusterName({ ...call.invocation, args });
  const rest = args.slice(1);
  if (action === 'get') return showSettings(call, cluster, rest);
  if (action === 'unset') {
    if (rest.length === 0) throw usage('cluster config unset requires at least one parameter');
    return changeSettings(call, cluster, Object.fromEntries(rest.map((name) => [name, null])));
  }
  if (action !== 'set') throw usage('cluster config requires a subcommand: get, set, unset');
  if (rest.length === 0 || rest.length % 2 !== 0) {
    throw usage('cluster config set requires pairs of parameter and value');
  }
  const pairs = rest.flatMap((name, i) =>
    i % 2 === 0 ? [[name, rest[i + 1] ?? ''] as const] : [],
  );
  return changeSettings(call, cluster, Object.fromEntries(pairs));
}

async function showSettings(
  { broker, invocation }: Call,
  cluster: ClusterName,
  names: readonly string[],
): Promise<number> {
  const { config } = await fetchCluster(broker, cluster);
  const requested = new Set(names.map(findRedisSettingName));
  const rows = Object.entries(config.redis ?? {}).filter(
    ([name]) => names.length === 0 || requested.has(name),
  );
  if (invocation.has('json')) printJson({ cluster, settings: Object.fromEntries(rows) });
  else if (rows.length > 0) printText(formatTable(['PARAMETER', 'VALUE'], rows));
  else printText('not set: the Redis servers use their own configuration');
  return 0;
}

async function changeSettings(
  { admin, invocation }: Call,
  cluster: ClusterName,
  settings: Readonly<Record<string, string | null>>,
): Promise<number> {
  const { pending, warnings } = await changeRedisSettings({ ...admin, cluster, settings });
  if (invocation.has('json')) printJson({ cluster, settings, pending, warnings });
  else {
    printText(`Redis settings of cluster ${cluster} updated`);
    for (const warning of warnings) printText(formatWarning(warning));
    for (const proxy of pending) {
      const message = `proxy ${proxy} has not confirmed the change. It applies it once a coordinator reaches it`;
      printText(formatWarning({ message }));
    }
  }
  return warnings.some(({ code }) => code === 'REDIS_SETTING_REJECTED') ? 1 : 0;
}
