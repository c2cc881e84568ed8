import { type ProxyReport, parseProxyReport } from '@undermoon/cluster-meta';
import { encodeCommand } from '@undermoon/resp';
import { RawClient } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { formatProxyMetrics, type ProxyServer } from '../src/index.ts';
import { ManagedShard, POLL } from './lease/managed-shard.ts';
import { createProxyServer } from './program-proxy.ts';
import { startStandalonePair } from './standalone-fixture.ts';
import { query, useReplicated } from './use-replicated.ts';

const { servers, startProxy } = useReplicated();

/** Sends the commands as one pipeline. */
async function run(client: RawClient, lines: readonly string[]): Promise<void> {
  const replies = client.replies(lines.length);
  await client.send(Buffer.concat(lines.map((line) => encodeCommand(line.split(' ')))));
  await replies;
}

/** Sums the series of a metric over several proxies, by one label. Zeros are omitted. */
function sumBy(proxies: readonly ProxyServer[], name: string, label: string): object {
  const text = proxies.map((proxy) => formatProxyMetrics(proxy.stats())).join('');
  const series = new RegExp(`^undermoon_proxy_${name}\\{.*\\b${label}="(.*?)".*\\} (.+)$`, 'gm');
  const sums: Record<string, number> = {};
  for (const [, key = '', value] of text.matchAll(series)) {
    if (value !== '0') sums[key] = (sums[key] ?? 0) + Number(value);
  }
  return sums;
}

async function fetchReport({ address }: ProxyServer): Promise<ProxyReport> {
  await using client = await RawClient.connect(address);
  const report = parseProxyReport(await query(client, 'UMCTL REPORT'));
  if (!report.ok) throw new Error(report.message);
  return report.value;
}

// The first proxy has the keys with {b}, and the second those with {a}.
test.each([1, 2])('counts each command once across proxies with %d threads', async (threads) => {
  // Otherwise each proxy would soon ask the other for its functions, which counts as a request.
  const pair = await startStandalonePair({ threads, replicationCheckIntervalMs: 60_000 });
  onTestFinished(() => pair.stop());
  const { proxies, redis } = pair;
  // With two threads, consecutive clients are on different ones.
  await using standalone = await pair.connect(0);
  await using cluster = await RawClient.connect(proxies[0]!.address);
  await using other = await pair.connect(1);
  const gets = Array.from({ length: 100 }, (_, i) => `GET {${i % 4 === 0 ? 'a' : 'b'}}s`);
  // The value arrives in many parts, each of which starts like an error reply.
  await run(standalone, [`SET {a}big ${'-'.repeat(500_000)}`, 'GET {a}big', 'SET {a}s x']);
  await run(standalone, ['SET {b}s x', ...gets, 'HSET {a}h f v', 'PING']);
  await run(other, gets);
  await run(cluster, ['GET {b}s', 'GET {a}s', 'INCR {b}s']);
  await run(standalone, ['LPUSH {a}s x']);

  const load = { [redis[0]!.address]: 153, [redis[1]!.address]: 55, proxies: 105 };
  // A worker thread announces the counters of a new backend with its next report.
  await expect.poll(() => sumBy(proxies, 'backend_requests_total', 'backend'), POLL).toEqual(load);
  expect(sumBy(proxies, 'backend_errors_total', 'backend')).toEqual({
    [redis[0]!.address]: 1,
    [redis[1]!.address]: 1,
    proxies: 1,
  });

  await run(standalone, ['MGET {a}s {b}s', 'MULTI', 'SADD {a}t 1', 'SADD {a}t 2', 'EXEC']);
  await run(standalone, ['RPUSH {a}l 1', 'BLPOP {a}l 1', 'NOSUCH']);
  await Promise.all([cluster.send('GET {b}s\r\n'), cluster.reply()]);
  await run(cluster, ['UMCTL GETEPOCH', 'UMCTL NOSUCH']);
  const requests = {
    string: 209,
    hash: 1,
    list: 2,
    set: 2,
    connection: 1,
    transactions: 2,
    blocking: 1,
    other: 1,
  };
  expect(sumBy(proxies, 'requests_total', 'family')).toEqual(requests);
  expect(sumBy(proxies, 'errors_total', 'class')).toEqual({ redirect: 1, command: 3 });
  expect(sumBy(proxies, 'family_errors_total', 'family')).toEqual({ string: 2, list: 1, other: 1 });
  const [first, second] = await Promise.all(proxies.map(fetchReport));
  expect(first).toMatchObject({ requests: { ...requests, string: 109 }, threadCount: threads });
  expect(second?.requests).toEqual({ string: 100 });
});

