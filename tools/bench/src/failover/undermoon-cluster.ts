import { requestBroker, clusterDocument, failedProxies } from '@undermoon/e2e/broker-http';
import { untilReplicasConfirmed, untilHealthy } from '@undermoon/e2e/cluster-state';
import {
  getProxy,
  killAll,
  pauseAll,
  registerAgain,
  reviveAll,
  startTestCluster,
} from '@undermoon/e2e/test-cluster';
import type { LocalCluster, LocalProxy } from '@undermoon/local-cluster';
import { stringKeySlot } from '@undermoon/slots';
import { until } from '@undermoon/testkit';
import type { FailoverSubject, FaultKind } from './subject.ts';
import type { AffectedKey } from './outage.ts';

const READY_MS = 120_000;

/**
 * Starts the deployment from docs/operations/deployment.md: two chunks, a spare proxy per host, two coordinators
 * and a broker.
 */
export async function startUndermoon(): Promise<FailoverSubject> {
  // A short delay, so that the benchmark does not spend most of its time waiting.
  const cluster = await startTestCluster({ settings: { coordinator: { return_after: 1000 } } });
  const subject = new Undermoon(cluster);
  await subject.heal();
  return subject;
}

class Undermoon implements FailoverSubject {
  readonly name = 'undermoon';
  readonly #cluster: LocalCluster;
  #failed: LocalProxy | null = null;

  constructor(cluster: LocalCluster) {
    this.#cluster = cluster;
  }

  async injectFault(kind: FaultKind): Promise<AffectedKey> {
    const { proxies } = this.#cluster;
    const { key, proxyAddress, nodeAddress } = await this.#pickMaster();
    const proxy = getProxy(this.#cluster, proxyAddress);
    this.#failed = proxy;
    const victims =
      kind === 'redis-killed'
        ? proxy.redis.filter(({ address }) => address === nodeAddress)
        : [proxy, ...proxy.redis];
    // The measurement starts with the signal, not with the exit of the processes.
    void (kind === 'host-frozen' ? pauseAll(victims) : killAll(victims));
    const others = proxies.filter(
      ({ address }) => address !== proxyAddress || kind === 'redis-killed',
    );
    return { key, addresses: others.map(({ address }) => address) };
  }

  async heal(): Promise<void> {
    const failed = this.#failed;
    this.#failed = null;
    if (failed !== null) {
      await reviveAll([...failed.redis, failed]);
      // Otherwise coordinators wait longer after each failure before they use the proxy again.
      await registerAgain(this.#cluster, failed);
    }
    const hasNoFailures = async (): Promise<boolean> =>
      (await failedProxies(this.#cluster.brokerUrl)).length === 0;
    await until('no proxy is marked as failed', hasNoFailures, { timeoutMs: READY_MS });
    await untilHealthy(this.#cluster, READY_MS);
    await untilReplicasConfirmed(this.#cluster, READY_MS);
  }

  get addresses(): readonly string[] {
    return this.#cluster.proxies.map(({ address }) => address);
  }

  async switchOver(): Promise<void> {
    const { brokerUrl } = this.#cluster;
    const { proxyAddress } = await this.#pickMaster();
    const drain = `/proxies/drain/${proxyAddress}`;
    const requestUntilOk = async (method: string, path: string): Promise<void> => {
      // Retry, because a replica may briefly be out of sync.
      const isDone = async (): Promise<boolean> =>
        (await requestBroker(brokerUrl, method, path)).status === 200;
      await until(`${method} ${path}`, isDone, { timeoutMs: READY_MS });
      await untilHealthy(this.#cluster, READY_MS);
    };
    await requestUntilOk('PUT', drain);
    await requestUntilOk('DELETE', drain);
    await requestUntilOk('PUT', `/clusters/balance/${this.#cluster.name}`);
  }

  stop(): Promise<void> {
    return this.#cluster.stop();
  }

  async #pickMaster(): Promise<{
    readonly key: string;
    readonly proxyAddress: string;
    readonly nodeAddress: string;
  }> {
    const { nodes } = await clusterDocument(this.#cluster.brokerUrl, this.#cluster.name);
    const key = 'failover:0';
    const slot = stringKeySlot(key);
    const owner = nodes.find(({ slots }) =>
      slots.some(({ range_list: ranges }) =>
        ranges.some(([from, to]) => from <= slot && slot <= to),
      ),
    );
    if (owner === undefined) throw new Error(`no node owns slot ${slot}`);
    return { key, proxyAddress: owner.proxy_address, nodeAddress: owner.address };
  }
}
