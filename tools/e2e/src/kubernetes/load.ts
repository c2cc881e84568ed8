import { PreloadedKeys } from '../chaos/preloaded-keys.ts';
import { openIoredis } from '../ioredis-client.ts';
import { startHostFaultWriter, startWriteProbe } from '../writers.ts';
import type { TestedCluster } from './cluster.ts';

const WRITE_MS = 120_000;
const READ_MS = 60_000;

let rounds = 0;

/**
 * Runs `work` while clients write to all slots. Throws if an acknowledged write is lost or, with `'no errors'`, if
 * an ioredis client sees an error.
 */
export async function underLoad(
  cluster: TestedCluster,
  tolerated: 'no errors' | 'an outage',
  work: () => Promise<void>,
): Promise<string> {
  rounds += 1;
  const password = await cluster.readCredential('password');
  await using preloaded = new PreloadedKeys([cluster.service], rounds, { password });
  await preloaded.fill(READ_MS);
  await using writers = startHostFaultWriter([cluster.service], rounds, password);
  const client = await openIoredis({
    nodes: await cluster.proxies(),
    protocol: 2,
    password,
    commandTimeoutMs: 10_000,
  });
  const probe = startWriteProbe(client, `round:${rounds}`);
  const waitForWrites = (): Promise<void> => writers.waitForWrites(performance.now(), WRITE_MS);
  try {
    await waitForWrites();
    const startedAt = performance.now();
    await work();
    await waitForWrites();
    const outageMs = Math.round(writers.getLongestPauseMs(startedAt));
    await Promise.all([writers.stop(), probe.stop()]);
    const errors = probe.getErrors(startedAt);
    if (tolerated === 'no errors' && errors.length > 0) {
      throw new Error(`clients had ${errors.length} errors: ${errors[0]?.message}`);
    }
    await writers.verify(READ_MS);
    await preloaded.verify(READ_MS);
    return `${writers.acknowledged} writes acknowledged, none lost, ${errors.length} errors, longest pause ${outageMs} ms`;
  } finally {
    await probe.stop();
    await client.close();
  }
}
