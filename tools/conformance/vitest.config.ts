import { defineTests } from '../../vitest.base.ts';

export default defineTests(import.meta.dirname, {
  // After the unit tests: a run that lasts a minute should not share two cores with them.
  sequence: { groupOrder: 1 },
});
