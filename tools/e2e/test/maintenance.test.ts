// Maintenance of a running cluster: rolling restarts and restoring the broker.
import { once } from 'node:events';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { getStatus } from '@undermoon/admin';
import { assertNoWarnings, slotTags, until } from '@undermoon/testkit';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { requestBroker, clusterDocument } from '../src/broker-http.ts';
import { memberAddresses, servingAddresses, untilHealthy } from '../src/cluster-state.ts';
import { openIoredis } from '../src/ioredis-client.ts';
import { programFile } from '../src/programs.ts';
import { runTool, UNCACHED_ENV, type ToolRun } from '../src/run-tool.ts';
import type { StockClient } from '../src/stock-client.ts';
import { getProxy, registerAgain, restartServers, startTestCluster } from '../src/test-cluster.ts';
import { startWriteProbe } from '../src/writers.ts';
import { startNodes, useCluster } from './use-cluster.ts';

const HEALTHY_MS = 60_000;
const KEYS = 200;
const running = useCluster(() =>
  startTestCluster({
    spareProxies: 1,
    // In such a small cluster, two failed proxies would otherwise trip the mass-failure circuit breaker.
    settings: { coordinator: { mass_failure_percent: 100 } },
  }),
);

let client: StockClient;
beforeAll(async () => {
  client = await openIoredis({ nodes: startNodes(running()), protocol: 2 });
});
afterAll(() => client.close());

function undermoon(...argv: readonly string[]): Promise<ToolRun> {
  const args = [programFile('undermoon'), ...argv, '--broker', running().brokerUrl];
  return runTool(process.execPath, args, {
    timeoutMs: 180_000,
    cwd: running().directory,
    env: UNCACHED_ENV,
  });
}

async function expectNothingCritical(): Promise<void> {
  const { code, stdout } = await undermoon('status');
  expect(code, stdout).toBe(0);
}

const listKeys = (label: string): readonly string[] =>
  slotTags()
    .filter((_, slot) => slot % Math.floor(16_384 / KEYS) === 0)
    .map((tag) => `${label}:{${tag}}`);

async function write(label: string): Promise<void> {
  for (const key of listKeys(label)) await client.send(key, ['SET', key, label]);
}

async function missing(label: string): Promise<readonly string[]> {
  const found = await Promise.all(
    listKeys(label).map(async (key) => ({ key, value: await client.send(key, ['GET', key]) })),
  );
  return found.filter(({ value }) => String(value) !== label).map(({ key }) => key);
}

/** Kills the broker, modifies its files and restarts it. */
async function restartBroker(change: (file: string) => void): Promise<void> {
  const dir = path.join(running().directory, 'broker');
  await running().broker.kill();
  for (const name of readdirSync(dir)) {
    if (name.startsWith('metadata.json')) rmSync(path.join(dir, name));
  }
  change(path.join(dir, 'metadata.json'));
  await running().broker.start();
}

it('a rolling restart of all proxies and servers under load loses no key and logs no warning', async () => {
  const cluster = running();
  await write('before');
  const probe = startWriteProbe(client, 'upgrade', 20);
  const from = performance.now();
  // Simulates the tool that restarts a host's services.
  const host = createServer((request, response) => {
    const proxy = getProxy(cluster, request.url?.slice(1) ?? '');
    const restart = async (): Promise<void> => {
      await proxy.kill();
      await restartServers(proxy);
      await proxy.start();
    };
    restart().then(
      () => response.end(),
      () => response.writeHead(500).end(),
    );
  });
  await once(host.listen(0, '127.0.0.1'), 'listening');
  const { port } = host.address() as AddressInfo;
  const script = `fetch('http://127.0.0.1:${port}/{address}').then((r) => process.exit(r.ok ? 0 : 1))`;
  const members = memberAddresses(await clusterDocument(cluster.brokerUrl, 'demo'));
  // The next test needs the spare at once. upgrade-resume.long.test.ts restarts one.
  const spare = cluster.proxies.find(({ address }) => !members.includes(address))!;
  const end = await undermoon(
    'upgrade',
    'demo',
    '--done',
    spare.address,
    '--run',
    `${process.execPath} -e "${script}"`,
  );
  expect(end).toMatchObject({ code: 0, stderr: '' });
  expect(end.stdout).toContain('cluster demo: 2 proxies restarted\nThis command does not cover');
  host.close();
  await probe.stop();
  console.info(`longest write: ${Math.round(probe.getMaxLatencyMs(from))} ms`);
  expect(probe.getErrors(from)).toEqual([]);
  expect(await missing('before')).toEqual([]);
  // The spare was not used, and both proxies have masters again.
  const document = await clusterDocument(cluster.brokerUrl, 'demo');
  expect(memberAddresses(document)).toEqual(members);
  expect(servingAddresses(document)).toHaveLength(2);
  assertNoWarnings(cluster.processes);
}, 240_000);

