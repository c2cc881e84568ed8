// Addresses that move, and reads from replicas. The slow cases are in failovers.drill.test.ts.
import { RawClient } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { useEndpoint } from './endpoint.ts';
import { useClient, useProxy, useRedis, useSentinelGroup } from './helpers.ts';
import { pipeline } from './redis-cluster-fixture.ts';

function createLogSink() {
  const logged: unknown[] = [];
  const log = (...args: unknown[]): void => void logged.push(...args);
  return { logged, debug: log, info: log, warn: log, error: log };
}

test('follows a virtual IP from a demoted master, with blocked and subscribed clients', async () => {
  const [old, next] = await Promise.all([useRedis(), useRedis()]);
  let target = old;
  const address = `127.0.0.1:${await useEndpoint(() => target)}`;
  const logger = createLogSink();
  const proxy = await useProxy({
    upstream: `redis://${address}`,
    logger,
  });
  const [send, worker, subscriber, onOld, onNext] = await Promise.all([
    useClient(proxy),
    useClient(proxy),
    useClient(proxy),
    useClient(old),
    useClient(next),
  ]);
  const mover = await useClient(proxy);
  await onOld('SET', 'moved', '1');
  expect(await mover('MOVE', 'moved', '1')).toBe(1);
  await subscriber('SUBSCRIBE', 'news');
  const popped = worker('BLPOP', 'jobs', '0');
  await expect.poll(() => onOld('INFO', 'clients')).toContain('blocked_clients:1');
  await onOld('REPLICAOF', '127.0.0.1', '1');
  expect(await send('RPUSH', 'jobs', 'rejected')).toMatch(/^-READONLY/);
  target = next;

  await expect.poll(() => send('RPUSH', 'jobs', 'job')).toBe(1);
  expect(await popped).toEqual(['jobs', 'job']);
  expect(await mover('WAITAOF', '1', '0', '0')).toMatch(/^-UNBLOCKED the master has changed/);
  await expect(subscriber.next()).rejects.toThrow(/closed/);
  await send('SUBSCRIBE', 'news');
  await expect.poll(() => onNext('PUBLISH', 'news', 'hello')).toBe(1);
  expect(await send.next()).toEqual(['message', 'news', 'hello']);
  expect(logger.logged).toContain('upstream topology changed');
  await expect.poll(() => proxy.stats().backends).toMatchObject([{ address }]);
});

test('reads from a replica only where that is safe, and falls back to the master', async () => {
  const { replica, onMaster, onReplica, upstream } = await useSentinelGroup();
  // Only the replica has these keys, which shows where a read ran.
  await onReplica('CONFIG', 'SET', 'replica-read-only', 'no');
  await onReplica('SET', 'at', 'replica');
  await onReplica('SADD', 'set', 'replica');
  const proxy = await useProxy({ upstream, upstreamReadFrom: 'prefer-replica' });
  await using client = await RawClient.connect(proxy.address);
  const send = await useClient(proxy);
  expect(await pipeline(client, ['GET at', 'MGET at b', 'SET b 1', 'MGET at b'])).toEqual([
    'replica',
    ['replica', null],
    'OK',
    [null, '1'],
  ]);
  expect(await send('SSCAN', 'set', '0')).toEqual(['0', []]);
  expect(await send('EVAL_RO', "return redis.call('get', KEYS[1])", '1', 'at')).toBeNull();
  await send('WATCH', 'b');
  expect(await send('GET', 'at')).toBeNull();
  await send('MULTI');
  await send('GET', 'at');
  expect(await send('EXEC')).toEqual([null]);
  expect(await send('GET', 'at')).toBe('replica');
  await send('HELLO', '3');
  await send('CLIENT', 'TRACKING', 'ON');
  expect(await send('GET', 'at')).toBeNull();

  await onReplica('ACL', 'SETUSER', 'default', '-mget');
  expect(await pipeline(client, ['MGET at b', 'GET at'])).toEqual([[null, '1'], 'replica']);

  // The write must not overtake the read, which the master repeats.
  await onReplica('CLIENT', 'PAUSE', '60000');
  const replies = pipeline(client, ['GET b', 'DEL b']);
  await expect.poll(() => proxy.stats().backends[1]?.pendingCount).toBeGreaterThan(0);
  expect(await onMaster('GET', 'b')).toBe('1');
  await replica.kill();
  expect(await replies).toEqual(['1', 1]);
  expect(await pipeline(client, ['GET at'])).toEqual([null]);
});

test.for(['prefer-replica', 'nearest'] as const)(
  '%s reads from the replica while the master is down',
  async (upstreamReadFrom) => {
    const { master, onMaster, onReplica, upstream } = await useSentinelGroup();
    await onMaster('SET', 'k', 'v');
    expect(await onMaster('WAIT', '1', '0')).toBe(1);
    const logger = createLogSink();
    const proxy = await useProxy({ upstream, upstreamReadFrom, logger });
    const send = await useClient(proxy);
    const other = await useClient(proxy);
    await master.kill();
    // With `nearest`, these wait for the master until the proxy has noticed.
    const early = await Promise.all([send('GET', 'k'), other('MGET', 'k', 'b')]);
    expect(early).toEqual(['v', ['v', null]]);
    await expect.poll(() => onReplica('INFO', 'replication')).toContain('master_link_status:down');
    await expect.poll(() => logger.logged).toContain('cannot check upstream replication');
    await expect.poll(() => send('INFO', 'undermoon')).toContain('upstream_read_replicas:1');
    expect([await send('GET', 'k'), await send('MGET', 'k', 'b')]).toEqual(['v', ['v', null]]);
  },
);

test('follows a reader endpoint from a replica that has lost its master', async () => {
  const master = await useRedis();
  const [old, next] = await Promise.all([
    useRedis({ replicaOf: master }),
    useRedis({ replicaOf: master }),
  ]);
  const [onMaster, onOld] = await Promise.all([useClient(master), useClient(old)]);
  let target = old;
  const upstream = `redis://127.0.0.1:${await useEndpoint(() => target)}`;
  const send = await useClient(await useProxy({ upstream }));
  await onMaster('SET', 'k', 'old');
  await expect.poll(() => send('GET', 'k')).toBe('old');
  await onOld('REPLICAOF', '127.0.0.1', '1');
  await onMaster('SET', 'k', 'new');
  target = next;
  await expect.poll(() => send('GET', 'k')).toBe('new');
});

test('rejects a read policy for an upstream that lists no replicas', async () => {
  const upstream = `redis://${(await useRedis()).address}`;
  await expect(useProxy({ upstream, upstreamReadFrom: 'nearest' })).rejects.toMatchObject({
    code: 'INVALID_OPTION',
  });
});

test('uses replicas only for the reader port, if there is no read policy', async () => {
  const { onReplica, upstream } = await useSentinelGroup();
  await onReplica('CONFIG', 'SET', 'replica-read-only', 'no');
  await onReplica('SET', 'at', 'replica');
  const proxy = await useProxy({ upstream, readerAddress: '127.0.0.1:0' });
  const [send, read] = [await useClient(proxy), await useClient({ address: proxy.readerAddress! })];
  expect([await send('GET', 'at'), await read('GET', 'at')]).toEqual([null, 'replica']);
  expect(await read('SET', 'at', 'reader')).toMatch(/^-READONLY/);
  expect(await read('ROLE')).toContain('slave');
});
