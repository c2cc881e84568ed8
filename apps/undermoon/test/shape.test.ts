// The proxies do not run, so a change of shape never gets past its first step, and a stored change exits with code 4.
import { fileURLToPath } from 'node:url';

import { createBroker, type Broker } from '@undermoon/broker-core';
import { startProgram } from '@undermoon/testkit';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';

import { runCommand, startCommand, type CommandEnd } from './in-process.ts';

const CLI = fileURLToPath(new URL('../src/cli.ts', import.meta.url));

let broker: Broker;
beforeEach(async () => {
  broker = await createBroker({ address: '127.0.0.1:0', storage: 'memory' }).listen();
});
afterEach(() => broker.close());

const toArgv = (line: string): string[] => [...line.split(' '), '--broker', broker.address];
const run = (line: string): Promise<CommandEnd> => runCommand(toArgv(line));

/** Registers a proxy with this many servers on each of the hosts 10.0.0.1, 10.0.0.2 and so on. */
async function addHosts(...serverCounts: number[]): Promise<void> {
  for (const [index, length] of serverCounts.entries()) {
    const host = `10.0.0.${index + 1}`;
    const servers = Array.from({ length }, (_, n) => `${host}:${7001 + n}`);
    await broker.client.addProxy({ proxyAddress: `${host}:6001`, nodes: servers });
  }
}

it('previews and creates a cluster, and refuses one that does not fit', async () => {
  await addHosts(3, 3, 1);
  const impossible = await run('cluster create demo --shards 3 --replicas 2');
  expect(impossible).toMatchObject({ code: 1, stdout: '' });
  expect(impossible.stderr).toMatch(/need 2 more servers.* "undermoon proxy add <address> --redis/);
  const { stdout } = await run('cluster create demo --shards 3 --dry-run');
  expect(stdout).toMatch(/^Create cluster demo with 3 shards with 1 replica each on /);
  expect(stdout).toMatch(/Shard 3: create on 10\.0\.0\.\d:700\d, 10\.0\.0\.\d:700\d\n/);
  expect(stdout).toContain(
    '\nAfterwards, any one host can fail. A shard goes down if both hosts of a pair fail: 10.0.0.1 + 10.0.0.2',
  );
  expect(await broker.client.clusterNames()).toEqual([]);
  await broker.client.createCluster('demo', { shards: 3 });
  expect((await run('cluster list')).stdout).toMatch(/\ndemo +3 +1 +shards +-\n$/);
  expect((await run('cluster info demo')).stdout).toMatch(/:700\d +- +free\n/);
  expect((await run('proxy list')).stdout.match(/:700\d \(free\)/g)).toHaveLength(1);
});

it('creates one shard with --no-sharding, and refuses a second', async () => {
  expect((await run('cluster create demo --no-sharding --shards 2')).code).toBe(2);
  await addHosts(1, 1);
  expect((await run('cluster create demo --no-sharding --replicas 0')).code).toBe(4);
  expect((await broker.client.cluster('demo'))?.config.sharding).toBe(false);
  const { stderr } = await run('cluster scale demo --shards 2 --yes');
  expect(stderr).toContain('"undermoon cluster config set demo sharding true"');
});

it('creates a cache with --recreate-lost-shards, which needs --replicas 0', async () => {
  await addHosts(1, 1);
  const create = 'cluster create demo --shards 1 --recreate-lost-shards';
  expect(await run(create)).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('--recreate-lost-shards requires --replicas 0') as string,
  });
  expect((await run(`${create} --replicas 0`)).code).toBe(4);
  expect((await broker.client.cluster('demo'))?.config.recreateLostShards).toBe(true);
  await broker.client.deleteCluster('demo');
  await run('cluster create demo --shards 1 --replicas 0');
  const set = 'cluster config set demo recreate_lost_shards true';
  expect((await run(set)).stderr).toContain('Pass --yes');
  expect((await run(`${set} --yes`)).code).toBe(4);
  expect((await broker.client.cluster('demo'))?.config.recreateLostShards).toBe(true);
});

it('previews a creation with its settings', async () => {
  await addHosts(1);
  const line = 'cluster create demo --shards 1 --replicas 0 --durability replicated_strict';
  expect((await run(`${line} --dry-run`)).stderr).toContain('needs at least one replica');
});

it('replaces a dead master without a replica by force, after showing the loss', async () => {
  await broker.close();
  const up = { engine: 'redis', version: '7.0', usedBytes: 0, maxBytes: 0, systemBytes: 0 };
  let dead = '';
  const proxyGateway = {
    fetchServers: (proxy: string) => Promise.resolve(proxy === dead ? null : [up]),
  };
  broker = await createBroker({ address: '127.0.0.1:0', storage: 'memory', proxyGateway }).listen();
  await addHosts(1, 1);
  await broker.client.createCluster('demo', { shards: 1, replicas: 0 });
  const findProxy = async () => (await broker.client.cluster('demo'))!.nodes[0]!.proxyAddress;
  dead = await findProxy();
  expect(await run(`proxy failover ${dead} --force --yes`)).toMatchObject({
    code: 4,
    stderr: expect.stringContaining('loses all data of') as string,
  });
  expect(await findProxy()).not.toBe(dead);
});

