import {
  type KubernetesClient,
  KubernetesError,
  type KubernetesObject,
} from '@undermoon/kubernetes-client';
import { formatTime, sleep, type Clock, type Logger } from '@undermoon/runtime';
import { isSubset } from '../core/objects/desired.ts';
import { computeInvalidStatus, isReadyPhase, type UndermoonStatus } from '../core/plan/status.ts';
import { parseUndermoon, UNDERMOON, type Undermoon } from '../core/resource.ts';
import type { OperatorStats } from './metrics.ts';
import { Reconciler } from './reconciler.ts';
import { deleteCluster, addFinalizer } from './deletion.ts';
import { recordEvent } from './events.ts';
import { ConflictError, FIELD_MANAGER } from './object-sync.ts';
import { syncScale } from './scale-sync.ts';
import type { Semaphore } from './semaphore.ts';

/** Delays between passes. The first two poll for changes that raise no watch event; the last coalesces events. */
const IDLE_INTERVAL_MS = 30_000;
const BUSY_INTERVAL_MS = 2000;
const MIN_INTERVAL_MS = 300;

/** Dependencies of a `ClusterWorker`. */
export interface WorkerOptions {
  readonly kubernetes: KubernetesClient;
  /** Image of clusters that do not set `spec.image`. */
  readonly image: string;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Limits concurrent reconcile passes across all clusters. */
  readonly semaphore: Semaphore;
  /** Called after each pass. */
  readonly onPass: (outcome: 'ok' | 'failed', seconds: number) => void;
}

/** Runs the reconcile loop of one resource until the resource is deleted. */
export class ClusterWorker {
  readonly #options: WorkerOptions;
  readonly #name: string;
  readonly #namespace: string;
  readonly #reconciler: Reconciler;
  #wakeup = new AbortController();
  #isReady = false;

  constructor(options: WorkerOptions, name: string, namespace: string) {
    const logger = createClusterLogger(options.logger, `${namespace}/${name}`);
    this.#options = { ...options, logger };
    this.#name = name;
    this.#namespace = namespace;
    this.#reconciler = new Reconciler(options.kubernetes, logger);
  }

  get stats(): OperatorStats['resources'][number] {
    return { namespace: this.#namespace, name: this.#name, isReady: this.#isReady };
  }

  /** Schedules a reconcile pass as soon as possible. */
  wake(): void {
    this.#wakeup.abort();
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, logger, semaphore } = this.#options;
    while (!signal.aborted) {
      let pauseMs: number | null = BUSY_INTERVAL_MS;
      try {
        pauseMs = await semaphore.run(async () => {
          // Leadership may have been lost while this pass was queued.
          if (signal.aborted) return BUSY_INTERVAL_MS;
          this.#wakeup = new AbortController();
          return this.#timeReconcile();
        });
      } catch (error) {
        // An error in one cluster must not stop the reconciliation of the others.
        if (error instanceof KubernetesError) {
          logger.warn({ reason: error.message }, 'Kubernetes API request failed');
        } else logger.error({ err: error }, 'reconciliation failed');
      }
      if (pauseMs === null) {
        // The resource may have been recreated under the same name in the meantime.
        if (this.#wakeup.signal.aborted) continue;
        break;
      }
      await sleep(clock, MIN_INTERVAL_MS, signal);
      await sleep(clock, pauseMs, AbortSignal.any([signal, this.#wakeup.signal]));
    }
    await this.#reconciler.close();
  }

  async #timeReconcile(): Promise<number | null> {
    const { clock, onPass } = this.#options;
    const startedAt = clock.monotonicMs();
    let outcome: 'ok' | 'failed' = 'failed';
    try {
      const pauseMs = await this.#reconcile();
      outcome = 'ok';
      return pauseMs;
    } finally {
      onPass(outcome, (clock.monotonicMs() - startedAt) / 1000);
    }
  }

  /** Returns the delay until the next pass in milliseconds, or `null` if the resource no longer exists. */
  async #reconcile(): Promise<number | null> {
    const { kubernetes, clock, image } = this.#options;
    let object = await kubernetes.get(UNDERMOON, this.#name, this.#namespace);
    if (object === null) return null;
    let resource = parseUndermoon(object, image);
    if (typeof resource !== 'string' && !resource.isDeleted) {
      object = await syncScale(kubernetes, resource, object);
      resource = parseUndermoon(object, image);
    }
    if (typeof resource === 'string') {
      await this.#markInvalid(object, resource);
      return IDLE_INTERVAL_MS;
    }
    if (resource.isDeleted) {
      this.#isReady = false;
      const isDeleted = await deleteCluster(kubernetes, resource, object, clock.now());
      return isDeleted ? null : BUSY_INTERVAL_MS;
    }
    await addFinalizer(kubernetes, resource, object);
    try {
      const { status, hasActed } = await this.#reconciler.run(resource, clock.now());
      this.#isReady = isReadyPhase(status.phase);
      await this.#updateStatus(resource, status);
      return hasActed || !this.#isReady ? BUSY_INTERVAL_MS : IDLE_INTERVAL_MS;
    } catch (error) {
      if (!(error instanceof ConflictError)) throw error;
      await this.#markInvalid(object, error.message);
      return IDLE_INTERVAL_MS;
    }
  }

  async #updateStatus(resource: Undermoon, status: UndermoonStatus): Promise<void> {
    if (isSubset(status, resource.status)) return;
    await this.#applyStatus(status);
    const { phase, message } = status;
    if (resource.status['phase'] === phase) return;
    this.#options.logger.info({ phase, reason: message }, 'cluster phase changed');
    const time = this.#options.clock.now();
    await recordEvent(this.#options.kubernetes, resource, {
      id: time.toString(16),
      time,
      reason: phase,
      message: message === '' ? `The cluster entered phase ${phase}.` : message,
    });
  }

  async #markInvalid(object: KubernetesObject, message: string): Promise<void> {
    this.#isReady = false;
    // Applying a status removes the fields that it omits, and later passes rely on the recorded ones.
    const recorded = object['status'];
    const status = computeInvalidStatus(
      { ...(typeof recorded === 'object' && recorded) },
      object.metadata.generation ?? 0,
      message,
      formatTime(this.#options.clock.now(), 'seconds'),
    );
    if (!isSubset(status, recorded)) await this.#applyStatus(status);
  }

  async #applyStatus(status: object): Promise<void> {
    await this.#options.kubernetes.apply(
      UNDERMOON,
      { ...UNDERMOON_TYPE, metadata: { name: this.#name, namespace: this.#namespace }, status },
      { fieldManager: FIELD_MANAGER, subresource: 'status' },
    );
  }
}

/** Adds the cluster name to every log line. */
function createClusterLogger(logger: Logger, cluster: string): Logger {
  return {
    debug: (fields, message) => logger.debug({ cluster, ...fields }, message),
    info: (fields, message) => logger.info({ cluster, ...fields }, message),
    warn: (fields, message) => logger.warn({ cluster, ...fields }, message),
    error: (fields, message) => logger.error({ cluster, ...fields }, message),
  };
}

const UNDERMOON_TYPE = { apiVersion: UNDERMOON.apiVersion, kind: UNDERMOON.kind };
