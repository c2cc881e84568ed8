// A query that fails proves nothing about the upstream.
import { RespWriter } from '@undermoon/resp';
import type { Clock } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { startFaultRelay, startScriptedPeer } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { RecordingLogger } from '../control/control-fixture.ts';
import { useName } from './endpoint.ts';
import { useClient, useProxy, useRedis } from './helpers.ts';

/** Returns a clock on which the timers of `intervalMs` fire after 10 ms. */
function shortenInterval(intervalMs: number): Clock {
  const after: Clock['after'] = (ms, callback) =>
    systemClock.after(ms === intervalMs ? 10 : ms, callback);
  return { ...systemClock, after };
}

test.each(['MULTI', 'psubscribe'])(
  'repeats a permission check that timed out at %s',
  async (command) => {
    const redis = await useRedis();
    await (
      await useClient(redis)
    )(...'ACL SETUSER app on >pw ~* &* +@all -publish'.split(' '));
    await using relay = await startFaultRelay({ target: redis });
    relay.freezeRepliesAfter = command;
    const backendTimeoutMs = 54_321;
    const timeouts = new Set<() => void>();
    const after: Clock['after'] = (ms, callback) => {
      if (ms !== backendTimeoutMs) return shortenInterval(5000).after(ms, callback);
      timeouts.add(callback);
      return () => void timeouts.delete(callback);
    };
    const logger = new RecordingLogger();
    const listening = useProxy({
      upstream: `redis://app:pw@${relay.address}`,
      clock: { ...systemClock, after },
      backendTimeoutMs,
      logger,
    });
    await expect.poll(() => relay.isFrozen.down).toBe(true);
    for (const expire of timeouts) expire();
    relay.thaw();
    await listening;
    const listWarnings = () =>
      logger.lines.filter(({ message }) => message.includes('permissions'));
    expect(listWarnings()[0]?.message).toBe('cannot check the permissions of the upstream user');
    await logger.until(() => listWarnings().length > 1);
    expect(listWarnings().slice(1)).toMatchObject([
      { fields: { fix: 'ACL SETUSER app +publish' } },
    ]);
  },
);

test('does not follow a name while its records cannot be listed', async () => {
  const name = await useName(await useRedis(), await useRedis());
  const proxy = await useProxy({
    upstream: `redis://${name.address}`,
    clock: shortenInterval(2000),
  });
  const send = await useClient(proxy);
  await send('SET', 'key', 'first');
  const { epoch } = proxy;
  name.failedListings = 0;
  name.records = [1, 0];
  await expect.poll(() => (name.failedListings ?? 0) > 1 || proxy.epoch > epoch).toBe(true);
  expect(await send('GET', 'key')).toBe('first');

  name.failedListings = null;
  name.records = [1];
  await expect.poll(() => send('GET', 'key')).toBeNull();
});

test('does not take a busy server for another one', async () => {
  const redis = await useRedis({ args: ['--busy-reply-threshold', '1'] });
  const [runner, direct] = await Promise.all([useClient(redis), useClient(redis)]);
  let isKeptUnresponsive = false;
  let connectionCount = 0;
  await using relay = await startFaultRelay({
    target: redis,
    intercept: () => {
      // The first connection inspects the URL. The second one is kept, to compare new ones with.
      const isKept = ++connectionCount === 2;
      return (bytes) => ({ bytes: isKept && isKeptUnresponsive ? Buffer.alloc(0) : bytes });
    },
  });
  const backendConnectTimeoutMs = 54_321;
  const after: Clock['after'] = (ms, callback) =>
    shortenInterval(2000).after(
      isKeptUnresponsive && ms === backendConnectTimeoutMs ? 200 : ms,
      callback,
    );
  const upstream = `redis://${relay.address}`;
  const proxy = await useProxy({
    upstream,
    clock: { ...systemClock, after },
    backendConnectTimeoutMs,
  });
  const { epoch } = proxy;
  const awaitChecks = async (): Promise<void> => {
    const count = relay.acceptedCount + 4;
    await expect.poll(() => relay.acceptedCount).toBeGreaterThan(count);
  };
  await awaitChecks();
  const ended = runner('EVAL', 'while true do end', '0');
  await expect.poll(() => direct('PING')).toMatch(/^-BUSY/);
  await awaitChecks();
  isKeptUnresponsive = true;
  await awaitChecks();
  await direct('SCRIPT', 'KILL');
  await ended;
  expect(proxy.epoch).toBe(epoch);
});

test.each(['SENTINELS', 'MYID'])(
  'does not trust a Sentinel until it replies to %s',
  async (failing) => {
    const redis = await useRedis();
    const encode = (...items: string[]): Buffer =>
      items
        .reduce((writer, item) => writer.bulk(item), new RespWriter().array(items.length))
        .take();
    let error = '-BUSY try again\r\n';
    await using sentinel = await startScriptedPeer({
      connections: [[], [], [], []],
      always: ([, argument]) => {
        if (String(argument) === failing) return error;
        if (String(argument) === 'MASTER') return encode('config-epoch', '1');
        if (String(argument).startsWith('GET-')) return encode(redis.host, `${redis.port}`);
        return encode();
      },
    });
    const upstream = { sentinel: [`redis://${sentinel.address}`], name: 'main' };
    await expect(useProxy({ upstream })).rejects.toThrow('BUSY try again');
    error = '-ERR Unknown sentinel subcommand\r\n';
    expect(await (await useClient(await useProxy({ upstream })))('INCR', 'a')).toBe(1);
  },
);
