// The test tiers. Each is a list of nx targets, whose passes are cached by their inputs, and a target is a list of steps.
// vitest.tiers.ts assigns test files to tiers.
import { readdirSync } from 'node:fs';

/**
 * @typedef {object} Step
 * @property {string} title
 * @property {string[]} args Arguments for pnpm.
 * @property {string[]} [size] Further arguments that keep a step of the long or release tier small.
 * @property {string[]} [campaign] Replaces `size` with `--campaign`.
 * @property {string} [tier] Value of UNDERMOON_TEST_TIERS.
 * @property {'redis7' | 'redis8'} [server] The server for UNDERMOON_ENGINE, instead of the bundled Valkey.
 */

/**
 * @typedef {object} Target
 * @property {Step[]} steps
 * @property {(string | { runtime: string })[]} inputs The files that decide its result, as nx inputs.
 * @property {string} [project] The folder of the package to which `default` and `^production` in `inputs` refer.
 * @property {boolean} [isConcurrent] Whether its steps only read the workspace, and so can run at the same time.
 */

/** A step exits with this code when it cannot run or cannot judge on this machine (the Automake convention). */
export const SKIPPED_EXIT_CODE = 77;

/** @param {string} tier @param {string} title @param {string[]} args @returns {Step} */
const vitestStep = (tier, title, ...args) => ({
  title,
  args: ['exec', 'vitest', 'run', ...args],
  tier,
});

/** Returns the inputs for all files but these. Listing exceptions is safer, because a forgotten one only costs time. @param {string[]} globs */
const allExcept = (...globs) => [
  '{workspaceRoot}/**/*',
  ...globs.map((glob) => `!{workspaceRoot}/${glob}`),
];

/** Returns the input for pages that a target's tests follow. nx cannot add a file that a glob has excluded. @param {string} pages */
const reading = (pages) => ({ runtime: `cat ${pages}` });

/**
 * Returns the inputs of tests that need only one package and its dependencies.
 * @param {string} project @param {Target['inputs']} others
 */
const onlyPackage = (project, ...others) => ({
  project,
  inputs: [
    'default',
    '^production',
    '!{projectRoot}/README.md',
    '{workspaceRoot}/*.{json,ts,yaml}',
    '{workspaceRoot}/tools/{bootstrap,codegen,repo-checks}/**/*',
    ...others,
  ],
});

// These have most of the integration tests. The others share a target, and so their processes.
const PROXY = onlyPackage('packages/proxy-core');
const BROKER = onlyPackage('packages/broker-core');
/** Also runs the tests of the two libraries that it builds on. */
const BACKUP = onlyPackage(
  'packages/backup',
  '{workspaceRoot}/packages/{migration,replication-stream}/{src,test}/**/*',
);
const BACKUP_PACKAGES = [BACKUP.project, 'packages/migration', 'packages/replication-stream'];
const BACKUP_FILTERS = BACKUP_PACKAGES.map((folder) => `${folder}/`);

/** The only library whose tests start the commands. */
const LOCAL_CLUSTER = 'packages/local-cluster';

/** The slowest are listed first. @type {Step[]} */
const STATIC_CHECKS = [
  { title: 'lint, types, import rules and repository checks', args: ['run', 'lint'] },
  // The repository checks find dead links in the other pages. The release tier renders the site.
  { title: 'API reference', args: ['run', 'docs:api'] },
  // packed-libraries.test.ts compiles examples with the packed types. The release tier also runs attw.
  {
    title: 'package contents',
    args: ['run', 'check:packages', '--skip-types'],
  },
  { title: 'unused files, exports and dependencies', args: ['run', 'check:unused'] },
  { title: 'format check', args: ['run', 'check:format'] },
];

/** `npm run coverage`: the tests of CI, except those that assert a latency. @param {string[]} filters @returns {Step[]} */
export const listCoverageSteps = (filters) => [
  vitestStep('unit,smoke,full,docs', 'tests', '--coverage', ...filters),
  { title: 'coverage report', args: ['exec', 'node', 'tools/repo-checks/src/coverage-report.mjs'] },
];

/** @param {number} size @param {number} campaign @returns {Pick<Step, 'size' | 'campaign'>} */
const limitMinutes = (size, campaign) => ({
  size: ['--minutes', `${size}`],
  campaign: ['--minutes', `${campaign}`],
});

/** The packages whose behavior depends on the server's version. */
const SERVER_PACKAGES = ['proxy-core', 'migration', 'replication-stream'];

/** The files of Redis' test suite that depend most on the database. The others spend most of their time on encodings. */
const DATABASE_UNITS = [
  'unit/scripting',
  'unit/type/list',
  'unit/type/stream-cgroups',
  'unit/keyspace',
  'unit/multi',
  'unit/functions',
  'unit/pubsub',
  'unit/tracking',
];

