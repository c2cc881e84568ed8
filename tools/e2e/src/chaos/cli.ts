import { parseArgs } from 'node:util';
import { DURABILITIES } from '@undermoon/admin';
import {
  chooseSeed,
  findEtcd,
  numberArgument,
  parseToolArguments,
  exitWithUsage,
  SKIPPED_EXIT_CODE,
} from '@undermoon/testkit';
import { measureHostLoss } from '../compose/host-loss.ts';
import { continueInLab, isInLab, findLabBlocker, initLab } from './enter-lab.ts';
import { runChaos, runDegradedLoss, runScenario } from './run-chaos.ts';
import { SCENARIOS } from './scenarios.ts';

const USAGE = `\
usage: pnpm e2e chaos [--faults N | --degrade ROUNDS] [--durability ${DURABILITIES.join('|')}]
                      [--seed N] [--failover-max-loss SECONDS] [--bail]
       pnpm e2e chaos --compose ROUNDS [--dns-offline]
       pnpm e2e chaos --scenario NAME
       pnpm e2e chaos --list`;

const { values } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    options: {
      faults: { type: 'string', default: '300' },
      degrade: { type: 'string' },
      compose: { type: 'string' },
      'dns-offline': { type: 'boolean', default: false },
      durability: { type: 'string', default: 'replicated' },
      seed: { type: 'string', default: String(chooseSeed(process.env['E2E_SEED'])) },
      'failover-max-loss': { type: 'string' },
      bail: { type: 'boolean', default: false },
      scenario: { type: 'string' },
      list: { type: 'boolean', default: false },
    },
  }),
);

const { durability, bail } = values;
const faults = numberArgument(USAGE, 'faults', values.faults, { isInteger: true, min: 1 });
const [degradeRounds = null, composeRounds = null] = (['degrade', 'compose'] as const).map(
  (name) => {
    const text = values[name];
    return text === undefined
      ? null
      : numberArgument(USAGE, name, text, { isInteger: true, min: 1 });
  },
);
const seed = numberArgument(USAGE, 'seed', values.seed, { isInteger: true, min: 0 });
const maxLoss = values['failover-max-loss'];
const failoverMaxLoss =
  maxLoss === undefined
    ? undefined
    : numberArgument(USAGE, 'failover-max-loss', maxLoss, { isInteger: true, min: 0 });
if (!DURABILITIES.includes(durability))
  exitWithUsage(USAGE, `--durability: unknown mode ${durability}`);
const scenario = SCENARIOS.find(({ name }) => name === values.scenario);
if (values.scenario !== undefined && scenario === undefined) {
  exitWithUsage(USAGE, `--scenario: unknown scenario ${values.scenario}; see --list`);
}

function run(): Promise<boolean> {
  if (scenario !== undefined) return runScenario(scenario);
  if (composeRounds !== null) return measureHostLoss(composeRounds, values['dns-offline']);
  const options = { durability, seed, failoverMaxLoss, bail };
  return degradeRounds === null
    ? runChaos(faults, options)
    : runDegradedLoss(degradeRounds, options);
}

if (values.list) {
  for (const { name, title } of SCENARIOS) console.info(`${name}\n  ${title}`);
} else if (isInLab()) {
  initLab();
  process.exit((await run()) ? 0 : 1);
} else {
  const lacksEtcd = composeRounds !== null && findEtcd() === null;
  const skipReason = lacksEtcd ? 'etcd not found; set UNDERMOON_ETCD' : findLabBlocker();
  if (skipReason === null) continueInLab();
  else {
    console.info(`skipped: ${skipReason}`);
    process.exitCode = SKIPPED_EXIT_CODE;
  }
}
