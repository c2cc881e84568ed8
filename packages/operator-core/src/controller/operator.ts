import { setMaxListeners } from 'node:events';
import {
  type Kind,
  KINDS,
  type KubernetesClient,
  KubernetesError,
  type KubernetesObject,
  type ListOptions,
} from '@undermoon/kubernetes-client';
import {
  type Clock,
  formatMetrics,
  Histogram,
  type Logger,
  rejectUnknownOptions,
  sleep,
} from '@undermoon/runtime';
import { type HttpEndpoint, serveHttp, serveMetrics } from '@undermoon/runtime/node';
import { buildCrd } from '../core/crd.ts';
import { getOwnerLabels } from '../core/names.ts';
import { UNDERMOON } from '../core/resource.ts';
import { ClusterWorker, type WorkerOptions } from './cluster-worker.ts';
import { Leadership } from './leadership.ts';
import { OPERATOR_METRICS, type OperatorStats } from './metrics.ts';
import { Semaphore } from './semaphore.ts';

/** Options for `createOperator`. */
export interface OperatorOptions {
  /** Listen address for `/healthz` and `/readyz`, as `host:port`. */
  readonly address: string;
  /** Serves `GET /metrics` at this `host:port`, without authentication or TLS. Defaults to none. */
  readonly metricsAddress?: string | null | undefined;
  readonly kubernetes: KubernetesClient;
  /** Container image of clusters that do not set `spec.image`. */
  readonly image: string;
  /** Namespaces to watch. If empty, all namespaces are watched. */
  readonly namespaces: readonly string[];
  /** Namespace of the Lease used for leader election. */
  readonly leaseNamespace: string;
  /** Identity in leader election. Must be unique per process. */
  readonly identity: string;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** An operator instance. `listen()` starts the health server and joins leader election. */
export interface Operator extends AsyncDisposable {
  /** `host:port` of the health server. After `listen()` it has the bound port. */
  readonly address: string;
  /** The `http://` URL of the health server. */
  readonly url: string;
  /** `host:port` of the metrics port with the bound port, or `null` before `listen()` or without that option. */
  readonly metricsAddress: string | null;
  /** Returns the state and the counters that the metrics are based on. */
  stats(): OperatorStats;
  /** Rejects with LISTEN_FAILED if a port is unavailable. */
  listen(): Promise<this>;
  /** Stops reconciling, and resolves once the work in flight has ended. */
  close(): Promise<void>;
  /** Like `close()`, but does not wait. */
  destroy(): void;
}

const RETRY_MS = 2000;
/** Limits the operator's memory use and its load on the API server. */
const MAX_CONCURRENT_RECONCILES = 8;
const RECONCILE_BUCKETS = [0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60];

/** Changes to objects of these kinds trigger a reconcile pass. */
const WATCHED_KINDS: readonly Kind[] = [
  KINDS.pod,
  KINDS.persistentVolumeClaim,
  KINDS.statefulSet,
  KINDS.deployment,
  KINDS.configMap,
  KINDS.secret,
  KINDS.service,
  KINDS.podDisruptionBudget,
  KINDS.networkPolicy,
];

const OPTION_NAMES = {
  address: 0,
  metricsAddress: 0,
  kubernetes: 0,
  image: 0,
  namespaces: 0,
  leaseNamespace: 0,
  identity: 0,
  clock: 0,
  logger: 0,
} satisfies Record<keyof OperatorOptions, 0>;

/**
 * Creates an operator. It sends no requests until `listen()` is called.
 * @throws RangeError with the code `INVALID_OPTION` for an unknown option.
 */
export function createOperator(options: OperatorOptions): Operator {
  rejectUnknownOptions(options, OPTION_NAMES);
  return new OperatorServer(options);
}

class OperatorServer implements Operator {
  readonly #options: OperatorOptions;
  readonly #stopped = new AbortController();
  readonly #workers = new Map<string, ClusterWorker>();
  readonly #reconciles = { ok: 0, failed: 0 };
  readonly #reconcileDurations = new Histogram(RECONCILE_BUCKETS);
  #watchErrors = 0;
  /** Aborts when leadership is lost. */
  #term = AbortSignal.abort();
  #health: HttpEndpoint | null = null;
  #metrics: HttpEndpoint | null = null;
  #running: Promise<void> = Promise.resolve();

  constructor(options: OperatorOptions) {
    this.#options = options;
  }

  get address(): string {
    return this.#health?.address ?? this.#options.address;
  }

  get url(): string {
    return `http://${this.address}`;
  }

  get metricsAddress(): string | null {
    return this.#metrics?.address ?? null;
  }

