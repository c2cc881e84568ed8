import { Cluster } from 'ioredis';
import { createCluster } from 'redis';
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest';
import { MoveFixture, valueOf } from './move-fixture.ts';

/** It is in slot 3300. */
const KEY = 'b';
const SOON = { timeout: 10_000, interval: 10 };
const DOWN = 'CLUSTERDOWN Hash slot not served';

let fixture: MoveFixture;

beforeEach(async () => {
  fixture = await MoveFixture.start(3);
  await fixture.tell(['0-4095', '4096-8191', '8192-16383']);
});
afterEach(() => fixture.stop());

const addressOf = (index: number): string => fixture.proxies[index]?.address ?? '';
const replyOf = async (index: number): Promise<unknown> =>
  valueOf(await fixture.ask(index, 'GET', KEY));
const wordsFor = (cluster: string): string[] => [
  'UMCTL',
  'SETCLUSTER',
  'v2',
  `${++fixture.epoch}`,
  'NOFLAG',
  cluster,
];

it('node-redis finds the cluster again when its proxy was replaced, but still runs', async () => {
  const client = createCluster({ rootNodes: [{ url: `redis://${addressOf(0)}` }] });
  // It reports the node that has no list of slots, and asks the next.
  client.on('error', () => undefined);
  await client.connect();
  onTestFinished(() => client.destroy());
  await client.get(KEY);
  await fixture.tell([null, '0-8191', '8192-16383'], [], [1, 2]);
  await fixture.ask(0, ...wordsFor(''));
  await expect.poll(() => client.set(KEY, 'new'), SOON).toBe('OK');
  expect(await replyOf(1)).toBe('new');
});

it('a proxy that is freed after a shrink redirects without a gap', async () => {
  await fixture.tell([null, '0-16383', null]);
  await using client = await fixture.connect(0);
  const [, reply] = await Promise.all([
    client.command(...wordsFor('')),
    client.command('GET', KEY),
  ]);
  expect(valueOf(reply)).toBe(`MOVED 3300 ${addressOf(1)}`);
});

it('so it does for a client whose commands it was still sending on', async () => {
  await using client = await fixture.connect(0);
  await client.command('HELLO', '3');
  await client.command('CLIENT', 'MAINT_NOTIFICATIONS', 'ON');
  const move = { range: '0-4095', from: 0, to: 1, epoch: fixture.epoch + 1 };
  await fixture.tell([null, '4096-8191', '8192-16383'], [move]);
  await expect.poll(() => replyOf(0), SOON).toMatch(/^MOVED/);
  expect(await client.command('GET', KEY)).toMatchObject({ type: 'push' });
  expect(await client.reply()).toMatchObject({ type: 'null' });
  await fixture.tell([null, '0-8191', '8192-16383']);
  await fixture.ask(0, ...wordsFor(''));
  await expect.poll(() => replyOf(0), SOON).toMatch(/^MOVED/);
  expect(valueOf(await client.command('GET', KEY))).toMatch(/^MOVED/);
});

it('subscribers of ioredis go to another proxy when theirs is freed', async () => {
  const nodes = fixture.proxies.map(({ address }) => `redis://${address}`);
  // Each chooses one of the three by chance.
  const subscribers = Array.from({ length: 12 }, () => new Cluster(nodes));
  const hearing = new Set<Cluster>();
  for (const subscriber of subscribers) {
    onTestFinished(() => subscriber.disconnect());
    subscriber.on('message', () => hearing.add(subscriber));
    await subscriber.subscribe('news');
  }
  await fixture.tell([null, null, '0-16383']);
  for (const index of [0, 1]) await fixture.ask(index, ...wordsFor(''));
  const hearingCount = async (): Promise<number> => {
    await fixture.ask(2, 'PUBLISH', 'news', 'still here');
    return hearing.size;
  };
  await expect.poll(hearingCount, SOON).toBe(subscribers.length);
  expect(valueOf(await fixture.ask(0, 'SUBSCRIBE', 'news'))).toMatch(/^CLUSTERDOWN/);
});

it('clients are only sent to proxies that are still in that cluster', async () => {
  await fixture.ask(0, ...wordsFor(''));
  await expect.poll(() => replyOf(0), SOON).toMatch(/^MOVED/);
  const [first, second] = (await replyOf(0)) === `MOVED 3300 ${addressOf(1)}` ? [1, 2] : [2, 1];
  await fixture.ask(first, ...wordsFor('other'));
  await expect.poll(() => replyOf(0), SOON).toBe(`MOVED 3300 ${addressOf(second)}`);
  await fixture.ask(second, ...wordsFor(''));
  await expect.poll(() => Promise.all([0, second].map(replyOf)), SOON).toEqual([DOWN, DOWN]);
});
