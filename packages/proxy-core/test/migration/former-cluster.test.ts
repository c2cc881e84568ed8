import { RawClient } from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import { createCluster } from 'redis';
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest';
import { createProxyServer } from '../program-proxy.ts';
import { replyToStrings } from '../standalone-fixture.ts';
import { MigrationFixture, getReplyValue } from './migration-fixture.ts';

/** Hashes to slot 3300. */
const KEY = 'b';
const SOON = { timeout: 50_000, interval: 10 };
const DOWN = 'CLUSTERDOWN Hash slot not served';

let fixture: MigrationFixture;

beforeEach(async () => {
  fixture = await MigrationFixture.start(3);
  await fixture.sendMetadata(['0-4095', '4096-8191', '8192-16383']);
});
afterEach(() => fixture.stop());

const getAddress = (index: number): string => fixture.proxies[index]?.address ?? '';
const fetchReply = async (index: number): Promise<unknown> =>
  getReplyValue(await fixture.query(index, 'GET', KEY));
const buildArgs = (cluster: string): string[] => [
  'UMCTL',
  'SETCLUSTER',
  'v2',
  `${++fixture.epoch}`,
  'NOFLAG',
  cluster,
];

it('lets node-redis rediscover the cluster when its proxy was replaced but is still running', async () => {
  const client = createCluster({ rootNodes: [{ url: `redis://${getAddress(0)}` }] });
  // node-redis emits an error for the node without a slot map, then tries the next node.
  client.on('error', () => undefined);
  await client.connect();
  onTestFinished(() => client.destroy());
  await client.get(KEY);
  await fixture.sendMetadata([null, '0-8191', '8192-16383'], [], [1, 2]);
  await fixture.query(0, ...buildArgs(''));
  await expect.poll(() => client.set(KEY, 'new'), SOON).toBe('OK');
  expect(await fetchReply(1)).toBe('new');
});

it('keeps redirecting without interruption when a proxy is freed after a scale-in', async () => {
  await fixture.sendMetadata([null, '0-16383', null]);
  await using client = await fixture.connect(0);
  const [, reply] = await Promise.all([
    client.command(...buildArgs('')),
    client.command('GET', KEY),
  ]);
  expect(getReplyValue(reply)).toBe(`MOVED 3300 ${getAddress(1)}`);
});

it('also redirects a client whose commands the freed proxy was still forwarding', async () => {
  await using client = await fixture.connect(0);
  await client.command('HELLO', '3');
  await client.command('CLIENT', 'MAINT_NOTIFICATIONS', 'ON');
  const move = { range: '0-4095', from: 0, to: 1, epoch: fixture.epoch + 1 };
  await fixture.sendMetadata([null, '4096-8191', '8192-16383'], [move]);
  await expect.poll(() => fetchReply(0), SOON).toMatch(/^MOVED/);
  expect(await client.command('GET', KEY)).toMatchObject({ type: 'push' });
  expect(await client.reply()).toMatchObject({ type: 'push' });
  expect(await client.reply()).toMatchObject({ type: 'null' });
  await fixture.sendMetadata([null, '0-8191', '8192-16383']);
  await fixture.query(0, ...buildArgs(''));
  await expect.poll(() => fetchReply(0), SOON).toMatch(/^MOVED/);
  expect(getReplyValue(await client.command('GET', KEY))).toMatch(/^MOVED/);
});

it('lets ioredis subscribers switch to another proxy when theirs is freed', async () => {
  const nodes = fixture.proxies.map(({ address }) => `redis://${address}`);
  // Each subscriber picks one of the three proxies at random.
  const subscribers = Array.from({ length: 12 }, () => new Cluster(nodes));
  const hearing = new Set<Cluster>();
  for (const subscriber of subscribers) {
    onTestFinished(() => subscriber.disconnect());
    subscriber.on('message', () => hearing.add(subscriber));
    await subscriber.subscribe('news');
  }
  await fixture.sendMetadata([null, null, '0-16383']);
  for (const index of [0, 1]) await fixture.query(index, ...buildArgs(''));
  const hearingCount = async (): Promise<number> => {
    await fixture.query(2, 'PUBLISH', 'news', 'still here');
    return hearing.size;
  };
  await expect.poll(hearingCount, SOON).toBe(subscribers.length);
  expect(getReplyValue(await fixture.query(0, 'SUBSCRIBE', 'news'))).toMatch(/^CLUSTERDOWN/);
});

