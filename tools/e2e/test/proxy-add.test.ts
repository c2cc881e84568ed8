import { once } from 'node:events';
import { createServer } from 'node:net';
import { listProxies, registerProxy } from '@undermoon/admin';
import { createBroker } from '@undermoon/broker-core';
import { createProxyServer } from '@undermoon/proxy-core';
import type { Clock, Millis } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { freePort, startRedis } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';

async function startHost(clock: Clock = systemClock) {
  const redis = await startRedis();
  const address = `127.0.0.1:${await freePort()}`;
  const standaloneAddress = `127.0.0.1:${await freePort()}`;
  const proxy = createProxyServer({ address, standaloneAddress, threads: 1, clock });
  await proxy.listen();
  const stop = async (): Promise<void> => {
    await proxy.close();
    await redis[Symbol.asyncDispose]();
  };
  onTestFinished(stop);
  return { options: { address, redis: [redis.address], host: address }, stop };
}

test(
  'a proxy is registered only if its links work and its clock is right',
  { timeout: 60_000 },
  async () => {
    const broker = createBroker({ address: '127.0.0.1:0' });
    await broker.listen();
    onTestFinished(() => broker.close());
    const admin = { broker: broker.url };
    const [first, dead, newcomer, early] = await Promise.all([
      startHost(),
      startHost(),
      startHost(),
      startHost({
        now: () => (systemClock.now() + 3_600_000) as Millis,
        monotonicMs: () => systemClock.monotonicMs(),
        after: (delayMs, callback) => systemClock.after(delayMs, callback),
      }),
    ]);
    await registerProxy({ ...admin, ...first.options });
    await registerProxy({ ...admin, ...dead.options });
    await dead.stop();

    const port = await freePort();
    const firewall = createServer((socket) => socket.resume().end()).listen(port, '127.0.0.1');
    onTestFinished(() => void firewall.close());
    await once(firewall, 'listening');
    const blocked = `127.0.0.1:${port}`;
    await expect(
      registerProxy({ ...admin, ...newcomer.options, redis: [blocked] }),
    ).rejects.toThrow(`* proxy ${first.options.address} cannot reach Redis server ${blocked}`);
    await expect(registerProxy({ ...admin, ...early.options })).rejects.toThrow(
      /the clock of proxy .* differs from the broker's by 3\d{3} s/,
    );
    expect(await listProxies(admin)).toHaveLength(2);

    await registerProxy({ ...admin, ...newcomer.options });
    await registerProxy({ ...admin, ...early.options, skipCheck: true });
    expect(await listProxies(admin)).toHaveLength(4);
  },
);
