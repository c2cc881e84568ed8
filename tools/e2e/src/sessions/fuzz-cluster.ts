import { setTimeout as wait } from 'node:timers/promises';
import { drainProxy, setUser, undrainProxy } from '@undermoon/admin';
import { EmbeddedCluster, type EmbeddedProxy } from '@undermoon/embedded-cluster';
import type { RedisServer, SeededRandom } from '@undermoon/testkit';
import { clusterDocument, findMaster } from '../broker-http.ts';
import { withClient } from '../chaos/contents.ts';
import { getKeySlot } from '../databases.ts';
import { queryText } from '../query-node.ts';
import { LIBRARY, PASSWORD, USERS } from './commands.ts';

const SHARD_COUNTS = [1, 2, 3];

/** Starts a cluster on three hosts. It is embedded, because only an embedded proxy can have tenants. */
export function startFuzzCluster(threads: number): Promise<EmbeddedCluster> {
  return EmbeddedCluster.start({
    shards: SHARD_COUNTS.length,
    serversPerProxy: SHARD_COUNTS.length,
    controlPassword: 'control-secret',
    proxy: {
      threads,
      password: PASSWORD,
      authenticate: ({ username, password }) =>
        (password === PASSWORD && USERS.find(({ name }) => name === username)?.grant) || null,
    },
  });
}

/** Creates the users and the function library that the clients need. */
export async function prepareFuzzCluster(cluster: EmbeddedCluster): Promise<void> {
  const admin = { ...cluster.adminOptions, cluster: cluster.name };
  for (const { name: user, rules, grant } of USERS) {
    if (grant === undefined && rules !== undefined)
      await setUser({ ...admin, user, rules: ['on', `>${PASSWORD}`, ...rules.split(' ')] });
  }
  await cluster.waitUntilHealthy();
  const url = `redis://:${PASSWORD}@${cluster.proxies[0]?.standaloneAddress}`;
  await withClient(url, (client) => client.function('LOAD', LIBRARY));
}

/** Random changes and faults. */
export class ClusterEvents {
  readonly #cluster: EmbeddedCluster;
  readonly #random: SeededRandom;
  #shards = SHARD_COUNTS.length;

  constructor(cluster: EmbeddedCluster, random: SeededRandom) {
    this.#cluster = cluster;
    this.#random = random;
  }

  /** Hands the masters of a host over to their replicas. */
  async switchOver(): Promise<void> {
    const { address } = (await this.#pickMaster()).proxy;
    await drainProxy({ ...this.#cluster.adminOptions, address, waitMs: 60_000 });
    await undrainProxy({ ...this.#cluster.adminOptions, address });
  }

  async scale(): Promise<void> {
    this.#shards = this.#random.pick(SHARD_COUNTS.filter((count) => count !== this.#shards));
    await this.#cluster.scale({ shards: this.#shards });
  }

  /** Replaces the mirrors of a user, by allowing keys that no client uses. */
  async changeRules(): Promise<void> {
    const { adminOptions, name } = this.#cluster;
    const rules = [`~unused:${this.#random.int(2 ** 30)}`];
    await setUser({ ...adminOptions, cluster: name, user: 'alice', rules });
  }

  /** Closes the connections from the proxies to their servers, several times. */
  async cutConnections(): Promise<void> {
    for (let round = 0; round < 10; round++, await wait(this.#random.int(40))) {
      const { address } = (await this.#pickMaster()).server;
      await queryText(address, 'CLIENT', 'KILL', 'TYPE', 'normal');
    }
  }

  /** Kills a master, and restarts it without data after the failover. */
  async crashServer(): Promise<void> {
    const { server } = await this.#pickMaster();
    await this.#cluster.killServers([server]);
    await server.restart();
  }

  /** Like `crashServer`, for a master's proxy and all its servers. */
  async crashHost(): Promise<void> {
    const { proxy } = await this.#pickMaster();
    await this.#cluster.killHost(proxy);
    await Promise.all(proxy.redis.map((server) => server.restart()));
    await this.#cluster.startProxy(proxy);
  }

  /** Returns the master of a random database. */
  async #pickMaster(): Promise<{ proxy: EmbeddedProxy; server: RedisServer }> {
    const { brokerUrl, name, proxies } = this.#cluster;
    const slot = getKeySlot(1 + this.#random.int(3), '');
    const node = findMaster(await clusterDocument(brokerUrl, name), slot);
    const proxy = proxies.find(({ address }) => address === node?.proxy_address);
    const server = proxy?.redis.find(({ address }) => address === node?.address);
    if (proxy === undefined || server === undefined) throw new Error(`slot ${slot} has no master`);
    return { proxy, server };
  }
}
