import { expect, it } from 'vitest';

import { startCluster } from '../src/index.ts';

it('registers a host although a request to the broker times out', { timeout: 90_000 }, async () => {
  await using cluster = await startCluster({ shards: 0 });
  const { broker, brokerClient } = cluster;
  // Two timeouts outlast the start of the host and its first request.
  const stall = async (): Promise<void> => {
    broker.pause();
    await expect(brokerClient.epoch()).rejects.toMatchObject({ code: 'BROKER_TIMEOUT' });
    await expect(brokerClient.epoch()).rejects.toMatchObject({ code: 'BROKER_TIMEOUT' });
    broker.resume();
  };
  const [, host] = await Promise.all([stall(), cluster.addHost()]);
  expect(await brokerClient.proxyAddresses()).toContain(host.address);
});
