import path from 'node:path';
import { defineConfig } from 'vitest/config';
import { defineTests } from './vitest.base.ts';
import { listTestPatterns, UNIT_TESTS } from './vitest.tiers.ts';

/** Packages whose integration tests start whole clusters, and need the settings in their own vitest.config.ts. */
const CLUSTER_PACKAGES = ['apps/undermoon', 'tools/e2e', 'tools/conformance'];

/** Integration tests mostly wait for timeouts and other processes, so three workers keep two cores busy. */
const maxWorkers = 3;

// All other tests form one project. A project transforms and loads its modules by itself, so one for each package
// would load the shared packages thirty times.
const workspace = defineTests(import.meta.dirname, {
  name: 'workspace',
  include: listTestPatterns().map((pattern) => `{packages,apps,tools}/*/${pattern}`),
  // Running tests keep temporary fixtures in hidden folders, with files that are named like tests.
  exclude: [...CLUSTER_PACKAGES.map((folder) => `${folder}/test/**`), 'tools/*/test/.*/**'],
});

const clusterProjects = CLUSTER_PACKAGES.map((folder) => ({
  extends: `${folder}/vitest.config.ts`,
  root: path.join(import.meta.dirname, folder),
  test: { name: path.basename(folder), exclude: [UNIT_TESTS], maxWorkers },
}));

export default defineConfig({
  test: {
    projects: [workspace, ...clusterProjects],
    maxWorkers,
    // A tier has hundreds of files, so it lists only those that fail.
    reporters: [
      process.env['UNDERMOON_TEST_TIERS'] ? 'minimal' : 'default',
      './tools/repo-checks/src/tally-reporter.mjs',
    ],
    coverage: {
      provider: 'v8',
      include: ['{packages,apps}/*/src/**/*.ts'],
      exclude: ['**/*.test.ts'],
      // coverage-report.mjs adds the lines that child processes and worker threads have run.
      reportsDirectory: 'coverage/vitest',
      reporter: ['json'],
      reportOnFailure: true,
    },
  },
});
