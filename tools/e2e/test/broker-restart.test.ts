import { RawClient, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { requestBroker, brokerEpoch } from '../src/broker-http.ts';
import { startIdleCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

// A coordinator does a full read if its watch has not responded within one tick. On a busy machine, a short tick
// would expire before the response arrives.
const TICK_MS = 3000;
const running = useCluster(() =>
  // With one coordinator, the broker's request counts are those of that coordinator.
  startIdleCluster({
    coordinators: 1,
    spareProxies: 1,
    settings: { coordinator: { tick_ms: TICK_MS } },
  }),
);

async function metrics(): Promise<ReadonlyMap<string, number>> {
  const response = await fetch(`${running().brokerUrl}/metrics`);
  const lines = (await response.text()).split('\n').filter((line) => !line.startsWith('#'));
  return new Map(
    lines.map((line) => {
      const space = line.lastIndexOf(' ');
      return [line.slice(0, space), Number(line.slice(space + 1))];
    }),
  );
}

/** Returns the number of requests that the broker has handled for a route. */
async function requests(route: string): Promise<number> {
  const prefix = 'undermoon_broker_http_request_duration_seconds_count';
  const found = [...(await metrics())].filter(
    ([name]) => name.startsWith(prefix) && name.includes(`route="/api/v3${route}"`),
  );
  return found.reduce((sum, [, count]) => sum + count, 0);
}

async function watched(): Promise<void> {
  await until(
    'the coordinator watches',
    async () => (await metrics()).get('undermoon_broker_watchers') === 1,
    { timeoutMs: 60_000 },
  );
}

/** Counts the requests that only a full read of the documents sends. */
async function countFullReads(): Promise<number> {
  return (await requests('/clusters/names')) + (await requests('/proxies/meta/:address'));
}

/**
 * Waits until the coordinator has no read left to do. Each inventory starts with the epoch, and lists the proxies only
 * if the coordinator's cache is behind. A change during its first read leaves it behind for up to two ticks.
 */
async function untilUpToDate(): Promise<void> {
  const wait = { timeoutMs: 60_000 };
  const countReads = async (): Promise<number> =>
    (await requests('/proxies/addresses')) + (await countFullReads());
  const isUpToDate = async (): Promise<boolean> => {
    const reads = await countReads();
    const started = await requests('/epoch');
    await until('a whole inventory', async () => (await requests('/epoch')) >= started + 2, wait);
    return (await countReads()) === reads;
  };
  await until('an inventory finds nothing to read', isUpToDate, wait);
}

/** Changes a cluster setting and waits until its proxies have it. */
async function change(scanCount: number): Promise<void> {
  const { brokerUrl, proxies } = running();
  const body = { migration_scan_count: `${scanCount}` };
  expect((await requestBroker(brokerUrl, 'PATCH', '/clusters/config/demo', body)).status).toBe(200);
  const epoch = await brokerEpoch(brokerUrl);
  const members = (await requestBroker(brokerUrl, 'GET', '/metadata')).json as {
    all_proxies: Record<string, { cluster: string | null }>;
  };
  for (const { address } of proxies) {
    if (members.all_proxies[address]?.cluster === null) continue;
    await using client = await RawClient.connect({ port: Number(address.split(':')[1]) });
    await until(
      `${address} knows epoch ${epoch}`,
      async () => {
        const reply = await client.command('UMCTL', 'GETEPOCH');
        return reply.type === 'integer' && Number(reply.value) >= epoch;
      },
      { timeoutMs: 60_000 },
    );
  }
}

it(
  'a watching coordinator fetches only what changed, even after a broker restart',
  { timeout: 240_000 },
  async () => {
    const cluster = running();
    for (const [round, scanCount] of [17, 18].entries()) {
      await watched();
      const epoch = await brokerEpoch(cluster.brokerUrl);
      await untilUpToDate();
      const fullReads = await countFullReads();
      const before = await requests('/clusters/meta/:name');
      await change(scanCount);
      await untilUpToDate();
      expect(await countFullReads(), `round ${round}`).toBe(fullReads);
      const reads = (await requests('/clusters/meta/:name')) - before;
      // A sync record can change at any time. The coordinator reads it after relaying it, and again from the watch.
      const otherChanges = (await brokerEpoch(cluster.brokerUrl)) - epoch - 1;
      expect(reads, `round ${round}`).toBeGreaterThanOrEqual(1);
      expect(reads, `round ${round}`).toBeLessThanOrEqual(1 + 2 * otherChanges);
      if (round > 0) return;
      await cluster.broker.restart();
    }
  },
);
