import { parseArgs } from 'node:util';
import {
  chooseSeed,
  findEtcd,
  findProgram,
  numberArgument,
  parseToolArguments,
  SKIPPED_EXIT_CODE,
} from '@undermoon/testkit';
import { continueInLab, findLabBlocker, initLab, isInLab } from '../chaos/enter-lab.ts';
import { runDrill } from './run-drill.ts';

const USAGE = 'usage: pnpm e2e drill [--seed N] [--rounds COUNT | --round N...]';

const { values } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    options: {
      seed: { type: 'string', default: String(chooseSeed(process.env['E2E_SEED'])) },
      rounds: { type: 'string', default: '100' },
      round: { type: 'string', multiple: true },
    },
  }),
);

const readInteger = (name: string, text: string, min: number): number =>
  numberArgument(USAGE, name, text, { isInteger: true, min });
const seed = readInteger('seed', values.seed, 0);
const rounds =
  values.round?.map((text) => readInteger('round', text, 1)) ??
  Array.from({ length: readInteger('rounds', values.rounds, 1) }, (_, index) => index + 1);

function findBlocker(): string | null {
  if (findEtcd() === null) return 'etcd not found; set UNDERMOON_ETCD';
  if (findProgram('cc') === null) return '`cc` not found; install gcc';
  if (findProgram('prlimit') === null) return '`prlimit` not found; install util-linux';
  return findLabBlocker();
}

if (isInLab()) {
  initLab();
  process.exit((await runDrill(seed, rounds)) ? 0 : 1);
} else {
  const skipReason = findBlocker();
  if (skipReason === null) continueInLab();
  else {
    console.info(`skipped: ${skipReason}`);
    process.exitCode = SKIPPED_EXIT_CODE;
  }
}
