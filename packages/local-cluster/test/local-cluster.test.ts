import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';

import { RawClient } from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';

import { startCluster, type LocalCluster, type LocalProcess } from '../src/index.ts';
import { getProcessStartTime } from '../src/process-identity.ts';

const PASSWORD = '0123';
const CONTROL_PASSWORD = 'control-secret';

async function send(address: string, ...args: string[]): Promise<unknown> {
  await using client = await RawClient.connect(address);
  await client.command('AUTH', PASSWORD);
  return await client.command(...args);
}

describe('a cluster with passwords', () => {
  const exits: string[] = [];
  let cluster: LocalCluster;

  beforeAll(async () => {
    cluster = await startCluster({
      spareProxies: 1,
      settings: {
        broker: { token: 'a-token-for-the-broker', control_password: CONTROL_PASSWORD },
        coordinator: { broker_token: 'a-token-for-the-broker', control_password: CONTROL_PASSWORD },
        proxy: {
          password: PASSWORD,
          backend_password: PASSWORD,
          control_password: CONTROL_PASSWORD,
        },
        redis: { requirepass: PASSWORD, masterauth: PASSWORD, 'lazyfree-lazy-expire': true },
      },
      onExit: ({ name }, { signal }) => exits.push(`${name} ${signal}`),
    });
  });
  afterAll(() => cluster.stop());

  const getSpareRedis = (): LocalProcess => cluster.proxies[2]!.redis[0];

  it('applies the settings and serves clients', async () => {
    expect(cluster.processes).toHaveLength(11);
    expect(await cluster.getMembers()).toEqual(cluster.proxies.slice(0, 2));
    expect(await send(cluster.proxies[0]!.standaloneAddress, 'SET', 'a', '1')).toMatchObject({
      type: 'simple',
    });
    expect(cluster.url).toBe(
      `redis://default:${PASSWORD}@${cluster.proxies[0]!.standaloneAddress}`,
    );
    expect(cluster.formatLogTails()).toContain('--- coordinator-1\n');
  });

  it('restarts Redis empty unless its data is to be kept', async () => {
    const redis = getSpareRedis();
    const { pid } = redis;
    await send(redis.address, 'SET', 'a', '1');
    await send(redis.address, 'SAVE');
    await redis.restart({ keepData: true });
    expect(redis.pid).not.toBe(pid);
    expect(await send(redis.address, 'EXISTS', 'a')).toMatchObject({ value: 1 });
    await redis.restart();
    expect(await send(redis.address, 'EXISTS', 'a')).toMatchObject({ value: 0 });
    expect(exits).toEqual([`${redis.name} SIGKILL`, `${redis.name} SIGKILL`]);
  });

  it('pauses and resumes a process', async () => {
    const redis = getSpareRedis();
    const getReplication = async (): Promise<unknown> =>
      (await cluster.snapshot()).proxies
        .flatMap(({ nodes }) => nodes)
        .find(({ address }) => address === redis.address)?.replication;
    redis.pause();
    // The snapshot shows what the server's proxy has noticed.
    await expect.poll(getReplication, { timeout: 30_000 }).toBeNull();
    redis.resume();
    await expect.poll(getReplication, { timeout: 30_000 }).toMatchObject({ role: 'master' });
  });

  it('reports a process that fails to restart, with its log', async () => {
    const start = cluster.proxies[2]!.restart({ settings: { no_such_setting: 1 } });
    await expect(start).rejects.toMatchObject({ code: 'CHILD_FAILED' });
    await expect(start).rejects.toThrow('--no-such-setting');
  });

  it('leaves nothing behind, even with a paused process', async () => {
    cluster.broker.pause();
    await cluster.stop();
    expect(cluster.processes.filter(({ pid }) => getProcessStartTime(pid) !== null)).toEqual([]);
    expect(existsSync(cluster.directory)).toBe(false);
    await expect(getSpareRedis().start()).rejects.toMatchObject({ code: 'INTERRUPTED' });
    expect(existsSync(cluster.directory)).toBe(false);
  });
});

it('restarts the processes of a secure cluster with their credentials', async () => {
  await using cluster = await startCluster({ secure: true });
  const proxy = cluster.proxies[0]!;
  await Promise.all([cluster.broker, proxy, proxy.redis[1]!].map((each) => each.restart()));
  await expect(cluster.waitUntilHealthy()).resolves.toBeUndefined();
  // Health checks must not look like clients that fail to log in.
  const { proxies } = await cluster.snapshot();
  expect(proxies.flatMap(({ report }) => report?.errors.denied ?? [])).toEqual([]);

  const files = cluster.credentialFiles!;
  const ca = readFileSync(files.tls!.caFile);
  await using server = await RawClient.connectTls(proxy.redis[1]!.address, { ca });
  await server.command('AUTH', readFileSync(files.redisPassword));
  const list = await server.command('CLIENT', 'LIST');
  expect('value' in list && String(list.value)).toContain(' flags=U ');
}, 150_000);

it.each([
  `>>> 'tls-port "1"'\nBad directive or wrong number of arguments`,
  'Failed finding TLS support.',
])('explains that a server which logs %j has no TLS', async (log) => {
  const directory = mkdtempSync(path.join(tmpdir(), 'undermoon-engine-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const engine = path.join(directory, 'redis-server');
  const script = `#!/bin/sh\ncat <<'END'\nRedis server v=7.0.0\n${log}\nEND\n`;
  writeFileSync(engine, script, { mode: 0o755 });
  await expect(startCluster({ secure: true, engine })).rejects.toThrow('built without TLS');
});

it('rejects when the start is aborted', async () => {
  const controller = new AbortController();
  const start = startCluster({
    signal: controller.signal,
    onProgress: () => controller.abort(),
  });
  await expect(start).rejects.toMatchObject({ code: 'INTERRUPTED' });
});
