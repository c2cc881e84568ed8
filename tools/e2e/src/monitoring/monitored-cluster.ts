import { type LocalCluster, startCluster } from '@undermoon/local-cluster';
import { findEngine } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { type Prometheus, startPrometheus } from './prometheus.ts';

const LOAD_INTERVAL_MS = 50;

/** A cluster with TLS and credentials under light load, and the Prometheus server that scrapes it. */
export interface MonitoredCluster extends AsyncDisposable {
  readonly cluster: LocalCluster;
  /** Connected to the standalone port of the first proxy. */
  readonly client: Redis;
  readonly prometheus: Prometheus;
}

/** Starts a cluster of two shards with two spare proxies, and the Prometheus server at `program`. */
export async function startMonitoredCluster(program: string): Promise<MonitoredCluster> {
  const cluster = await startCluster({
    engine: findEngine().path,
    spareProxies: 2,
    metricsPorts: true,
    secure: true,
    // The guide's configuration reaches the broker without TLS.
    settings: { broker: { tls_mode: 'prefer' }, redis: { maxmemory: '64mb' } },
  });
  try {
    const prometheus = await startPrometheus(program, cluster.directory, {
      addresses: {
        7799: cluster.broker.address,
        9799: cluster.broker.metricsAddress,
        9699: cluster.coordinators[0]?.metricsAddress ?? null,
      },
      token: await cluster.brokerClient.createToken('prometheus', { role: 'read' }),
    });
    const client = new Redis(cluster.url, cluster.clientOptions);
    let count = 0;
    // Errors are expected during faults, and reach the test through the metrics.
    const load = setInterval(() => {
      const key = `load:${count++ % 100}`;
      client
        .pipeline()
        .set(key, count)
        .get(key)
        .exec()
        .catch(() => undefined);
    }, LOAD_INTERVAL_MS);
    const dispose = async (): Promise<void> => {
      clearInterval(load);
      client.disconnect();
      await prometheus[Symbol.asyncDispose]();
      await cluster.stop();
    };
    return { cluster, client, prometheus, [Symbol.asyncDispose]: dispose };
  } catch (error) {
    await cluster.stop();
    throw error;
  }
}
