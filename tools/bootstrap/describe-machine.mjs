// Prints what decides a test's result apart from the repository's files. nx reruns a target when this changes.
import { existsSync, statSync } from 'node:fs';
import path from 'node:path';
import { TOOLS } from './conda.mjs';
import { SERVER_NAMES } from './redis-server.mjs';

const PROGRAMS = [
  ...SERVER_NAMES,
  'etcd',
  // Tests are skipped without these, and their target still passes.
  'openssl',
  'redis-cli',
  'valkey-cli',
  ...Object.values(TOOLS).flatMap(({ program }) => program ?? []),
];
/** The variables that select programs, seeds and sizes. */
const VARIABLE =
  /^UNDERMOON_(?!TEST_TALLY)|^KUBE(?:BUILDER|CONFIG_TEST|RNETES_TEST)|^UPDATE_DOCS$|_(?:SEED|RUNS|ROUNDS|EVENTS|MINUTES)$/;

const { PATH = '', UNDERMOON_ENGINE = '' } = process.env;
console.log(process.version, process.platform, process.arch, `uid ${process.getuid?.()}`);
for (const name of Object.keys(process.env).toSorted())
  if (VARIABLE.test(name)) console.log(`${name}=${process.env[name]}`);

const installed = PATH.split(path.delimiter).flatMap((folder) =>
  PROGRAMS.map((name) => path.join(folder, name)),
);
const fetched = ['etcd', ...Object.keys(TOOLS)].map((name) => path.join('.tools', name));
// Another version of a program has another size or modification time.
for (const file of [UNDERMOON_ENGINE, ...new Set(installed), ...fetched].filter(existsSync)) {
  const { size, mtimeMs } = statSync(file);
  console.log(file, size, mtimeMs);
}
