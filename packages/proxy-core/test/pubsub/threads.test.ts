import { afterAll, beforeAll, expect, test } from 'vitest';
import { query, next, type Proxies, startProxies } from './pubsub-fixture.ts';

let group: Proxies;

beforeAll(async () => {
  group = await startProxies(2, { threads: 2 });
});

afterAll(() => group.stop());

test('delivers each message once on every event loop and counts all loops in PUBSUB', async () => {
  const clients = await Promise.all(Array.from({ length: 8 }, (_, i) => group.connect(i % 2)));
  for (const [i, client] of clients.entries()) {
    await query(client, 'SUBSCRIBE all');
    await query(client, `PSUBSCRIBE own:${i}*`);
  }
  const publishers = await Promise.all(Array.from({ length: 4 }, (_, i) => group.connect(i % 2)));
  for (const [i, publisher] of publishers.entries()) {
    await query(publisher, `PUBLISH all ${i}`);
    await query(publisher, `PUBLISH own:${i}x ${i}`);
  }
  for (const [i, client] of clients.entries()) {
    const own = i < publishers.length ? [`pmessage own:${i}* own:${i}x ${i}`] : [];
    const expected = [0, 1, 2, 3].map((from) => `message all ${from}`).concat(own);
    expect((await next(client, expected.length)).toSorted()).toEqual(expected.toSorted());
    expect(await query(client, 'PING end')).toBe('pong end');
  }
  for (const publisher of publishers) {
    expect(await query(publisher, 'PUBSUB NUMSUB all nothing')).toBe('all 4 nothing 0');
    expect(await query(publisher, 'PUBSUB CHANNELS')).toBe('all');
    expect(await query(publisher, 'PUBSUB NUMPAT')).toBe('4');
    for (const line of ['INFO', 'INFO all', 'INFO keyspace stats']) {
      expect(await query(publisher, line)).toContain(
        'pubsub_channels:1\r\npubsub_patterns:4\r\npubsubshard_channels:0\r\n',
      );
    }
  }
  await expect
    .poll(async () => /pubsub_clients:(\d+)/.exec(await query(publishers[0]!, 'INFO clients'))?.[1])
    .toBe('4');
  await Promise.all([...clients, ...publishers].map((client) => client.close()));
});
