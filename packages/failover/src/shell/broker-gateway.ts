import type {
  ClusterMeta,
  ClusterName,
  MigrationTask,
  NodeAddress,
  ProxyMeta,
  SyncRequest,
  UserRequest,
} from '@undermoon/cluster-meta';
import { BrokerClientError, type BrokerClient } from '@undermoon/broker-api/client';
import { isRouteMissing } from '@undermoon/broker-api/internal';
import type { BrokerCursor } from '../core/broker-cursor.ts';
import type { Outage, InventoryQuery } from '../core/effect.ts';
import type { Fetched } from '../core/event.ts';
import { buildRegistration } from '../core/proxy-return.ts';
import type { NewerData } from './newer-data.ts';

/** The long-poll duration of one watch request. */
export const WATCH_WAIT_MS = 10_000;

const DOCUMENTS_AT_ONCE = 10;
// Above this, reading all documents in one go is not slower.
const CHANGED_PROXIES_MAX = 256;

/** The coordinator's broker operations, each made of a few HTTP requests. */
export class BrokerGateway {
  readonly #client: BrokerClient;
  readonly #reporterId: () => string;
  readonly #newerData: NewerData | undefined;
  readonly #watching = new AbortController();

  constructor(client: BrokerClient, reporterId: () => string, newerData?: NewerData) {
    this.#newerData = newerData;
    this.#client = client;
    this.#reporterId = reporterId;
  }

