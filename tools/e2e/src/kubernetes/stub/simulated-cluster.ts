import { type BrokerClient, createBrokerClient } from '@undermoon/broker-api/client';
import { type Broker, createBroker } from '@undermoon/broker-core';
import type { BackendStatus } from '@undermoon/broker-core/core';
import type { KubernetesConnection } from '@undermoon/kubernetes-client';
import type { TlsOptions } from '@undermoon/runtime';
import type { SecretSource } from '@undermoon/runtime/node';

/** The address of a broker and the location of its metadata. */
export interface BrokerLocation {
  readonly address: string;
  readonly token: SecretSource;
  readonly tls: TlsOptions;
  readonly configMap: string;
  readonly namespace: string;
  readonly connection: KubernetesConnection;
}

const COMMIT_INTERVAL_MS = 100;
/** Memory use reported for each master. */
const DATA_BYTES = 10 * 1024 * 1024;

/**
 * A real broker with simulated proxies, which are always healthy and up to date, and a simulated coordinator, which
 * commits every migration immediately.
 */
export class SimulatedCluster {
  readonly #broker: Broker;
  readonly #client: BrokerClient;
  #timer: NodeJS.Timeout | null = null;

  constructor({ address, token, tls, configMap, namespace, connection }: BrokerLocation) {
    this.#client = createBrokerClient({ brokers: [address], token, tls });
    this.#broker = createBroker({
      address,
      token,
      tls,
      enableOrderedProxy: true,
      storage: { kind: 'kubernetes', name: configMap, namespace, connection },
      proxyGateway: {
        fetchEpoch: async () => this.#broker.state().globalEpoch,
        fetchStatus: async (proxy) => getBackendStatuses(this.#broker, proxy),
        fetchRoles: async () => null,
        checkAcks: () => Promise.resolve(null),
        lacksPrefixes: () => Promise.resolve(false),
        checkSetting: () => Promise.resolve(null),
        fetchIndexes: () => Promise.resolve(null),
        fetchRunIds: async () => [],
        fetchExistingData: async () => [],
        fetchServers: async () => [],
        fetchMemory: async () => ({ usedBytes: DATA_BYTES, maxBytes: null, isEvicting: false }),
      },
    });
  }

  async start(): Promise<void> {
    await this.#broker.listen();
    this.#timer = setInterval(() => void this.#commitMigrations(), COMMIT_INTERVAL_MS);
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer ?? undefined);
    await this.#broker.destroy();
    await this.#client.close();
  }

  async #commitMigrations(): Promise<void> {
    for (const { name } of this.#broker.state().clusters.values()) {
      const { migrations } = await this.#client.migrations(name).catch(() => ({ migrations: [] }));
      for (const { task, isRunning } of migrations) {
        // Another broker's coordinator may have committed it first.
        if (isRunning) await this.#client.commitMigration(task).catch(() => undefined);
      }
    }
  }
}

/** Reports the backends of a proxy, with every replica in sync. */
function getBackendStatuses(broker: Broker, proxy: string): readonly BackendStatus[] {
  const shards = [...broker.state().clusters.values()].flatMap((cluster) => cluster.shards);
  return shards.flatMap(({ servers, master }) => {
    const own = servers.filter((server) => server.proxy === proxy);
    return own.map(({ address: node }) => ({
      node,
      master: node === master ? null : master,
      isManaged: false,
      isUp: true,
      runId: null,
      hasSynced: true,
      isLinked: true,
      keyCount: null,
    }));
  });
}
