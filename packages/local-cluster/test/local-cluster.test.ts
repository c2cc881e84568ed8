import { existsSync } from 'node:fs';

import { RawClient } from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';

import {
  getProcessStartTime,
  startLocalCluster,
  type LocalCluster,
  type LocalProcess,
} from '../src/index.ts';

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
    cluster = await startLocalCluster({
      spareProxies: 1,
      coordinators: 1,
      standalonePorts: true,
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
    expect(await send(cluster.proxies[0]!.standaloneAddress!, 'SET', 'a', '1')).toMatchObject({
      type: 'simple',
    });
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
    expect(await getReplication()).toBeNull();
    redis.resume();
    expect(await getReplication()).toMatchObject({ role: 'master' });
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

it('rejects when the start is aborted', async () => {
  const controller = new AbortController();
  const start = startLocalCluster({
    signal: controller.signal,
    onProgress: () => controller.abort(),
  });
  await expect(start).rejects.toMatchObject({ code: 'INTERRUPTED' });
});
