// Failovers of each kind of upstream, with the default timeouts. They are timed, so this file runs alone.
/* oxlint-disable vitest/expect-expect -- expectFailover has the assertions */
import {
  createTestTls,
  type RedisServer,
  startFaultRelay,
  startRedisCluster,
} from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../../src/index.ts';
import { useEndpoint, useName } from './endpoint.ts';
import { type Send, useClient, useProxy, useRedis, useSentinelGroup } from './helpers.ts';
import { callNode } from './redis-cluster-fixture.ts';

const SERVED_WITHIN_MS = 5000;
const DEFAULTS = {
  backendConnectTimeoutMs: undefined,
  backendTimeoutMs: undefined,
};
const THREADS = { threads: 2 };
const READS = { ...THREADS, upstreamReadFrom: 'prefer-replica' } as const;

type Fault = 'demoted' | 'killed' | 'frozen' | 'left running';

async function inject(fault: Fault, server: RedisServer): Promise<void> {
  if (fault === 'demoted') await callNode(server, 'REPLICAOF', '127.0.0.1', 1);
  if (fault === 'killed') await server.kill();
  if (fault !== 'frozen') return;
  process.kill(server.pid, 'SIGSTOP');
  onTestFinished(() => server.kill());
}

/** Repeats a step on one connection until the test ends, and collects its results. */
async function useLoop(proxy: ProxyServer, step: (send: Send, count: number) => Promise<unknown>) {
  const send = await useClient(proxy);
  const results: string[] = [];
  const run = async (): Promise<void> => {
    for (;;) {
      results.push(String(await step(send, results.length)));
    }
  };
  // A loop that ends early fails the test by never being served.
  run().catch(() => undefined);
  return results;
}

/** @param failOver Resolves when the new master is known. */
async function expectFailover(
  options: ProxyServerOptions,
  { old, next, fault }: { old: RedisServer; next: RedisServer; fault: Fault },
  failOver: () => Promise<void>,
): Promise<void> {
  const proxy = await useProxy({ ...DEFAULTS, ...options });
  const jobs = await useLoop(proxy, (send) => send('BLPOP', '{b}jobs', '0'));
  let isServed = false;
  const listen = (command: string) => {
    let current: Send;
    const subscribe = (send: Send) => (current = send)(command, '{b}news');
    // Subscribers that may have missed a message are disconnected.
    const reconnect = async (error: unknown) => {
      if (isServed) throw error;
      return subscribe(await useClient(proxy));
    };
    return useLoop(proxy, (send, count) =>
      count === 0 ? subscribe(send) : current.next().catch(reconnect),
    );
  };
  const [messages, shardMessages] = [await listen('SUBSCRIBE'), await listen('SSUBSCRIBE')];
  const reads = await useLoop(proxy, (send) => send('GET', '{b}mark'));
  const transactions = await useLoop(proxy, async (send, count) => {
    await send('WATCH', '{b}log');
    await send('MULTI');
    await send('RPUSH', '{b}log', `${count}`);
    await send('GET', '{b}mark');
    return send('EXEC');
  });
  await expect.poll(() => callNode(old, 'INFO', 'clients')).toContain('blocked_clients:1');
  await expect.poll(() => transactions.length).toBeGreaterThan(5);

  await failOver();
  const knownAtMs = performance.now();
  await callNode(next, 'SET', '{b}mark', 'served');
  await callNode(next, 'RPUSH', '{b}jobs', 'served');
  const listWaiting = async (): Promise<string[]> => {
    for (const command of ['PUBLISH', 'SPUBLISH'])
      await callNode(next, command, '{b}news', 'served');
    return Object.entries({ jobs, messages, shardMessages, reads, transactions })
      .filter(([, results]) => !results.some((result) => result.endsWith('served')))
      .map(([name]) => name);
  };
  await expect.poll(listWaiting, { timeout: 20_000 }).toEqual([]);
  isServed = true;
  const elapsedMs = Math.round(performance.now() - knownAtMs);
  process.stdout.write(`${expect.getState().currentTestName}: served after ${elapsedMs} ms\n`);
  expect(elapsedMs).toBeLessThan(SERVED_WITHIN_MS);
  const log = (await callNode(next, 'LRANGE', '{b}log', 0, -1)).split(',');
  expect(log).toEqual([...new Set(log)]);
  if (fault === 'demoted' || fault === 'left running') expect(jobs).toEqual(['{b}jobs,served']);
}

async function useCluster() {
  const cluster = await startRedisCluster({
    slots: [
      [0, 5461],
      [5462, 10_923],
      [10_924, 16_383],
    ],
    hasReplicas: true,
    args: ['--cluster-replica-no-failover', 'yes'],
  });
  onTestFinished(() => cluster.stop());
  const [old, , , next] = cluster.nodes;
  if (old === undefined || next === undefined) throw new Error('the cluster lacks nodes');
  await expect.poll(() => callNode(next, 'INFO', 'replication')).toContain('master_link_status:up');
  return { old, next, upstream: `redis://${old.address}` };
}

const FAULTS = ['demoted', 'killed', 'frozen'] as const;

test.each([...FAULTS, 'left running'] as const)('DNS, old master %s', async (fault) => {
  const [old, next] = await Promise.all([useRedis(), useRedis()]);
  const name = await useName(old, next);
  await expectFailover({ upstream: `redis://${name.address}` }, { old, next, fault }, async () => {
    await inject(fault, old);
    name.records = [1];
  });
});

