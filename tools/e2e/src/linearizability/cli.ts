import { parseArgs } from 'node:util';
import {
  chooseSeed,
  exitWithUsage,
  numberArgument,
  parseToolArguments,
  SKIPPED_EXIT_CODE,
} from '@undermoon/testkit';
import { continueInLab, findLabBlocker, initLab, isInLab } from '../chaos/enter-lab.ts';
import { findDistanceBlocker } from '../chaos/network.ts';
import { CONTROLS, planRun } from './plan.ts';
import { buildChecker } from './porcupine.ts';
import { runPlan } from './run-plan.ts';

const USAGE = `usage: pnpm e2e linearizability [--seed N] [--control ${CONTROLS.join('|')}]`;

const { values } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    options: {
      seed: { type: 'string', default: String(chooseSeed(process.env['E2E_SEED'])) },
      control: { type: 'string' },
    },
  }),
);
const seed = numberArgument(USAGE, 'seed', values.seed, { isInteger: true, min: 0 });
const control = CONTROLS.find((name) => name === values.control);
if (control !== values.control)
  exitWithUsage(USAGE, `--control: unknown control ${values.control}`);

if (isInLab()) {
  initLab();
  process.exit((await runPlan(planRun(seed, control))) ? 0 : 1);
} else {
  const skipReason = findLabBlocker() ?? findDistanceBlocker() ?? buildChecker();
  if (skipReason === null) continueInLab();
  else {
    console.info(`skipped: ${skipReason}`);
    process.exitCode = SKIPPED_EXIT_CODE;
  }
}
