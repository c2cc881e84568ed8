// The commands whose plan or result depends on what running proxies report.
import { planAction } from '@undermoon/admin';
import { createBroker } from '@undermoon/broker-core';
import { getSyncState } from '@undermoon/cluster-meta';
import { EmbeddedCluster } from '@undermoon/embedded-cluster';
import { keySlot, RawClient } from '@undermoon/testkit';
import { beforeAll, expect, it } from 'vitest';

import { runCommand, type CommandEnd } from './in-process.ts';

/** Keys in the slots of the first shard. */
const KEYS = Array.from({ length: 40 }, (_, i) => `key:${i}`).filter((key) => keySlot(key) < 8192);

let cluster: EmbeddedCluster;
beforeAll(async () => {
  cluster = await EmbeddedCluster.start();
  return () => cluster.stop();
});

const run = (line: string, broker = cluster.brokerUrl): Promise<CommandEnd> =>
  runCommand([...line.split(' '), '--broker', broker]);

async function listMasters() {
  const masters = (await cluster.getNodes()).filter(({ role }) => role === 'master');
  return Object.fromEntries(masters.map(({ address, slots }) => [address, slots]));
}

it('moves a displaced master back, and recovers a broker that has missed that', async () => {
  const preferred = await listMasters();
  const { address, proxyAddress } = (await cluster.getNodes()).find(
    ({ role }) => role === 'master',
  )!;
  expect((await run(`proxy drain ${proxyAddress} --wait 60`)).code).toBe(0);
  await using former = await RawClient.connect(address);
  expect(await former.command('DEL', 'none')).toMatchObject({
    value: expect.stringContaining('READONLY') as unknown,
  });
  const listStates = async () =>
    new Set((await cluster.getNodes()).map(({ sync }) => getSyncState(sync)));
  expect(await listStates()).not.toContain('promoting');
  await cluster.waitUntilHealthy();
  expect((await run(`proxy undrain ${proxyAddress}`)).stdout).toContain('its masters are back');
  expect(await listStates()).not.toContain('promoting');
  expect(await listMasters()).toEqual(preferred);

  expect((await run(`proxy drain ${proxyAddress} --wait 60`)).code).toBe(0);
  await cluster.brokerClient.undrainProxy(proxyAddress);
  await cluster.waitUntilHealthy();
  const dump = await cluster.brokerClient.metadata();

  const line = 'cluster rebalance demo --by masters';
  expect((await run(`${line} --dry-run`)).stdout).toContain(`Promote replica ${address} in place`);
  expect(await listMasters()).not.toEqual(preferred);
  expect(await run(line)).toMatchObject({ code: 0, stderr: '' });
  expect(await listMasters()).toEqual(preferred);
  await cluster.waitUntilHealthy();

  await using stale = await createBroker({ address: '127.0.0.1:0', storage: 'memory' }).listen();
  await stale.client.restoreMetadata(dump, { isStandby: true });
  expect((await run('recover', stale.address)).stdout).toMatch(/^metadata recovered/);
  const { nodes } = (await stale.client.cluster('demo'))!;
  expect(nodes.find((node) => node.address === address)?.role).toBe('master');
});

it('warns of a cluster without traffic', async () => {
  const { stdout } = await run('cluster rebalance demo --by traffic --sample 1 --yes');
  expect(stdout).toMatch(/KEY ACCESSES.*No migration would.*had no traffic.*Nothing was changed/s);
});

it('evens out memory only after a confirmation', async () => {
  await using client = await RawClient.connect(cluster.proxies[0]!.standaloneAddress);
  for (const key of KEYS) await client.command('SET', key, 'x'.repeat(200_000));
  const before = await listMasters();
  const line = 'cluster rebalance demo --by memory';
  expect((await run(`${line} --dry-run`)).stdout).toMatch(/ 8192 -> \d+ .*slots to even out/s);
  expect((await run(line)).code).toBe(2);
  expect(await listMasters()).toEqual(before);

  const { stdout } = await run(`${line} --yes --json`);
  expect(stdout).toMatch(/^\{"plan":"demo".*"moves":\[\{.*"rebalanced".*"done"/s);
  expect(await listMasters()).not.toEqual(before);
  expect(await client.command('EXISTS', ...KEYS)).toMatchObject({ value: KEYS.length });
});

it('says that a cancellation after the last migration is too late', async () => {
  const broker = cluster.brokerClient;
  await cluster.waitUntilHealthy();
  await broker.changeShape('demo', { shards: 1 });
  const plan = await planAction({ broker, action: { kind: 'cancel', cluster: 'demo' } });
  const fetchPhase = async () => (await broker.clusterInfo('demo')).shape?.phase;
  await expect.poll(fetchPhase, { interval: 5, timeout: 50_000 }).toMatch(/cleanup|complete/);
  expect(await plan.run({ broker })).toMatchObject({
    message: expect.stringMatching(/^Too late/) as unknown,
    isPartial: true,
  });
}, 60_000);
