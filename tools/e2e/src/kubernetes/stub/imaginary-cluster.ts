import { type BrokerClient, createBrokerClient } from '@undermoon/broker-api/client';
import { type Broker, createBroker, type BackendStatus } from '@undermoon/broker-core';
import type { KubernetesConnection } from '@undermoon/kubernetes-client';

/** Where a broker is, and where it keeps its metadata. */
export interface BrokerPlace {
  readonly address: string;
  readonly token: string;
  readonly configMap: string;
  readonly namespace: string;
  readonly connection: KubernetesConnection;
}

const MOVE_MS = 100;
/** Of the two masters behind each proxy. */
const DATA_BYTES = 10 * 1024 * 1024;

/**
 * A real broker whose proxies are always there and always have what they should, and a coordinator that finds every migration done
 * at once.
 */
export class ImaginaryCluster {
  readonly #broker: Broker;
  readonly #client: BrokerClient;
  #timer: NodeJS.Timeout | null = null;

  constructor({ address, token, configMap, namespace, connection }: BrokerPlace) {
    this.#client = createBrokerClient({ brokers: [address], token });
    this.#broker = createBroker({
      address,
      token,
      enableOrderedProxy: true,
      storage: { kind: 'kubernetes', name: configMap, namespace, connection },
      fetchEpoch: async () => this.#broker.state().globalEpoch,
      fetchStatus: async (proxy) => serversOf(this.#broker, proxy),
      fetchRoles: async () => null,
      fetchMemory: async () => ({ usedBytes: DATA_BYTES, maxBytes: null, isEvicting: false }),
    });
  }

  async start(): Promise<void> {
    await this.#broker.listen();
    this.#timer = setInterval(() => void this.#finishMoves(), MOVE_MS);
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer ?? undefined);
    await this.#broker.destroy();
    await this.#client.close();
  }

  async #finishMoves(): Promise<void> {
    for (const { name } of this.#broker.state().clusters.values()) {
      const { migrations } = await this.#client.migrations(name).catch(() => ({ migrations: [] }));
      for (const { task, isRunning } of migrations) {
        // Another broker's coordinator may have been faster.
        if (isRunning) await this.#client.commitMigration(task).catch(() => undefined);
      }
    }
  }
}

/** Every replica has everything that its master has. */
function serversOf(broker: Broker, proxy: string): readonly BackendStatus[] {
  const chunks = [...broker.state().clusters.values()].flatMap((cluster) => cluster.chunks);
  return chunks.flatMap(({ proxyAddresses, nodeAddresses, rolePosition }) => {
    const [a, b, c, d] = nodeAddresses;
    const masters = { Normal: [a, c], FirstChunkMaster: [a, b], SecondChunkMaster: [c, d] };
    const pairs = new Map([
      [a, d],
      [b, c],
      [c, b],
      [d, a],
    ]);
    const half = proxyAddresses.findIndex((address) => address === proxy);
    const own = half === 0 ? [a, b] : half === 1 ? [c, d] : [];
    return own.map((node) => ({
      node,
      master: masters[rolePosition].includes(node) ? null : (pairs.get(node) ?? null),
      reportsHealth: true,
      downForMs: 0,
      lastInSyncAgoMs: 0,
      isFollowing: true,
      lastContactAgoMs: null,
      keyCount: null,
      restartedEmpty: false,
      isBehindReplica: false,
    }));
  });
}
