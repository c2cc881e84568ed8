import { type BrokerClient, BrokerClientError } from '@undermoon/broker-api/client';
import { KINDS, type KubernetesClient, KubernetesError } from '@undermoon/kubernetes-client';
import type { Logger } from '@undermoon/runtime';
import { ZONE_LABEL } from '../core/names.ts';
import { listMovedProxies } from '../core/plan/locations.ts';
import type { ObservedState } from '../core/plan/observed-state.ts';

/** How long the zone of a node is cached. It rarely changes. */
const ZONE_AGE_MS_MAX = 60_000;

/** Keeps the host and the zone of each proxy in the broker equal to those of its pod. */
export class LocationSync {
  readonly #zones = new Map<string, string | null>();
  #clearedAt = 0;

  /** A failed request is logged, and left to the next pass: nothing else depends on it. */
  async run(
    kubernetes: Pick<KubernetesClient, 'get'>,
    broker: BrokerClient,
    state: ObservedState,
    logger: Logger,
  ): Promise<void> {
    const warn = (error: unknown): undefined => {
      if (!(error instanceof BrokerClientError || error instanceof KubernetesError)) throw error;
      logger.warn({ reason: error.message }, 'failed to record the node and zone of a pod');
    };
    if (state.now - this.#clearedAt >= ZONE_AGE_MS_MAX) {
      this.#zones.clear();
      this.#clearedAt = state.now;
    }
    for (const { component, node } of state.pods) {
      if (component !== 'storage' || node === null || this.#zones.has(node)) continue;
      const object = await kubernetes.get(KINDS.node, node).catch(warn);
      if (object === undefined) break;
      if (object !== null) this.#zones.set(node, object.metadata.labels?.[ZONE_LABEL] || null);
    }
    try {
      for (const { address, ...body } of listMovedProxies(state, this.#zones))
        await broker.call('locateProxy', { params: { address }, body });
    } catch (error) {
      warn(error);
    }
  }
}
