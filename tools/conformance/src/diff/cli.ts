import { parseArgs } from 'node:util';
import { chooseSeed, numberArgument, parseToolArguments, exitWithUsage } from '@undermoon/testkit';
import { parseShape, SHAPE_FLAGS, SHAPE_USAGE } from '../shaped-cluster.ts';
import { type DiffResult, runDiff } from './diff-run.ts';
import { USERS } from './users.ts';

const USAGE = `usage: pnpm conformance diff [--seed N] [--minutes M | --commands N] [--differences N] [--standalone | --database N] [--user default|acl|tenant] [--slow-path] ${SHAPE_USAGE} [--json]`;

const { values } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    options: {
      seed: { type: 'string', default: String(chooseSeed(process.env['DIFF_SEED'])) },
      minutes: { type: 'string' },
      commands: { type: 'string' },
      differences: { type: 'string', default: '5' },
      standalone: { type: 'boolean', default: false },
      database: { type: 'string' },
      user: { type: 'string', default: 'default' },
      'slow-path': { type: 'boolean', default: false },
      ...SHAPE_FLAGS,
      json: { type: 'boolean', default: false },
    },
  }),
);

const number = (name: string, text: string, isInteger = true): number =>
  numberArgument(USAGE, name, text, { isInteger, min: isInteger ? 1 : 0 });
if (values.minutes !== undefined && values.commands !== undefined) {
  exitWithUsage(USAGE, '--minutes and --commands are mutually exclusive');
}
const seed = numberArgument(USAGE, 'seed', values.seed, { isInteger: true, min: 0 });
const minutes = number('minutes', values.minutes ?? '1', false);
const commands =
  values.commands === undefined ? Number.POSITIVE_INFINITY : number('commands', values.commands);
const differencesMax = number('differences', values.differences);

const database = values.database === undefined ? 0 : number('database', values.database);
const user =
  USERS.find((name) => name === values.user) ??
  exitWithUsage(USAGE, `--user must be one of ${USERS.join(', ')}`);
const shape = parseShape(USAGE, values);
const shards = shape?.shards ?? 1;
if (shape !== undefined && (user === 'tenant' || values['slow-path']))
  exitWithUsage(USAGE, '--user tenant and --slow-path need the default cluster');

// Starting the servers does not count.
let endsAt: number | undefined;
const hasTimeLeft = (): boolean =>
  performance.now() < (endsAt ??= performance.now() + minutes * 60_000);
const result = await runDiff({
  seed,
  port:
    values.standalone ||
    database > 0 ||
    user === 'tenant' ||
    shards > 1 ||
    shape?.sharding === false
      ? 'standalone'
      : 'cluster',
  shape,
  database,
  user,
  forcesSlowPath: values['slow-path'],
  hasMore: (requests) => (values.commands === undefined ? hasTimeLeft() : requests < commands),
  differencesMax,
  note: (line) => console.error(line),
});
console.info(values.json ? JSON.stringify(result, null, 2) : formatSummary(result));
process.exitCode = result.differences.length === 0 ? 0 : 1;

function formatSummary({ coverage, differences, known, rounds, batches }: DiffResult): string {
  const percent = ((100 * coverage.covered) / coverage.supported).toFixed(1);
  return [
    `seed ${seed}: ${coverage.requests} requests in ${batches} batches and ${rounds} rounds, ${differences.length} differences`,
    `commands: ${coverage.covered} of ${coverage.supported} (${percent} %)`,
    ...Object.entries(coverage.byVerdict).map(
      ([verdict, counts]) => `  ${verdict}: ${counts.covered} of ${counts.supported}`,
    ),
    ...(coverage.missing.length > 0 ? [`not covered: ${coverage.missing.join(' ')}`] : []),
    ...Object.entries(known).map(([name, count]) => `known difference, ${count} times: ${name}`),
  ].join('\n');
}
