import { parseArgs } from 'node:util';
import { chooseSeed, numberArgument, parseToolArguments, exitWithUsage } from '@undermoon/testkit';
import { runSoak, type SoakOptions } from './soak-run.ts';

const USAGE = 'usage: soak [--minutes N] [--seed S] [--client ioredis|node-redis]';

const { values } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    options: {
      minutes: { type: 'string', default: '5' },
      seed: { type: 'string', default: String(chooseSeed(process.env['E2E_SEED'])) },
      client: { type: 'string', default: 'ioredis' },
    },
  }),
);

const minutes = numberArgument(USAGE, 'minutes', values.minutes, { isInteger: false, min: 0 });
const seed = numberArgument(USAGE, 'seed', values.seed, { isInteger: true, min: 0 });
const client = parseClient(values.client);

const startedAt = performance.now();
const note = (line: string): void => console.info(line);
note(`${minutes} minutes with ${client}; reproduce with --seed ${seed}`);
const result = await runSoak({
  seed,
  client,
  hasMore: () => performance.now() - startedAt < minutes * 60_000,
  note,
});
note(JSON.stringify(result));

function parseClient(text: string): SoakOptions['client'] {
  if (text === 'ioredis' || text === 'node-redis') return text;
  return exitWithUsage(
    USAGE,
    `--client: expected ioredis or node-redis, got ${JSON.stringify(text)}`,
  );
}
