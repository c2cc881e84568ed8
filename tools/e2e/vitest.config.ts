import { defineTests } from '../../vitest.base.ts';

export default defineTests(import.meta.dirname, {
  // These tests measure failover times, so they run after the CPU-bound tests of the packages.
  sequence: { groupOrder: 1 },
  // A cluster under load needs most of a core. With less, its leases expire, and each new epoch adds to the load.
  maxWorkers: 2,
});
