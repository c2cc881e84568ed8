import { keySlotOf } from '@undermoon/slots';
import {
  RawClient,
  type RedisCluster,
  type RedisServer,
  startRedisCluster,
} from '@undermoon/testkit';
import type { FailoverSubject, FaultKind } from './subject.ts';
import type { LostKey } from './write-again.ts';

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
  #struck: RedisServer | null = null;
  #isFrozen = false;

  constructor(name: string, cluster: RedisCluster) {
    this.name = name;
    this.#cluster = cluster;
    this.#servers = cluster.nodes;
  }

  async strike(kind: FaultKind): Promise<LostKey> {
    const { server, key } = await this.#someMaster();
    this.#struck = server;
    this.#isFrozen = kind === 'host-frozen';
    await server.kill(this.#isFrozen ? 'SIGSTOP' : 'SIGKILL');
    return { key, addresses: this.#others(server) };
  }

  async heal(): Promise<void> {
    const struck = this.#struck;
    this.#struck = null;
    if (struck !== null && this.#isFrozen) await struck.kill('SIGCONT');
    else if (struck !== null) await struck.restart();
    await this.#cluster.waitUntilHealthy();
  }

  get addresses(): readonly string[] {
    return this.#servers.map(({ address }) => address);
  }

  async moveOnPurpose(): Promise<void> {
    const { key } = await this.#someMaster();
    const slot = keySlotOf(key);
    for (const server of this.#servers) {
      const [first, second] = await this.#ownersOf(server, slot);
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

  #others(struck: RedisServer): readonly string[] {
    return this.#servers.filter((server) => server !== struck).map(({ address }) => address);
  }

  async #someMaster(): Promise<{ readonly server: RedisServer; readonly key: string }> {
    for (let number = 0; ; number++) {
      const key = `failover:${number}`;
      const [owner] = await this.#ownersOf(this.#servers[0], keySlotOf(key));
      const server = this.#servers.find(({ address }) => address === owner);
      // The first one is asked, so it stays.
      if (server !== undefined && server !== this.#servers[0]) return { server, key };
    }
  }

  /** The addresses that serve a slot, the master first. */
  async #ownersOf(server: RedisServer | undefined, slot: number): Promise<readonly string[]> {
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