/** Runs the smoke, integration, backup and differential tests on Redis. @param {'redis7' | 'redis8'} server @returns {Step[]} */
const listServerSteps = (server) => [
  { ...vitestStep('smoke', `smoke tests on ${server}`), server },
  {
    title: `integration tests on ${server}`,
    args: ['exec', 'vitest', 'run', ...SERVER_PACKAGES.map((name) => `packages/${name}/test/`)],
    tier: 'full',
    server,
  },
  {
    title: `point-in-time restores on ${server}`,
    args: ['exec', 'vitest', 'run', 'tools/e2e/test/backup-history'],
    tier: 'long',
    server,
  },
  ...[[], ['--standalone']].map((flags) => ({
    title: ['differential test on', server, ...flags].join(' '),
    args: ['run', 'conformance', 'diff', ...flags],
    ...limitMinutes(0.25, 5),
    server,
  })),
];

/** @param {string} fault @param {number} size @param {number} campaign @param {string[]} flags @returns {Step} */
const repeatFault = (fault, size, campaign, ...flags) => ({
  title: [`chaos test --${fault}`, ...flags].join(' '),
  args: ['run', 'e2e', 'chaos', ...flags],
  size: [`--${fault}`, `${size}`],
  campaign: [`--${fault}`, `${campaign}`],
});

/**
 * life-cycle/plan.test.ts checks that these cover every value. None has TLS with both three threads and four servers per
 * host, which overloads two cores.
 */
export const LIFE_CYCLE_SEEDS = [5, 7, 8, 14, 21];

/** Each brings back one fault. linearizability-controls.test.ts checks that none is missing. */
export const LINEARIZABILITY_CONTROLS = [
  'async',
  'no-receipts',
  'unchecked-reads',
  'no-relock',
  'open-gate',
  'blocked-moves',
  'undeclared-keys',
  'no-deadline',
  'no-saved-keys',
  'own-ttls',
  'no-shard-locks',
  'evicted-records',
  'unordered-writes',
  'no-notices',
  'unmarked-locks',
];

/** Fault injection, differential tests and the speed guard, which read neither the docs nor test files. @type {Record<string, Step | Step[]>} */
const LONG_SUITES = {
  'generated-drill': {
    title: 'status during random faults',
    args: ['run', 'e2e', 'drill'],
    size: ['--rounds', '20', '--seed', '1'],
    campaign: ['--rounds', '100'],
  },
  simulation: {
    title: 'cluster simulation',
    args: ['run', 'sim'],
    size: ['--incidents', '500'],
    campaign: ['--incidents', '20000'],
  },
  chaos: {
    title: 'host and network faults',
    args: ['run', 'e2e', 'chaos'],
    size: ['--faults', '40'],
  },
  'life-cycle': LIFE_CYCLE_SEEDS.map((seed) => ({
    title: `life cycle of two clusters --seed ${seed}`,
    args: ['run', 'e2e', 'chaos', '--life-cycle', '--seed', `${seed}`],
    campaign: ['--cycles', '5'],
  })),
  // The seeds cover both replicated modes, each with one and two replicas, and with one and three threads.
  linearizability: [
    ...['1', '2', '3', '4', '7'].map((seed) => ['--seed', seed]),
    ...['0', '2'].map((seed) => ['--seed', seed, '--scene', 'all']),
    ...['2', '5'].map((seed) => ['--seed', seed, '--local-reads']),
    ['--seed', '3', '--scene', 'all', '--local-reads'],
    ...LINEARIZABILITY_CONTROLS.map((control) => ['--seed', '0', '--control', control]),
  ].map((flags) => ({
    title: ['histories checked by Porcupine', ...flags].join(' '),
    args: ['run', 'e2e', 'linearizability', ...flags],
  })),
  speed: { title: 'speed of the proxy against the baseline', args: ['run', 'bench', 'guard'] },
  stalls: [
    { title: 'stalls, next to Valkey Cluster', args: ['run', 'bench', 'stalls', '--no-build'] },
    {
      title: 'three brokers next to busy processes',
      args: ['run', 'bench', 'stalls', '--no-build'],
      size: ['--busy', '1'],
      campaign: ['--busy', '15'],
    },
  ],
  'host-failures': [
    ...['async', 'replicated', 'replicated_strict'].map((mode) =>
      repeatFault('kill-two', 1, 30, '--durability', mode),
    ),
    repeatFault('degrade', 2, 30),
    ...['1', '2'].flatMap((replicas) => [
      repeatFault('kill-one', 1, 10, '--replicas', replicas),
      repeatFault('drain', 3, 20, '--replicas', replicas, '--durability', 'async'),
    ]),
  ],
  standby: {
    title: 'switchovers and disasters between two sites',
    // The tiers' reporter would hide how much each disaster has lost.
    args: [
      'exec',
      'env',
      'E2E_DISASTERS=20',
      'vitest',
      'run',
      'test/standby-disasters',
      '--reporter=default',
      '--reporter=./tools/repo-checks/src/tally-reporter.mjs',
    ],
    tier: 'long',
  },
  'standby-age': {
    title: 'a standby and an archive with a week of history',
    args: [
      'exec',
      'vitest',
      'run',
      'test/standby-age',
      '--reporter=default',
      '--reporter=./tools/repo-checks/src/tally-reporter.mjs',
    ],
    tier: 'long',
  },
  migration: vitestStep('full,long', 'slot migration under faults', 'test/migration-schedules'),
  maintenance: { title: 'clients during maintenance', args: ['run', 'e2e', 'maintenance'] },
  'maintenance-balanced': {
    title: 'clients behind a load balancer during maintenance',
    args: ['run', 'e2e', 'maintenance', '--load-balancer', '--threads', '2'],
  },
  'broker-faults': {
    title: 'broker faults',
    args: ['run', 'e2e', 'faults', 'broker', '--etcd-logins', 'simple,jwt'],
    size: ['--kills', '20', '--mutations', '1000', '--rounds', '6'],
  },
  'proxy-faults': {
    title: 'proxy faults',
    args: ['run', 'e2e', 'faults', 'proxy'],
    ...limitMinutes(0.5, 10),
  },
  differential: ['default', 'acl', 'tenant'].flatMap((user) =>
    [[], ['--slow-path']].map((flags) => ({
      title: ['differential test --user', user, ...flags].join(' '),
      args: ['run', 'conformance', 'diff', '--user', user, ...flags],
      ...limitMinutes(0.15, 3),
    })),
  ),
  database1: ['default', 'acl', 'tenant'].map((user) => ({
    title: `differential test in database 1 --user ${user}`,
    args: ['run', 'conformance', 'diff', '--database', '1', '--user', user],
    ...limitMinutes(0.25, 5),
  })),
};

