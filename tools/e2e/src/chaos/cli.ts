import { parseArgs } from 'node:util';
import {
  chooseSeed,
  numberArgument,
  parseToolArguments,
  refuseArguments,
  SKIPPED_EXIT_CODE,
} from '@undermoon/testkit';
import { SCENARIOS } from './all-scenarios.ts';
import { continueInLab, isInLab, labObstacle, settleInLab } from './enter-lab.ts';
import { pairOf } from './pairs.ts';
import { play } from './play.ts';
import { publish, summaryTable } from './report.ts';
import type { Scenario } from './scenario.ts';

const USAGE =
  'usage: chaos [--list] [--only NAME,NAME+NAME,…] [--rounds N] [--minutes N] [--replicated] [--seed N] [--json] [--write]';

const { values } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    options: {
      list: { type: 'boolean', default: false },
      only: { type: 'string', default: '' },
      rounds: { type: 'string', default: '1' },
      minutes: { type: 'string', default: '' },
      replicated: { type: 'boolean', default: false },
      seed: { type: 'string', default: String(chooseSeed(process.env['E2E_SEED'])) },
      json: { type: 'boolean', default: false },
      write: { type: 'boolean', default: false },
    },
  }),
);

const rounds = numberArgument(USAGE, 'rounds', values.rounds, { isWhole: true, min: 1 });
const seed = numberArgument(USAGE, 'seed', values.seed, { isWhole: true, min: 0 });
const minutes =
  values.minutes === ''
    ? 0
    : numberArgument(USAGE, 'minutes', values.minutes, { isWhole: false, min: 0 });
const scenarios = values.only === '' ? SCENARIOS : values.only.split(',').map(scenarioOf);

if (values.list) {
  for (const { name, title, allowance } of SCENARIOS) {
    console.info(`${name}\n  ${title}\n  may be lost: ${allowance.why}`);
  }
} else if (isInLab()) {
  await playInLab();
} else {
  const obstacle = labObstacle();
  if (obstacle === null) continueInLab();
  else {
    console.info(values.json ? JSON.stringify({ skipped: obstacle }) : `skipped: ${obstacle}`);
    process.exitCode = SKIPPED_EXIT_CODE;
  }
}

async function playInLab(): Promise<never> {
  settleInLab();
  const note = (line: string): void => {
    if (!values.json) console.info(line);
  };
  const results = await play({
    scenarios,
    rounds,
    minutes,
    isReplicated: values.replicated,
    seed,
    note,
  });
  note(`\n${summaryTable(results)}`);
  if (values.write) publish(results, values.replicated ? 'replicated' : 'async');
  if (values.json) console.info(JSON.stringify({ seed, rounds: results }));
  process.exit(results.every(({ broken }) => broken.length === 0) ? 0 : 1);
}

/** A scenario by its name, or two at once by theirs with a plus between them. */
function scenarioOf(name: string): Scenario {
  const [first, second, ...more] = name.split('+').map((part) => {
    const found = SCENARIOS.find((scenario) => scenario.name === part);
    return found ?? refuseArguments(USAGE, `--only: there is no ${part}; --list shows all`);
  });
  if (first === undefined || more.length > 0) {
    return refuseArguments(USAGE, `--only: two at once at most, not ${name}`);
  }
  return second === undefined ? first : pairOf(first, second);
}
