// Messages and subscriptions that meet on their way between proxies. A client's transactions publish on their own shards.
import { type RedisServer, startFaultRelay, startRedis } from '@undermoon/testkit';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { keysIn, Shards, TWO_EACH } from '../shards.ts';
import { textOf } from './pubsub-fixture.ts';

/** One key on each of the four shards. The first takes the PUBLISH of the first proxy. */
const KEYS = TWO_EACH.flatMap(([range]) => keysIn(range, 1));
const DELAY_MS = 40;
let servers: RedisServer[];

beforeAll(async () => void (servers = await Promise.all(KEYS.map(() => startRedis()))));
afterAll(() => Promise.all(servers.map((server) => server.stop())));

/** Starts proxies whose servers are late with every message that says `slow`. */
async function start(): Promise<Shards> {
  const relays = await Promise.all(
    servers.map((target) =>
      startFaultRelay({
        target,
        intercept: () => (bytes, direction) => ({
          bytes,
          delayMs: direction === 'down' && bytes.includes('slow-') ? DELAY_MS : 0,
        }),
      }),
    ),
  );
  // Only the addresses are read.
  const shards = await Shards.startProxies(relays as never, {});
  onTestFinished(async () => {
    await shards.closeClients();
    for (const proxy of shards.proxies) proxy.destroy();
    await Promise.all(relays.map((relay) => relay.close()));
  });
  await shards.sendMetadata(TWO_EACH, { config: [['durability', 'replicated']] });
  return shards;
}

test.each(['pipelined', 'one by one'])(
  'messages that are sent %s arrive in order',
  async (mode) => {
    const shards = await start();
    const subscribers = [await shards.connect(0), await shards.connect(1)];
    for (const subscriber of subscribers) await subscriber.query('SUBSCRIBE news');
    const publisher = await shards.connect(0);
    const publish = (key: string | null, text: string): string[] =>
      key === null
        ? [`PUBLISH news ${text}`]
        : ['MULTI', `SET ${key} x`, `PUBLISH news ${text}`, 'EXEC'];
    const places = [null, ...KEYS];
    for (const first of places) {
      for (const second of places.filter((each) => each !== first)) {
        const received = subscribers.map(({ client }) => client.replies(2));
        const texts = [`slow-${first}`, `fast-${second}`] as const;
        const steps = [publish(first, texts[0]), publish(second, texts[1])];
        for (const lines of mode === 'pipelined' ? [steps.flat()] : steps)
          await publisher.query(...lines);
        for (const messages of await Promise.all(received))
          expect(messages.map(textOf)).toEqual(texts.map((text) => `message news ${text}`));
      }
    }
  },
);

test('clients of two proxies that subscribe to a channel at the same moment stay connected', async () => {
  const shards = await start();
  const subscribers = [await shards.connect(0), await shards.connect(1)];
  // Each proxy's own subscription is still pending when the other's arrives.
  for (const [i, channel] of ['slow-a', 'slow-b', 'slow-c'].entries()) {
    const replies = await Promise.all(
      subscribers.map((each) => each.query(`SUBSCRIBE ${channel}`)),
    );
    expect(replies.flat()).toEqual(subscribers.map(() => `[subscribe ${channel} ${i + 1}]`));
  }
});

test("a node's subscriber to keyspace events stays connected when another needs the whole cluster's", async () => {
  const shards = await start();
  const [ofNode, ofCluster] = [await shards.connectToCluster(0), await shards.connect(0)];
  for (const each of [ofNode, ofCluster]) await each.query('SUBSCRIBE __keyevent@0__:del');
  expect(await ofNode.query('SUBSCRIBE news')).toEqual(['[subscribe news 2]']);
});
