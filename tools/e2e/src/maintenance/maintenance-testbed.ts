import assert from 'node:assert';
import { setTimeout as sleep } from 'node:timers/promises';
import { createCluster } from '@undermoon/admin';
import { type LocalCluster, type LocalProxy, startCluster } from '@undermoon/local-cluster';
import { BackgroundClients, freePort } from '@undermoon/testkit';
import { LoadBalancer } from './load-balancer.ts';

/** The time limit for each operation on the cluster. */
export const WAIT = { timeoutMs: 180_000 };

/**
 * A cluster of two proxies with two spares. As on separate hosts, their standalone ports have the same number and
 * different IP addresses, because redis-py follows only the host in `MOVING`.
 */
export class MaintenanceTestbed implements AsyncDisposable {
  readonly cluster: LocalCluster;
  readonly #port: number;
  readonly #backgroundClients: BackgroundClients;
  readonly #balancer = new LoadBalancer();
  #balancerAddress: string | null = null;

  static async start(options: {
    threads: string;
    isBalanced: boolean;
  }): Promise<MaintenanceTestbed> {
    const settings = { proxy: { thread_number: options.threads } };
    const layout = { shards: 0, spareProxies: 4 };
    const cluster = await startCluster({ ...layout, settings, ...WAIT });
    const testbed = new MaintenanceTestbed(cluster, await freePort());
    if (options.isBalanced) testbed.#balancerAddress = await testbed.#balancer.listen();
    for (const proxy of cluster.proxies) await proxy.restart(testbed.#getStartOptions(proxy));
    // A spare that took long to restart may have been reported as failed.
    while ((await cluster.snapshot()).proxies.some(({ isFailed }) => isFailed)) await sleep(100);
    await createCluster({ ...cluster.adminOptions, cluster: cluster.name, shards: 2 });
    await cluster.waitUntilHealthy(WAIT);
    return testbed;
  }

  private constructor(cluster: LocalCluster, port: number) {
    this.cluster = cluster;
    this.#port = port;
    this.#backgroundClients = new BackgroundClients(() =>
      cluster.proxies.map((proxy) => {
        const { pid, exited, address } = proxy;
        return { pid, exited, address, standaloneAddress: this.#getStandaloneAddress(proxy) };
      }),
    );
  }

  /** Makes these proxies the backends of the load balancer. Returns its address, or else that of the first proxy. */
  routeTo(proxies: readonly LocalProxy[]): string {
    this.#balancer.backends = proxies.map((proxy) => this.#getStandaloneAddress(proxy));
    return this.#balancerAddress ?? this.#balancer.backends[0] ?? '';
  }

  /** Restarts a proxy and its Redis servers as a service manager does. */
  async restart(address: string): Promise<void> {
    const proxy = this.cluster.proxies.find((one) => one.address === address);
    assert(proxy !== undefined);
    await Promise.all([proxy, ...proxy.redis].map((one) => one.kill('SIGTERM')));
    await Promise.all(proxy.redis.map((server) => server.start()));
    await proxy.start(this.#getStartOptions(proxy));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    try {
      await this.#backgroundClients.stop();
    } finally {
      await this.cluster.stop();
    }
  }

  #getStandaloneAddress(proxy: LocalProxy): string {
    return `127.0.0.${2 + this.cluster.proxies.indexOf(proxy)}:${this.#port}`;
  }

  #getStartOptions(proxy: LocalProxy): { settings: Record<string, string> } {
    const settings: Record<string, string> = {
      standalone_address: this.#getStandaloneAddress(proxy),
    };
    if (this.#balancerAddress !== null)
      settings['announce_standalone_address'] = this.#balancerAddress;
    return { settings };
  }
}
