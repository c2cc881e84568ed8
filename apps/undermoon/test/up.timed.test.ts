import path from 'node:path';

import { freeClusterPort, type RunningProgram } from '@undermoon/testkit';
import { Cluster, Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';

import type { ReadyInfo } from '../src/up/ready-info.ts';
import { runCommand } from './in-process.ts';
import { Sandbox, filterRunning, listPids, waitForReady, until } from './running-up.ts';

const PORT = await freeClusterPort();
const ANY_ADDRESS: unknown = expect.stringMatching(/^127\.0\.0\.1:\d+$/);
const ANY_NUMBER: unknown = expect.any(Number);
const ENGINE: unknown = expect.stringMatching(/^(?:Redis|Valkey) \d/);

interface Event {
  readonly event: string;
  readonly time: string;
}

/** Parses the JSON lines on stdout so far. Throws on any other output. */
function parseEvents(program: { readonly stdout: string }): Event[] {
  const lines = program.stdout.split('\n').slice(0, -1);
  return lines.map((line) => JSON.parse(line) as Event);
}

/** Counts the GET commands that a Redis server has executed. */
async function countGetCalls(address: string): Promise<number> {
  const server = new Redis({ host: '127.0.0.1', port: portOf(address) });
  try {
    return Number(/cmdstat_get:calls=(\d+)/.exec(await server.info('commandstats'))?.[1] ?? 0);
  } finally {
    server.disconnect();
  }
}

function portOf(address: string): number {
  return Number(address.slice(address.lastIndexOf(':') + 1));
}

/** Returns the address at an offset from the first proxy's port. */
function at(offset: number): string {
  return `127.0.0.1:${PORT + offset}`;
}

/**
 * Waits until a check of the healthy cluster passes. `up` has one-second leases and commands give each server one
 * second to reply, so a busy machine can make the cluster unhealthy for a moment.
 */
function eventually(check: () => Promise<void>): Promise<void> {
  return vi.waitFor(check, { timeout: 90_000 });
}

describe('a running cluster', () => {
  const sandbox = new Sandbox(PORT);
  let program: RunningProgram;
  let info: ReadyInfo;

  beforeAll(async () => {
    program = sandbox.up('--json', '--shards', '2', '--spare', '2', '--replacement-delay=0');
    info = await waitForReady(program);
  });
  afterAll(() => sandbox.dispose());

  const cli = (...argv: string[]) => runCommand([...argv, '--broker', sandbox.broker]);

  it('describes itself in one JSON object', () => {
    expect(info).toEqual({
      event: 'ready',
      broker: sandbox.broker,
      connect: null,
      backup: null,
      brokerPid: ANY_NUMBER,
      brokerMetricsAddress: ANY_ADDRESS,
      cluster: 'demo',
      layout: 'shards',
      shards: 2,
      replicas: 1,
      coordinators: [
        { address: at(21), pid: ANY_NUMBER, metricsAddress: ANY_ADDRESS },
        { address: at(22), pid: ANY_NUMBER, metricsAddress: ANY_ADDRESS },
      ],
      proxies: [0, 1, 2, 3].map((index) => ({
        address: at(index),
        pid: ANY_NUMBER,
        metricsAddress: ANY_ADDRESS,
        replicaAddress: at(1800 + index),
        standaloneAddress: at(2600 + index),
        sentinelAddress: at(3000 + index),
        readerAddress: at(3400 + index),
        host: `host-${index + 1}`,
        redis: [0, 1].map((which) => ({
          address: at(1000 + 2 * index + which),
          pid: ANY_NUMBER,
        })),
      })),
      engine: ENGINE,
      engineFile: expect.any(String) as string,
      dir: path.join(sandbox.directory, '.undermoon'),
      pid: program.pid,
      keepsData: false,
      isHealthy: true,
      startedInMs: ANY_NUMBER,
    });
    expect(filterRunning(listPids(info))).toHaveLength(15);
  });

  it('serves metrics on every process, and lists those of the proxies', async () => {
    const discovery = await fetch(`${info.broker}/api/v3/prometheus/targets`);
    expect(await discovery.json()).toMatchObject(
      info.proxies.map(({ metricsAddress }) => ({ targets: [metricsAddress] })),
    );
    for (const [address, prefix] of [
      [info.brokerMetricsAddress, 'undermoon_broker_'],
      [info.coordinators[0]?.metricsAddress, 'undermoon_coordinator_'],
      [info.proxies[0]?.metricsAddress, 'undermoon_proxy_'],
    ]) {
      expect(await (await fetch(`http://${address}/metrics`)).text()).toContain(prefix);
    }
  });

  it('serves an unmodified cluster client', async () => {
    const client = new Cluster([{ host: '127.0.0.1', port: PORT + 1 }]);
    try {
      await Promise.all(Array.from({ length: 100 }, (_, i) => client.set(`key:${i}`, `${i}`)));
      expect(
        await Promise.all(Array.from({ length: 100 }, (_, i) => client.get(`key:${i}`))),
      ).toEqual(Array.from({ length: 100 }, (_, i) => `${i}`));
    } finally {
      client.disconnect();
    }
  });

  it('lists replicas, from which stock clients read', () =>
    eventually(async () => {
      const client = new Cluster([{ host: '127.0.0.1', port: PORT }], { scaleReads: 'slave' });
      const servers = info.proxies.slice(0, 2).flatMap(({ redis }) => redis);
      const calls = () => Promise.all(servers.map(({ address }) => countGetCalls(address)));
      try {
        await Promise.all(Array.from({ length: 100 }, (_, i) => client.set(`key:${i}`, `${i}`)));
        const before = await calls();
        await Promise.all(Array.from({ length: 100 }, (_, i) => client.get(`key:${i}`)));
        const [m1 = 0, r2 = 0, r1 = 0, m2 = 0] = (await calls()).map((n, i) => n - before[i]!);
        expect([m1, m2, r1 + r2]).toEqual([0, 0, 100]);
        expect(Math.min(r1, r2)).toBeGreaterThan(10);
        const ports = client.nodes('slave').map(({ options }) => options.port);
        expect(new Set(ports)).toEqual(new Set([PORT + 1800, PORT + 1801]));
      } finally {
        client.disconnect();
      }
    }));

  it('is shown by status', () =>
    eventually(async () => {
      const json = await cli('status', '--json');
      expect(json).toMatchObject({ code: 0, stderr: '' });
      expect(JSON.parse(json.stdout)).toMatchObject({
        broker: { url: sandbox.broker, isAvailable: true, running: [{ address: at(20) }] },
        problems: [],
        clusters: [
          {
            name: 'demo',
            isHealthy: true,
            problems: [],
            shards: [
              { id: 1, master: at(1000), replicas: [at(1002)], slots: '0-8191' },
              { id: 2, master: at(1003), replicas: [at(1001)] },
            ],
          },
        ],
        proxies: [
          {
            address: at(0),
            host: 'host-1',
            replicaAddress: at(1800),
            isReplicaAddressUp: true,
            cluster: 'demo',
            health: 'ok',
            nodes: [
              { address: at(1000), role: 'master', shard: 1 },
              { address: at(1001), role: 'replica', shard: 2 },
            ],
          },
          { address: at(1), cluster: 'demo', health: 'ok' },
          { address: at(2), cluster: null, health: 'ok' },
          { address: at(3), cluster: null, health: 'ok' },
        ],
      });
      // Without --broker, the CLI finds the broker through the run file in this directory.
      const { stdout } = await sandbox.run(['status']);
      expect(stdout).toContain('cluster  demo: healthy\n');
      expect(stdout).toContain('\nbackup   none\n');
      expect(stdout).toMatch(new RegExp(`\n1 +0-8191 +${at(1000)} +${at(1002)} `));
      expect(stdout).toMatch(
        new RegExp(`\n${at(0)} +:${PORT + 1000} :${PORT + 1001} +host-1 +demo +\\d+ +ok\n`),
      );
      expect(stdout).not.toMatch(/.{101}/);
    }));

  it('gives doctor nothing to warn about', async () => {
    // The command gives each server one second to reply, which a busy machine can exceed.
    await expect
      .poll(() => cli('doctor'), { timeout: 30_000 })
      .toMatchObject({
        code: 0,
        stdout: expect.stringMatching(
          /^ok +health +1 cluster, 4 proxies\n.*\nNo problems found\./s,
        ) as string,
      });
  });

  it('rejects a second run in the same directory or on the same ports', async () => {
    const again = await sandbox.up().ended;
    expect(again).toMatchObject({ code: 1, stdout: '' });
    expect(again.stderr).toContain(`another "undermoon up" (pid ${program.pid}) is running in`);
    const elsewhere = await sandbox.up('--dir', 'other').ended;
    expect(elsewhere).toMatchObject({ code: 1, stdout: '' });
    expect(elsewhere.stderr).toContain(
      `undermoon: port ${sandbox.brokerPort} (broker) is already in use; change it with --broker-port\n`,
    );
    expect(filterRunning(listPids(info))).toHaveLength(15);
  });

  it('reports process exits and the failover', async () => {
    const [victim] = info.proxies;
    const findLast = (name: string) =>
      parseEvents(program).findLastIndex(({ event }) => event === name);
    // On a busy machine, a slow reply may have made the cluster unhealthy for a moment before.
    const isHealthy = () => findLast('cluster-healthy') >= findLast('cluster-unhealthy');
    await until('a healthy cluster', isHealthy);
    const from = parseEvents(program).length;
    process.kill(info.coordinators[0]!.pid, 'SIGKILL');
    for (const { pid } of [victim!, ...victim!.redis]) process.kill(pid, 'SIGKILL');
    await until(
      'a healthy cluster after a failover',
      () =>
        findLast('server-added') >= from && findLast('cluster-healthy') > findLast('server-added'),
    );
    const events = parseEvents(program).slice(from);
    const byName = (name: string) => events.filter(({ event }) => event === name);
    const exit = { code: null, signal: 'SIGKILL' };
    expect(byName('coordinator-exited')).toMatchObject([
      { address: at(21), pid: info.coordinators[0]!.pid, ...exit, left: 1 },
    ]);
    expect(byName('proxy-exited')).toMatchObject([{ address: victim!.address, ...exit }]);
    expect(byName('redis-exited')).toHaveLength(2);
    expect(byName('redis-exited')[0]).toMatchObject({ proxy: victim!.address, ...exit });
    // Each change of health is reported once.
    const health = events.map(({ event }) => event).filter((event) => event.endsWith('healthy'));
    expect(health.join(' ')).toMatch(/^(?:cluster-unhealthy cluster-healthy ?)+$/);
    expect(byName('failover').at(-1)).toMatchObject({
      cluster: 'demo',
      proxy: at(0),
      message: expect.stringContaining(`replica ${at(1002)} replaced`) as string,
    });
    expect(byName('server-added')).toHaveLength(2);
    expect(findLast('cluster-created')).toBe(-1);
    for (const { time } of events) expect(time).toMatch(/^\d{4}-\d\d-\d\dT/);
    const fetchStatus = async (): Promise<unknown> =>
      JSON.parse((await cli('status', '--json')).stdout);
    await expect.poll(fetchStatus).toMatchObject({
      clusters: [{ isHealthy: true }],
      proxies: [
        {
          address: at(0),
          cluster: null,
          isFailed: true,
          health: 'failed',
          epoch: null,
        },
        {},
        {},
        {},
      ],
    });
  });

  it('brings the killed processes back, as status advises', async () => {
    expect((await cli('status', '--json')).stdout).toContain(`local start --dir ${info.dir}`);
    const start = () => runCommand(['local', 'start', '--dir', info.dir]);
    expect(await start()).toMatchObject({
      code: 0,
      stdout: `Started coordinator-1, proxy-${PORT}, redis-${PORT + 1000}, redis-${PORT + 1001}. Cluster demo is healthy.\n`,
    });
    expect((await start()).stdout).toBe('All processes are running.\n');
  });

  it('starts the hosts that scaling needs, but not for a dry run or a huge shape', async () => {
    const scale = (...flags: string[]) => cli('cluster', 'scale', '--replicas', '2', ...flags);
    const { size } = sandbox.recorded();
    expect((await scale('--shards', '3', '--dry-run')).stdout).toContain('start the missing hosts');
    expect((await scale('--shards', '300')).stderr).toContain('adds hosts only for up to 48');
    expect(sandbox.recorded().size).toBe(size);
    expect(await scale('--shards', '3')).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('Cluster demo has 3 shards with 2 replicas each.') as string,
    });
  });

  it('starts the host of a second cluster', async () => {
    const created = await cli('cluster', 'create', 'two', '--shards', '1', '--replicas', '0');
    expect(created.stdout).toContain('WHERE TO CONNECT');
    expect(created.code).toBe(0);
  });

  it('exits with code 0 on SIGTERM and leaves no processes, even with a paused proxy', async () => {
    process.kill(info.proxies[1]!.pid, 'SIGSTOP');
    program.kill('SIGTERM');
    const end = await program.ended;
    expect(end.code).toBe(0);
    expect(parseEvents(end).at(-1)).toMatchObject({ event: 'stopping', reason: 'SIGTERM' });
    expect(filterRunning(listPids(info))).toEqual([]);
    expect(sandbox.recorded()).toEqual(new Map());
    const add = await runCommand(['local', 'add', '--dir', info.dir]);
    expect(add.stderr).toContain(`cannot reach "undermoon up" in ${info.dir} (ENOENT)`);
    const status = await sandbox.run(['status', '--broker', sandbox.broker]);
    expect(status).toMatchObject({ code: 1, stdout: '' });
    expect(status.stderr).toContain(`cannot reach the broker at ${sandbox.broker} (from --broker)`);
    expect(status.stderr).toContain('"undermoon status --proxy <host:port>"');
  });
});
