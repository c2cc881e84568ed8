import { defineConfig } from 'vitest/config';

export default defineConfig({
  test: {
    projects: ['packages/*', 'apps/*', 'tools/*/vitest.config.ts'],
    // Integration tests mostly wait for timeouts and other processes, so three workers keep two cores busy.
    maxWorkers: 3,
    reporters: ['default', './tools/repo-checks/src/tally-reporter.mjs'],
    coverage: {
      provider: 'v8',
      include: ['packages/*/src/**', 'apps/*/src/**'],
      reporter: ['text-summary', 'lcov'],
    },
  },
});