it('redirects only to proxies that are still in the former cluster', async () => {
  await fixture.query(0, ...buildArgs(''));
  await expect.poll(() => fetchReply(0), SOON).toMatch(/^MOVED/);
  const [first, second] = (await fetchReply(0)) === `MOVED 3300 ${getAddress(1)}` ? [1, 2] : [2, 1];
  await fixture.query(first, ...buildArgs('other'));
  await expect.poll(() => fetchReply(0), SOON).toBe(`MOVED 3300 ${getAddress(second)}`);
  await fixture.query(second, ...buildArgs(''));
  await expect.poll(() => Promise.all([0, second].map(fetchReply)), SOON).toEqual([DOWN, DOWN]);
});

it('does not send the clients of its former cluster to one that it was assigned to earlier', async () => {
  await fixture.query(1, ...buildArgs('other'));
  await fixture.query(0, ...buildArgs(''));
  const moved = `MOVED 3300 ${getAddress(2)}`;
  await expect.poll(() => fetchReply(0), SOON).toBe(moved);
  await fixture.query(2, ...buildArgs(''));
  await expect.poll(() => fetchReply(0), SOON).toBe(DOWN);
  await using spare = await createProxyServer({ address: '127.0.0.1:0' }).listen();
  await using control = await RawClient.connect(spare.address);
  await control.command(...buildArgs(''));
  const suggestion = ['UMCTL', 'HEARTBEAT', 'SPARE', '0', 'other', getAddress(1)];
  await fixture.query(0, ...suggestion);
  // A new spare gets the same suggestion later, and follows it.
  await control.command(...suggestion);
  const get = async (): Promise<unknown> => getReplyValue(await control.command('GET', KEY));
  await expect.poll(get, SOON).toMatch(/^MOVED/);
  expect(await fetchReply(0)).toBe(DOWN);
});

it('works as a seed node while it is assigned to a cluster', async () => {
  await using spare = await createProxyServer({ address: '127.0.0.1:0' }).listen();
  await using client = await RawClient.connect(spare.address);
  await using member = await fixture.connect(0);
  await client.command(...buildArgs(''));
  const [name = ''] = replyToStrings(await member.command('UMCTL', 'LISTCLUSTER'));
  await client.command('UMCTL', 'HEARTBEAT', 'SPARE', `${fixture.epoch}`, name, getAddress(0));
  const get = async (): Promise<unknown> => getReplyValue(await client.command('GET', KEY));
  await expect.poll(get, SOON).toBe(`MOVED 3300 ${getAddress(0)}`);
  for (const protocol of ['2', '3']) {
    await Promise.all([client, member].map((one) => one.command('HELLO', protocol)));
    for (const command of ['SLOTS', 'SHARDS']) {
      const expected = await member.command('CLUSTER', command);
      await expect.poll(() => client.command('CLUSTER', command), SOON).toEqual(expected);
    }
  }
  const nodes = String(getReplyValue(await client.command('CLUSTER', 'NODES')));
  expect(nodes.match(/ connected \d+-\d+$/gm)).toHaveLength(3);
  expect(nodes.match(/\S+(?=@\d+ myself)/g)).toEqual([spare.address]);
  await client.send(`UMCTL HEARTBEAT SPARE ${fixture.epoch}\r\n`);
  await client.closed;
  await using later = await RawClient.connect(spare.address);
  expect(getReplyValue(await later.command('GET', KEY))).toBe(DOWN);
});