  /**
   * The epoch is read first: whatever changes later shows as a higher epoch in the next inventory. The
   * addresses are listed only when it is not `knownEpoch`.
   */
  async inventory(known: InventoryQuery): Promise<Fetched<'inventory'>> {
    const epoch = await this.#client.epoch();
    if (known.isBrief && epoch === known.knownEpoch)
      return { epoch, addresses: null, failed: null, failures: null, isLegacy: null };
    const query = { reporterId: this.#reporterId() };
    const [addresses, failed, listed, isLegacy] = await Promise.all([
      epoch === known.knownEpoch ? null : this.#client.proxyAddresses(),
      this.#client.failedProxies(),
      known.withFailures ? this.#client.call('failures', { query }) : null,
      known.withVersion ? this.#isLegacy() : null,
    ]);
    const { addresses: failures = null, reported } = listed ?? {};
    return { epoch, addresses, failed, failures, reported, isLegacy };
  }

  syncShards(requests: readonly SyncRequest[]): Promise<readonly ClusterName[]> {
    return this.#client.syncShards(requests);
  }

  relayUserRequest(address: NodeAddress, request: UserRequest): Promise<ClusterName | null> {
    return this.#client.relayUserRequest(address, request);
  }

  failures(): Promise<readonly NodeAddress[]> {
    return this.#client.failures();
  }

  /** Reads all clusters. Unreadable ones are listed in `unread`; an unreachable broker fails the entire call. */
  async documents(): Promise<Fetched<'documents'>> {
    const listed = await this.#client.clusterNames();
    const { found, unread } = await readEach(listed, (name) => this.cluster(name));
    const clusters = found.filter((cluster) => cluster !== null);
    // A cluster that is listed but has no document was deleted in between.
    const names = [...clusters.map((cluster) => cluster.name), ...unread];
    return { names, clusters, unread };
  }

  /** The documents of proxies that are in no known cluster. */
  async freeDocuments(addresses: readonly NodeAddress[]): Promise<Fetched<'free-documents'>> {
    const { found, unread } = await readEach(addresses, (address) => this.#client.proxy(address));
    return { documents: found.filter((document) => document !== null), unread };
  }

  proxy(address: NodeAddress): Promise<ProxyMeta | null> {
    return this.#client.proxy(address);
  }

  async cluster(name: ClusterName): Promise<ClusterMeta | null> {
    try {
      return await this.#client.cluster(name);
    } catch (error) {
      if (error instanceof BrokerClientError && error.code === 'RESPONSE_TOO_NEW')
        this.#newerData?.record(`the metadata of cluster ${name}`, error.explanation ?? '');
      throw error;
    }
  }

  /** Waits for changes, then reads the changed documents. */
  async watch(since: BrokerCursor | null): Promise<Fetched<'watched'>> {
    const { signal } = this.#watching;
    const changes = await this.#client.watch(since, { waitMs: WATCH_WAIT_MS, signal });
    const { stream, epoch, isResync, removedClusters, removedProxies } = changes;
    const read = await readEach(changes.clusters, (name) => this.cluster(name));
    const clusters = read.found.filter((cluster) => cluster !== null);
    const members = new Set(clusters.flatMap((one) => one.nodes.map((node) => node.proxyAddress)));
    const others = changes.proxies.filter((address) => !members.has(address));
    const isOverLimit = others.length > CHANGED_PROXIES_MAX;
    const proxies = await this.freeDocuments(isOverLimit ? [] : others);
    return {
      cursor: { stream, epoch },
      isResync,
      isComplete: !isOverLimit && read.unread.length === 0 && proxies.unread.length === 0,
      clusters,
      removedClusters,
      freeProxies: proxies.documents.filter((document) => document.clusterName === null),
      removedProxies,
    };
  }

  /** Aborts the watch permanently. */
  stopWatching(): void {
    this.#watching.abort();
  }

  report(address: NodeAddress): Promise<void> {
    return this.#client.reportFailure(address, this.#reporterId());
  }

  /** Withdraws a report. If the broker does not support this, as in undermoon 0.6, the report expires on its own. */
  async withdrawReport(address: NodeAddress): Promise<void> {
    try {
      await this.#client.withdrawReport(address, this.#reporterId());
    } catch (error) {
      const isRejected = error instanceof BrokerClientError && isClientError(error);
      if (!isRejected) throw error;
    }
  }

  async failover(address: NodeAddress, node: NodeAddress | null, outage: Outage): Promise<void> {
    await this.#client.failover(address, { node, onlyIfDown: true, ...outage });
  }

  /** Registers a failed proxy again. The broker responds with ALREADY_EXISTED but still clears its failure marks. */
  async register(address: NodeAddress): Promise<void> {
    // A cached document could undo an operator's change of the servers, or bring back a proxy that was removed.
    const document = await this.#client.proxy(address);
    if (document === null) return;
    try {
      await this.#client.addProxy(buildRegistration(document));
    } catch (error) {
      if (!(error instanceof BrokerClientError) || error.code !== 'ALREADY_EXISTED') throw error;
    }
  }

  /** Moves masters back to proxies that have none. */
  balance(name: ClusterName): Promise<void> {
    return this.#client.balanceCluster(name, { skipDamped: true });
  }

  /** Commits a migration. A task that the broker no longer has was already committed. */
  async commit(task: MigrationTask): Promise<void> {
    try {
      await this.#client.commitMigration(task);
    } catch (error) {
      if (!(error instanceof BrokerClientError)) throw error;
      if (error.status !== 404 || isRouteMissing(error.code)) throw error;
    }
  }

  async recoverEpochs(): Promise<void> {
    await this.#client.recoverEpochs();
  }

  /**
   * Looks for a route that undermoon 0.6.2 lacks. The result counts only if the rest of the inventory succeeds, so a
   * load balancer that responds with 404 during an outage is not mistaken for such a broker.
   */
  async #isLegacy(): Promise<boolean> {
    try {
      await this.#client.failovers();
      return false;
    } catch (error) {
      if (error instanceof BrokerClientError && isRouteMissing(error.code)) return true;
      throw error;
    }
  }
}

async function readEach<K, V>(
  keys: readonly K[],
  read: (key: K) => Promise<V>,
): Promise<{ readonly found: readonly V[]; readonly unread: readonly K[] }> {
  const found: V[] = [];
  const unread: K[] = [];
  const queue = keys.values();
  const work = async (): Promise<void> => {
    for (const key of queue) {
      try {
        found.push(await read(key));
      } catch (error) {
        if (!(error instanceof BrokerClientError) || isUnreachable(error)) throw error;
        unread.push(key);
      }
    }
  };
  await Promise.all(Array.from({ length: DOCUMENTS_AT_ONCE }, work));
  return { found, unread };
}

/** Checks for a 4xx response, which is not worth retrying. */
function isClientError({ status }: BrokerClientError): boolean {
  return status !== null && status >= 400 && status < 500;
}

function isUnreachable(error: BrokerClientError): boolean {
  return error.code === 'BROKER_UNREACHABLE' || error.code === 'BROKER_TIMEOUT';
}
