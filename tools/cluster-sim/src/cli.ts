import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { planSeed, THEMES } from './faults/plan-transactions.ts';
import { formatTime } from './format-time.ts';
import { runSeeds } from './run-seeds.ts';
import { type Count, runAsync } from './run.ts';
import type { SeedResult } from './seed-worker.ts';
import { shrink } from './shrink.ts';

const USAGE = `Simulates clusters under faults. Every run checks every invariant:
single-master, durability, failover, tolerance, self-healing and epochs.

  pnpm sim --incidents 20000      run many seeds of ten incidents each
  pnpm sim --seed 17              run one seed and print its trace
  pnpm sim --seed 17 --shrink     first reduce it to the fewest faults that violate the rule

  --transactions <theme>
                      add transactions across shards: ${THEMES.join(', ')}
  --first <seed>      first seed (default 1)
  --threads <count>   worker threads (default: number of cores)
`;
/** Long enough to accumulate history, and short enough for a readable trace. */
const INCIDENTS_PER_SEED = 10;
const HOUR_MS = 3_600_000;
const PROGRESS_MS = 30_000;
const DURABILITIES = ['async', 'replicated', 'replicated_strict'] as const;
const ROWS: readonly (readonly [Count, string])[] = [
  ['incidents', 'incidents'],
  ['faults', 'faults'],
  ['promotions', 'promotions'],
  ['laggingPromotions', 'of a lagging replica'],
  ['outOfSyncMarks', 'out of sync'],
  ['replacements', 'replaced hosts'],
  ['toleratedFailures', 'tolerated host failures'],
  ['addedServers', 'servers added to shards'],
  ['shapeChanges', 'changes of shape'],
  ['migrations', 'slot migrations'],
  ['decisions', 'decisions by an operator'],
  ['acknowledged', 'acknowledged writes'],
  ['graceWrites', 'by a demoted master'],
  ['destroyed', 'lost with their last copy'],
  ['lost', 'lost otherwise'],
  ['transactions', 'transactions across shards'],
  ['recoveries', 'parts recovered'],
  ['repairs', 'parts repeated'],
  ['evictions', 'records evicted'],
];

const { values } = parseArgs({
  options: {
    incidents: { type: 'string', default: '1000' },
    first: { type: 'string', default: '1' },
    seed: { type: 'string' },
    transactions: { type: 'string' },
    shrink: { type: 'boolean', default: false },
    threads: { type: 'string', default: String(availableParallelism()) },
    help: { type: 'boolean', default: false },
  },
});
const theme = THEMES.find((name) => name === values.transactions);
if (theme !== values.transactions)
  throw new Error(`--transactions: unknown theme ${values.transactions}`);
if (values.help) print(USAGE);
else if (values.seed === undefined) await runMany();
else await traceSeed(parsePositiveInteger('seed', values.seed));

async function traceSeed(seed: number): Promise<void> {
  let scenario = planSeed(theme, seed, INCIDENTS_PER_SEED);
  if (values.shrink) {
    const { violation } = await runAsync(scenario);
    if (violation === null) return print(`seed ${seed} violates no rule`);
    scenario = await shrink(scenario, violation.rule);
  }
  if ((await runAsync(scenario, print)).violation !== null) process.exitCode = 1;
  if (values.shrink) print(JSON.stringify(scenario));
}

async function runMany(): Promise<void> {
  const startedAt = performance.now();
  let reportedAt = startedAt;
  const results: SeedResult[] = [];
  const count = Math.ceil(parsePositiveInteger('incidents', values.incidents) / INCIDENTS_PER_SEED);
  const first = parsePositiveInteger('first', values.first);
  const threads = parsePositiveInteger('threads', values.threads);
  await runSeeds({ first, count, incidents: INCIDENTS_PER_SEED, theme, threads }, (result) => {
    results.push(result);
    if (performance.now() - reportedAt >= PROGRESS_MS) {
      reportedAt = performance.now();
      process.stderr.write(`${results.length} of ${count} seeds\n`);
    }
    if (result.violation === null) return;
    const { rule, message, at } = result.violation;
    print(`seed ${result.seed} (${result.durability}), ${formatTime(at)}: ${rule}: ${message}`);
  });
  summarize(results, (performance.now() - startedAt) / 1000);
}

function summarize(results: readonly SeedResult[], seconds: number): void {
  const [covered, simulated] = (['coveredMs', 'simulatedMs'] as const).map((name) =>
    (sum(results.map((result) => result[name])) / HOUR_MS).toFixed(1),
  );
  print(
    `${results.length} seeds in ${Math.round(seconds)} s. Of ${covered} hours, ${simulated} were simulated; the rest was skipped as idle.\n`,
  );
  const groups = DURABILITIES.map((name) =>
    results.filter(({ durability }) => durability === name),
  );
  printRow('', DURABILITIES);
  for (const [name, label] of ROWS) {
    printRow(
      label,
      groups.map((group) => sum(group.map(({ counts }) => counts[name])).toLocaleString('en-US')),
    );
  }
  const longest = groups.map((group) =>
    group.reduce((max, each) => Math.max(max, each.longestLossLeases), 0),
  );
  printRow(
    'longest such loss, in leases',
    longest.map((leases) => leases.toFixed(2)),
  );
  const failed = results.filter(({ violation }) => violation !== null).length;
  if (failed === 0) return print('\nNo rule was violated.');
  print(
    `\n${failed} seeds violated a rule. For a minimal trace, run: pnpm sim ${theme === undefined ? '' : `--transactions ${theme} `}--seed <seed> --shrink`,
  );
  process.exitCode = 1;
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}

function parsePositiveInteger(name: string, text: string): number {
  const value = Number(text);
  if (Number.isSafeInteger(value) && value > 0) return value;
  throw new Error(`--${name}: expected a positive integer, got ${text}`);
}

function printRow(label: string, cells: readonly string[]): void {
  print(label.padEnd(30) + cells.map((cell) => cell.padStart(19)).join(''));
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}
