import { stringKeySlot } from '@undermoon/slots';
import {
  RawClient,
  type RedisCluster,
  type RedisServer,
  startRedisCluster,
} from '@undermoon/testkit';
import type { FailoverSubject, FaultKind } from './subject.ts';
import type { AffectedKey } from './outage.ts';

const SLOTS = [
  [0, 5460],
  [5461, 10_922],
  [10_923, 16_383],
];

/** Starts a Redis Cluster with three masters and three replicas. */
export async function startRedisSubject(nodeTimeoutMs: number): Promise<FailoverSubject> {
  const args = ['--cluster-node-timeout', `${nodeTimeoutMs}`];
  const cluster = await startRedisCluster({ slots: SLOTS, hasReplicas: true, args });
  return new RedisSubject(`Redis Cluster, node timeout ${nodeTimeoutMs} ms`, cluster);
}

class RedisSubject implements FailoverSubject {
  readonly #cluster: RedisCluster;
  readonly name: string;
  readonly #servers: readonly RedisServer[];
  #failed: RedisServer | null = null;
  #isFrozen = false;

  constructor(name: string, cluster: RedisCluster) {
    this.name = name;
    this.#cluster = cluster;
    this.#servers = cluster.nodes;
  }

  async injectFault(kind: FaultKind): Promise<AffectedKey> {
    const { server, key } = await this.#pickMaster();
    this.#failed = server;
    this.#isFrozen = kind === 'host-frozen';
    await server.kill(this.#isFrozen ? 'SIGSTOP' : 'SIGKILL');
    return { key, addresses: this.#others(server) };
  }

  async heal(): Promise<void> {
    const failed = this.#failed;
    this.#failed = null;
    if (failed !== null && this.#isFrozen) await failed.kill('SIGCONT');
    else if (failed !== null) await failed.restart();
    await this.#cluster.waitUntilHealthy();
  }

  get addresses(): readonly string[] {
    return this.#servers.map(({ address }) => address);
  }

  async switchOver(): Promise<void> {
    const { key } = await this.#pickMaster();
    const slot = stringKeySlot(key);
    for (const server of this.#servers) {
      const [first, second] = await this.#getOwners(server, slot);
      if (server.address !== second || first === undefined) continue;
      await using client = await RawClient.connect(server.address);
      await client.command('CLUSTER', 'FAILOVER');
      break;
    }
    await this.heal();
  }

  async stop(): Promise<void> {
    await this.#cluster.stop();
  }

  #others(failed: RedisServer): readonly string[] {
    return this.#servers.filter((server) => server !== failed).map(({ address }) => address);
  }

  async #pickMaster(): Promise<{ readonly server: RedisServer; readonly key: string }> {
    for (let number = 0; ; number++) {
      const key = `failover:${number}`;
      const [owner] = await this.#getOwners(this.#servers[0], stringKeySlot(key));
      const server = this.#servers.find(({ address }) => address === owner);
      // The first node serves the topology queries, so it must not be the one that fails.
      if (server !== undefined && server !== this.#servers[0]) return { server, key };
    }
  }

  /** Returns the addresses that serve a slot, master first. */
  async #getOwners(server: RedisServer | undefined, slot: number): Promise<readonly string[]> {
    await using client = await RawClient.connect(server?.address ?? '');
    const reply = await client.command('CLUSTER', 'SLOTS');
    const rows = reply.type === 'array' ? reply.items : [];
    for (const row of rows) {
      const [from, to, ...nodes] = row.type === 'array' ? row.items : [];
      if (from?.type !== 'integer' || to?.type !== 'integer') continue;
      if (slot < Number(from.value) || slot > Number(to.value)) continue;
      return nodes.map((node) => {
        const [, port] = node.type === 'array' ? node.items : [];
        return `127.0.0.1:${port?.type === 'integer' ? port.value : 0}`;
      });
    }
    return [];
  }
}