test.each([...FAULTS, 'left running'] as const)('virtual IP, old master %s', async (fault) => {
  const [old, next] = await Promise.all([useRedis(), useRedis()]);
  let target = old;
  const upstream = `redis://127.0.0.1:${await useEndpoint(() => target)}`;
  await expectFailover({ upstream, ...THREADS }, { old, next, fault }, () => {
    target = next;
    return inject(fault, old);
  });
});

test.each(FAULTS)('Sentinel, old master %s', async (fault) => {
  const { master: old, replica: next, sentinel, upstream } = await useSentinelGroup(2000);
  const ask = (command: string) => callNode(sentinel, 'SENTINEL', command, 'main');
  await expect.poll(() => ask('REPLICAS')).toContain('master-link-status,ok');
  await expectFailover({ upstream, ...READS }, { old, next, fault }, async () => {
    await (fault === 'demoted' ? ask('FAILOVER') : inject(fault, old));
    await expect.poll(() => ask('GET-MASTER-ADDR-BY-NAME')).toContain(`${next.port}`);
  });
});

test.each(FAULTS)('cluster, old master %s', async (fault) => {
  const { old, next, upstream } = await useCluster();
  await expectFailover({ upstream, ...READS }, { old, next, fault }, async () => {
    if (fault !== 'demoted') await inject(fault, old);
    await callNode(next, 'CLUSTER', 'FAILOVER', ...(fault === 'demoted' ? [] : ['FORCE']));
    await expect.poll(() => callNode(next, 'ROLE')).toMatch(/^master/);
  });
});

test('stays through round-robin DNS, a DNS outage and a forged READONLY', async () => {
  const name = await useName(await useRedis(), await useRedis());
  const proxy = await useProxy({ upstream: `redis://${name.address}` });
  const { epoch } = proxy;
  const send = await useClient(proxy);
  await send('SET', 'a', '1');
  await send('EVAL', "return redis.error_reply('READONLY forged')", '0');
  for (const records of [[1, 0], []]) {
    Object.assign(name, { records, lookups: 0 });
    await expect.poll(() => name.lookups).toBeGreaterThan(Math.max(1, records.length));
    expect([await send('GET', 'a'), proxy.epoch]).toEqual(['1', epoch]);
  }
});

test('stays behind a load balancer', async () => {
  const [first, second] = await Promise.all([useRedis(), useRedis()]);
  let count = 0;
  const port = await useEndpoint(() => (count++ % 2 === 0 ? first : second));
  const proxy = await useProxy({ upstream: `redis://127.0.0.1:${port}` });
  const { epoch } = proxy;
  await expect.poll(() => count).toBeGreaterThan(5);
  expect(proxy.epoch).toBe(epoch);
});

test('verifies the certificate by name after a move', async () => {
  // The certificate names localhost, but not the second server's IP address.
  await using tls = await createTestTls();
  const name = await useName(
    await useRedis({ tls: tls.options }),
    await useRedis({ tls: tls.options }),
  );
  const upstream = `rediss://${name.address}`;
  const send = await useClient(
    await useProxy({ upstream, protectedMode: false, tls: { ...tls.options, mode: 'disabled' } }),
  );
  await send('SET', 'a', '1');
  name.records = [1];
  await expect.poll(() => send('GET', 'a')).toBeNull();
});

test('reads from cluster replicas, also across slots, until one freezes', async () => {
  const { next: replica, upstream } = await useCluster();
  const send = await useClient(await useProxy({ upstream, ...DEFAULTS, ...READS }));
  await expect.poll(() => send('INFO', 'undermoon')).toContain('upstream_read_replicas:3');
  await send('MSET', 'a', '1', 'b', '2');
  await send('WAIT', '1', '0');
  expect(await send('MGET', 'a', 'b')).toEqual(['1', '2']);
  expect(await callNode(replica, 'INFO', 'commandstats')).toContain('cmdstat_mget:calls=1');
  await inject('frozen', replica);
  expect(await send('MGET', 'a', 'b')).toEqual(['1', '2']);
});

test('nearest leaves a distant master, and returns when the replica is disconnected', async () => {
  const { master, replica, onReplica } = await useSentinelGroup();
  await using relay = await startFaultRelay({ target: master });
  relay.delay(30);
  await onReplica('CONFIG', 'SET', 'replica-read-only', 'no', 'replica-serve-stale-data', 'no');
  await onReplica('SET', 'at', 'replica');
  const sentinel = await useRedis({
    sentinel: [
      `sentinel monitor main ${relay.host} ${relay.port} 1`,
      `sentinel known-replica main ${replica.host} ${replica.port}`,
    ],
  });
  const upstream = { sentinel: [`redis://${sentinel.address}`], name: 'main' };
  const send = await useClient(await useProxy({ upstream, upstreamReadFrom: 'nearest' }));
  await expect.poll(() => send('GET', 'at')).toBe('replica');
  await onReplica('REPLICAOF', '127.0.0.1', '1');
  expect(await send('GET', 'at')).toBeNull();
  await expect.poll(() => send('INFO', 'undermoon')).toContain('upstream_read_replicas:0');
});
