// Statistics show what clients do, once, and nothing of what the cluster does for itself.
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import {
  encodeLinkTargets,
  type LinkTarget,
  parseLinkCheck,
  parseProxyReport,
  toLinkTarget,
} from '@undermoon/cluster-meta';
import { getReplyText, parseInfo } from '@undermoon/resp';
import { systemClock } from '@undermoon/runtime/node';
import { RawClient } from '@undermoon/testkit';
import { expect, onTestFinished, test, vi } from 'vitest';
import { TICK_MS } from '../src/event-loop/data-loop.ts';
import type { ProxyServer } from '../src/index.ts';
import { connectAsAdmin, connectToControl } from './program-proxy.ts';
import { startStandalonePair } from './standalone-fixture.ts';
import { formatReply, query } from './use-replicated.ts';

const POLL = { timeout: 10_000, interval: 20 };
/** In the slots of the first and of the second proxy. */
const NEAR = '{b}';
const FAR = '{a}';
/** The FUNCTION LIST with which the other proxy looks for libraries to copy to its new server. */
const JOIN_REQUESTS = 1;

/** Starts two proxies whose event loops tick only in `advance`, and whose servers log every command as slow. */
async function start() {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  const folder = await mkdtemp(path.join(tmpdir(), 'undermoon-audit-'));
  const auditFile = path.join(folder, 'audit.log');
  const hooked: string[] = [];
  let offsetMs = 0;
  const pair = await startStandalonePair(
    {
      clock: { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + offsetMs },
      password: 'secret',
      controlPassword: 'control-secret',
      replicationCheckIntervalMs: 50,
      slowLog: { slowerThanUs: 0, sampleRate: 1 },
      plugins: [
        { use: 'audit-log', path: auditFile },
        {
          name: 'observer',
          onCommand: ({ name }) => void hooked.push(name),
          onDenied: (_, { name }) => void hooked.push(name),
        },
      ],
    },
    ['--slowlog-log-slower-than', '0', '--slowlog-max-len', '10000'],
  );
  onTestFinished(async () => {
    await pair.stop();
    vi.useRealTimers();
    await rm(folder, { recursive: true, force: true });
  });
  const links = pair.proxies.flatMap(({ address, standaloneAddress }, i): LinkTarget[] => [
    toLinkTarget('control', address),
    toLinkTarget('cluster', address),
    { port: 'standalone', name: address, address: standaloneAddress! },
    toLinkTarget('redis', pair.redis[i]!.address),
  ]);
  /** Lets time pass, while every proxy is monitored as by a broker, a coordinator and `undermoon status`. */
  const advance = async (seconds: number): Promise<void> => {
    for (let second = 0; second < seconds; second++) {
      for (let ms = 0; ms < 1000; ms += TICK_MS) {
        offsetMs += TICK_MS;
        vi.advanceTimersByTime(TICK_MS);
      }
      if (second % 10 === 0) await Promise.all(pair.proxies.map((proxy) => monitor(proxy, links)));
      else await new Promise((resolve) => setImmediate(resolve));
    }
  };
  return { ...pair, hooked, auditFile, advance };
}

async function monitor(proxy: ProxyServer, links: readonly LinkTarget[]): Promise<void> {
  await using admin = await connectAsAdmin(proxy);
  await using anonymous = await connectToControl(proxy);
  await using probe = await RawClient.connect(proxy.standaloneAddress!);
  await (await RawClient.connect(proxy.address)).close();
  await query(admin, 'INFO');
  await query(admin, 'UMCTL KEYSTATS');
  expect(await query(anonymous, 'UMCTL REPORT')).toMatch(/^NOAUTH/);
  expect(await query(probe, 'UMCTL PROBE')).toContain('backends');
  await using portProbe = await RawClient.connect(proxy.address);
  expect(await query(portProbe, 'UMCTL PROBE PORT')).toBe('OK');
  const checked = await admin.command('UMCTL', 'CHECKLINKS', encodeLinkTargets(links));
  expect(parseLinkCheck(getReplyText(checked) ?? '')).toMatchObject({
    value: { results: links.map(() => ({ error: null })) },
  });
}