/** Packages, the site, other servers, third-party suites and deployments. @type {Record<string, Step | Step[]>} */
const RELEASE_SUITES = {
  packages: { title: 'package contents and types', args: ['run', 'check:packages'] },
  rehearsal: { title: 'release rehearsal', args: ['run', 'release', 'rehearse'] },
  docs: { title: 'documentation site', args: ['run', 'docs:build'] },
  redis7: listServerSteps('redis7'),
  redis8: listServerSteps('redis8'),
  'redis-suite': [
    {
      title: "Redis' test suite in database 1",
      server: 'redis7',
      args: ['run', 'conformance', 'redis-suite', '--port', 'database1', '--jobs', '4'],
      // The limits are the known differences, which docs/reference/compatibility.md lists.
      size: [...DATABASE_UNITS.flatMap((unit) => ['--unit', unit]), '--failures-max', '29'],
      campaign: ['--failures-max', '47'],
    },
    {
      title: "Redis' test suite in front of one server",
      server: 'redis7',
      args: [
        'run',
        'conformance',
        'redis-suite',
        '--port',
        'upstream',
        '--jobs',
        '4',
        ...DATABASE_UNITS.flatMap((unit) => ['--unit', unit]),
        '--failures-max',
        '4',
      ],
    },
  ],
  upgrade: { title: 'upgrade from 0.6.2 and rollback', args: ['run', 'e2e', 'upgrade'] },
  console: { title: 'web console in Chromium', args: ['run', 'e2e', 'console'] },
  frameworks: { title: 'frameworks', args: ['run', 'conformance', 'frameworks'] },
  sentinel: { title: 'stock clients with Sentinel', args: ['run', 'conformance', 'sentinel'] },
  monitoring: { title: 'alerts and dashboard in Prometheus', args: ['run', 'e2e', 'monitoring'] },
  fairness: {
    title: 'bystanders of batch jobs and stalls',
    args: ['run', 'bench', 'fairness', '--no-build'],
  },
  size: {
    title: 'large shards, many shards and short sessions',
    args: ['run', 'bench', 'size', '--no-build'],
  },
  kubernetes: [
    { title: 'Kubernetes stub', args: ['run', 'e2e', 'kubernetes', '--stub'] },
    {
      title: 'Kubernetes with real pods',
      args: ['run', 'e2e', 'kubernetes'],
      size: ['the guide', 'the console'],
    },
  ],
  compose: { title: 'Docker Compose', args: ['run', 'e2e', 'compose'] },
  machines: {
    title: 'machines with systemd',
    args: ['run', 'e2e', 'machines'],
    size: [
      '--only',
      'install,setup,inspect,hang,loss,sandbox,upgrade,rotation,reboot,shutdown,balancer',
    ],
  },
};

