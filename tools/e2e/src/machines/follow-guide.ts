import { startHostFaultWriter } from '../writers.ts';
import { Site } from './site.ts';

const OUTAGE_MS = 60_000;
const READ_MS = 60_000;

/**
 * Sets up three machines as described in docs/guides/machines.md, and verifies that losing one of them, with its
 * masters, its broker and its etcd member, loses no writes.
 */
export async function followGuide(): Promise<void> {
  const site = await Site.boot();
  const [first] = site.machines;
  try {
    site.install();
    const clientCommand = site.start();
    await site.waitUntilHealthy();
    const status = first.run('undermoon status');
    if (!status.includes('3 running') || status.includes('warning')) throw new Error(status);
    const reply = first.run(clientCommand);
    if (reply !== 'OK\n') throw new Error(`redis-cli printed: ${reply}`);
    await loseOne(site);
  } catch (error) {
    site.printLogs();
    throw error;
  }
}

async function loseOne(site: Site): Promise<void> {
  const [first, second] = site.machines;
  await using writers = startHostFaultWriter(
    [first, second].map(({ host }) => `${host.ip}:6001`),
    0,
    site.readSecret('password'),
  );
  await writers.waitForWrites(performance.now(), OUTAGE_MS);
  const cutAt = performance.now();
  // Every client of the brokers and of etcd tries the first machine first.
  const heal = site.network.isolate([first.host]);
  // Replies already in flight can arrive after the partition, so only writes after the failover prove recovery.
  await site.waitUntilHealthy();
  await writers.waitForWrites(performance.now(), OUTAGE_MS);
  const outageMs = Math.round(writers.getLongestPauseMs(cutAt));
  heal();
  await writers.waitForWrites(performance.now(), OUTAGE_MS);
  await writers.verify(READ_MS);
  console.info(`${writers.acknowledged} writes, 0 lost; longest pause ${outageMs} ms`);
}
