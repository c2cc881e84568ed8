import {
  KINDS,
  type KubernetesClient,
  KubernetesError,
  type KubernetesObject,
} from '@undermoon/kubernetes-client';
import { type Clock, type Logger, sleep } from '@undermoon/runtime';
import * as z from 'zod';

const LEASE_SECONDS = 15;
/** A leader that cannot renew for this long steps down, before the others consider the lease expired. */
const RENEW_DEADLINE_MS = 10_000;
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
  #renewedAt = Number.NEGATIVE_INFINITY;

  constructor(options: LeadershipOptions) {
    this.#options = options;
  }

  /**
   * Calls `lead` each time this process becomes leader, with a signal that aborts when leadership is lost. Resolves
   * after `stopped` aborts.
   */
  async run(stopped: AbortSignal, lead: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const { clock, logger, identity } = this.#options;
    while (!stopped.aborted) {
      if (!(await this.#tryAcquireOrRenew())) {
        await sleep(clock, RENEW_MS, stopped);
        continue;
      }
      logger.info({ identity }, 'acquired leadership');
      const lost = new AbortController();
      const leading = lead(AbortSignal.any([stopped, lost.signal]));
      await this.#keepRenewing(stopped);
      lost.abort();
      await leading;
      logger.info({ identity }, 'lost leadership');
    }
    await this.#release();
  }

  async #keepRenewing(stopped: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    for (let isHeld = true; !stopped.aborted;) {
      await sleep(clock, isHeld ? RENEW_MS : RETRY_MS, stopped);
      if (stopped.aborted) return;
      isHeld = await this.#tryAcquireOrRenew();
      if (!isHeld && clock.monotonicMs() - this.#renewedAt > RENEW_DEADLINE_MS) return;
    }
  }

  async #tryAcquireOrRenew(): Promise<boolean> {
    const { kubernetes, name, namespace, identity, clock, logger } = this.#options;
    const requestedAt = clock.monotonicMs();
    try {
      const found = await kubernetes.get(KINDS.lease, name, namespace);
      if (found === null) {
        await kubernetes.create(KINDS.lease, this.#buildLease({ name, namespace }, 0));
      } else {
        const { spec } = leaseSchema.parse(found);
        const isOurs = spec.holderIdentity === identity;
        if (!isOurs && !this.#isExpired(found, spec.holderIdentity ?? '')) return this.#lose();
        const transitions = (spec.leaseTransitions ?? 0) + (isOurs ? 0 : 1);
        await kubernetes.replace(KINDS.lease, this.#buildLease(found.metadata, transitions));
      }
      this.#renewedAt = requestedAt;
      return true;
    } catch (error) {
      if (!(error instanceof KubernetesError)) throw error;
      // 409 only means that another candidate updated the lease first.
      if (error.status !== 409)
        logger.warn({ reason: error.message }, 'failed to acquire or renew the leader lease');
      return false;
    }
  }

  #lose(): false {
    this.#renewedAt = Number.NEGATIVE_INFINITY;
    return false;
  }

  /** Checks whether the lease was released or has not been renewed for its full duration. */
  #isExpired({ metadata }: KubernetesObject, holder: string): boolean {
    if (holder === '') return true;
    const now = this.#options.clock.monotonicMs();
    const { resourceVersion: version } = metadata;
    if (this.#seen?.version !== version) this.#seen = { version, at: now };
    return this.#seen !== null && now - this.#seen.at > LEASE_SECONDS * 1000;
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
