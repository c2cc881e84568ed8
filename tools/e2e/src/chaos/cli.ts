import { parseArgs } from 'node:util';
import { DURABILITIES } from '@undermoon/admin';
import {
  chooseSeed,
  numberArgument,
  parseToolArguments,
  exitWithUsage,
  SKIPPED_EXIT_CODE,
} from '@undermoon/testkit';
import { continueInLab, isInLab, findLabBlocker, initLab } from './enter-lab.ts';
import { runChaos, runScenario } from './run-chaos.ts';
import { SCENARIOS } from './scenarios.ts';

const USAGE = `\
usage: chaos [--faults N] [--durability ${DURABILITIES.join('|')}] [--seed N] [--max-loss-ms N] [--bail]
       chaos --scenario NAME
       chaos --list`;

const { values } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    options: {
      faults: { type: 'string', default: '300' },
      durability: { type: 'string', default: 'replicated' },
      seed: { type: 'string', default: String(chooseSeed(process.env['E2E_SEED'])) },
      'max-loss-ms': { type: 'string', default: '2500' },
      bail: { type: 'boolean', default: false },
      scenario: { type: 'string' },
      list: { type: 'boolean', default: false },
    },
  }),
);

const { durability, bail } = values;
const faults = numberArgument(USAGE, 'faults', values.faults, { isInteger: true, min: 1 });
const seed = numberArgument(USAGE, 'seed', values.seed, { isInteger: true, min: 0 });
const maxLossMs = numberArgument(USAGE, 'max-loss-ms', values['max-loss-ms'], {
  isInteger: true,
  min: 0,
});
if (!DURABILITIES.includes(durability))
  exitWithUsage(USAGE, `--durability: unknown mode ${durability}`);
const scenario = SCENARIOS.find(({ name }) => name === values.scenario);
if (values.scenario !== undefined && scenario === undefined) {
  exitWithUsage(USAGE, `--scenario: unknown scenario ${values.scenario}; see --list`);
}

if (values.list) {
  for (const { name, title } of SCENARIOS) console.info(`${name}\n  ${title}`);
} else if (isInLab()) {
  initLab();
  const hasPassed = await (scenario === undefined
    ? runChaos({ faults, durability, seed, maxLossMs, bail })
    : runScenario(scenario, maxLossMs));
  process.exit(hasPassed ? 0 : 1);
} else {
  const skipReason = findLabBlocker();
  if (skipReason === null) continueInLab();
  else {
    console.info(`skipped: ${skipReason}`);
    process.exitCode = SKIPPED_EXIT_CODE;
  }
}
