import { defineTests } from '../../vitest.base.ts';

export default defineTests(import.meta.dirname, {
  // Most tests start many processes.
  testTimeout: 240_000,
  hookTimeout: 120_000,
});
