// A planned switchover while transactions across shards keep taking locks on the old master.
import { readFileSync } from 'node:fs';
import { drainProxy, undrainProxy } from '@undermoon/admin';
import { RawClient } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { startIdleCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const KEY_COUNT = 50;
/** A successor that waits for held commands takes about a second. */
const CATCH_UP_MS_MAX = 700;

const running = useCluster(() =>
  startIdleCluster({ preset: 'production', shards: 3, spareProxies: 0 }),
);

it('does not wait for the commands that the old master holds', { timeout: 120_000 }, async () => {
  const cluster = running();
  const state = { isRunning: true, keyCount: 0, replies: new Set<string>() };
  const nextKey = (): string => `key:${state.keyCount++ % KEY_COUNT}`;
  const write = async (client: RawClient, keyCount: number): Promise<void> => {
    const pairs = Array.from({ length: keyCount }, () => [nextKey(), 'v']).flat();
    state.replies.add(
      JSON.stringify(await client.command(keyCount > 1 ? 'MSET' : 'SET', ...pairs)),
    );
  };
  const transact = async (client: RawClient): Promise<void> => {
    const key = nextKey();
    for (const command of [['WATCH', key], ['GET', key], ['MULTI'], ['SET', key, 'v'], ['EXEC']])
      await client.command(...command);
  };
  const steps = [
    (client: RawClient) => write(client, 6),
    (client: RawClient) => write(client, 1),
    transact,
  ];
  const clients = cluster.proxies.flatMap(({ standaloneAddress }) =>
    steps.map(async (step) => {
      await using client = await RawClient.connect(standaloneAddress);
      while (state.isRunning) await step(client);
    }),
  );
  try {
    for (const { address } of cluster.proxies) {
      await drainProxy({ ...cluster.adminOptions, address });
      await undrainProxy({ ...cluster.adminOptions, address });
    }
  } finally {
    state.isRunning = false;
    await Promise.all(clients);
  }
  expect([...state.replies]).toEqual([JSON.stringify({ type: 'simple', value: 'OK' })]);
  const logs = cluster.proxies.map(({ logFile }) => readFileSync(logFile, 'utf8')).join('');
  const catchUps = [...logs.matchAll(/"outcome":"caught-up","tookMs":(\d+)/g)].map(([, ms]) =>
    Number(ms),
  );
  expect(catchUps.length).toBeGreaterThanOrEqual(cluster.proxies.length);
  expect(catchUps.filter((ms) => ms > CATCH_UP_MS_MAX)).toEqual([]);
});
