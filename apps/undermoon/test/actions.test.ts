// The commands that show a plan before they act. The proxies do not run, so no migration ends by itself.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';

import { planAction } from '@undermoon/admin';
import { createBroker, type Broker } from '@undermoon/broker-core';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';

import { runCommand, startCommand, type CommandEnd } from './in-process.ts';

const PROXY = '127.1.0.1:6001';
let directory: string;
let broker: Broker;

const startBroker = (address: string): Promise<Broker> =>
  createBroker({
    address,
    storage: { kind: 'file', path: path.join(directory, 'metadata') },
    // With one migration at a time, there is a pending one to cancel without the consent of a proxy.
    migrationLimit: 1,
  }).listen();
const toArgv = (line: string): string[] => [...line.split(' '), '--broker', broker.address];
const run = (line: string): Promise<CommandEnd> => runCommand(toArgv(line));

beforeEach(async () => {
  directory = mkdtempSync(path.join(tmpdir(), 'undermoon-actions-'));
  broker = await startBroker('127.0.0.1:0');
  for (let n = 1; n <= 4; n++) {
    const nodes = [`127.1.0.${n}:7001`, `127.1.0.${n}:7002`];
    await broker.client.addProxy({ proxyAddress: `127.1.0.${n}:6001`, nodes });
    if (n === 3) await broker.client.createCluster('demo', { shards: 3 });
  }
});
afterEach(async () => {
  await broker.close();
  rmSync(directory, { recursive: true });
});

/** Halves the weight of one proxy, so that a rebalance has two migrations. */
async function skewWeights(): Promise<void> {
  expect((await run(`proxy add ${PROXY} --weight 50 --skip-check`)).code).toBe(0);
}

async function expectDryRun(line: string, text: string): Promise<void> {
  const before = await broker.client.metadata();
  const end = await run(`${line} --dry-run`);
  expect(end).toMatchObject({ code: 0, stderr: '' });
  expect(end.stdout).toContain(text);
  expect(JSON.parse((await run(`${line} --dry-run --json`)).stdout)).toHaveProperty('plan');
  expect(await broker.client.metadata()).toEqual(before);
}

it.each([
  ['cluster create two --shards 1 --replicas 0', 'Add proxy 127.1.0.4:6001'],
  ['cluster scale demo --shards 4', 'warning  This takes the last spare.'],
  ['cluster rebalance demo', 'already balanced'],
  ['cluster rebalance demo --by masters', 'back to their preferred servers'],
  [`proxy drain ${PROXY}`, 'Promote replica'],
  [`proxy undrain ${PROXY}`, 'to have masters again'],
  [`proxy failover ${PROXY}`, 'warning  This takes the last spare.'],
  ['cluster config set demo hz 20', 'from unset to 20'],
])('changes nothing with "%s --dry-run"', expectDryRun);

it.each([
  [`proxy failover ${PROXY}`, 'can lose the writes of the last few seconds'],
  [`proxy failover ${PROXY} --force`, 'irreversibly loses'],
  ['cluster scale demo --replicas 0', 'keeps a single copy'],
  ['cluster delete demo', 'Clients lose access to all keys'],
])('states the risk of "%s", and needs a confirmation', async (line, risk) => {
  await broker.client.changeClusterConfig('demo', { durability: 'async' });
  await expectDryRun(line, risk);
  const before = await broker.client.metadata();
  const { code, stderr } = await run(`${line} --json`);
  expect([code, stderr]).toEqual([2, expect.stringMatching(`${risk}[^]*Pass --yes`)]);
  expect(await broker.client.metadata()).toEqual(before);
});

it('names the former replica before a forced failover ends its protection', async () => {
  const dump = JSON.stringify(await broker.client.metadata());
  const edited = dump.replace('"master":"127.1.0.1:7001"', '$&,"former_replica":"127.1.0.4:7001"');
  expect(edited).not.toBe(dump);
  await broker.client.restoreMetadata(JSON.parse(edited), { isStandby: true });
  await expectDryRun(`proxy failover ${PROXY} --force`, 'former replica 127.1.0.4:7001');
});

it('states the loss of every master, even if only one is blocked', async () => {
  await broker.client.failover(PROXY, { isForced: true, node: '127.1.0.1:7001' });
  const { nodes } = (await broker.client.cluster('demo'))!;
  const { proxyAddress: proxy, address: node } = nodes.find((each) => each.isDisplaced)!;
  await broker.client.reportFailure(proxy, 'coordinator');
  await expect(broker.client.failover(proxy, { node })).rejects.toThrow('FAILOVER_BLOCKED');
  const [blocked] = (await broker.client.failovers()).blocked;
  await expectDryRun(`proxy failover ${proxy} --force`, blocked!.loss);
  await expectDryRun(`proxy failover ${proxy} --force`, 'can be all of the data');
  await expectDryRun(`proxy failover ${PROXY} --force`, 'all data that only 127.1.0.1:7001 has');
});

it('does not ask before a failover that keeps all acknowledged writes', async () => {
  expect((await run(`proxy failover ${PROXY}`)).stderr).toContain('FAILOVER_BLOCKED');
});

