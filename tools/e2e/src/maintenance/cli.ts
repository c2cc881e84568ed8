import assert from 'node:assert';
import { parseArgs } from 'node:util';
import {
  balanceMasters,
  drainProxy,
  previewScaling,
  undrainProxy,
  upgradeCluster,
} from '@undermoon/admin';
import { exitWithUsage, parseToolArguments, SKIPPED_EXIT_CODE } from '@undermoon/testkit';
import { LoadProcess, type LoadProgram } from './load-process.ts';
import { LOAD_PROGRAMS } from './load-programs.ts';
import { MaintenanceTestbed, WAIT } from './maintenance-testbed.ts';

const USAGE =
  'usage: pnpm e2e maintenance [go-redis redis-py node-redis] [--load-balancer] [--threads N]';

const { values, positionals } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    allowPositionals: true,
    options: {
      'load-balancer': { type: 'boolean', default: false },
      threads: { type: 'string', default: '1' },
    },
  }),
);
const libraries = positionals.length > 0 ? positionals : Object.keys(LOAD_PROGRAMS);
const programs = libraries.flatMap(install);
const failureCount = await run();
console.info(
  failureCount === 0 ? 'no unknown errors and no wrong values' : `${failureCount} failures`,
);
const isComplete = programs.length === libraries.length;
process.exit(failureCount > 0 ? 1 : isComplete ? 0 : SKIPPED_EXIT_CODE);

function install(library: string): LoadProgram[] {
  const getArgv = LOAD_PROGRAMS[library] ?? exitWithUsage(USAGE, `unknown library ${library}`);
  try {
    return [{ library, argv: getArgv() }];
  } catch (error) {
    console.info(`${library}: skipped, ${(error as Error).message}`);
    return [];
  }
}

async function run(): Promise<number> {
  await using testbed = await MaintenanceTestbed.start({
    threads: values.threads,
    isBalanced: values['load-balancer'],
  });
  const { cluster } = testbed;
  const loads = programs.map((program) => new LoadProcess(program));
  const addClient = (name: string, address: string): Promise<unknown> =>
    Promise.all(loads.map((load) => load.addClient(name, address)));
  let count = 0;
  const step = async (
    title: string,
    action: () => Promise<unknown>,
    closeCount = 0,
  ): Promise<void> => {
    await action();
    const failures = (await Promise.all(loads.map((load) => load.takeFailures(closeCount)))).flat();
    console.info(`${title}: ${failures.length === 0 ? 'passed' : 'FAILED'}`);
    for (const failure of failures) console.info(`  ${failure}`);
    count += failures.length;
  };
  try {
    const founders = await cluster.getMembers();
    const added = cluster.proxies.filter((proxy) => !founders.includes(proxy));
    const first = { ...cluster.adminOptions, address: founders[0]?.address ?? '' };
    const all = { ...cluster.adminOptions, cluster: cluster.name };
    await step('connect', async () => {
      await addClient('cluster', first.address);
      await addClient('standalone', testbed.routeTo(founders));
    });
    await step('scale out', async () => {
      await cluster.scale({ shards: 4 }, WAIT);
      // Without a load balancer, a client depends on the proxy whose address it is configured with.
      if (values['load-balancer']) await addClient('standalone-added', testbed.routeTo(added));
      testbed.routeTo(cluster.proxies);
    });
    await step('drain', () => drainProxy({ ...first, waitMs: WAIT.timeoutMs }));
    await step('undrain and balance', async () => {
      await cluster.waitUntilHealthy(WAIT);
      await undrainProxy(first);
      await balanceMasters(all);
    });
    await step(
      'upgrade',
      () => upgradeCluster({ ...all, restart: (at) => testbed.restart(at) }),
      cluster.proxies.length,
    );
    const { removedProxies } = await previewScaling({ ...all, shards: 2 });
    // Any proxy can become a spare. The one that clients are configured with keeps running.
    const removed = cluster.proxies.filter(
      (proxy) =>
        proxy !== founders[0] && removedProxies.some((address) => address === proxy.address),
    );
    assert(removed.length > 0, 'scaling in removes no proxy');
    testbed.routeTo(cluster.proxies.filter((proxy) => !removed.includes(proxy)));
    await step('scale in', () => cluster.scale({ shards: 2 }, WAIT));
    await step(
      'stop the removed proxies',
      () => Promise.all(removed.map((one) => one.kill('SIGTERM'))),
      removed.length,
    );
  } finally {
    for (const load of loads) load.stop();
  }
  return count;
}
