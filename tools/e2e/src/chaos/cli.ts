import { parseArgs } from 'node:util';
import { DURABILITIES } from '@undermoon/admin/internal';
import {
  chooseSeed,
  numberArgument,
  parseToolArguments,
  exitWithUsage,
  SKIPPED_EXIT_CODE,
} from '@undermoon/testkit';
import { continueInLab, isInLab, findLabBlocker, initLab } from './enter-lab.ts';
import { findDistanceBlocker } from './network.ts';
import { planLifeCycle, SHORT_PLAN } from './life-cycle/plan.ts';
import { runLifeCycle } from './life-cycle/run-life-cycle.ts';
import { REPEATED_FAULTS } from './repeated-faults.ts';
import { runChaos, runScenario } from './run-chaos.ts';
import { SCENARIOS } from './scenarios.ts';
import { getReplicasMin } from './shapes.ts';

const USAGE = `\
usage: pnpm e2e chaos [--faults N | --kill-one ROUNDS | --kill-two ROUNDS | --degrade ROUNDS | --drain TIMES]
                      [--shards N] [--replicas 0|1|2] [--servers N] [--chunks 1|2|3]
                      [--durability ${DURABILITIES.join('|')}] [--failover-max-loss SECONDS]
                      [--database N] [--seed N] [--bail]
       pnpm e2e chaos --life-cycle [--seed N] [--cycles N] [--short]
       pnpm e2e chaos --scenario NAME
       pnpm e2e chaos --list`;

const { values } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    options: {
      faults: { type: 'string', default: '300' },
      'kill-one': { type: 'string' },
      'kill-two': { type: 'string' },
      degrade: { type: 'string' },
      drain: { type: 'string' },
      shards: { type: 'string' },
      replicas: { type: 'string' },
      servers: { type: 'string' },
      chunks: { type: 'string' },
      database: { type: 'string' },
      durability: { type: 'string', default: 'replicated' },
      seed: { type: 'string', default: String(chooseSeed(process.env['E2E_SEED'])) },
      'failover-max-loss': { type: 'string' },
      bail: { type: 'boolean', default: false },
      'life-cycle': { type: 'boolean', default: false },
      cycles: { type: 'string' },
      short: { type: 'boolean', default: false },
      scenario: { type: 'string' },
      list: { type: 'boolean', default: false },
    },
  }),
);

function readInteger(name: keyof typeof values, min: number, max = Infinity): number | undefined {
  const text = values[name];
  if (typeof text !== 'string') return undefined;
  const value = numberArgument(USAGE, name, text, { isInteger: true, min });
  return value <= max ? value : exitWithUsage(USAGE, `--${name}: at most ${max}`);
}

const { durability, bail } = values;
const faults = numberArgument(USAGE, 'faults', values.faults, { isInteger: true, min: 1 });
const seed = numberArgument(USAGE, 'seed', values.seed, { isInteger: true, min: 0 });
const failoverMaxLoss = readInteger('failover-max-loss', 0);
const database = readInteger('database', 0, 15);
const repeated = (Object.keys(REPEATED_FAULTS) as (keyof typeof REPEATED_FAULTS)[]).find(
  (name) => values[name] !== undefined,
);
const rounds = repeated && readInteger(repeated, 1);
const flags = {
  chunks: readInteger('chunks', 1, 3),
  shards: readInteger('shards', 1),
  replicas: readInteger('replicas', repeated === undefined ? getReplicasMin(durability) : 1, 2),
  servers: readInteger('servers', 1),
};
if (flags.chunks !== undefined && (flags.shards ?? flags.replicas ?? flags.servers) !== undefined)
  exitWithUsage(USAGE, '--chunks cannot be combined with --shards, --replicas or --servers');
if (!DURABILITIES.includes(durability))
  exitWithUsage(USAGE, `--durability: unknown mode ${durability}`);
const scenario = SCENARIOS.find(({ name }) => name === values.scenario);
if (values.scenario !== undefined && scenario === undefined) {
  exitWithUsage(USAGE, `--scenario: unknown scenario ${values.scenario}; see --list`);
}
const cycles = readInteger('cycles', 1);
if (!values['life-cycle'] && (values.short || cycles !== undefined))
  exitWithUsage(USAGE, '--cycles and --short need --life-cycle');

function run(): Promise<boolean> {
  if (values['life-cycle'])
    return runLifeCycle(values.short ? SHORT_PLAN : planLifeCycle(seed, cycles));
  if (scenario !== undefined) return runScenario(scenario);
  const options = { durability, seed, failoverMaxLoss, database, bail, flags };
  return repeated && rounds
    ? REPEATED_FAULTS[repeated](rounds, options)
    : runChaos(faults, options);
}

if (values.list) {
  for (const { name, title } of SCENARIOS) console.info(`${name}\n  ${title}`);
} else if (isInLab()) {
  initLab();
  process.exit((await run()) ? 0 : 1);
} else {
  const skipReason = findLabBlocker() ?? (values['life-cycle'] ? findDistanceBlocker() : null);
  if (skipReason === null) continueInLab();
  else {
    console.info(`skipped: ${skipReason}`);
    process.exitCode = SKIPPED_EXIT_CODE;
  }
}
