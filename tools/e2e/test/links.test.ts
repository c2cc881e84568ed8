import { createBrokerMonitor, getStatus, registerProxy, type Problem } from '@undermoon/admin';
import { createBroker } from '@undermoon/broker-core';
import { createCoordinator } from '@undermoon/failover';
import { createProxyServer } from '@undermoon/proxy-core';
import type { Clock, Millis } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { freePort, startFaultRelay, startRedis } from '@undermoon/testkit';
import { expect, test } from 'vitest';

const AHEAD: Clock = { ...systemClock, now: () => (systemClock.now() + 3_600_000) as Millis };
const WAIT = { timeout: 50_000, interval: 250 };

test('broken links and wrong clocks are reported until they are repaired', async () => {
  await using broker = await createBroker({
    address: '127.0.0.1:0',
    monitor: createBrokerMonitor(),
  }).listen();
  await using serverA = await startRedis();
  await using serverB = await startRedis();
  let isBlocked = false;
  // Only the checks of other proxies start with QUIT, so this acts like a firewall around the host.
  await using relay = await startFaultRelay({
    target: serverB,
    intercept: () => (bytes) =>
      isBlocked && bytes.includes('QUIT') ? { bytes: Buffer.alloc(0), close: 'reset' } : { bytes },
  });
  const [a, b] = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
  const standaloneAddress = `127.0.0.1:${await freePort()}`;
  await using proxyA = await createProxyServer({ address: a, standaloneAddress }).listen();
  await using proxyB = await createProxyServer({ address: b, clock: AHEAD }).listen();
  const admin = { broker: broker.url };
  await using coordinator = await createCoordinator({
    brokers: [broker.url],
    clock: AHEAD,
  }).listen();
  await registerProxy({ ...admin, address: a, redis: [serverA.address], host: 'a' });
  await registerProxy({ ...admin, address: b, redis: [relay.address], host: 'b', skipCheck: true });
  const list = async (code: Problem['code']): Promise<string[]> =>
    (await getStatus(admin)).problems.flatMap((each) => (each.code === code ? each.message : []));

  await expect
    .poll(
      async () => (await list('CLOCK_SKEW')).map((text) => text.split(':').slice(0, -1).join(':')),
      WAIT,
    )
    .toEqual([
      `the clock of host 127.0.0.1 (coordinator ${coordinator.reporterId}) is 1 h ahead of the others`,
      `the clock of host b (proxy ${b}) is 1 h ahead of the others`,
    ]);
  await expect.poll(() => list('LINK_DOWN'), WAIT).toEqual([]);

  isBlocked = true;
  await expect
    .poll(() => list('LINK_DOWN'), WAIT)
    .toEqual([expect.stringContaining(`proxy ${a} cannot reach Redis server ${relay.address}`)]);
  const metrics = await broker.client.call('metrics');
  expect(metrics).toContain(`link_down{source="${a}",target="${relay.address}",port="redis"} 1`);
  expect(metrics).toContain(`clock_offset_seconds{kind="proxy",name="${b}"}`);
  isBlocked = false;
  await expect.poll(() => list('LINK_DOWN'), WAIT).toEqual([]);

  const closed = `127.0.0.1:${await freePort()}`;
  const targets = [
    { port: 'control', name: closed, address: closed },
    { port: 'cluster', name: b, address: b },
  ] as const;
  const { reports } = await broker.client.call('checkLinks', { body: { targets, sources: [a] } });
  const links = [{ name: closed, error: { kind: 'refused' } }];
  expect(reports).toMatchObject([
    { kind: 'broker', links },
    { name: a, links },
  ]);
  for (const proxy of [proxyA, proxyB]) {
    expect(Object.values(proxy.stats().requests.errors).filter((count) => count > 0)).toEqual([]);
  }
});
