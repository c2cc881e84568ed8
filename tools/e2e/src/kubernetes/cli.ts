// `pnpm e2e kubernetes` runs the operator through planned changes and failures, and checks for data loss. It first
// uses an in-process Kubernetes stub, in which only brokers run. It then uses a real cluster: the one in
// KUBECONFIG_TEST, or a local one with --real. Positional arguments filter scenarios by name.
import { parseArgs } from 'node:util';
import { parseToolArguments, exitWithUsage } from '@undermoon/testkit';
import { findNodesBlocker, startRealKubernetes } from './real/real-kubernetes.ts';
import { BACKUP } from './scenarios/backup.ts';
import { INSTALLED } from './scenarios/charts.ts';
import { OBJECTS } from './scenarios/objects.ts';
import { PLANNED } from './scenarios/planned.ts';
import { SECURITY } from './scenarios/security.ts';
import { UNPLANNED } from './scenarios/unplanned.ts';
import { stubTarget } from './stub/stub-world.ts';
import { runScenarios } from './suite.ts';
import { namedSwitch, realTarget, type Target } from './target.ts';

const USAGE = "usage: pnpm e2e kubernetes [--real] [part of a scenario's name …]";

const { values, positionals: filters } = parseToolArguments(USAGE, (args) =>
  parseArgs({ args, allowPositionals: true, options: { real: { type: 'boolean' } } }),
);
const all = [...OBJECTS, ...SECURITY, ...BACKUP, ...INSTALLED, ...PLANNED, ...UNPLANNED];
const unknown = filters.find((filter) => !all.some(({ name }) => name.includes(filter)));
if (unknown !== undefined) exitWithUsage(USAGE, `no scenario has "${unknown}" in its name`);
const scenarios = all.filter(
  ({ name }) => filters.length === 0 || filters.some((filter) => name.includes(filter)),
);

/** Returns the number of failed scenarios. */
async function run(target: Target): Promise<number> {
  try {
    return await runScenarios(target, scenarios);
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

const failed = (await run(await stubTarget())) + (await runForReal());
process.exitCode = failed === 0 ? 0 : 1;
