// Pub/Sub during proxy failures: message loss for clients that stay connected and for clients that
// resubscribe.
import { once } from 'node:events';
import { createBrokerClient } from '@undermoon/broker-api/client';
import { keySlot, RawClient, slotTags, until, within } from '@undermoon/testkit';
import { Cluster, Redis } from 'ioredis';
import { createCluster } from 'redis';
import { afterEach, expect, it } from 'vitest';
import { clusterDocument, type ClusterDocument } from '../src/broker-http.ts';
import { memberAddresses, servingAddresses, untilHealthy } from '../src/cluster-state.ts';
import { NumberedInbox, NumberedPublisher } from '../src/numbered-messages.ts';
import { getProxy, crashHost, startTestCluster } from '../src/test-cluster.ts';
import { startNodes, useCluster } from './use-cluster.ts';

const HEAL_MS = 30_000;
const NEWS = 'news';

const running = useCluster(() => startTestCluster({ shards: 4, spareProxies: 1 }));

const open: (() => Promise<unknown>)[] = [];

afterEach(async () => {
  for (const close of open.splice(0).toReversed()) await close();
});

function document(): Promise<ClusterDocument> {
  return clusterDocument(running().brokerUrl, 'demo');
}

/** Returns the proxy that serves a slot. */
async function findOwner(slot: number): Promise<string> {
  const { nodes } = await document();
  const owner = nodes.find(({ slots }) =>
    slots.some(({ range_list: ranges }) => ranges.some(([a, b]) => a <= slot && slot <= b)),
  );
  if (owner === undefined) throw new Error(`nobody serves slot ${slot}`);
  return owner.proxy_address;
}

/** Returns a channel name that hashes to a proxy's first slot. */
async function channelAt(address: string): Promise<string> {
  const node = (await document()).nodes.find(
    ({ proxy_address: at, slots }) => at === address && slots.length > 0,
  );
  return `{${slotTags()[node?.slots[0]?.range_list[0]?.[0] ?? 0]}}shard`;
}

function publishShard(channel: string): NumberedPublisher {
  const publisher = new NumberedPublisher(['SPUBLISH', channel], () => findOwner(keySlot(channel)));
  open.push(() => publisher.stop());
  return publisher;
}

/** Subscribes to each shard channel with both ioredis and node-redis. */
async function shardInboxes(channels: readonly string[]): Promise<NumberedInbox[][]> {
  const nodes = startNodes(running());
  const ioredis = new Cluster(
    nodes.map((node) => ({ host: '127.0.0.1', port: getProxy(running(), node).port })),
    { shardedSubscribers: true },
  );
  open.push(async () => ioredis.disconnect());
  for (const event of ['error', 'node error']) ioredis.on(event, () => undefined);
  await once(ioredis, 'ready');
  const nodeRedis = createCluster({
    RESP: 3,
    rootNodes: nodes.map((node) => ({ url: `redis://${node}` })),
  });
  open.push(async () => nodeRedis.destroy());
  for (const event of ['error', 'node-error']) nodeRedis.on(event, () => undefined);
  await nodeRedis.connect();
  const inboxes = new Map<string, NumberedInbox>();
  ioredis.on('smessage', (channel: string, message: string) => inboxes.get(channel)?.note(message));
  return Promise.all(
    channels.map(async (channel) => {
      const mine = new NumberedInbox(`ioredis ${channel}`);
      const theirs = new NumberedInbox(`node-redis ${channel}`);
      inboxes.set(channel, mine);
      await ioredis.ssubscribe(channel);
      await nodeRedis.sSubscribe(channel, theirs.note);
      return [mine, theirs];
    }),
  );
}

/** Subscribes directly at one proxy. */
async function inboxAt(address: string): Promise<NumberedInbox> {
  const inbox = new NumberedInbox(`a client of ${address}`);
  const client = new Redis(getProxy(running(), address).port, '127.0.0.1');
  open.push(async () => client.disconnect());
  client.on('message', (_: string, message: string) => inbox.note(message));
  await client.subscribe(NEWS);
  return inbox;
}

/** Subscribes with a cluster client, which chooses the proxy. */
async function inboxOfCluster(): Promise<NumberedInbox> {
  const inbox = new NumberedInbox('ioredis Cluster');
  const nodes = startNodes(running());
  const client = new Cluster(
    nodes.map((node) => ({ host: '127.0.0.1', port: getProxy(running(), node).port })),
  );
  open.push(async () => client.disconnect());
  for (const event of ['error', 'node error']) client.on(event, () => undefined);
  client.on('message', (_: string, message: string) => inbox.note(message));
  await client.subscribe(NEWS);
  return inbox;
}

async function subscriberCount(address: string): Promise<number> {
  await using client = await RawClient.connect(address);
  const reply = await client.command('PUBSUB', 'NUMSUB', NEWS);
  const count = reply.type === 'array' ? reply.items[1] : undefined;
  return count?.type === 'integer' ? Number(count.value) : 0;
}

/** Finds the proxy that has a subscriber. */
async function subscribedAt(addresses: readonly string[]): Promise<string> {
  for (const address of addresses) if ((await subscriberCount(address)) > 0) return address;
  throw new Error('nobody is subscribed');
}

