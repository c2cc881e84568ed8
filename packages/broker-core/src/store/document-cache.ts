import { BROKER_ROUTES, encodePayload, type StoredCluster } from '@undermoon/broker-api';
import { type ClusterMeta, createMemberView, type NodeAddress } from '@undermoon/cluster-meta';
import { getOrCreate } from '@undermoon/runtime';
import { findProxyCluster, type StoreState } from '../core/state/model.ts';
import { clusterView, freeProxyView, redactUsers } from '../core/state/query.ts';
import { JsonDocument } from './document.ts';

const clusterSchema = BROKER_ROUTES.cluster.response;
const proxySchema = BROKER_ROUTES.proxy.response;

interface RenderedCluster {
  readonly view: ClusterMeta;
  readonly getMemberView: ReturnType<typeof createMemberView>;
  readonly documents: Map<string, JsonDocument>;
  bytes: number;
}

/**
 * Caches the rendered documents of each cluster. Stored clusters are immutable, and even a change to the replica
 * list creates a new object (`bumpChangedReplicaLists`), so a `WeakMap` keyed by the cluster needs no invalidation.
 */
export class DocumentCache {
  readonly #migrationLimit: number;
  readonly #bytesMax: number;
  readonly #rendered = new WeakMap<StoredCluster, RenderedCluster>();
  /** The documents for callers who may not see ACL users. Only clusters with users have separate ones. */
  readonly #redacted = new WeakMap<StoredCluster, RenderedCluster>();

  constructor(migrationLimit: number, bytesMax: number) {
    this.#migrationLimit = migrationLimit;
    this.#bytesMax = bytesMax;
  }

  /** Returns the response document for a cluster. */
  cluster(state: StoreState, cluster: StoredCluster, withUsers: boolean): JsonDocument {
    const rendered = this.#getRendered(state, cluster, withUsers);
    return this.#document(rendered, '', () =>
      encodePayload(clusterSchema, { cluster: rendered.view }),
    );
  }

  /** Returns the response document for a proxy. */
  proxy(state: StoreState, address: NodeAddress, withUsers: boolean): JsonDocument {
    const cluster = findProxyCluster(state, address);
    if (cluster === null) {
      return new JsonDocument(encodePayload(proxySchema, { proxy: freeProxyView(state, address) }));
    }
    const rendered = this.#getRendered(state, cluster, withUsers);
    return this.#document(rendered, address, () =>
      encodePayload(proxySchema, { proxy: rendered.getMemberView(address) }),
    );
  }

  #getRendered(state: StoreState, cluster: StoredCluster, withUsers: boolean): RenderedCluster {
    const isRedacted = !withUsers && cluster.users !== undefined;
    const cache = isRedacted ? this.#redacted : this.#rendered;
    return getOrCreate(cache, cluster, () => {
      const view = clusterView(
        state,
        isRedacted ? redactUsers(cluster) : cluster,
        this.#migrationLimit,
      );
      return { view, getMemberView: createMemberView(view), documents: new Map(), bytes: 0 };
    });
  }

  #document(rendered: RenderedCluster, key: string, render: () => unknown): JsonDocument {
    const cached = rendered.documents.get(key);
    if (cached !== undefined) return cached;
    const document = new JsonDocument(render());
    // Count the size twice to account for the compressed copy.
    const bytes = rendered.bytes + 2 * document.json.length;
    if (bytes <= this.#bytesMax) {
      rendered.documents.set(key, document);
      rendered.bytes = bytes;
    }
    return document;
  }
}
