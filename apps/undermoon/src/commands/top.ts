import { toClusterName } from '@undermoon/admin/internal';
import { readInteger, type Command } from '../command-line.ts';
import { runTop } from '../top/run-top.ts';
import { runWithBroker } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { readUpstreamProxy, UPSTREAM_PROXY_FLAG } from './cluster-login.ts';

/** `undermoon top`. */
export const TOP_COMMAND: Command = {
  name: 'top',
  args: [],
  summary: 'Show live traffic, latency and memory per shard.',
  details:
    'Also shows problems, migrations with their time left, and the hot keys if one cluster is shown.\n' +
    'Press q or Ctrl-C to quit. If stdout is not a terminal, or with --count or --json, it prints one ' +
    'update after the other. It keeps running while the broker is unreachable.',
  flags: [
    { name: 'cluster', value: 'name', doc: 'Show only this cluster' },
    { name: 'interval', value: 'seconds', doc: 'Time between updates (default: 1)' },
    { name: 'count', short: 'n', value: 'number', doc: 'Exit after this many updates' },
    UPSTREAM_PROXY_FLAG,
    ...BROKER_FLAGS,
  ],
  examples: ['undermoon top', 'undermoon top --cluster demo --count 1 --json'],
  run: (invocation) => {
    const cluster = invocation.text('cluster');
    const options = {
      cluster: cluster === null ? null : toClusterName(cluster, '--cluster'),
      intervalMs: 1000 * readInteger(invocation, 'interval', { min: 1, max: 3600, otherwise: 1 }),
      count: readInteger(invocation, 'count', { min: 1, max: 1e6, otherwise: Infinity }),
    };
    const upstream = readUpstreamProxy(invocation);
    if (upstream !== null) return runTop({ upstream, invocation }, options);
    return runWithBroker(invocation, (call) => runTop(call, options));
  },
};