it('shows what would be down before it asks to remove replicas', async () => {
  await addHosts(2, 2);
  await broker.client.createCluster('demo', { shards: 2 });
  const end = await run('cluster scale demo --replicas 0');
  expect(end).toMatchObject({ code: 2, stderr: expect.stringContaining('Pass --yes') as string });
  expect(end.stdout).toMatch(/Shard 1: remove 10\.0\.0\.\d:700\d\n/);
  expect(end.stdout).toContain('any of these hosts takes shards down: 10.0.0.1 and 10.0.0.2.\n');
  expect((await broker.client.clusterInfo('demo')).shape?.desiredReplicas).toBe(1);
  expect((await run('cluster scale demo --replicas 0 --yes --detach')).code).toBe(4);
  expect((await run('cluster list')).stdout).toContain(' change to 2 shards without replicas\n');
});

it('says how to follow an interrupted change, and exits with code 4 if it is cancelled', async () => {
  await addHosts(3, 3);
  await broker.client.createCluster('demo', { shards: 2 });
  await using first = startProgram(CLI, toArgv('cluster scale demo --shards 3'));
  await vi.waitFor(() => expect(first.stdout).toContain('waiting for replicas'), {
    timeout: 30_000,
  });
  first.kill('SIGINT');
  const interrupted = await first.ended;
  expect(interrupted.code).toBe(4);
  expect(interrupted.stdout).toContain('and migrate 546');
  expect(interrupted.stderr).toContain(
    'continues in the background. To follow it, run "undermoon cluster scale demo".',
  );
  const second = startCommand(toArgv('cluster scale demo --json'));
  await vi.waitFor(() => expect(second.stdout).toContain('"desiredShards":3'), { timeout: 30_000 });
  expect((await run('cluster migrations demo --cancel')).code).toBe(4);
  expect(await second.ended).toMatchObject({
    code: 4,
    stderr:
      'undermoon: the change was cancelled or replaced. To continue, run "undermoon cluster scale demo --shards 3 --replicas 1"\n',
  });
}, 60_000);

it('does not say that a change continues if none is in progress', async () => {
  await broker.client.addProxy({ proxyAddress: '127.0.0.1:1', nodes: ['127.0.0.1:2'] });
  await broker.client.createCluster('demo', { shards: 1, replicas: 0 });
  await using scale = startProgram(CLI, toArgv('cluster scale demo'));
  await vi.waitFor(() => expect(scale.stdout).toContain('checking the servers'), {
    timeout: 30_000,
  });
  scale.kill('SIGINT');
  expect((await scale.ended).stderr).toContain('no change is in progress');
}, 60_000);

it('warns if slots would migrate from or to a proxy that is down', async () => {
  await addHosts(1, 1);
  await broker.client.createCluster('demo', { shards: 2, replicas: 0 });
  const line = 'cluster scale demo --shards 1 --force --dry-run';
  expect((await run(line)).stdout).not.toContain('warning');
  for (const n of [1, 2]) await broker.client.reportFailure(`10.0.0.${n}:6001`, 'coordinator');
  // While it is active, this reporter counts as a coordinator of undermoon 0.6, which prevents any change of shape.
  const { stdout } = await vi.waitUntil(() => run(line).then((end) => end.code === 0 && end), {
    timeout: 30_000,
    interval: 250,
  });
  for (const n of [1, 2])
    expect(stdout).toContain(`Proxy 10.0.0.${n}:6001 or one of its servers is down`);
}, 60_000);

it('scales a cluster of chunks only after it is converted', async () => {
  await addHosts(2, 2, 2, 2);
  expect((await run('cluster create demo --nodes 6')).stderr).toContain('multiple of 4');
  const created = await run('cluster create demo --nodes 4 --json');
  expect(JSON.parse(created.stdout)).toMatchObject({ created: 'demo', nodeNumber: 4 });
  expect((await run('cluster info demo')).stdout).toContain('(4 nodes in chunks)');
  for (const line of ['cluster scale demo --shards 3', 'cluster scale demo']) {
    expect((await run(line)).stderr).toContain('"undermoon cluster convert demo"');
  }
  expect((await run('cluster convert demo')).code).toBe(2);
  for (const flags of ['--yes --json', '--json']) {
    const { stdout } = await run(`cluster convert demo ${flags}`);
    expect(JSON.parse(stdout)).toEqual({ converted: 'demo', shards: 2, replicas: 1 });
  }
  expect(await run('cluster scale demo --shards 3 --dry-run')).toMatchObject({ code: 0 });
});
