import { CLUSTER_TEST_ENV, defineTests } from '../../vitest.base.ts';

export default defineTests(import.meta.dirname, {
  env: CLUSTER_TEST_ENV,
  // Most tests start many processes.
  testTimeout: 240_000,
  hookTimeout: 120_000,
});