it.each([
  'cluster create two --shards 1 --replicas 0',
  'cluster scale demo --shards 4 --detach',
  'cluster config set demo split_commands true',
  'cluster migrations demo --limit 20',
  'cluster delete demo --yes',
  'proxy assign 127.1.0.4:6001 demo',
])('exits with code 4 after "%s", which no proxy applies', async (line) => {
  const { code, stdout } = await run(line);
  expect([code, stdout]).toEqual([4, expect.stringMatching(/not in effect yet.*coordinator/)]);
});

it('migrates no slots with --by masters', async () => {
  await skewWeights();
  const { stdout } = await run('cluster rebalance demo --by masters --json');
  expect(JSON.parse(stdout)).toEqual({ balanced: 'demo' });
  expect((await broker.client.migrations('demo')).migrations).toEqual([]);
});

it('rebalances, pauses and cancels', async () => {
  await skewWeights();
  await expectDryRun('cluster rebalance demo', 'so that every master');
  const planned = await run('cluster rebalance demo --detach --json');
  expect(JSON.parse(planned.stdout)).toEqual({ rebalanced: 'demo', migrations: 2 });
  await expectDryRun('cluster migrations demo --pause', 'Stop copying keys');
  expect((await run('cluster migrations demo --pause')).stdout).toMatch(/ paused\n.* paused\n$/);
  expect((await run('cluster info demo')).stdout).toMatch(/ master .*\([\d-]+ to 127\.1\.0\.\d:/);
  await expectDryRun('cluster migrations demo --resume', 'Resume the slot migrations');
  await expectDryRun('cluster migrations demo --cancel', 'warning  The slots can be left uneven');
  expect((await run('cluster migrations demo --pause --cancel')).code).toBe(2);
  // The source of the running migration is unreachable, so that one continues.
  const { code, stdout, stderr } = await run('cluster migrations demo --cancel --json');
  expect([code, stderr]).toEqual([4, expect.stringContaining('cannot be cancelled')]);
  expect(JSON.parse(stdout)).toMatchObject({
    cluster: 'demo',
    isPaused: false,
    migrations: [{ isRunning: true, state: 'unknown', done: null, problem: '' }],
  });
});

it.each([
  [1, 'could not be cancelled'],
  [2, 'Too late: all slots of cluster demo had already migrated'],
])('says whether a cancellation after %d migrations has kept any slot', async (count, text) => {
  const admin = { broker: broker.client };
  await skewWeights();
  await run('cluster rebalance demo --detach');
  const plan = await planAction({ ...admin, action: { kind: 'cancel', cluster: 'demo' } });
  for (let n = 0; n < count; n++)
    await broker.client.commitMigration(
      (await broker.client.migrations('demo')).migrations[0]!.task,
    );
  expect((await plan.run(admin)).message).toContain(text);
});

it('refuses to plan the drain of both proxies of a shard, unless it may wait', async () => {
  const { nodes } = (await broker.client.proxy(PROXY))!;
  const partner = nodes.find(({ role }) => role === 'master')!.peers[0]!.proxyAddress;
  const dump = JSON.stringify(await broker.client.metadata());
  const edited = dump.replace(`"proxy_address":"${partner}"`, '$&,"drained":true');
  await broker.client.restoreMetadata(JSON.parse(edited), { isStandby: true });
  const advice = `on a drained proxy. First run "undermoon proxy undrain ${partner}`;
  const { code, stdout, stderr } = await run(`proxy drain ${PROXY} --dry-run`);
  expect([code, stdout, stderr]).toEqual([1, '', expect.stringContaining(advice)]);
  await expectDryRun(`proxy drain ${PROXY} --wait 5`, 'Wait until a replica of');
});

it('sets and reports rate limits, except in a dry run', async () => {
  const line = 'cluster migrations demo --limit 20 --speed 10';
  expect((await run(`${line} --dry-run`)).stdout).not.toContain('transfer rate');
  expect((await run(line)).stdout).toMatch(/limited to 20 MB\/s.*\n.*fixed at 10 MB\/s/);
});

it('says how to continue if the migrations are paused', async () => {
  await skewWeights();
  const following = startCommand(toArgv('cluster rebalance demo --json'));
  await vi.waitFor(() => expect(following.stdout).toContain('"progress"'), { timeout: 30_000 });
  await broker.client.pauseMigrations('demo');
  expect((await following.ended).stderr).toContain('"undermoon cluster migrations demo --resume"');
}, 60_000);

it('follows migrations across a broker restart, and exits with code 4 if one is cancelled', async () => {
  await skewWeights();
  const following = startCommand(toArgv('cluster rebalance demo --json'));
  await vi.waitFor(() => expect(following.stdout).toContain('"progress"'), { timeout: 30_000 });
  const { address } = broker;
  await broker.destroy();
  broker = await startBroker(address);
  // Cancels the pending migration, and commits the running one on behalf of its proxies.
  await broker.client.cancelMigrations('demo');
  await broker.client.commitMigration((await broker.client.migrations('demo')).migrations[0]!.task);
  const { code, stdout, stderr } = await following.ended;
  expect(code).toBe(4);
  expect(stderr).toContain('was cancelled. To continue, run "undermoon cluster rebalance demo"');
  for (const event of ['cancelled', 'migrated']) expect(stdout).toContain(`"event":"${event}"`);
}, 60_000);
