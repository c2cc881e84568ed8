// Commands about other clients on the standalone ports of several proxies, compared with one Redis server.
import { RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { query, next, type Proxies, startProxies } from './pubsub/pubsub-fixture.ts';

const SOON = { timeout: 50_000, interval: 10 };

let redis: RedisServer;
const clients: RawClient[] = [];

beforeAll(async () => {
  redis = await startRedis();
});
afterEach(() => Promise.all(clients.splice(0).map((client) => client.close())));
afterAll(() => redis.stop());

async function track(connecting: Promise<RawClient>): Promise<RawClient> {
  const client = await connecting;
  clients.push(client);
  return client;
}

/** Connects to the standalone port of a proxy, or to the reference server whatever the index. */
type Connect = (index: number) => Promise<RawClient>;

async function runPubsubScenario(connect: Connect): Promise<string[]> {
  // The channels "b" and "a" are in the first and the second half of the slots.
  for (const [index, channel] of [
    [0, 'both'],
    [1, 'both'],
    [1, 'both'],
    [1, 'far'],
  ] as const) {
    const subscriber = await connect(index);
    await query(subscriber, `SUBSCRIBE ${channel}`);
    await query(subscriber, `PSUBSCRIBE ${channel[0]}*`);
    await query(subscriber, 'SSUBSCRIBE a');
    if (index === 1) await query(subscriber, 'SSUBSCRIBE b');
  }
  const replies: string[] = [];
  for (const index of [0, 1]) {
    const client = await connect(index);
    for (const line of ['CHANNELS', 'CHANNELS f*', 'SHARDCHANNELS']) {
      replies.push((await query(client, `PUBSUB ${line}`)).split(' ').toSorted().join(' '));
    }
    const counts = ['PUBSUB NUMSUB both far none', 'PUBSUB NUMPAT', 'PUBSUB SHARDNUMSUB a b'];
    const pipeline = [...counts, 'MULTI', ...counts, 'EXEC'];
    replies.push(...(await Promise.all(pipeline.map((line) => query(client, line)))));
  }
  return replies;
}

async function runClientScenario(connect: Connect): Promise<string[]> {
  const [admin, near, far, farther] = [
    await connect(0),
    await connect(0),
    await connect(1),
    await connect(1),
  ];
  await Promise.all(
    [admin, near, far, farther].map((client, i) => query(client, `CLIENT SETNAME c${i}`)),
  );
  const listNames = async (filter = ''): Promise<string> =>
    String((await query(admin, `CLIENT LIST${filter}`)).match(/name=c\d/g)?.toSorted());
  const [nearId, farId] = [await query(near, 'CLIENT ID'), await query(far, 'CLIENT ID')];
  const replies = [await listNames(), await listNames(` ID ${farId} ${nearId}`)];

  const popped = query(far, 'BLPOP empty 0');
  await expect.poll(() => query(admin, `CLIENT UNBLOCK ${farId} ERROR`), SOON).toBe('1');
  replies.push(await popped);

  replies.push(await query(admin, 'CLIENT PAUSE 60000 WRITE'));
  const written = query(far, 'DEL a');
  await expect.poll(() => query(admin, `CLIENT LIST ID ${farId}`), SOON).toContain('flags=b');
  replies.push(await query(admin, 'CLIENT UNPAUSE'), await written);

  const address = /addr=(\S+)/.exec(await query(farther, 'CLIENT INFO'))?.[1];
  for (const filter of [`ID ${farId}`, `ID ${farId}`, address, address]) {
    replies.push(await query(admin, `CLIENT KILL ${filter}`), await listNames());
  }
  await query(await connect(1), 'PING');
  replies.push(await query(admin, 'CLIENT KILL TYPE normal'), await listNames());
  return replies;
}

describe.each([1, 2])('with %i event loops per proxy', (threads) => {
  let group: Proxies;
  const connect: Connect = (index) => track(group.connectStandalone(index));
  const connectToRedis: Connect = () => track(RawClient.connect(redis.address));

  beforeAll(async () => {
    group = await startProxies(2, { threads });
  });
  afterAll(() => group.stop());

  test('CLIENT LIST, UNBLOCK, PAUSE and KILL cover all proxies', async () => {
    expect(await runClientScenario(connect)).toEqual(await runClientScenario(connectToRedis));
  });

  test('PUBSUB counts the subscribers of all proxies', async () => {
    expect(await runPubsubScenario(connect)).toEqual(await runPubsubScenario(connectToRedis));
  });

  // The channels "b" and "a" are in the first and the second half of the slots.
  test.for([
    ['SUBSCRIBE near', 'PUBLISH near x', 0],
    ['SUBSCRIBE far', 'PUBLISH far x', 1],
    ['PSUBSCRIBE match*', 'PUBLISH matched x', 1],
    ['SSUBSCRIBE {b}1', 'SPUBLISH {b}1 x', 1],
    ['SSUBSCRIBE {a}1', 'SPUBLISH {a}1 x', 0],
    ['SSUBSCRIBE {a}2', 'SPUBLISH {a}2 x', 1],
  ] as const)(
    'after %s, %s counts the one subscriber, on proxy %i',
    async ([subscribe, publish, index]) => {
      const client = await connect(0);
      const count = async (): Promise<string[]> => {
        const lines = [publish, 'MULTI', 'GET a', publish, 'EXEC'];
        const replies = await Promise.all(lines.map((line) => query(client, line)));
        return [replies[0]!, replies[4]!.split(' ').at(-1)!];
      };
      expect(await count()).toEqual(['0', '0']);
      await query(await connect(index), subscribe);
      expect(await count()).toEqual(['1', '1']);
    },
  );

  test('PUBLISH counts the clients of its own thread, and each other thread once', async () => {
    for (const index of [0, 0, 0, 1, 1, 1]) await query(await connect(index), 'SUBSCRIBE crowd');
    const count = Number(await query(await connect(0), 'PUBLISH crowd x'));
    expect(threads === 1 ? [4] : [2, 3, 4, 5]).toContain(count);
  });

  test('the cluster port counts only its own proxy, as a Redis Cluster node does', async () => {
    await query(await connect(1), 'SUBSCRIBE news');
    const client = await track(group.connect(0));
    expect(await query(client, 'PUBSUB NUMSUB news')).toBe('news 0');
    expect(await query(client, 'PUBLISH news x')).toBe('0');
  });
});

test('an unreachable proxy fails the queries about all clients, but not PUBLISH', async () => {
  const group = await startProxies(3, { password: 'secret' });
  try {
    const client = await track(group.connectStandalone(0));
    const subscriber = await track(group.connectStandalone(1));
    await query(subscriber, 'SUBSCRIBE news');
    expect(await query(client, 'PUBSUB NUMSUB news')).toBe('news 1');
    const { address } = group.proxies[2]!;
    group.proxies[2]!.destroy();
    for (const line of [
      'PUBSUB NUMSUB news',
      'PUBSUB CHANNELS',
      'CLIENT LIST',
      'CLIENT KILL ID 1',
    ]) {
      expect(await query(client, line)).toMatch(new RegExp(`^CLUSTERDOWN .* proxy ${address} `));
    }
    expect(await query(client, 'PUBLISH news x')).toBe('1');
    expect(await next(subscriber, 1)).toEqual(['message news x']);
    expect(await query(client, 'PUBLISH unheard x')).toBe('0');
  } finally {
    await group.stop();
  }
});
