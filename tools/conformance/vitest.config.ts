import { defineTests } from '../../vitest.base.ts';

export default defineTests(import.meta.dirname, {
  // After the unit tests: a run that lasts a minute should not share two cores with them.
  sequence: { groupOrder: 1 },
  // Must equal that of tools/e2e, which is in the same group.
  maxWorkers: 2,
});