async function untilReplaced(address: string): Promise<void> {
  await until(
    `${address} leaves`,
    async () => !memberAddresses(await document()).includes(address),
    { timeoutMs: HEAL_MS },
  );
}

it('a drain and its reversal lose no message', { timeout: 60_000 }, async () => {
  const serving = servingAddresses(await document());
  const [drained = ''] = serving;
  const inboxes = await Promise.all(serving.map(inboxAt));
  const news = new NumberedPublisher(['PUBLISH', NEWS], () => Promise.resolve(drained));
  open.push(() => news.stop());
  const broker = createBrokerClient({ brokers: [running().brokerUrl] });
  open.push(() => broker.close());
  const isServing = async (): Promise<boolean> =>
    servingAddresses(await document()).includes(drained);
  await news.more(20);
  await broker.drainProxy(drained);
  await until('the proxy has no masters', async () => !(await isServing()), { timeoutMs: HEAL_MS });
  await news.more(20);
  await broker.undrainProxy(drained);
  await until(
    'the masters are back',
    () => broker.balanceCluster('demo').then(isServing, () => false),
    { timeoutMs: HEAL_MS },
  );
  const last = await news.more(20);
  await news.stop();
  for (const inbox of inboxes) {
    await inbox.waitFor(last);
    expect(inbox.faults(news.acknowledged).gaps, inbox.name).toEqual([]);
  }
  await untilHealthy(running(), HEAL_MS);
});

it(
  'when a host fails, subscribers miss nothing after reconnecting, and other shards’ channels nothing',
  { timeout: 150_000 },
  async () => {
    const serving = servingAddresses(await document());
    const cluster = await inboxOfCluster();
    const victim = await subscribedAt(serving);
    const others = serving.filter((address) => address !== victim);
    const stable = await Promise.all(others.map(inboxAt));
    const [witness = ''] = others;
    const channels = await Promise.all([channelAt(victim), ...others.map(channelAt)]);
    const [ofVictim = [], ...ofOthers] = await shardInboxes(channels);

    const news = new NumberedPublisher(['PUBLISH', NEWS], () => Promise.resolve(witness));
    open.push(() => news.stop());
    const [atVictim, ...atOthers] = channels.map(publishShard);
    if (atVictim === undefined) throw new Error('no publisher');
    await Promise.all([news, atVictim, ...atOthers].map((publisher) => publisher.more(100)));

    const killedAt = await crashHost(getProxy(running(), victim));
    await untilReplaced(victim);
    await untilHealthy(running(), HEAL_MS);
    const back = await Promise.all([news.more(100), atVictim.more(100)]);
    await Promise.all([
      cluster.waitFor(back[0]),
      ...ofVictim.map((inbox) => inbox.waitFor(back[1])),
    ]);
    console.info(`all hear again after ${Math.round(performance.now() - killedAt)} ms`);
    await Promise.all([news, atVictim, ...atOthers].map((publisher) => publisher.more(100)));

    for (const publisher of [news, atVictim, ...atOthers]) await publisher.stop();
    const all = [
      ...stable.map((inbox) => ({ inbox, publisher: news, gaps: 1 })),
      // It loses its proxy, and is disconnected again when the failover is done.
      { inbox: cluster, publisher: news, gaps: 2 },
      ...ofVictim.map((inbox) => ({ inbox, publisher: atVictim, gaps: 1 })),
      ...ofOthers.flatMap((inboxes, i) =>
        inboxes.map((inbox) => ({ inbox, publisher: atOthers[i] ?? news, gaps: 0 })),
      ),
    ];
    for (const { inbox, publisher, gaps } of all) {
      await inbox.waitFor(publisher.acknowledged.at(-1) ?? 0);
      const faults = inbox.faults(publisher.acknowledged);
      console.info(`${inbox.name}: ${inbox.numbers.length} messages, missed ${faults.gaps.join()}`);
      expect([inbox.name, faults.disorders]).toEqual([inbox.name, 0]);
      expect(faults.gaps.length, inbox.name).toBeLessThanOrEqual(gaps);
    }
  },
);

it(
  'a proxy that resumes after a freeze notifies its subscribers that their slots have moved',
  { timeout: 150_000 },
  async () => {
    await untilHealthy(running(), HEAL_MS);
    const [address = ''] = servingAddresses(await document());
    const channel = await channelAt(address);
    await using subscriber = await RawClient.connect(address);
    await subscriber.command('SSUBSCRIBE', channel);
    const victim = getProxy(running(), address);
    victim.pause();
    try {
      await until(
        `${address} serves nothing`,
        async () => !servingAddresses(await document()).includes(address),
        { timeoutMs: HEAL_MS },
      );
    } finally {
      victim.resume();
    }
    const notification = await within('the slot has left', subscriber.reply(), HEAL_MS);
    const args = notification.type === 'array' ? notification.items : [];
    expect(args.map((arg) => ('value' in arg ? String(arg.value) : arg.type))).toEqual([
      'sunsubscribe',
      channel,
      '0',
    ]);
    const reply = await subscriber.command('SSUBSCRIBE', channel);
    expect(reply).toMatchObject({ type: 'error' });
    const owner = await findOwner(keySlot(channel));
    expect('value' in reply ? String(reply.value) : '').toBe(`MOVED ${keySlot(channel)} ${owner}`);
  },
);
