import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

import { createBrokerClient, type BrokerClient } from '@undermoon/broker-api/client';
import { createBroker, type Broker } from '@undermoon/broker-core';
import { parseClusterName, parseNodeAddress } from '@undermoon/cluster-meta';
import { startProgram } from '@undermoon/testkit';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';

import { runCommand, startCommand, type CommandEnd } from './in-process.ts';

const CLI = fileURLToPath(new URL('../src/cli.ts', import.meta.url));
const directory = mkdtempSync(path.join(tmpdir(), 'undermoon-scale-'));
const startBroker = (address: string): Promise<Broker> =>
  createBroker({
    address,
    storage: { kind: 'file', path: path.join(directory, 'metadata') },
    // With one migration at a time, there is a pending one to cancel without the consent of a proxy.
    migrationLimit: 1,
  }).listen();
let server: Broker;
let broker = '';

// Start a broker with six registered proxies, two of them in cluster demo. The proxies do not run.
beforeAll(async () => {
  server = await startBroker('127.0.0.1:0');
  broker = server.address;
  const client = createBrokerClient({ brokers: [broker] });
  for (let n = 1; n <= 6; n++) await client.addProxy(proxyRequest(n));
  await client.createCluster(parseClusterName('demo')!, 4);
  await client.close();
});
afterAll(async () => {
  await server.close();
  rmSync(directory, { recursive: true });
});

// Creates a cluster on new proxies, with four nodes that own no slots.
async function createClusterOf8(): Promise<void> {
  const client = createBrokerClient({ brokers: [broker] });
  for (let n = 7; n <= 10; n++) await client.addProxy(proxyRequest(n));
  await client.createCluster(parseClusterName('two')!, 4);
  await client.addNodes(parseClusterName('two')!, 4);
  await client.close();
}

// Cancels the pending migration, and commits the running one on behalf of its proxies, which do not run.
async function cancelAndCommit(cluster: string): Promise<void> {
  const name = parseClusterName(cluster)!;
  const client = createBrokerClient({ brokers: [broker] });
  await client.cancelMigrations(name);
  const [left] = (await client.migrations(name)).migrations;
  await client.commitMigration(left!.task);
  await client.close();
}

function proxyRequest(n: number): Parameters<BrokerClient['addProxy']>[0] {
  const [first, second] = [`10.0.0.${n}:7001`, `10.0.0.${n}:7002`].map(parseNodeAddress);
  return { proxyAddress: `10.0.0.${n}:6001`, nodes: [first!, second!] };
}

const run = (...argv: string[]): Promise<CommandEnd> =>
  runCommand([...argv, '--broker', `http://${broker}`]);

it('previews, adds, rebalances, pauses and cancels', async () => {
  const preview = await run('cluster', 'scale', 'demo', '--nodes', '8', '--dry-run');
  expect(preview).toMatchObject({ code: 0, stderr: '' });
  expect(preview.stdout).toContain('would have 8 nodes\njoining: 10.0.0.3:6001 10.0.0.4:6001\n');
  expect(preview.stdout).toContain('slots to migrate: 8192\n');
  expect(preview.stdout).toMatch(/10\.0\.0\.1:7001 +10\.0\.0\.3:7001 +4096 +4096-8191\n/);
  expect(preview.stdout).not.toContain('last spare');
  const greedy = await run('cluster', 'scale', 'demo', '--nodes', '12', '--dry-run');
  expect(greedy.stdout).toContain('warning  This takes the last spare.');
  const added = await run('cluster', 'add-nodes', 'demo', '--nodes', '4', '--json');
  expect(JSON.parse(added.stdout)).toEqual({
    added: 'demo',
    nodeNumber: 4,
    proxies: ['10.0.0.3:6001', '10.0.0.4:6001'],
  });
  const planned = await run('cluster', 'rebalance', 'demo', '--detach', '--json');
  expect(JSON.parse(planned.stdout)).toEqual({ rebalanced: 'demo', migrations: 2 });
  const paused = await run('cluster', 'migrations', 'demo', '--pause');
  expect(paused.stdout).toMatch(/ 4096-8191 +- +paused\n.* 12288-16383 +0 % +paused\n$/);
  const info = await run('cluster', 'info', 'demo');
  expect(info.stdout).toMatch(
    /^demo: 4 shards .*\(8 nodes in chunks\), epoch \d+, durability async/,
  );
  expect(info.stdout).toMatch(/ master +0-8191 \(4096-8191 to 10\.0\.0\.3:7001\)\n/);
  expect(info.stdout).toMatch(
    / 10\.0\.0\.3:7001 +3 +master +\(4096-8191 from 10\.0\.0\.1:7001\)\n/,
  );
  const again = await run('cluster', 'scale', 'demo', '--nodes', '8');
  expect(again).toMatchObject({
    code: 1,
    stdout: '2 migrations planned; list them with "undermoon cluster migrations demo"\n',
    stderr:
      'undermoon: the migrations are paused. To continue, run "undermoon cluster migrations demo --resume"\n',
  });
  const cancelled = await run('cluster', 'migrations', 'demo', '--cancel', '--json');
  expect(JSON.parse(cancelled.stdout)).toEqual({
    cluster: 'demo',
    isPaused: false,
    limit: 0,
    speed: 0,
    migrations: [
      {
        from: '10.0.0.1:7001',
        to: '10.0.0.3:7001',
        slots: '4096-8191',
        isRunning: true,
        state: 'unknown',
        done: null,
        problem: '',
      },
    ],
  });
  const refused = await run('cluster', 'remove-free', 'demo');
  expect(refused).toMatchObject({ code: 1, stdout: '' });
  expect(refused.stderr).toContain('MIGRATION_RUNNING: a slot migration is in progress. ');
});