/** Reads the statistics that need no client, which would itself count. */
async function readStatistics(proxy: ProxyServer) {
  await using admin = await connectAsAdmin(proxy);
  const report = parseProxyReport(await query(admin, 'UMCTL REPORT'));
  if (!report.ok) throw new Error('invalid report');
  const { clients, commands, network, requests, backendLoad, denied } = proxy.stats();
  const info = parseInfo(await query(admin, 'INFO stats'));
  const { usage, traffic } = report.value.servers[0]!;
  const slow = JSON.parse(await query(admin, 'UMCTL SLOWLOG ENTRIES')) as { args: string[] }[];
  const keys = await proxy.keyStats({ scanMs: 1000 });
  return {
    connections: [report.value.clientCount, clients.receivedTotal],
    commands: report.value.commands,
    processed: commands.processedTotal,
    errors: report.value.errors,
    ownErrors: commands.errorsTotal,
    isTimed: requests.latency.counts.some(Boolean),
    hasBytes: network.inputBytesTotal + network.outputBytesTotal > 0,
    served: traffic.requestsTotal - JOIN_REQUESTS,
    forwarded: backendLoad.find(({ backend }) => backend === 'proxies')?.requestsTotal ?? 0,
    lookups: [usage?.hitsTotal, usage?.missesTotal],
    infoLookups: ['keyspace_hits', 'keyspace_misses'].map((name) => Number(info.get(name))),
    keyCount: usage?.keyCount,
    denied: Object.values(denied).some(Boolean) || (await query(admin, 'ACL LOG')) !== '[]',
    slow: slow.map(({ args }) => args[0]!).toSorted(),
    namesInternalKey: /undermoon:/.test(JSON.stringify(keys)),
  };
}

const NOTHING = {
  connections: [0, 0],
  commands: {},
  processed: 0,
  errors: {},
  ownErrors: 0,
  isTimed: false,
  hasBytes: false,
  served: 0,
  forwarded: 0,
  lookups: [0, 0],
  infoLookups: [0, 0],
  keyCount: 0,
  denied: false,
  slow: [],
  namesInternalKey: false,
};

async function logIn(address: string | null): Promise<RawClient> {
  const client = await RawClient.connect(address!);
  onTestFinished(() => client.close());
  await query(client, 'AUTH secret');
  return client;
}