test('counts a command that fails on an unreachable server as unavailable', async () => {
  const pair = await startStandalonePair({ failureTimeoutMs: 0 });
  onTestFinished(() => pair.stop());
  await pair.redis[0]!.kill();
  await using client = await pair.connect(0);
  for (let i = 0; i < 3; i++) await run(client, ['SET {b}s x']);
  expect(sumBy(pair.proxies, 'errors_total', 'class')).toEqual({ unavailable: 3 });
  for (const name of ['backend_requests_total', 'backend_errors_total']) {
    expect(sumBy(pair.proxies, name, 'backend')).toEqual({ [pair.redis[0]!.address]: 3 });
  }
});

test.each([
  [[], 'BLPOP {b}l 0'],
  [['CLIENT TRACKING ON'], 'BLPOP {b}l 0'],
  [['SET {b}s x'], 'WAIT 1 0'],
])('counts no error if a client disconnects after %j, during %s', async (setup, command) => {
  const pair = await startStandalonePair({});
  onTestFinished(() => pair.stop());
  await using server = await RawClient.connect(pair.redis[0]!.address);
  const readClients = () => query(server, 'INFO clients');
  await using client = await RawClient.connect(pair.proxies[0]!.address);
  for (const line of setup) await run(client, [line]);
  await client.send(`${command}\r\n`);
  await expect.poll(readClients, POLL).toContain('blocked_clients:1');
  await client.close();
  await expect.poll(readClients, POLL).toContain('blocked_clients:0');
  expect(sumBy(pair.proxies, 'backend_errors_total', 'backend')).toEqual({});
  expect(sumBy(pair.proxies, 'commands_lost_total', 'cluster')).toEqual({});
});

test('reports the roles, keys and replication of a shard', async () => {
  const proxy = await startProxy({ metricsAddress: '[::]:0' });
  const partner = await startProxy();
  const [master, replica] = [servers[0]!.address, servers[1]!.address];
  const shard = await ManagedShard.start(
    { proxy: proxy.address, server: master },
    { proxy: partner.address, server: replica },
  );
  await using client = await RawClient.connect(proxy.address);
  // On a busy machine, the lease can lapse for a moment.
  await expect.poll(() => query(client, 'SET secret-name 1'), POLL).toBe('OK');
  await expect
    .poll(() => sumBy([proxy, partner], 'server_keys', 'role'), POLL)
    .toEqual({ master: 1, replica: 1 });

  const report = await fetchReport(proxy);
  expect(report).toMatchObject({
    cluster: 'test',
    coveredSlots: 16_384,
    hasPassword: false,
    tlsMode: 'disabled',
    metricsAddress: proxy.metricsAddress?.replace('[::]', '127.0.0.1'),
    servers: [{ address: master, role: 'master', peer: replica, slotCount: 16_384 }],
  });
  expect(report.servers[0]?.usage).toMatchObject({ evictionPolicy: 'noeviction', save: '' });
  expect(report.servers[0]?.usage?.version).toMatch(/^\d+\.\d+/);
  expect(report.servers[0]?.usage?.usedBytes).toBeGreaterThan(0);
  const scrape = async (): Promise<string> =>
    (await fetch(`http://${report.metricsAddress}/metrics`)).text();
  const labels = `{cluster="test",backend="${master}",role="master"}`;
  await expect.poll(scrape, POLL).toContain(`undermoon_proxy_server_replica_in_sync${labels} 1\n`);
  expect(JSON.stringify(report) + (await scrape())).not.toContain('secret-name');

  await servers[1]!.kill();
  await shard.waitFor('out-of-sync');
  await expect.poll(() => query(client, 'SET secret-name 2'), POLL).toBe('OK');
  for (const name of ['replica_in_sync', 'lease_held']) {
    await expect.poll(scrape, POLL).toContain(`undermoon_proxy_server_${name}${labels} 0\n`);
  }
  await expect.poll(() => partner.stats().servers, POLL).toMatchObject([{ usage: null }]);
  await expect.poll(() => sumBy([partner], 'server_up', 'role'), POLL).toEqual({});

  await proxy.close();
  await expect(scrape()).rejects.toThrow('fetch failed');
});

test('does not start if the metrics port is in use', async () => {
  const { address } = await startProxy();
  const proxy = createProxyServer({ address: '127.0.0.1:0', metricsAddress: address });
  await expect(proxy.listen()).rejects.toMatchObject({ name: 'ProxyError', code: 'LISTEN_FAILED' });
});
