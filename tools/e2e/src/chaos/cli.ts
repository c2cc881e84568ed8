import { parseArgs } from 'node:util';
import {
  chooseSeed,
  numberArgument,
  parseToolArguments,
  exitWithUsage,
  SKIPPED_EXIT_CODE,
} from '@undermoon/testkit';
import { SCENARIOS } from './all-scenarios.ts';
import { continueInLab, isInLab, findLabBlocker, initLab } from './enter-lab.ts';
import { combineScenarios } from './pairs.ts';
import { runChaos } from './run-chaos.ts';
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

const rounds = numberArgument(USAGE, 'rounds', values.rounds, { isInteger: true, min: 1 });
const seed = numberArgument(USAGE, 'seed', values.seed, { isInteger: true, min: 0 });
const minutes =
  values.minutes === ''
    ? 0
    : numberArgument(USAGE, 'minutes', values.minutes, { isInteger: false, min: 0 });
const scenarios = values.only === '' ? SCENARIOS : values.only.split(',').map(parseScenario);

if (values.list) {
  for (const { name, title, allowance } of SCENARIOS) {
    console.info(`${name}\n  ${title}\n  allowed data loss: ${allowance.why}`);
  }
} else if (isInLab()) {
  await runInLab();
} else {
  const skipReason = findLabBlocker();
  if (skipReason === null) continueInLab();
  else {
    console.info(values.json ? JSON.stringify({ skipped: skipReason }) : `skipped: ${skipReason}`);
    process.exitCode = SKIPPED_EXIT_CODE;
  }
}

async function runInLab(): Promise<never> {
  initLab();
  const note = (line: string): void => {
    if (!values.json) console.info(line);
  };
  const results = await runChaos({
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
  process.exit(results.every(({ failures }) => failures.length === 0) ? 0 : 1);
}

/** Parses a scenario name, or two names joined by `+` to run both at once. */
function parseScenario(name: string): Scenario {
  const [first, second, ...more] = name.split('+').map((part) => {
    const found = SCENARIOS.find((scenario) => scenario.name === part);
    return found ?? exitWithUsage(USAGE, `--only: unknown scenario ${part}; see --list`);
  });
  if (first === undefined || more.length > 0) {
    return exitWithUsage(USAGE, `--only: at most two scenarios can be combined, got ${name}`);
  }
  return second === undefined ? first : combineScenarios(first, second);
}