test('an idle cluster has no statistics, and a workload counts once', async () => {
  const { proxies, advance, hooked, auditFile } = await start();
  const [near, far] = proxies as [ProxyServer, ProxyServer];
  await using watcher = await connectAsAdmin(far);
  const watching = watcher.command('MONITOR');
  // After a minute, each proxy asks the other about its move journals.
  await advance(62);
  await watching;
  for (const proxy of proxies)
    await expect.poll(() => readStatistics(proxy), POLL).toEqual(NOTHING);
  expect(hooked).toEqual([]);

  const client = await logIn(near.standaloneAddress);
  const workload = [`SET ${FAR} 1`, `GET ${FAR}`, `LPUSH ${FAR} x`, `GET ${FAR}2`, `GET ${NEAR}`];
  await Promise.all(workload.map((line) => query(client, line)));
  await query(client, 'GET');
  await expect
    .poll(() => readStatistics(near), POLL)
    .toEqual({
      ...NOTHING,
      connections: [1, 1],
      commands: { auth: 1, get: 4, lpush: 1, set: 1 },
      processed: 7,
      errors: { command: 2 },
      ownErrors: 1,
      isTimed: true,
      hasBytes: true,
      served: 1,
      forwarded: 4,
      lookups: [0, 1],
      infoLookups: [0, 1],
      slow: ['AUTH', 'GET'],
    });
  await expect
    .poll(() => readStatistics(far), POLL)
    .toEqual({
      ...NOTHING,
      served: 4,
      lookups: [1, 1],
      infoLookups: [1, 1],
      keyCount: 1,
      slow: ['GET', 'GET', 'LPUSH', 'SET'],
    });
  expect(hooked).toEqual(['set', 'get', 'lpush', 'get', 'get']);

  const sections = await query(client, 'INFO commandstats errorstats latencystats');
  expect(
    sections
      .replaceAll(/usec=.*?,(?=rej)|:p50=.*/g, '')
      .match(/^\w.*/gm)
      ?.toSorted(),
  ).toEqual([
    'cmdstat_auth:calls=1,rejected_calls=0,failed_calls=0',
    'cmdstat_get:calls=3,rejected_calls=1,failed_calls=0',
    'cmdstat_info:calls=1,rejected_calls=0,failed_calls=0',
    'cmdstat_lpush:calls=1,rejected_calls=0,failed_calls=1',
    'cmdstat_set:calls=1,rejected_calls=0,failed_calls=0',
    'errorstat_ERR:count=1',
    'errorstat_WRONGTYPE:count=1',
    ...['get', 'info', 'lpush', 'set'].map((name) => `latency_percentiles_usec_${name}`),
  ]);

  const observer = await logIn(far.address);
  expect((await query(observer, 'CLIENT LIST')).match(/cmd=\S+/g)).toEqual(['cmd=client|list']);
  await query(observer, 'ECHO end');
  const lines = (await watcher.replies(2)).map((line) => /"(\w+)"/.exec(formatReply(line))?.[1]);
  expect(lines).toEqual(['AUTH', 'ECHO']);

  await Promise.all(proxies.map((proxy) => proxy.close()));
  const records = (await readFile(auditFile, 'utf8')).match(/"user":"?[\w-]+/g);
  // The operator's MONITOR and ACL LOG are no monitoring.
  expect(new Set(records)).toEqual(new Set(['"user":"default', '"user":"undermoon']));
});

test('the checks of a blocking command and the steps of a move are no lookups or hot keys', async () => {
  const { proxies, redis, advance } = await start();
  const client = await logIn(proxies[0]!.standaloneAddress);
  await query(client, `RPUSH ${FAR}list 1`);
  await query(client, `LMOVE ${FAR}list ${NEAR}list LEFT LEFT`);
  await query(client, 'CONFIG RESETSTAT');
  await query(await logIn(proxies[1]!.address), 'CONFIG RESETSTAT');
  void client.command('BLPOP', NEAR, FAR, '0').catch(() => undefined);
  await advance(1);
  for (const [i, proxy] of proxies.entries()) {
    await using direct = await RawClient.connect(redis[i]!.address);
    await expect
      .poll(() => query(direct, 'INFO stats'), POLL)
      .toMatch(/keyspace_misses:[3-9]|keyspace_misses:\d\d/);
    await advance(1);
    await expect
      .poll(() => readStatistics(proxy), POLL)
      .toMatchObject({
        lookups: [0, 0],
        infoLookups: [0, 0],
        namesInternalKey: false,
      });
  }
});

test('a connection that starts with UMCTL is a client from its first other command', async () => {
  const pair = await startStandalonePair();
  onTestFinished(() => pair.stop());
  const proxy = pair.proxies[0]!;
  await using client = await RawClient.connect(proxy.address);
  await query(client, 'UMCTL GETEPOCH');
  expect(proxy.stats().clients).toMatchObject({ connected: 0, receivedTotal: 0 });
  await Promise.all([`GET ${NEAR}`, 'UMCTL GETEPOCH'].map((line) => query(client, line)));
  expect(proxy.stats()).toMatchObject({
    clients: { connected: 1, receivedTotal: 1 },
    requests: { commands: { get: 1 } },
  });
});