it(
  'reports nodes without slots, rate limits and migrations that continue in the background',
  { timeout: 60_000 },
  async () => {
    await createClusterOf8();
    expect(
      (await run('cluster', 'migrations', 'two', '--limit', '20', '--speed', '10')).stdout,
    ).toBe(
      'cluster two has no slot migrations; 4 of its nodes own no slots. Run ' +
        '"undermoon cluster rebalance two" to assign slots to them, or "remove-free" to remove them in groups of four\n' +
        'transfer rate is limited to 20 MB/s per proxy; use "--limit 0" to remove the limit\n' +
        'transfer rate is fixed at 10 MB/s per proxy; use "--speed 0" for adaptive pacing\n',
    );
    expect((await run('cluster', 'rebalance', 'two', '--detach')).stdout).toBe(
      '2 migrations planned; list them with "undermoon cluster migrations two"\n',
    );
    const argv = ['cluster', 'scale', 'two', '--nodes', '8', '--json', '--broker'];
    await using following = startProgram(CLI, [...argv, `http://${broker}`], { cwd: directory });
    await vi.waitFor(() => expect(following.stdout).toContain('"progress"'), { timeout: 30_000 });
    following.kill('SIGINT');
    const { code, stderr } = await following.ended;
    expect([code, stderr]).toEqual([
      1,
      expect.stringContaining('the migrations continue in the background. '),
    ]);
  },
);

it(
  'follows migrations across a broker restart, and exits with code 1 if one is cancelled',
  {
    timeout: 60_000,
  },
  async () => {
    const four = parseClusterName('four')!;
    const client = createBrokerClient({ brokers: [broker] });
    for (let n = 15; n <= 18; n++) await client.addProxy(proxyRequest(n));
    await client.createCluster(four, 4);
    await client.addNodes(four, 4);
    const argv = ['cluster', 'rebalance', 'four', '--json', '--broker', `http://${broker}`];
    const following = startCommand(argv);
    await vi.waitFor(() => expect(following.stdout).toContain('"progress"'), { timeout: 30_000 });
    await server.destroy();
    server = await startBroker(broker);
    await cancelAndCommit('four');
    const end = await following.ended;
    expect(end).toMatchObject({
      code: 1,
      stderr:
        'undermoon: the migration of 4096 slots was cancelled. To continue, run "undermoon cluster rebalance four"\n',
    });
    expect(end.stdout).toMatch(/"event":"cancelled".*"slots":"12288-16383"/);
    expect(end.stdout).toMatch(/"event":"migrated".*"slots":"4096-8191"/);
    await client.close();
  },
);

it(
  'explains how to remove the nodes that a scale-in leaves without slots',
  { timeout: 60_000 },
  async () => {
    const client = createBrokerClient({ brokers: [broker] });
    for (let n = 11; n <= 14; n++) await client.addProxy(proxyRequest(n));
    await client.createCluster(parseClusterName('three')!, 8);
    await client.close();
    const last =
      '4 nodes will be left without slots. To remove them, run "undermoon cluster remove-free three"\n';
    const scale = ['cluster', 'scale', 'three', '--nodes', '4'];
    const preview = await run(...scale, '--dry-run');
    expect(preview.stdout).toMatch(/^cluster three would have 4 nodes\nslots to migrate: 8192\n/);
    expect(preview.stdout).toMatch(/\n4 nodes would be left without slots and removed\n$/);
    expect((await run(...scale, '--detach')).stdout.endsWith(last)).toBe(true);

    // The hint must repeat the scale command, because a rebalance would undo the scale-in.
    const following = startCommand([...scale, '--json', '--broker', `http://${broker}`]);
    await vi.waitFor(() => expect(following.stdout).toContain('"progress"'), { timeout: 30_000 });
    await cancelAndCommit('three');
    expect((await following.ended).stderr).toContain(
      'cancelled. To continue, run "undermoon cluster scale three --nodes 4"',
    );
  },
);

it('exits with code 0 if another client removes the nodes that it is waiting for', async () => {
  const five = parseClusterName('five')!;
  const client = createBrokerClient({ brokers: [broker] });
  for (let n = 19; n <= 22; n++) await client.addProxy(proxyRequest(n));
  await client.createCluster(five, 4);
  await client.addNodes(five, 4);
  const argv = ['cluster', 'scale', 'five', '--nodes', '4', '--broker', `http://${broker}`];
  await using waiting = startProgram(CLI, argv, { cwd: directory });
  expect(await waiting.firstLine).toContain('progress unknown');
  await client.deleteFreeNodes(five);
  await client.close();
  expect(await waiting.ended).toMatchObject({ code: 0, stderr: '' });
});

it.each([
  [['cluster', 'add-nodes', 'demo'], 'undermoon: cluster add-nodes requires --nodes <number>'],
  [
    ['cluster', 'migrations', 'demo', '--pause', '--cancel'],
    'undermoon: --pause and --cancel are mutually exclusive',
  ],
])('rejects %j with exit code 2', async (argv, text) => {
  const end = await run(...argv);
  expect(end).toMatchObject({ code: 2, stdout: '' });
  expect(end.stderr.startsWith(text)).toBe(true);
});
