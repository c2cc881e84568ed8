// `pnpm e2e kubernetes` runs the operator through planned changes and failures, and checks for data loss. It first
// uses an in-process Kubernetes stub, in which only brokers run. It then uses a real cluster: the one in
// KUBECONFIG_TEST, or a local one with --real. --processes instead uses only a real control plane whose pods are
// processes. Positional arguments filter scenarios by name.
import { parseArgs } from 'node:util';
import { parseToolArguments, exitWithUsage } from '@undermoon/testkit';
import { continueInLab, findLabBlocker, initLab, isInLab, saveLogs } from '../chaos/enter-lab.ts';
import { startProcessTarget } from './processes/process-nodes.ts';
import { findNodesBlocker, findPrograms, startRealKubernetes } from './real/real-kubernetes.ts';
import { LAYOUTS } from './scenario.ts';
import { BACKUP } from './scenarios/backup.ts';
import { INSTALLED } from './scenarios/charts.ts';
import { OBJECTS } from './scenarios/objects.ts';
import { PLANNED } from './scenarios/planned.ts';
import { REPLICAS } from './scenarios/replicas.ts';
import { SECURITY } from './scenarios/security.ts';
import { UNPLANNED } from './scenarios/unplanned.ts';
import { VOLUMES } from './scenarios/volumes.ts';
import { stubTarget } from './stub/stub-world.ts';
import { runScenarios } from './suite.ts';
import { namedSwitch, realTarget, type Target } from './target.ts';

const USAGE =
  "usage: pnpm e2e kubernetes [--real | --processes] [--layout shards|chunks] [part of a scenario's name …]";

const { values, positionals: filters } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    allowPositionals: true,
    options: {
      real: { type: 'boolean' },
      processes: { type: 'boolean' },
      layout: { type: 'string' },
    },
  }),
);
const layouts = LAYOUTS.filter((layout) => layout === (values.layout ?? layout));
if (layouts.length === 0) exitWithUsage(USAGE, `--layout: unknown layout ${values.layout}`);
const all = [
  ...OBJECTS,
  ...SECURITY,
  ...BACKUP,
  ...INSTALLED,
  ...VOLUMES,
  ...PLANNED,
  ...UNPLANNED,
  ...REPLICAS,
];
const unknown = filters.find((filter) => !all.some(({ name }) => name.includes(filter)));
if (unknown !== undefined) exitWithUsage(USAGE, `no scenario has "${unknown}" in its name`);
const scenarios = all.filter(
  ({ name }) => filters.length === 0 || filters.some((filter) => name.includes(filter)),
);

/** Returns the number of failed scenarios. */
async function run(target: Target): Promise<number> {
  try {
    let failed = 0;
    for (const layout of layouts) failed += await runScenarios(target, layout, scenarios);
    return failed;
  } finally {
    await target.close();
  }
}

async function runForReal(): Promise<number> {
  const named = process.env['KUBECONFIG_TEST'] ?? '';
  if (named !== '')
    return run(await realTarget(named, { nodeSwitch: namedSwitch(), otherImage: null }));
  if (values.real !== true) {
    console.info('scenarios with real pods: skipped, pass --real or set KUBECONFIG_TEST');
    return 0;
  }
  const blocker = findNodesBlocker();
  if (blocker !== null) throw new Error(`--real: ${blocker}`);
  const kubernetes = await startRealKubernetes();
  try {
    return await run(await realTarget(kubernetes.kubeconfig, kubernetes));
  } finally {
    await kubernetes.close();
  }
}

if (isInLab()) {
  initLab();
  const failed = await run(await startProcessTarget());
  if (failed > 0) console.info(`logs: ${saveLogs('kubernetes')}`);
  process.exit(failed === 0 ? 0 : 1);
} else if (values.processes === true) {
  const blocker = findLabBlocker();
  if (blocker !== null) throw new Error(`--processes: ${blocker}`);
  findPrograms();
  continueInLab();
} else {
  const failed = (await run(await stubTarget())) + (await runForReal());
  process.exitCode = failed === 0 ? 0 : 1;
}
