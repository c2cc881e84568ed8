import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { startCluster } from '@undermoon/local-cluster';
import { findEngine } from '@undermoon/testkit';
import type { Target } from '../targets.ts';

const START_MS = 180_000;

/** A target whose master is killed by a request to `failoverUrl`. */
export interface FailoverTarget extends Target {
  readonly failoverUrl?: string;
}

/**
 * Starts a cluster without sharding, and returns the standalone port of the replica's host. The request to `failoverUrl`
 * returns once the master's host is dead, so the client's next commands have to wait for the failover.
 */
export async function startUnsharded(): Promise<FailoverTarget> {
  const engine = findEngine().path;
  const cluster = await startCluster({ shards: 1, sharding: false, engine, timeoutMs: START_MS });
  try {
    await cluster.waitUntilHealthy({ timeoutMs: START_MS });
    const nodes = (await cluster.brokerClient.cluster(cluster.name))?.nodes ?? [];
    const owner = nodes.find(({ slots }) => slots.length > 0)?.proxyAddress;
    const master = cluster.proxies.find(({ address }) => address === owner);
    const address = cluster.proxies.find((proxy) => proxy !== master)?.standaloneAddress;
    if (master === undefined || !address)
      throw new Error('the cluster has no master or no replica');
    const server = createServer((_, response) => {
      void Promise.all([master, ...master.redis].map((each) => each.kill())).then(() =>
        response.end(),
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
