import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';

import { LocalClusterError } from './errors.ts';
import { parseTopology, type LocalClusterOptions } from './options.ts';
import { planCluster, type ClusterPlan } from './plan.ts';

const FIXED: LocalClusterOptions = {
  preset: 'production',
  spareProxies: 2,
  port: 7001,
  brokerPort: 7799,
};

async function plan(options: LocalClusterOptions): Promise<ClusterPlan> {
  let next = 1;
  return planCluster(parseTopology({ ...FIXED, ...options }), () => Promise.resolve(next++));
}

async function getError(options: LocalClusterOptions): Promise<string> {
  try {
    await plan(options);
  } catch (error) {
    if (error instanceof LocalClusterError && error.code === 'INVALID_OPTION') return error.message;
    throw error;
  }
  return 'no error';
}

describe('planCluster', () => {
  it('derives all addresses from the two fixed ports', async () => {
    const { broker, coordinators, proxies } = await plan({});
    expect(broker).toEqual({ name: 'broker', address: '127.0.0.1:7799' });
    expect(coordinators).toEqual([
      { name: 'coordinator-1', address: '127.0.0.1:7800', metricsAddress: '127.0.0.1:7800' },
      { name: 'coordinator-2', address: '127.0.0.1:7801', metricsAddress: '127.0.0.1:7801' },
    ]);
    expect(proxies).toHaveLength(4);
    expect(proxies[1]).toEqual({
      name: 'proxy-7002',
      address: '127.0.0.1:7002',
      replicaAddress: '127.0.0.1:8802',
      standaloneAddress: '127.0.0.1:9602',
      sentinelAddress: '127.0.0.1:10002',
      readerAddress: '127.0.0.1:10402',
      readyAddress: null,
      host: 'host-2',
      redis: [
        { name: 'redis-8003', address: '127.0.0.1:8003' },
        { name: 'redis-8004', address: '127.0.0.1:8004' },
      ],
    });
  });

  it('reserves a port for every address that is not fixed', async () => {
    const { broker, proxies, fixedPorts } = await plan({ port: undefined, readyPorts: true });
    expect(broker.address).toBe('127.0.0.1:7799');
    expect(fixedPorts).toHaveLength(3);
    expect(proxies[0]).toMatchObject({
      address: '127.0.0.1:1',
      replicaAddress: '127.0.0.1:2',
      standaloneAddress: '127.0.0.1:3',
      sentinelAddress: '127.0.0.1:4',
      readerAddress: '127.0.0.1:5',
      readyAddress: '127.0.0.1:6',
      redis: [{ name: 'redis-7' }, { name: 'redis-8' }],
    });
  });

  it('gives every process its own port and every proxy its own host', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 50 }), fc.nat(40), async (chunks, spareProxies) => {
        const { proxies, fixedPorts } = await plan({ nodes: 4 * chunks, spareProxies });
        const proxyCount = 2 * chunks + spareProxies;
        expect(proxies).toHaveLength(proxyCount);
        expect(new Set(proxies.map(({ host }) => host)).size).toBe(proxyCount);
        expect(new Set(fixedPorts.map(({ port }) => port)).size).toBe(8 * proxyCount + 3);
        expect(new Set(fixedPorts.map(({ owner }) => owner)).size).toBe(8 * proxyCount + 3);
      }),
    );
  });

  it.each([
    [{ shards: 1, replicas: 0 }, 1, 1],
    [{ shards: 1, replicas: 2 }, 3, 1],
    [{ shards: 2, replicas: 2 }, 3, 2],
    [{ shards: 3 }, 3, 2],
    [{ shards: 5, replicas: 0, serversPerProxy: 5 }, 1, 5],
    [{ shards: 2, serversPerProxy: 3 }, 2, 3],
    [{ shards: 7, serversPerProxy: 5 }, 3, 5],
    [{ shards: 0 }, 0, 2],
  ])('plans %j on %i hosts with %i servers each', async (options, hosts, servers) => {
    const { proxies } = await plan({ ...options, spareProxies: 1 });
    expect(proxies).toHaveLength(hosts + 1);
    expect(proxies.flatMap(({ redis }) => redis.map(({ name }) => name))).toEqual(
      Array.from({ length: (hosts + 1) * servers }, (_, index) => `redis-${8001 + index}`),
    );
    expect(proxies[0]?.replicaAddress).toBe('127.0.0.1:8801');
  });

  it.each([
    [{ shards: 1.5 }, 'options.shards: expected an integer of at least 0, got 1.5'],
    [{ replicas: 3 }, 'options.replicas: expected an integer from 0 to 2, got 3'],
    [{ serversPerProxy: 65 }, 'options.serversPerProxy: expected at most 64, got 65'],
    [{ nodes: 4, replicas: 1 }, 'cannot be combined with options.replicas'],
    [{ nodes: 2 }, 'options.nodes: expected a multiple of 4'],
    [{ nodes: 6 }, 'options.nodes: expected a multiple of 4'],
    [{ nodes: -4 }, 'options.nodes: expected a multiple of 4'],
    [
      { name: 'a b' },
      'options.name: expected 1 to 31 characters from A-Z a-z 0-9 @ - _, got "a b"',
    ],
    [{ spareProxies: 0.5 }, 'options.spareProxies: expected an integer of at least 0, got 0.5'],
    [{ coordinators: 0 }, 'options.coordinators: expected at least 1'],
    [{ node: 8 }, 'unknown option "node", did you mean "nodes"?'],
    [{ settings: { proxies: {} } }, 'unknown option "settings.proxies"'],
    [{ preset: 'fast' }, 'options.preset: expected "test" or "production"'],
  ])('rejects %j', async (options, message) => {
    expect(await getError(options as LocalClusterOptions)).toContain(message);
  });

  it('rejects overlapping ports and names both options', async () => {
    expect(await getError({ brokerPort: 7002 })).toBe(
      'port 7002 would be used by both broker (options.brokerPort) and proxy-7002 (options.port). Choose different ports',
    );
    expect(await getError({ nodes: 4000 })).toContain('(options.port)');
  });

  it('puts the coordinators on the next unused ports', async () => {
    const { coordinators } = await plan({ port: 21_001, brokerPort: 21_999 });
    expect(coordinators.map(({ address }) => address)).toEqual([
      '127.0.0.1:22000',
      '127.0.0.1:22009',
    ]);
  });

  it('rejects ports above 65535', async () => {
    expect(await getError({ port: 64_000 })).toBe(
      'proxy-64000 as a replica would listen on port 65800: the highest valid port is 65535',
    );
    expect((await plan({ port: 62_132 })).fixedPorts.at(-2)?.port).toBe(65_535);
  });
});
