import { setMaxListeners } from 'node:events';
import {
  KINDS,
  type KubernetesClient,
  KubernetesError,
  type KubernetesObject,
} from '@undermoon/kubernetes-client';
import { type CancelTimer, type Clock, type Logger, sleep } from '@undermoon/runtime';
import * as z from 'zod';

const LEASE_SECONDS = 15;
/**
 * A leader steps down this long after it sent its last successful renewal, whatever is still in flight. The others saw
 * that renewal later, and wait for `LEASE_SECONDS` from then.
 */
const RENEW_DEADLINE_MS = 10_000;
/** Leaves time for another attempt if a connection hangs. */
const REQUEST_TIMEOUT_MS = RENEW_DEADLINE_MS / 2;
const RENEW_MS = 3000;
const RETRY_MS = 500;

/** Options for leader election. */
export interface LeadershipOptions {
  readonly kubernetes: KubernetesClient;
  readonly namespace: string;
  readonly name: string;
  /** Must be unique per process. */
  readonly identity: string;
  readonly clock: Clock;
  readonly logger: Logger;
}

type Lead = (signal: AbortSignal, kubernetes: KubernetesClient) => Promise<void>;

const leaseSchema = z.object({
  spec: z.object({
    holderIdentity: z.string().nullish(),
    leaseDurationSeconds: z.number().nullish(),
    leaseTransitions: z.number().nullish(),
  }),
});

/**
 * Leader election based on a Kubernetes Lease. Each candidate uses its own monotonic clock, so clock skew is
 * harmless.
 */
export class Leadership {
  readonly #options: LeadershipOptions;
  /** The last observed version of the lease, and when that version was first observed. */
  #seen: { readonly version: string | undefined; readonly at: number } | null = null;
  /** The lease as this process last wrote it, and when it sent that request. */
  #written: { readonly lease: KubernetesObject; readonly at: number } | null = null;
  #isWriteCurrent = false;

  constructor(options: LeadershipOptions) {
    this.#options = options;
  }

  /**
   * Calls `lead` each time this process becomes leader. Its signal aborts when it should stop, and its client fails once
   * the lease may have passed to another process. Resolves after `stopped` aborts.
   */
  async run(stopped: AbortSignal, lead: Lead): Promise<void> {
    const { kubernetes, clock } = this.#options;
    while (!stopped.aborted) {
      const outcome = await this.#tryAcquireOrRenew(kubernetes);
      if (outcome === 'held') await this.#serveTerm(stopped, lead);
      else await sleep(clock, RENEW_MS, stopped);
    }
    await this.#release();
  }

  async #serveTerm(stopped: AbortSignal, lead: Lead): Promise<void> {
    const { clock, logger, identity } = this.#options;
    const lost = new AbortController();
    // Every request in flight adds a listener.
    setMaxListeners(0, lost.signal);
    const kubernetes = this.#options.kubernetes.withSignal(lost.signal);
    const ended = AbortSignal.any([stopped, lost.signal]);
    const getDelayMs = (sinceWriteMs: number): number =>
      Math.max(0, (this.#written?.at ?? -Infinity) + sinceWriteMs - clock.monotonicMs());
    const scheduleLoss = (): CancelTimer =>
      clock.after(getDelayMs(RENEW_DEADLINE_MS), () => lost.abort());

    logger.info({ identity }, 'acquired leadership');
    let cancelLoss = scheduleLoss();
    const leading = lead(ended, kubernetes);
    while (!ended.aborted) {
      await sleep(clock, Math.max(RETRY_MS, getDelayMs(RENEW_MS)), ended);
      if (ended.aborted) break;
      const outcome = await this.#tryAcquireOrRenew(kubernetes);
      if (outcome === 'taken') lost.abort();
      if (outcome !== 'held') continue;
      cancelLoss();
      cancelLoss = scheduleLoss();
    }
    await leading.finally(cancelLoss);
    logger.info({ identity }, 'lost leadership');
  }

  async #tryAcquireOrRenew(kubernetes: KubernetesClient): Promise<'held' | 'taken' | 'unknown'> {
    const { name, namespace, identity, clock, logger } = this.#options;
    // A leader needs only one request. After any failure, it reads the lease again.
    const known = this.#isWriteCurrent ? this.#written?.lease : undefined;
    this.#isWriteCurrent = false;
    try {
      const found =
        known ?? (await this.#send(kubernetes, (api) => api.get(KINDS.lease, name, namespace)));
      const spec = found === null ? null : leaseSchema.parse(found).spec;
      const isOurs = spec?.holderIdentity === identity;
      if (found !== null && !isOurs && !this.#isExpired(found)) return 'taken';
      const transitions = spec === null ? 0 : (spec.leaseTransitions ?? 0) + (isOurs ? 0 : 1);
      const next = this.#buildLease(found?.metadata ?? { name, namespace }, transitions);
      const at = clock.monotonicMs();
      const lease = await this.#send(kubernetes, (api) =>
        found === null ? api.create(KINDS.lease, next) : api.replace(KINDS.lease, next),
      );
      this.#written = { lease, at };
      this.#isWriteCurrent = true;
      return 'held';
    } catch (error) {
      if (!(error instanceof KubernetesError)) throw error;
      // 409 only means that another candidate updated the lease first.
      if (error.status !== 409) {
        const reason = error.reason === 'Aborted' ? 'no response in time' : error.message;
        logger.warn({ reason }, 'failed to acquire or renew the leader lease');
      }
      return 'unknown';
    }
  }

  #send<T>(
    kubernetes: KubernetesClient,
    request: (api: KubernetesClient) => Promise<T>,
  ): Promise<T> {
    const timeout = new AbortController();
    const cancel = this.#options.clock.after(REQUEST_TIMEOUT_MS, () => timeout.abort());
    return request(kubernetes.withSignal(timeout.signal)).finally(cancel);
  }

  /** Checks whether the lease was released or has not been renewed for its full duration. */
  #isExpired(lease: KubernetesObject): boolean {
    const { holderIdentity, leaseDurationSeconds } = leaseSchema.parse(lease).spec;
    if (!holderIdentity) return true;
    const now = this.#options.clock.monotonicMs();
    const { resourceVersion: version } = lease.metadata;
    if (this.#seen?.version !== version) this.#seen = { version, at: now };
    const durationMs = (leaseDurationSeconds ?? LEASE_SECONDS) * 1000;
    return this.#seen !== null && now - this.#seen.at > durationMs;
  }

  #buildLease(
    metadata: KubernetesObject['metadata'],
    leaseTransitions: number,
    holderIdentity = this.#options.identity,
  ): KubernetesObject {
    const renewTime = new Date(this.#options.clock.now()).toISOString().replace('Z', '000Z');
    return {
      apiVersion: 'coordination.k8s.io/v1',
      kind: 'Lease',
      metadata,
      spec: { holderIdentity, leaseDurationSeconds: LEASE_SECONDS, leaseTransitions, renewTime },
    };
  }

  /** Releases the lease, so that the next leader does not have to wait for it to expire. */
  async #release(): Promise<void> {
    const { kubernetes, name, namespace, identity } = this.#options;
    try {
      const found = await kubernetes.get(KINDS.lease, name, namespace);
      if (found === null) return;
      const { spec } = leaseSchema.parse(found);
      if (spec.holderIdentity !== identity) return;
      const transitions = spec.leaseTransitions ?? 0;
      await kubernetes.replace(KINDS.lease, this.#buildLease(found.metadata, transitions, ''));
    } catch (error) {
      if (!(error instanceof KubernetesError)) throw error;
    }
  }
}