it('a broker with stale or missing metadata recovers it from the proxies', async () => {
  const cluster = running();
  const { brokerUrl } = cluster;
  const backup = (await requestBroker(brokerUrl, 'GET', '/metadata')).text;
  const [owner = ''] = servingAddresses(await clusterDocument(brokerUrl, 'demo'));
  await cluster.killHost(getProxy(cluster, owner));
  await until(
    'the spare has taken its place',
    async () => !memberAddresses(await clusterDocument(brokerUrl, 'demo')).includes(owner),
    { timeoutMs: HEALTHY_MS },
  );
  const { nodes } = await untilHealthy(cluster, HEALTHY_MS);
  await write('since');

  // Sync records are not compared: a recovery resets them, and the masters then report their replicas again.
  const rolesOf = (all: typeof nodes): unknown =>
    new Map(all.map(({ address, repl, slots }) => [address, [repl.role, repl.peers, slots]]));

  await restartBroker((file) => writeFileSync(file, backup));
  expect(rolesOf((await clusterDocument(brokerUrl, 'demo')).nodes)).toEqual(rolesOf(nodes));
  await untilHealthy(cluster, HEALTHY_MS);
  expect(await missing('since')).toEqual([]);

  await restartBroker(() => undefined);
  for (const proxy of cluster.proxies) {
    if (proxy.address !== owner) await registerAgain(cluster, proxy);
  }
  expect(rolesOf((await clusterDocument(brokerUrl, 'demo')).nodes)).toEqual(rolesOf(nodes));
  await untilHealthy(cluster, HEALTHY_MS);
  expect(await missing('since')).toEqual([]);
  await expectNothingCritical();
}, 240_000);

it('status reports a blocked failover and exits with code 3 until the last owner returns', async () => {
  const cluster = running();
  const { brokerUrl } = cluster;
  await untilHealthy(cluster, HEALTHY_MS);
  const [first = '', last = ''] = memberAddresses(await clusterDocument(brokerUrl, 'demo'));
  await cluster.killHost(getProxy(cluster, first));
  expect(servingAddresses(await clusterDocument(brokerUrl, 'demo'))).toEqual([last]);
  await getProxy(cluster, last).kill();
  const isBlocked = async (): Promise<boolean> =>
    (await requestBroker(brokerUrl, 'GET', '/failovers')).text.includes(`failover ${last} --force`);
  await until('the failover is blocked', isBlocked, { timeoutMs: HEALTHY_MS });
  const end = await undermoon('status', '--json');
  expect(end.code).toBe(3);
  const blocked = {
    address: last,
    survivor: first,
    reason: 'PARTNER_DOWN',
    loss: expect.stringContaining('all data of ') as string,
    command: `undermoon proxy failover ${last} --force`,
  };
  // There is one entry per shard.
  expect(JSON.parse(end.stdout)).toMatchObject({ blockedFailovers: [blocked, blocked] });
  await getProxy(cluster, last).start();
  const areAllThere = async (): Promise<boolean> => (await missing('since')).length === 0;
  await until('all keys are served again', areAllThere, { timeoutMs: HEALTHY_MS });
  const isOver = async (): Promise<boolean> => !(await isBlocked());
  await until('no failover is blocked', isOver, { timeoutMs: HEALTHY_MS });
  // Unlike the command, the library starts before the proxy's cached probe of the outage expires.
  const { problems } = await getStatus({ broker: brokerUrl });
  expect(problems.filter(({ severity }) => severity === 'critical')).toEqual([]);
  await expectNothingCritical();
}, 240_000);
