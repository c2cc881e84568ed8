import { getReplyText } from '@undermoon/resp';
import { RawClient, startRedis } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { ALL_SLOTS, RELAXED_TIMEOUTS, setCluster } from './fixture.ts';
import { createProxyServer } from './program-proxy.ts';

const ADDRESSES = { address: '127.0.0.1:0', standaloneAddress: '127.0.0.1:0' };
const COMMANDS = [
  'SET a 1',
  'MGET a a',
  'DBSIZE',
  'EVAL return(1) 0',
  'SUBSCRIBE a',
  'PUBLISH b 1',
];

test.each([1, 2])('commands wait for the first metadata, with %i threads', async (threads) => {
  await using redis = await startRedis();
  await using proxy = await createProxyServer({
    ...ADDRESSES,
    ...RELAXED_TIMEOUTS,
    threads,
    metadataWaitMs: 600_000,
  }).listen();
  const calls = [
    ...[...COMMANDS, 'CLUSTER SLOTS'].map((line) => ({ line, address: proxy.address })),
    ...COMMANDS.map((line) => ({ line, address: proxy.standaloneAddress ?? '' })),
  ];
  const errors = calls.map(async ({ line, address }) => {
    await using client = await RawClient.connect(address);
    await client.command('PING');
    const reply = await client.command(...line.split(' '));
    return reply.type === 'error' ? [`${line}: ${reply.value}`] : [];
  });
  await using admin = await RawClient.connect(proxy.address);
  expect((await admin.command('CONFIG', 'GET', 'port')).type).toBe('array');
  // Give the commands a head start of several round trips. The test also holds for those that arrive later.
  for (let i = 0; i < 20; i++) expect(getReplyText(await admin.command('PING'))).toBe('PONG');
  await setCluster(proxy, [[redis.address, ALL_SLOTS]]);
  expect((await Promise.all(errors)).flat()).toEqual([]);
});

test('commands fail if no metadata arrives in time', async () => {
  await using proxy = await createProxyServer({ ...ADDRESSES, metadataWaitMs: 100 }).listen();
  await using client = await RawClient.connect(proxy.address);
  for (const line of ['GET a', 'CLUSTER SLOTS']) {
    expect(await client.command(...line.split(' '))).toMatchObject({
      value: expect.stringMatching(/^CLUSTERDOWN/) as unknown,
    });
  }
});
