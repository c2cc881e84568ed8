// `pnpm e2e upgrade` follows the upgrade guide with the real programs of undermoon 0.6.2, and rolls back from each stage.
import { accessSync, constants } from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { exitWithUsage, parseToolArguments, SKIPPED_EXIT_CODE } from '@undermoon/testkit';
import { Deployment, OLD_PROGRAMS } from './deployment.ts';
import { STAGES } from './guide.ts';
import { runRoundTrip } from './round-trip.ts';

const USAGE = `usage: UNDERMOON_OLD_PROGRAMS=DIRECTORY pnpm e2e upgrade [--stage ${STAGES.join('|')}]`;
const { values } = parseToolArguments(USAGE, (args) =>
  parseArgs({ args, options: { stage: { type: 'string' } } }),
);
const stages = STAGES.filter((stage) => stage === (values.stage ?? stage));
if (stages.length === 0) exitWithUsage(USAGE, `--stage: unknown stage "${values.stage}"`);

const directory = process.env['UNDERMOON_OLD_PROGRAMS'] ?? '';
const names = Object.values(OLD_PROGRAMS);
if (directory === '') {
  console.info(
    `skipped: set UNDERMOON_OLD_PROGRAMS to a directory with the programs of undermoon 0.6.2 (${names.join(', ')})`,
  );
  process.exit(SKIPPED_EXIT_CODE);
}
for (const name of names) accessSync(path.join(directory, name), constants.X_OK);

for (const stage of stages) {
  await using system = await Deployment.start(directory);
  try {
    await runRoundTrip(system, stage);
  } catch (error) {
    console.error(`failed: ${stage}: the logs are in ${system.saveLogs()}\n`, error);
    process.exitCode = 1;
  }
}
