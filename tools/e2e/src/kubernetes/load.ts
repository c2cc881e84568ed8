import { Stock } from '../chaos/stock.ts';
import { openIoredis } from '../ioredis-client.ts';
import { startHostFaultWriter, startWriteProbe } from '../writers.ts';
import type { TestedCluster } from './cluster.ts';

const ANSWER_MS = 120_000;
const READ_MS = 60_000;

let rounds = 0;

/**
 * Does something to a cluster while clients write to all of it. Fails when an acknowledged write is lost, and, where no errors
 * are promised, when a stock client is told of one.
 */
export async function underLoad(
  cluster: TestedCluster,
  promised: 'no errors' | 'an outage',
  work: () => Promise<void>,
): Promise<string> {
  rounds += 1;
  await using stock = new Stock([cluster.service], rounds);
  await stock.fill(READ_MS);
  await using writers = startHostFaultWriter([cluster.service], rounds);
  const client = await openIoredis({
    nodes: await cluster.proxies(),
    protocol: 2,
    commandTimeoutMs: 10_000,
  });
  const probe = startWriteProbe(client, `round:${rounds}`);
  const answered = (): Promise<void> => writers.waitForWrites(performance.now(), ANSWER_MS);
  try {
    await answered();
    const startedAt = performance.now();
    await work();
    await answered();
    const outageMs = Math.round(writers.getLongestPauseMs(startedAt));
    await Promise.all([writers.stop(), probe.stop()]);
    const errors = probe.getErrors(startedAt);
    if (promised === 'no errors' && errors.length > 0) {
      throw new Error(`clients had ${errors.length} errors: ${errors[0]?.message}`);
    }
    await writers.verify(READ_MS);
    await stock.verify(READ_MS);
    return `${writers.acknowledged} writes acknowledged, none lost, ${errors.length} errors, longest pause ${outageMs} ms`;
  } finally {
    await probe.stop();
    await client.close();
  }
}
