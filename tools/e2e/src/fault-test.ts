import { parseArgs } from 'node:util';
import { canMount, runDiskFaults } from './broker-faults/disk-faults.ts';
import { runFileFaults } from './broker-faults/file-faults.ts';
import { runSharedFaults } from './broker-faults/shared-faults.ts';
import { SHARED_STORAGES } from './broker-faults/shared-stores.ts';
import { PROXY_VARIANTS, runProxyFaults } from './proxy-faults/proxy-faults.ts';
import {
  chooseSeed,
  findEtcd,
  numberArgument,
  parseToolArguments,
  exitWithUsage,
} from '@undermoon/testkit';

const USAGE =
  'usage: pnpm e2e faults broker [--seed N] [--kills N] [--mutations N] [--rounds N] [--etcd-logins none,simple,jwt] [--json]\n' +
  '       pnpm e2e faults proxy [--seed N] [--minutes N] [--json]';

const ETCD_LOGINS = ['none', 'simple', 'jwt'] as const;

/** Time that one variant runs before the next one starts. */
const ROUND_SECONDS_MIN = 5;
const ROUND_SECONDS_MAX = 60;

const { values, positionals } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    allowPositionals: true,
    options: {
      seed: { type: 'string', default: String(chooseSeed(process.env['E2E_SEED'])) },
      kills: { type: 'string', default: '200' },
      mutations: { type: 'string', default: '10000' },
      rounds: { type: 'string', default: '24' },
      'etcd-logins': { type: 'string', default: ETCD_LOGINS.join() },
      minutes: { type: 'string', default: '10' },
      json: { type: 'boolean', default: false },
    },
  }),
);

const parseInteger = (name: string, text: string): number =>
  numberArgument(USAGE, name, text, { isInteger: true, min: 0 });
const seed = parseInteger('seed', values.seed);
const kills = parseInteger('kills', values.kills);
const mutations = parseInteger('mutations', values.mutations);
const rounds = parseInteger('rounds', values.rounds);
const minutes = numberArgument(USAGE, 'minutes', values.minutes, { isInteger: false, min: 0 });
const etcdLogins = values['etcd-logins']
  .split(',')
  .map(
    (name) =>
      ETCD_LOGINS.find((each) => each === name) ??
      exitWithUsage(USAGE, `--etcd-logins: unknown value "${name}"`),
  );
const [part = ''] = positionals;
if (!['broker', 'proxy'].includes(part) || positionals.length > 1) {
  exitWithUsage(USAGE, 'expected "broker" or "proxy"');
}

const note = (line: string): void => {
  if (!values.json) console.info(line);
};
await (part === 'broker' ? testBroker() : testProxy());
// Exit explicitly, because fetch keeps connections open.
process.exit(0);

async function testBroker(): Promise<void> {
  note(`broker faults; reproduce with --seed ${seed}`);
  const file = kills === 0 ? null : await runFileFaults({ seed, kills, mutations, note });
  const disk = canMount() ? await runDiskFaults(seed) : 'skipped: mounting a tmpfs requires root';
  const shared: Record<string, unknown> = {};
  for (const storage of SHARED_STORAGES) {
    for (const logins of storage === 'etcd' ? etcdLogins : (['none'] as const)) {
      const name = logins === 'none' ? storage : `${storage} with ${logins} tokens`;
      note(name);
      shared[name] =
        storage === 'etcd' && findEtcd() === null
          ? 'skipped: etcd not found in PATH or UNDERMOON_ETCD'
          : await runSharedFaults({ storage, etcdLogins: logins, seed, rounds, note });
    }
  }
  console.info(JSON.stringify({ seed, file, disk, ...shared }, null, values.json ? 0 : 2));
}

/** Runs the variants in turn, with a new seed for each round, until the time is up. */
async function testProxy(): Promise<void> {
  note(`proxy faults; reproduce with --seed ${seed}`);
  const secondsEach = (minutes * 60) / PROXY_VARIANTS.length;
  const roundCount = Math.ceil(secondsEach / ROUND_SECONDS_MAX);
  const seconds = Math.max(ROUND_SECONDS_MIN, secondsEach / roundCount);
  for (let round = 0; round < roundCount; round++) {
    for (const variant of PROXY_VARIANTS) {
      const result = await runProxyFaults({ seed: seed + round, variant, seconds });
      console.info(JSON.stringify({ seed: seed + round, ...result }));
      if (result.violations.length > 0) process.exit(1);
    }
  }
}
