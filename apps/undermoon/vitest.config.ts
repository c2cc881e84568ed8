import { defineTests } from '../../vitest.base.ts';

export default defineTests(import.meta.dirname, {
  // Most tests start many processes.
  testTimeout: 120_000,
  hookTimeout: 120_000,
});
