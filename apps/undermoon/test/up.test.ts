import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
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

/** Writes a key in slot 3300. */
async function writeTo(address: string): Promise<void> {
  const server = new Redis({ host: '127.0.0.1', port: portOf(address) });
  try {
    await server.set('b', 'value');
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

describe('a running cluster of chunks', () => {
  const sandbox = new Sandbox(PORT);
  let program: RunningProgram;
  let info: ReadyInfo;

  beforeAll(async () => {
    program = sandbox.up('--json', '--nodes', '4');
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
        const [m1 = 0, r2 = 0, m2 = 0, r1 = 0] = (await calls()).map((n, i) => n - before[i]!);
        expect([m1, m2, r1 + r2]).toEqual([0, 0, 100]);
        expect(Math.min(r1, r2)).toBeGreaterThan(10);
        const ports = client.nodes('slave').map(({ options }) => options.port);
        expect(new Set(ports)).toEqual(new Set([PORT + 1800, PORT + 1801]));
      } finally {
        client.disconnect();
      }
    }));

  it('shows its hot keys, big keys and slow commands, with escaped names', async () => {
    const key = 'hot:\u001B[2J';
    const escaped = String.raw`hot:\x1b[2J`;
    const cluster = new Cluster([{ host: '127.0.0.1', port: PORT }]);
    // Samples expire, so the traffic lasts until the commands have ended.
    await cluster.set(key, 'x'.repeat(100_000));
    const timer = setInterval(() => void cluster.strlen(key).catch(() => 0), 20);
    const busy = `local start = redis.call('TIME')
      repeat local now = redis.call('TIME') until (now[1] - start[1]) * 1e6 + now[2] - start[2] > 11000`;
    await cluster.eval(busy, 1, key);
    const [hot, big, slow] = await Promise.all([
      cli('hotkeys', 'demo', '--count', '100'),
      cli('bigkeys', 'demo', '--sample', '60'),
      cli('slowlog', 'demo', '--count', '100', '--json'),
    ]).finally(() => clearInterval(timer));
    await cluster.del(key);
    cluster.disconnect();
    for (const end of [hot, big, slow]) expect(end).toMatchObject({ code: 0, stderr: '' });
    expect(hot.stdout).toContain(`\n"${escaped}" `);
    expect(big.stdout).toMatch(/^"hot:\\x1b\[2J" +0 +string +\d+(\.\d+)? KiB/m);
    const { entries } = JSON.parse(slow.stdout) as { entries: { args: string[] }[] };
    expect(entries.flatMap(({ args }) => args)).toContain(escaped);
  });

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
              { id: 1, master: at(1000), replicas: [at(1003)], slots: '0-8191' },
              { id: 2, master: at(1002), replicas: [at(1001)] },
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
      expect(stdout).toMatch(new RegExp(`\n1 +0-8191 +${at(1000)} +${at(1003)} `));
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

  it('is shown by top until it is interrupted', async () => {
    const top = sandbox.start(['top', '--json']);
    const update: unknown = JSON.parse(await top.firstLine);
    top.kill('SIGINT');
    expect(update).toMatchObject({
      brokerError: null,
      clusters: [{ name: 'demo', shards: [{}, {}] }],
    });
    expect(await top.ended).toMatchObject({ code: 0, stderr: '' });
  });

  it('is shown by status from one seed proxy if the broker is unreachable', () =>
    eventually(async () => {
      const status = (...argv: string[]) => runCommand(['status', '--broker', at(19), ...argv]);
      // The seed has another name than the one that the proxy announces.
      const json = await status('--proxy', `localhost:${PORT + 1}`, '--json');
      expect(json).toMatchObject({ code: 3, stderr: '' });
      expect(JSON.parse(json.stdout)).toMatchObject({
        broker: { isAvailable: false },
        proxyReports: [
          {
            address: at(0),
            cluster: 'demo',
            health: 'ok',
            nodes: [
              { address: at(1000), role: 'master', slots: '0-8191', state: 'ok' },
              { address: at(1001), role: 'replica', peers: [at(1002)], slots: '', state: 'ok' },
            ],
          },
          { address: at(1), nodes: [{ slots: '8192-16383' }, { role: 'replica' }] },
        ],
      });
      const { stdout } = await status('--proxy', [at(18), at(0), at(1000)].join(','));
      expect(stdout).toContain(`broker   http://${at(19)} is unavailable\n`);
      expect(stdout).toMatch(/ demo +ok +\S+ +2 +master +ok +8192-16383\n/);
      expect(stdout).toMatch(new RegExp(`${at(18)} +- +unreachable`));
      expect(stdout).toMatch(new RegExp(`${at(1000)} +- +not a proxy`));
      expect(stdout).toContain('0-8191');
    }));

  it('uses the next broker of a list if the first does not respond', async () => {
    const frozen = createServer((socket) => socket.resume().on('error', () => undefined));
    await once(frozen.listen(0, '127.0.0.1'), 'listening');
    const brokers = `127.0.0.1:${(frozen.address() as AddressInfo).port},${sandbox.broker}`;
    // A change, which the client does not send to another broker after a timeout.
    const end = await sandbox.run(['proxy', 'undrain', at(0), '--broker', brokers]);
    frozen.close();
    expect(end).toMatchObject({ code: 0, stderr: '' });
  });

  it('creates and deletes a second cluster', async () => {
    const proxies = [at(2), at(3)];
    const first = await cli('cluster', 'create', 'two', '--nodes', '4', '--json');
    expect(JSON.parse(first.stdout)).toEqual({ created: 'two', nodeNumber: 4, proxies, keys: 0 });
    // Through the proxy, which accepts the write only after it has emptied the joining server.
    await eventually(() => writeTo(at(2)));
    await cli('cluster', 'delete', 'two', '--yes');
    const safe = ['--durability', 'replicated'];
    expect(await cli('cluster', 'create', 'two', '--nodes', '4', ...safe)).toMatchObject({
      code: 0,
      stdout:
        `cluster two created: 4 nodes at ${proxies.join(' ')}\n` +
        'the proxies will be configured within seconds; check with "undermoon status"\n' +
        'existing keys on its Redis servers: 1. To delete them, run FLUSHALL on each of its proxies\n',
    });
    const list = await cli('cluster', 'list', '--json');
    expect(JSON.parse(list.stdout)).toEqual({
      clusters: ['demo', 'two'].map((name) => ({
        name,
        nodeNumber: 4,
        nodeNumberWithSlots: 4,
        isMigrating: false,
      })),
    });
    const shown = await cli('cluster', 'info', 'two');
    expect(shown.stdout).toMatch(
      /^two: 2 shards with 1 replica each \(4 nodes in chunks\), epoch \d+, durability replicated\n\nPROXY +REDIS +SHARD +ROLE +SLOTS\n/,
    );
    const parsed: unknown = JSON.parse((await cli('cluster', 'info', 'two', '--json')).stdout);
    expect(parsed).toMatchObject({ name: 'two', nodeNumber: 4 });
    expect((parsed as { nodes: unknown[] }).nodes[3]).toEqual({
      address: at(1007),
      proxyAddress: at(3),
      shard: 1,
      role: 'replica',
      slots: '',
      migrations: [],
      peers: [at(1004)],
    });
    const asked = await cli('cluster', 'delete', 'two');
    expect(asked).toMatchObject({ code: 2, stdout: '' });
    expect(asked.stderr).toBe(
      'undermoon: cannot prompt for confirmation: stdin is not a terminal. Pass --yes\n',
    );
    const deleted = await cli('cluster', 'delete', 'two', '--yes');
    expect(deleted.stdout).toBe(`cluster two deleted; released proxies: ${proxies.join(' ')}\n`);
    expect((await cli('cluster', 'list')).stdout).toMatch(
      /^NAME +SHARDS.*\ndemo +2 +1 +chunks +-\n$/,
    );
  });

  it.each([
    [
      ['cluster', 'create', 'demo', '--nodes', '4'],
      1,
      'ALREADY_EXISTED: a cluster with this name already exists',
    ],
    [
      ['cluster', 'create', 'big', '--nodes', '40'],
      1,
      'NO_AVAILABLE_RESOURCE: not enough free proxies',
    ],
    [
      ['cluster', 'create', 'odd', '--nodes', '6'],
      1,
      'INVALID_NODE_NUMBER: the node count must be a positive multiple of 4',
    ],
    [['cluster', 'create', 'none'], 2, 'cluster create requires --shards <number>'],
    [
      ['cluster', 'create', 'two', '--nodes', '4', '--durability', 'safe'],
      2,
      '--durability: expected async, replicated, replicated_strict, got "safe"',
    ],
    [['cluster', 'info', 'nope'], 1, 'not found. Run "undermoon cluster list"'],
    [['cluster', 'delete', 'nope', '--yes'], 1, 'cluster nope not found'],
    [
      ['cluster', 'info', 'a:b'],
      2,
      'argument 1 of cluster info must be a cluster name: 1 to 31 characters',
    ],
  ] as const)('rejects %j', async (argv, code, text) => {
    const end = await cli(...argv);
    expect(end).toMatchObject({ code, stdout: '' });
    expect(end.stderr).toContain(text);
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
        findLast('proxy-replaced') >= from &&
        findLast('cluster-healthy') > findLast('proxy-replaced'),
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
      message: expect.stringContaining(`replica ${at(1003)} replaced`) as string,
    });
    expect(byName('proxy-replaced')).toMatchObject([{ proxy: at(0) }]);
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

  it('exits with code 0 on SIGTERM and leaves no processes, even with a paused proxy', async () => {
    process.kill(info.proxies[1]!.pid, 'SIGSTOP');
    program.kill('SIGTERM');
    const end = await program.ended;
    expect(end.code).toBe(0);
    expect(parseEvents(end).at(-1)).toMatchObject({ event: 'stopping', reason: 'SIGTERM' });
    expect(filterRunning(listPids(info))).toEqual([]);
    expect(sandbox.recorded()).toEqual(new Map());
    const status = await sandbox.run(['status', '--broker', sandbox.broker]);
    expect(status).toMatchObject({ code: 1, stdout: '' });
    expect(status.stderr).toContain(`cannot reach the broker at ${sandbox.broker} (from --broker)`);
    expect(status.stderr).toContain('"undermoon status --proxy <host:port>"');
  });
});
