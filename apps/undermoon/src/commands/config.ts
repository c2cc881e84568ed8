import { changeRedisSettings } from '@undermoon/admin';
import {
  DEFAULT_CLUSTER_CONFIG,
  findRedisSettingName,
  type ClusterName,
} from '@undermoon/cluster-meta';

import { usage, type Command } from '../command-line.ts';
import { formatWarning, printJson, printText } from '../output/print.ts';
import { formatTable } from '../output/status-table.ts';
import { readClusterName, runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { fetchCluster } from './cluster.ts';

/** The one parameter that is a setting of the cluster, and not of Redis. */
const MAX_LOSS = 'failover_max_loss';

/** `undermoon cluster config get|set|unset`. */
export const CONFIG_COMMAND: Command = {
  name: 'cluster config',
  args: ['get|set|unset', 'name'],
  rest: 'settings',
  summary: 'Show or change Redis settings, and failover_max_loss.',
  details:
    'The broker stores the settings, and proxies apply them to every Redis server that joins or restarts.\n' +
    '"set" takes pairs of parameter and value, and exits with code 1 if a server rejects one.\n' +
    'After "unset", servers keep their current value until they restart.\n' +
    'failover_max_loss is how many seconds a replica may fall behind and still be promoted (default: 30).',
  flags: BROKER_FLAGS,
  examples: [
    'undermoon cluster config set demo maxmemory 2gb maxmemory-policy allkeys-lru',
    'undermoon cluster config set demo failover_max_loss 10',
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
  const isDefault = config.failoverMaxLoss === DEFAULT_CLUSTER_CONFIG.failoverMaxLoss;
  if (names.includes(MAX_LOSS) || (names.length === 0 && !isDefault))
    rows.push([MAX_LOSS, `${config.failoverMaxLoss}`]);
  if (invocation.has('json')) printJson({ cluster, settings: Object.fromEntries(rows) });
  else if (rows.length > 0) printText(formatTable(['PARAMETER', 'VALUE'], rows));
  else printText('not set: the Redis servers use their own configuration');
  return 0;
}

async function changeSettings(
  { admin, broker, invocation }: Call,
  cluster: ClusterName,
  settings: Readonly<Record<string, string | null>>,
): Promise<number> {
  const { [MAX_LOSS]: maxLoss, ...redis } = settings;
  if (typeof maxLoss === 'string' && !/^\d{1,9}$/.test(maxLoss))
    throw usage(`${MAX_LOSS}: expected a whole number of seconds, got ${JSON.stringify(maxLoss)}`);
  const hasRedis = Object.keys(redis).length > 0;
  const { pending, warnings } = hasRedis
    ? await changeRedisSettings({ ...admin, cluster, settings: redis })
    : { pending: [], warnings: [] };
  if (maxLoss !== undefined) {
    const value = maxLoss ?? `${DEFAULT_CLUSTER_CONFIG.failoverMaxLoss}`;
    await broker.changeClusterConfig(cluster, [[MAX_LOSS, value]]);
  }
  if (invocation.has('json')) printJson({ cluster, settings, pending, warnings });
  else {
    printText(`${hasRedis ? 'Redis settings' : MAX_LOSS} of cluster ${cluster} updated`);
    for (const warning of warnings) printText(formatWarning(warning));
    for (const proxy of pending) {
      const message = `proxy ${proxy} has not confirmed the change. It applies it once a coordinator reaches it`;
      printText(formatWarning({ message }));
    }
  }
  return warnings.some(({ code }) => code === 'REDIS_SETTING_REJECTED') ? 1 : 0;
}
