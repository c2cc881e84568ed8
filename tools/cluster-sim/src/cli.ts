import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { ALL_RULES, DEFAULT_RULES, type Rule } from './checks/rule.ts';
import { EVERYDAY_FAULTS } from './faults/everyday.ts';
import { planScenario } from './faults/plan.ts';
import { runSeeds } from './run-seeds.ts';
import { run } from './run.ts';
import type { Scenario } from './scenario.ts';
import type { SeedResult } from './seed-worker.ts';
import { shrink } from './shrink.ts';
import { formatTime } from './tracer.ts';

const USAGE = `Simulates clusters under faults.

  pnpm sim --hours 20000          run many seeds, with about one incident per hour
  pnpm sim --seed 17              run one seed and print its trace
  pnpm sim --seed 17 --shrink     first reduce it to the fewest faults that violate the rule
  pnpm sim --everyday             run each common fault scenario ten times
  pnpm sim --everyday power       run matching scenarios; a single match is traced (--seed selects the round)

  --first <seed>      first seed (default 1)
  --rules <list>      invariants to check: all, or any of ${ALL_RULES.join(', ')}
                      (default ${DEFAULT_RULES.join(', ')})
  --threads <count>   worker threads (default: number of cores)
`;
/** Long enough to accumulate history, and short enough for a readable trace. */
const HOURS_PER_SEED = 10;
const HOUR_MS = 3_600_000;
const SHOWN_MAX = 20;
const EVERYDAY_ROUNDS = 10;
const PROGRESS_MS = 10_000;

const { values, positionals } = parseArgs({
  options: {
    hours: { type: 'string', default: '1000' },
    first: { type: 'string', default: '1' },
    seed: { type: 'string' },
    shrink: { type: 'boolean', default: false },
    rules: { type: 'string', default: DEFAULT_RULES.join(',') },
    threads: { type: 'string', default: String(availableParallelism()) },
    everyday: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
  allowPositionals: true,
});
if (values.help) print(USAGE);
else if (values.everyday)
  runEveryday(positionals.join(' '), parsePositiveInteger('seed', values.seed ?? '1'));
else if (values.seed !== undefined) traceSeed(parsePositiveInteger('seed', values.seed));
else await runMany();

function traceSeed(seed: number): void {
  const rules = new Set(parseRules(values.rules));
  let scenario = planScenario(seed, HOURS_PER_SEED);
  if (values.shrink) {
    const { violation } = run(scenario, { rules });
    if (violation === null) return print(`seed ${seed} violates none of ${[...rules].join(', ')}`);
    scenario = shrink(scenario, violation.rule);
  }
  traceScenario(scenario);
  if (values.shrink) print(JSON.stringify(scenario));
}

function traceScenario(scenario: Scenario): void {
  const { violation } = run(scenario, { rules: new Set(parseRules(values.rules)), onLine: print });
  if (violation !== null) process.exitCode = 1;
}

function runEveryday(filter: string, seed: number): void {
  const chosen = EVERYDAY_FAULTS.filter(({ name }) => name.includes(filter));
  const [only] = chosen;
  if (chosen.length === 1 && only !== undefined) return traceScenario(only.scenario(seed));
  for (const { name, scenario } of chosen) {
    const counts = parseRules(values.rules).map((rule) => {
      const rules = new Set([rule]);
      const rounds = Array.from({ length: EVERYDAY_ROUNDS }, (_, index) => index + 1);
      const broken = rounds.filter((round) => run(scenario(round), { rules }).violation !== null);
      return `${rule} ${EVERYDAY_ROUNDS - broken.length}/${EVERYDAY_ROUNDS}`;
    });
    print(`${name}: ${counts.join(', ')}`);
  }
}

async function runMany(): Promise<void> {
  const startedAt = performance.now();
  let reportedAt = startedAt;
  const results: SeedResult[] = [];
  const count = Math.max(
    1,
    Math.round(parsePositiveInteger('hours', values.hours) / HOURS_PER_SEED),
  );
  await runSeeds(
    {
      first: parsePositiveInteger('first', values.first),
      count,
      hours: HOURS_PER_SEED,
      rules: parseRules(values.rules),
      threads: parsePositiveInteger('threads', values.threads),
    },
    (result) => {
      results.push(result);
      if (performance.now() - reportedAt >= PROGRESS_MS) {
        reportedAt = performance.now();
        const [done, all] = [results.length, count].map((seeds) => seeds * HOURS_PER_SEED);
        process.stderr.write(`${done} of ${all} hours\n`);
      }
      if (result.violation === null) return;
      if (results.filter(({ violation }) => violation !== null).length > SHOWN_MAX) return;
      const { rule, message, at } = result.violation;
      print(`seed ${result.seed}, ${formatTime(at)}: ${rule}: ${message}`);
    },
  );
  summarize(results, (performance.now() - startedAt) / 1000);
}

function summarize(results: readonly SeedResult[], seconds: number): void {
  const sum = (getValue: (result: SeedResult) => number): number =>
    results.reduce((total, result) => total + getValue(result), 0);
  const hours = Math.round(sum(({ simulatedMs }) => simulatedMs) / HOUR_MS);
  const incidents = sum(({ incidentIndex }) => incidentIndex);
  print(`${hours} simulated hours in ${Math.round(seconds)} s: ${incidents} incidents,`);
  const writes = sum((result) => result.writes);
  print(`${writes} acknowledged writes, ${sum(({ lost }) => lost)} lost`);
  const broken = results.filter(({ violation }) => violation !== null);
  if (broken.length === 0) return print('no rule was violated');
  for (const rule of ALL_RULES) {
    const seeds = broken.filter(({ violation }) => violation?.rule === rule);
    if (seeds.length > 0) print(`${rule}: violated by ${seeds.length} of ${results.length} seeds`);
  }
  print('for a minimal trace, run: pnpm sim --seed <seed> --shrink');
  process.exitCode = 1;
}

function parseRules(text: string): readonly Rule[] {
  if (text === 'all') return ALL_RULES;
  return text.split(',').map((name) => {
    const rule = ALL_RULES.find((known) => known === name);
    if (rule === undefined)
      throw new Error(`--rules: ${name} is not one of ${ALL_RULES.join(', ')}`);
    return rule;
  });
}

function parsePositiveInteger(name: string, text: string): number {
  const value = Number(text);
  if (Number.isSafeInteger(value) && value > 0) return value;
  throw new Error(`--${name}: expected a positive integer, got ${text}`);
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}
