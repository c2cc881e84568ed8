// `pnpm e2e kubernetes` runs the operator through planned changes and failures, and checks for data loss. It uses
// the cluster in KUBECONFIG_TEST, or else starts one with three nodes in a lab. With --stub, it uses an in-process
// Kubernetes stub, in which only brokers run. Positional arguments filter scenarios by name.
import { parseArgs } from 'node:util';
import { parseToolArguments, exitWithUsage, SKIPPED_EXIT_CODE } from '@undermoon/testkit';
import { findContainerBlocker, LAB_DIRECTORY, rerunInLab } from '../containers/lab.ts';
import { buildPreviousRelease } from '../previous-release/checkout.ts';
import { installExternalClients } from './external-clients.ts';
import { startRealKubernetes } from './real/real-kubernetes.ts';
import { LAYOUTS } from './scenario.ts';
import { BACKUP } from './scenarios/backup.ts';
import { INSTALLED } from './scenarios/charts.ts';
import { CONSOLE } from './scenarios/console.ts';
import { OBJECTS } from './scenarios/objects.ts';
import { PLANNED } from './scenarios/planned.ts';
import { PREVIOUS_RELEASE } from './scenarios/previous-release.ts';
import { REPLICAS } from './scenarios/replicas.ts';
import { SECURITY } from './scenarios/security.ts';
import { STANDBY } from './scenarios/standby.ts';
import { UNPLANNED } from './scenarios/unplanned.ts';
import { VOLUMES } from './scenarios/volumes.ts';
import { stubTarget } from './stub/stub-world.ts';
import { type Outcome, runScenarios } from './suite.ts';
import { namedSwitch, realTarget, type Target } from './target.ts';

const USAGE =
  "usage: pnpm e2e kubernetes [--stub] [--layout shards|chunks] [part of a scenario's name …]";

const { values, positionals: filters } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    allowPositionals: true,
    options: {
      stub: { type: 'boolean' },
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
  ...STANDBY,
  ...INSTALLED,
  PREVIOUS_RELEASE,
  ...VOLUMES,
  CONSOLE,
  ...PLANNED,
  ...UNPLANNED,
  ...REPLICAS,
];
const unknown = filters.find((filter) => !all.some(({ name }) => name.includes(filter)));
if (unknown !== undefined) exitWithUsage(USAGE, `no scenario has "${unknown}" in its name`);
const scenarios = all.filter(
  ({ name }) => filters.length === 0 || filters.some((filter) => name.includes(filter)),
);

/** Returns the exit code. */
async function run(target: Target): Promise<number> {
  try {
    const outcomes: Outcome[] = [];
    for (const layout of layouts) outcomes.push(...(await runScenarios(target, layout, scenarios)));
    if (outcomes.includes('failed')) return 1;
    return outcomes.includes('skipped') || outcomes.length === 0 ? SKIPPED_EXIT_CODE : 0;
  } finally {
    await target.close();
  }
}

async function main(): Promise<number> {
  if (values.stub === true) return run(await stubTarget());
  const named = process.env['KUBECONFIG_TEST'] ?? '';
  if (named !== '')
    return run(await realTarget(named, { nodeSwitch: namedSwitch(), otherImage: null }));
  if (LAB_DIRECTORY !== undefined) return run(await startRealKubernetes(LAB_DIRECTORY));
  const blocker = findContainerBlocker();
  if (blocker === null) {
    installExternalClients();
    return rerunInLab(scenarios.includes(PREVIOUS_RELEASE) ? buildPreviousRelease() : undefined);
  }
  console.info(`skipped: KUBECONFIG_TEST is not set, and no cluster can be started: ${blocker}`);
  return SKIPPED_EXIT_CODE;
}

process.exit(await main());
