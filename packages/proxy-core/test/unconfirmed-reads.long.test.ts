import { chooseSeed, seededRandom } from '@undermoon/testkit';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ReceiptSubscription } from '../src/backend/receipt-subscription.ts';
import { begin, startShard } from './permits.ts';
import { runAtInterval, runRandomPipelines } from './random-pipelines.ts';
import { query, useReplicated } from './use-replicated.ts';

const controlPassword = 'wraps-every-script';
const replicated = useReplicated({
  standaloneAddress: '127.0.0.1:0',
  controlPassword,
  backendConnNum: 2,
  backendConnNumLarge: 2,
});

test.for([
  ['replicated', 1],
  ['replicated_strict', 3],
] as const)(
  'with %s and %i threads, every reply belongs to its command, and shows only confirmed writes',
  async ([durability, threads]) => {
    const seed = chooseSeed(process.env['PROXY_SEED']);
    const shard = await startShard(replicated, durability, { threads, controlPassword });
    const { correctCount, problems } = await runRandomPipelines(shard, seededRandom(seed));
    expect(problems, `PROXY_SEED=${seed}`).toEqual([]);
    expect(correctCount).toBeGreaterThan(1000);
  },
);

test('the order of writes does not make them take turns for a distant replica', async () => {
  const roundTripMs = 130;
  const shard = await startShard(replicated, 'replicated');
  // oxlint-disable-next-line typescript/unbound-method
  const { onBytes } = ReceiptSubscription.prototype;
  const spy = vi.spyOn(ReceiptSubscription.prototype, 'onBytes');
  spy.mockImplementation(function delay(this: ReceiptSubscription, buffer, length) {
    const copy = Buffer.from(buffer.subarray(0, length));
    setTimeout(() => onBytes.call(this, copy, length), roundTripMs);
  });
  onTestFinished(() => spy.mockRestore());
  const latencies = await runAtInterval(240, 25, async (i) => {
    const client = await shard.connect();
    // WATCH gives each transaction a connection of its own.
    await query(client, `WATCH k${i}`);
    const startMs = performance.now();
    expect(await begin(client, 'MULTI', `SET k${i} 1`, 'EXEC').done).toBe('[OK]');
    return performance.now() - startMs;
  });
  expect(Math.min(...latencies.slice(-20))).toBeLessThan(4 * roundTripMs);
});
