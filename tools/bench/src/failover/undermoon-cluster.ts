import { askBroker, clusterDocument, failedProxies } from '@undermoon/e2e/broker-http';
import { untilCopiesAreSure, untilHealthy } from '@undermoon/e2e/cluster-state';
import {
  getProxy,
  killAll,
  pauseAll,
  registerAgain,
  reviveAll,
  startTestCluster,
} from '@undermoon/e2e/test-cluster';
import type { LocalCluster, LocalProxy } from '@undermoon/local-cluster';
import { keySlotOf } from '@undermoon/slots';
import { until } from '@undermoon/testkit';
import type { FailoverSubject, FaultKind } from './subject.ts';
import type { LostKey } from './write-again.ts';

const READY_MS = 120_000;

/** Two chunks and a spare proxy for each of their hosts, with two coordinators and a broker, as docs/operations/deployment.md says. */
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
  #struck: LocalProxy | null = null;

  constructor(cluster: LocalCluster) {
    this.#cluster = cluster;
  }

  async strike(kind: FaultKind): Promise<LostKey> {
    const { proxies } = this.#cluster;
    const { key, proxyAddress, nodeAddress } = await this.#someMaster();
    const proxy = getProxy(this.#cluster, proxyAddress);
    this.#struck = proxy;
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
    const struck = this.#struck;
    this.#struck = null;
    if (struck !== null) {
      await reviveAll([...struck.redis, struck]);
      // Otherwise coordinators wait longer after each failure before they use the proxy again.
      await registerAgain(this.#cluster, struck);
    }
    const hasNoFailures = async (): Promise<boolean> =>
      (await failedProxies(this.#cluster.brokerUrl)).length === 0;
    await until('no proxy is marked as failed', hasNoFailures, { timeoutMs: READY_MS });
    await untilHealthy(this.#cluster, READY_MS);
    await untilCopiesAreSure(this.#cluster, READY_MS);
  }

  get addresses(): readonly string[] {
    return this.#cluster.proxies.map(({ address }) => address);
  }

  async moveOnPurpose(): Promise<void> {
    const { brokerUrl } = this.#cluster;
    const { proxyAddress } = await this.#someMaster();
    const drain = `/proxies/drain/${proxyAddress}`;
    const done = async (method: string, path: string): Promise<void> => {
      // A copy may not be sure for a moment.
      const isDone = async (): Promise<boolean> =>
        (await askBroker(brokerUrl, method, path)).status === 200;
      await until(`${method} ${path}`, isDone, { timeoutMs: READY_MS });
      await untilHealthy(this.#cluster, READY_MS);
    };
    await done('PUT', drain);
    await done('DELETE', drain);
    await done('PUT', `/clusters/balance/${this.#cluster.name}`);
  }

  stop(): Promise<void> {
    return this.#cluster.stop();
  }

  async #someMaster(): Promise<{
    readonly key: string;
    readonly proxyAddress: string;
    readonly nodeAddress: string;
  }> {
    const { nodes } = await clusterDocument(this.#cluster.brokerUrl, this.#cluster.name);
    const key = 'failover:0';
    const slot = keySlotOf(key);
    const owner = nodes.find(({ slots }) =>
      slots.some(({ range_list: ranges }) =>
        ranges.some(([from, to]) => from <= slot && slot <= to),
      ),
    );
    if (owner === undefined) throw new Error(`nobody has slot ${slot}`);
    return { key, proxyAddress: owner.proxy_address, nodeAddress: owner.address };
  }
}
