import { RawClient, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { requestBroker, brokerEpoch } from '../src/broker-http.ts';
import { startTestCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const COORDINATORS = 2;
// A coordinator does a full read if its watch has not responded within one tick. On a busy machine, a short tick
// would expire before the response arrives.
const TICK_MS = 3000;
const running = useCluster(() =>
  startTestCluster({ settings: { coordinator: { tick_ms: TICK_MS } } }),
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
    'all coordinators watch',
    async () => (await metrics()).get('undermoon_broker_watchers') === COORDINATORS,
    { timeoutMs: 60_000 },
  );
}

/** Waits for `count` inventory requests. Each coordinator sends about one per tick. */
async function inventories(count: number): Promise<void> {
  const before = await requests('/epoch');
  await until('inventories', async () => (await requests('/epoch')) >= before + count, {
    timeoutMs: 60_000,
  });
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
      { timeoutMs: 10_000 },
    );
  }
}

it(
  'watching coordinators fetch only what changed, even after a broker restart',
  { timeout: 240_000 },
  async () => {
    const cluster = running();
    for (const [round, scanCount] of [17, 18].entries()) {
      await watched();
      // Wait for the initial reads to finish.
      await inventories(2 * COORDINATORS);
      const clusters = await requests('/clusters/meta/:name');
      const lists = await requests('/proxies/addresses');
      const documents = await requests('/proxies/meta/:address');
      await change(scanCount);
      await inventories(2 * COORDINATORS);
      expect((await requests('/clusters/meta/:name')) - clusters, `round ${round}`).toBe(
        COORDINATORS,
      );
      expect(await requests('/proxies/addresses')).toBe(lists);
      expect(await requests('/proxies/meta/:address')).toBe(documents);
      if (round > 0) return;
      await cluster.broker.restart();
    }
  },
);