  stats(): OperatorStats {
    const isLeader = !this.#term.aborted;
    return {
      isLeader,
      reconciles: { ...this.#reconciles },
      reconcileDurations: this.#reconcileDurations.value,
      watchErrors: this.#watchErrors,
      resources: isLeader ? [...this.#workers.values()].map((worker) => worker.stats) : [],
    };
  }

  async listen(): Promise<this> {
    const { leaseNamespace, ...rest } = this.#options;
    await this.#openPorts();
    const leadership = new Leadership({
      ...rest,
      namespace: leaseNamespace,
      name: 'undermoon-operator',
    });
    this.#running = leadership.run(this.#stopped.signal, (signal, kubernetes) =>
      this.#lead(signal, kubernetes),
    );
    return this;
  }

  async close(): Promise<void> {
    this.destroy();
    await Promise.all([this.#health?.close(), this.#metrics?.close(), this.#running]);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  destroy(): void {
    this.#stopped.abort();
    void this.#health?.close();
    void this.#metrics?.close();
  }

  async #openPorts(): Promise<void> {
    const { address, metricsAddress = null, logger } = this.#options;
    const collect = (): string => formatMetrics(OPERATOR_METRICS, this.stats());
    try {
      this.#health = await serveHttp({ address, setting: 'address', logger }, ({ url }, reply) => {
        reply.writeHead(url === '/healthz' || url === '/readyz' ? 200 : 404).end();
      });
      if (metricsAddress !== null)
        this.#metrics = await serveMetrics({ address: metricsAddress, collect, logger });
    } catch (error) {
      this.destroy();
      throw error;
    }
    // The operator was closed while the ports were being opened.
    if (this.#stopped.signal.aborted) this.destroy();
  }

  /** Updates the CRD. Helm installs a missing CRD but never upgrades it. */
  async #updateCrd(kubernetes: KubernetesClient): Promise<void> {
    const { logger } = this.#options;
    const definition = buildCrd();
    try {
      // Apply as "helm", because Helm refuses to install over fields owned by another field manager.
      await kubernetes.apply(KINDS.customResourceDefinition, definition, { fieldManager: 'helm' });
    } catch (error) {
      if (!(error instanceof KubernetesError)) throw error;
      logger.warn(
        { reason: error.message },
        'failed to update the CRD; it may not match this operator version',
      );
    }
  }

  async #lead(signal: AbortSignal, kubernetes: KubernetesClient): Promise<void> {
    // Every cluster and every watch adds a listener.
    setMaxListeners(0, signal);
    this.#term = signal;
    await this.#updateCrd(kubernetes);
    const working = new Set<Promise<void>>();
    const options: WorkerOptions = {
      ...this.#options,
      kubernetes,
      semaphore: new Semaphore(MAX_CONCURRENT_RECONCILES),
      onPass: (outcome, seconds) => {
        this.#reconciles[outcome]++;
        this.#reconcileDurations.observe(seconds);
      },
    };
    const onResource = ({ metadata }: KubernetesObject): void => {
      const { name, namespace = '' } = metadata;
      const key = `${namespace}/${name}`;
      const existing = this.#workers.get(key);
      if (existing !== undefined) return existing.wake();
      const worker = new ClusterWorker(options, name, namespace);
      this.#workers.set(key, worker);
      const run = worker.run(signal).finally(() => {
        this.#workers.delete(key);
        working.delete(run);
      });
      working.add(run);
    };
    const onOwnedObject = ({ metadata }: KubernetesObject): void => {
      const owner = metadata.labels?.['app.kubernetes.io/instance'] ?? '';
      this.#workers.get(`${metadata.namespace ?? ''}/${owner}`)?.wake();
    };
    const { namespaces } = this.#options;
    const scopes = namespaces.length === 0 ? [{}] : namespaces.map((namespace) => ({ namespace }));
    await Promise.all(
      scopes.flatMap((scope) => [
        this.#listAndWatch(UNDERMOON, scope, signal, onResource),
        ...WATCHED_KINDS.map((kind) =>
          this.#listAndWatch(
            kind,
            { ...scope, labelSelector: OWNED_SELECTOR },
            signal,
            onOwnedObject,
          ),
        ),
      ]),
    );
    await Promise.all(working);
  }

  /** Lists and watches a kind, calling `onObject` for each existing object and each change. */
  async #listAndWatch(
    kind: Kind,
    filter: ListOptions,
    signal: AbortSignal,
    onObject: (object: KubernetesObject) => void,
  ): Promise<void> {
    const { kubernetes, clock, logger } = this.#options;
    while (!signal.aborted) {
      try {
        const { items, resourceVersion } = await kubernetes.list(kind, filter);
        for (const item of items) onObject(item);
        const events = kubernetes.watch(kind, { ...filter, resourceVersion, signal });
        for await (const { type, object } of events) {
          if (object !== null && type !== 'bookmark') onObject(object);
        }
      } catch (error) {
        if (!(error instanceof KubernetesError)) throw error;
        this.#watchErrors++;
        logger.warn({ kind: kind.kind, reason: error.message }, 'watch failed; retrying');
        await sleep(clock, RETRY_MS, signal);
      }
    }
  }
}

const OWNED_SELECTOR = Object.entries(getOwnerLabels(''))
  .filter(([, value]) => value !== '')
  .map(([key, value]) => `${key}=${value}`)
  .join(',');
