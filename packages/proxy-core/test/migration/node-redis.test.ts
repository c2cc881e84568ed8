import { createCluster } from 'redis';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { MigrationFixture, pollUntil } from './migration-fixture.ts';

const COUNTERS = 20;
const LONG_TIMEOUT = { timeout: 30_000 };
const LOW = '0-8191';
const HIGH = '8192-16383';

let fixture: MigrationFixture;
beforeEach(async () => {
  fixture = await MigrationFixture.start(2);
  await fixture.sendMetadata([LOW, HIGH]);
});
afterEach(() => fixture.stop());

test("causes no node-redis errors when a proxy's last slots migrate", async () => {
  const [emptied = '', other = ''] = fixture.proxies.map(({ address }) => address);
  const cluster = createCluster({ rootNodes: [{ url: `redis://${other}` }], RESP: 3 });
  const errors: unknown[] = [];
  cluster.on('error', (error) => errors.push(error));
  await cluster.connect();
  const replies: Promise<unknown>[] = [];
  const isLeft = (): boolean => !cluster.nodeByAddress.has(emptied);
  expect(isLeft()).toBe(false);
  // Await only the previous batch, so that commands are always in flight to the node that the client drops.
  const work = async (): Promise<void> => {
    while (!isLeft()) {
      const earlier = replies.at(-1);
      for (let counter = 0; counter < COUNTERS; counter++) {
        const reply = cluster.incr(`counter:${counter}`);
        replies.push(reply.catch((error: unknown) => errors.push(error)));
      }
      await earlier;
    }
  };
  const working = work();
  await fixture.sendMetadata(
    [null, HIGH],
    [{ range: LOW, from: 0, to: 1, epoch: fixture.epoch + 1 }],
  );
  await pollUntil(async () => (await fixture.finished(1)).length > 0);
  await fixture.sendMetadata([null, [LOW, HIGH]]);
  await expect.poll(isLeft, LONG_TIMEOUT).toBe(true);
  await working;
  await Promise.all(replies);
  expect(errors).toEqual([]);
  const counters = Array.from({ length: COUNTERS }, (_, index) => cluster.get(`counter:${index}`));
  const sum = (await Promise.all(counters)).reduce((all, value) => all + Number(value), 0);
  expect(sum).toBe(replies.length);
  cluster.destroy();
});
