import { findEtcd } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { canMount, runDiskFaults } from '../src/broker-faults/disk-faults.ts';
import { runFileFaults } from '../src/broker-faults/file-faults.ts';
import { runSharedFaults } from '../src/broker-faults/shared-faults.ts';
import { SHARED_STORAGES } from '../src/broker-faults/shared-stores.ts';
import { printedSeed } from './use-cluster.ts';

// A short version of `pnpm e2e faults broker`.
const note = (line: string): void => console.info(line);

it(
  'a broker with file storage loses no change when killed and detects corruption',
  { timeout: 120_000 },
  async () => {
    const seed = printedSeed('broker-file-faults');
    const counts = await runFileFaults({ seed, kills: 8, mutations: 400, note });
    expect(counts.checks).toBeGreaterThan(8);
    expect(counts.flippedFilesRefused).toBe(1);
  },
);

it.skipIf(!canMount())(
  'a broker on a full or read-only disk rejects changes and loses none (requires root)',
  { timeout: 60_000 },
  async () => {
    const counts = await runDiskFaults(printedSeed('broker-disk-faults'));
    expect(counts.refusedOnFullDisk).toBeGreaterThanOrEqual(20);
  },
);

it.for(SHARED_STORAGES)(
  'brokers that share %s storage lose no change when one of them fails',
  { timeout: 300_000 },
  async (storage, { skip }) => {
    if (storage === 'etcd' && findEtcd() === null) skip();
    const seed = printedSeed(`broker-${storage}-faults`);
    const counts = await runSharedFaults({ storage, seed, rounds: 3, note });
    expect(counts.checks).toBe(3);
    expect(counts.takeoverMs.max).toBeLessThan(10_000);
  },
);
