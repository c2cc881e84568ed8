import { setTimeout as delay } from 'node:timers/promises';

import { expect, it } from 'vitest';

import { startCluster } from '../src/index.ts';

/** Outlasts the start of a host and the timeout of one request. */
const STALL_MS = 9000;

it('registers a host although a request to the broker times out', { timeout: 90_000 }, async () => {
  await using cluster = await startCluster({ shards: 0 });
  cluster.broker.pause();
  const [host] = await Promise.all([
    cluster.addHost(),
    delay(STALL_MS).then(() => cluster.broker.resume()),
  ]);
  expect(await cluster.brokerClient.proxyAddresses()).toContain(host.address);
});