/** @param {Record<string, Step | Step[]>} suites @param {string[]} inputs @returns {Record<string, Target>} */
const toTargets = (suites, inputs) =>
  Object.fromEntries(
    Object.entries(suites).map(([name, steps]) => [name, { steps: [steps].flat(), inputs }]),
  );

/**
 * Returns a Vitest filter for each package in these folders. A filter for a whole folder would miss the packages that are
 * Vitest projects of their own, and projects ignore `--exclude`.
 * @param {string[]} folders @param {string[]} exceptions
 */
const listPackages = (folders, ...exceptions) =>
  folders
    .flatMap((folder) =>
      readdirSync(new URL(`../../${folder}`, import.meta.url)).map((name) => `${folder}/${name}`),
    )
    .filter((each) => !exceptions.includes(each))
    .map((each) => `${each}/`);

/**
 * The targets of `npm test` and of `npm run test:full`, `test:long` and `test:release`, in the order in which they run.
 * The workflows have one job for each target. @type {Record<string, Record<string, Target>>}
 */
export const TIERS = {
  quick: {
    proxy: {
      ...PROXY,
      steps: [vitestStep('unit,smoke', 'unit and smoke tests of the proxy', `${PROXY.project}/`)],
    },
    backup: {
      ...BACKUP,
      steps: [vitestStep('unit,smoke', 'unit and smoke tests of backup', ...BACKUP_FILTERS)],
    },
    others: {
      inputs: allExcept('**/*.md'),
      steps: [
        vitestStep(
          'unit,smoke',
          'other unit and smoke tests',
          ...listPackages(['packages', 'apps', 'tools'], PROXY.project, ...BACKUP_PACKAGES),
        ),
      ],
    },
  },
  full: {
    checks: { inputs: allExcept(), steps: STATIC_CHECKS, isConcurrent: true },
    docs: { inputs: allExcept(), steps: [vitestStep('docs', 'tests of the documentation')] },
    proxy: {
      ...PROXY,
      inputs: [
        ...PROXY.inputs,
        reading('docs/reference/proxy-behavior.md docs/guides/upstream.md'),
      ],
      steps: [vitestStep('full', 'integration tests of the proxy', `${PROXY.project}/`)],
    },
    broker: {
      ...BROKER,
      steps: [vitestStep('full', 'integration tests of the broker', `${BROKER.project}/`)],
    },
    backup: {
      ...BACKUP,
      inputs: [...BACKUP.inputs, reading('docs/guides/import.md')],
      steps: [vitestStep('full', 'integration tests of backup', ...BACKUP_FILTERS)],
    },
    libraries: {
      inputs: allExcept(
        '**/*.md',
        'apps/**/*',
        'tools/{bench,cluster-sim,conformance,e2e,release}/**/*',
        'packages/{proxy-core,broker-core,backup,migration,replication-stream}/test/**/*',
      ),
      steps: [
        vitestStep(
          'full',
          'integration tests of the other libraries',
          ...listPackages(
            ['packages'],
            PROXY.project,
            BROKER.project,
            ...BACKUP_PACKAGES,
            LOCAL_CLUSTER,
          ),
        ),
      ],
    },
    clusters: {
      inputs: [
        ...allExcept('**/*.md'),
        reading('README.md docs/operations/backup.md packages/*/README.md'),
      ],
      steps: [
        vitestStep(
          'full',
          'tests of commands and clusters',
          ...listPackages(['apps', 'tools']),
          `${LOCAL_CLUSTER}/`,
        ),
        vitestStep('timed', 'timed tests', '--no-file-parallelism'),
      ],
    },
  },
  long: {
    tests: { inputs: allExcept(), steps: [vitestStep('long', 'long tests')] },
    drill: {
      inputs: allExcept(),
      steps: [vitestStep('drill', 'drills', '--no-file-parallelism', '--exclude=**/standby-age*')],
    },
    mutants: {
      inputs: allExcept('**/*.md'),
      steps: [
        {
          title: 'faults that the tests of the proxy must notice',
          args: ['run', 'e2e', 'mutants'],
        },
      ],
    },
    'previous-release': {
      inputs: allExcept('**/*.md'),
      steps: [
        { title: 'rolling upgrade and examples', args: ['run', 'e2e', 'previous-release'] },
        { title: 'machines', args: ['run', 'e2e', 'machines', '--only', 'previous-release'] },
        {
          title: 'operator and charts',
          args: ['run', 'e2e', 'kubernetes', '--layout', 'shards', 'the previous release'],
        },
      ],
    },
    ...toTargets(LONG_SUITES, allExcept('**/*.md', '**/*.test.ts')),
  },
  release: toTargets(RELEASE_SUITES, allExcept()),
};

/** Returns the folder for a target's results, which nx restores from its cache. @param {string} tier @param {string} name */
export const getResultFolder = (tier, name) => `.nx/results/${tier}-${name}`;
