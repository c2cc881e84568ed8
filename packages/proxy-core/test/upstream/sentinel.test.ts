// Upstream mode in front of a Sentinel group.
import { CheckedWriter, RawClient, startFaultRelay } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import type { ProxyServerOptions } from '../../src/index.ts';
import { type Send, useBackgroundClients, useClient, useProxy, useRedis } from './helpers.ts';

const LOGINS = { requirepass: 'server', masterauth: 'server' };

async function useAdmin(server: { readonly address: string }, password: string): Promise<Send> {
  const send = await useClient(server);
  await send('AUTH', password);
  return send;
}

/**
 * Starts a master, a replica and two Sentinels. The proxy is given only the Sentinel that leads no failover. The
 * replica is reached through a relay, so that a test can delay its promotion.
 */
async function useGroup(options: ProxyServerOptions = {}) {
  const master = await useRedis(LOGINS);
  const replica = await useRedis(LOGINS);
  const relay = await startFaultRelay({ target: replica });
  onTestFinished(() => relay.close());
  const [onMaster, onReplica] = await Promise.all([
    useAdmin(master, 'server'),
    useAdmin(replica, 'server'),
  ]);
  await onReplica('CONFIG', 'SET', 'replica-announce-port', `${relay.port}`);
  await onReplica('REPLICAOF', master.host, `${master.port}`);
  await expect.poll(() => onMaster('INFO', 'replication')).toContain('state=online');

  const start = (lines: readonly string[]) =>
    useRedis({
      requirepass: 'sentinel',
      sentinel: [
        `sentinel monitor main ${master.host} ${master.port} 1`,
        'sentinel auth-pass main server',
        'sentinel down-after-milliseconds main 60000',
        ...lines,
      ],
    });
  const id = 'a'.repeat(40);
  const first = await start([`sentinel myid ${id}`]);
  const seed = await start([`sentinel known-sentinel main ${first.host} ${first.port} ${id}`]);
  const leader = await useAdmin(first, 'sentinel');
  await expect
    .poll(async () => String(await leader('SENTINEL', 'REPLICAS', 'main')))
    .toContain('master-link-status,ok');
  const proxy = await useProxy({
    upstream: { sentinel: [`redis://:sentinel@${seed.address}`], name: 'main' },
    backendPassword: 'server',
    protectedMode: false,
    upstreamHoldMs: 50_000,
    ...options,
  });
  return { master, replica, relay, onMaster, leader, proxy, send: await useClient(proxy) };
}

test('a manual failover fails no command and loses no write', async () => {
  const { replica, relay, onMaster, leader, proxy, send } = await useGroup({
    threads: 2,
  });
  const [blocked, subscriber] = await Promise.all([useClient(proxy), useClient(proxy)]);
  await subscriber('SUBSCRIBE', 'news');
  const popped = blocked('BLPOP', 'jobs', '0');
  await expect.poll(() => onMaster('INFO', 'clients')).toContain('blocked_clients:1');
  await using writer = new CheckedWriter({
    clients: { seeds: [proxy.address] },
    prefix: 'w',
    workers: 4,
  });
  await writer.waitForWrites(0, 30_000, 20);

  // Sentinel leaves about 200 ms before the promotion, which a busy test machine may not have.
  relay.freeze();
  expect(await leader('SENTINEL', 'FAILOVER', 'main')).toBe('OK');
  await expect.poll(() => send('INFO', 'undermoon')).toContain('upstream_held:1');
  await expect.poll(() => send('INFO')).toContain('pending=0');
  await expect.poll(() => onMaster('INFO', 'clients')).toContain('blocked_clients:0');
  await onMaster('SET', 'mark', '1');
  await onMaster('WAIT', '1', '0');
  useBackgroundClients(proxy);
  relay.thaw();

  await writer.waitForWrites(performance.now(), 50_000, 20);
  await writer.verify();
  expect(writer.getErrors()).toEqual([]);
  const onReplica = await useAdmin(replica, 'server');
  await onReplica('RPUSH', 'jobs', 'job');
  expect(await popped).toEqual(['jobs', 'job']);
  await expect(subscriber.next()).rejects.toThrow(/closed/);
  await send('SUBSCRIBE', 'news');
  await expect.poll(() => onReplica('PUBLISH', 'news', 'hello')).toBe(1);
  expect(await send.next()).toEqual(['message', 'news', 'hello']);
});

test('follows the failover of a killed master and repeats no write', async () => {
  const { master, leader, proxy, send } = await useGroup();
  await using writer = new CheckedWriter({
    clients: { seeds: [proxy.address] },
    prefix: 'w',
    workers: 4,
    commands: ['RPUSH'],
  });
  await writer.waitForWrites(0, 30_000, 20);
  useBackgroundClients(proxy);
  await master.kill();
  const { epoch } = proxy;
  await leader(
    'SENTINEL',
    'SET',
    'main',
    'down-after-milliseconds',
    '1000',
    'failover-timeout',
    '5000',
  );
  await expect.poll(() => proxy.epoch).toBeGreaterThan(epoch);
  const noticedAt = performance.now();
  await writer.waitForWrites(noticedAt, 55_000, 20);

  // Replication is asynchronous, so the last writes before the crash may be lost.
  const violations = await writer.findViolations();
  expect(violations.filter(({ kind, at }) => kind !== 'lost' || at > noticedAt)).toEqual([]);
  expect(await send('ROLE')).toContain('master');
});

test('discards the replies of a stalled master that has been replaced', async () => {
  const { master, relay, leader, proxy, send } = await useGroup();
  const reader = await useClient(proxy);
  await send('SET', 'a', 'old');
  await reader('GET', 'a');
  process.kill(master.pid, 'SIGSTOP');
  const [written, read] = [send('SET', 'b', '1'), reader('GET', 'a')];
  await expect.poll(() => proxy.stats().backends[0]?.pendingCount).toBe(2);
  expect(await leader('SENTINEL', 'FAILOVER', 'main')).toBe('OK');
  await expect.poll(() => proxy.stats().backends[0]?.address).toBe(relay.address);
  await (
    await useClient(proxy)
  )('SET', 'a', 'new');
  process.kill(master.pid, 'SIGCONT');
  expect(await written).toMatch(/^-ERR .*may have been executed/);
  expect(await read).toBe('new');
});

test('resumes on the old master when a failover outlasts the hold', async () => {
  const { relay, onMaster, leader, proxy, send } = await useGroup({ upstreamHoldMs: 100 });
  const { epoch } = proxy;
  relay.freeze();
  expect(await leader('SENTINEL', 'FAILOVER', 'main')).toBe('OK');
  await expect.poll(() => proxy.epoch).toBeGreaterThan(epoch);
  expect(await send('SET', 'a', '1')).toBe('OK');
  expect(await onMaster('GET', 'a')).toBe('1');
});

test('cancels the held blocking command of a client that disconnects', async () => {
  const { relay, leader, proxy, send } = await useGroup();
  relay.freeze();
  expect(await leader('SENTINEL', 'FAILOVER', 'main')).toBe('OK');
  await expect.poll(() => send('INFO', 'undermoon')).toContain('upstream_held:1');
  const worker = await RawClient.connect(proxy.address);
  await worker.send('PING\r\nBLPOP jobs 0\r\n');
  await worker.reply();
  await worker.close();
  await expect.poll(() => send('INFO', 'clients')).toContain('connected_clients:1\r');
  expect(await send('INFO', 'undermoon')).toContain('upstream_held:1');
});
