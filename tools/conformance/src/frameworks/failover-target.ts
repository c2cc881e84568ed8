// Clusters that a check disturbs by a request to `failoverUrl`.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type LocalCluster, type LocalProxy, startCluster } from '@undermoon/local-cluster';
import { findEngine, keySlot } from '@undermoon/testkit';
import type { Target } from '../targets.ts';

const WAIT = { timeoutMs: 180_000 };

export interface FailoverTarget extends Target {
  readonly failoverUrl?: string;
}

/** Starts a cluster without sharding. A request kills the host of its master. */
export function startUnsharded(): Promise<FailoverTarget> {
  return start({ shards: 1, sharding: false }, '0');
}

/**
 * Starts three shards with default settings. A request kills the host of the master that has `key`, and one to
 * `<failoverUrl>scale` returns once that host is back and a fourth shard has its slots.
 */
export function startSharded(key: string): Promise<FailoverTarget> {
  return start({ shards: 3, spareProxies: 1 }, key);
}

/** The target is the standalone port of another host. The first request returns before the failover has begun. */
async function start(
  shape: { shards: number; sharding?: boolean; spareProxies?: number },
  key: string,
): Promise<FailoverTarget> {
  const cluster = await startCluster({ ...shape, ...WAIT, engine: findEngine().path });
  try {
    await cluster.waitUntilHealthy(WAIT);
    const victim = await findHost(cluster, keySlot(key));
    const address = cluster.proxies.find((proxy) => proxy !== victim)?.standaloneAddress ?? '';
    const kill = () => Promise.all([victim, ...victim.redis].map((each) => each.kill()));
    const scale = async (): Promise<void> => {
      await cluster.restartHost(victim, WAIT);
      await cluster.scale({ shards: shape.shards + 1 }, WAIT);
    };
    const server = createServer(({ url }, response) => {
      (url === '/scale' ? scale() : kill()).then(
        () => response.end(),
        (error: unknown) => response.writeHead(500, String(error).split('\n')[0]).end(),
      );
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    return {
      address,
      redisAddresses: [],
      failoverUrl: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`,
      stop: () => {
        server.close();
        return cluster.stop();
      },
    };
  } catch (error) {
    await cluster.stop();
    throw error;
  }
}

async function findHost(cluster: LocalCluster, slot: number): Promise<LocalProxy> {
  const { nodes = [] } = (await cluster.brokerClient.cluster(cluster.name)) ?? {};
  const owner = nodes.find(({ slots }) =>
    slots.some(({ ranges }) => ranges.some(([first, last]) => first <= slot && slot <= last)),
  );
  const host = cluster.proxies.find(({ address }) => address === owner?.proxyAddress);
  if (host === undefined) throw new Error(`no host has slot ${slot}`);
  return host;
}
