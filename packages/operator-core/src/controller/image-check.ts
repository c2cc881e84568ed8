import { type BrokerClient, BrokerClientError } from '@undermoon/broker-api/client';
import { isRouteMissing } from '@undermoon/broker-api/internal';
import { haveBrokersImage } from '../core/plan/image-support.ts';
import type { ImageSupport, ObservedState } from '../core/plan/observed-state.ts';

/** Finds out whether a cluster's image fits the pod templates, and remembers that while its brokers are down. */
export class ImageCheck {
  #subject = '';
  #support: ImageSupport = 'unknown';

  async run(
    broker: BrokerClient | null,
    state: Pick<ObservedState, 'resource' | 'sets' | 'pods'>,
  ): Promise<ImageSupport> {
    const { image, standby } = state.resource.spec;
    const hasStandby = standby !== undefined;
    const subject = `${image} ${hasStandby}`;
    if (subject !== this.#subject) [this.#subject, this.#support] = [subject, 'unknown'];
    if (this.#support !== 'supported' && broker !== null && haveBrokersImage(state))
      this.#support = (await queryBroker(broker, hasStandby)) ?? this.#support;
    return this.#support;
  }
}

/**
 * The templates need 0.1, which is the first release with the route `stopBlocker`. That of a standby needs 0.2, the first
 * with `release`, whose reply tells later ones apart. Returns `null` if no broker responds.
 */
async function queryBroker(
  broker: BrokerClient,
  hasStandby: boolean,
): Promise<ImageSupport | null> {
  try {
    if (hasStandby) await broker.call('release');
    else await broker.call('stopBlocker', { params: { address: 'none:1' } });
    return 'supported';
  } catch (error) {
    if (!(error instanceof BrokerClientError)) throw error;
    if (isRouteMissing(error.code)) return 'too-old';
    return error.code === 'PROXY_NOT_FOUND' ? 'supported' : null;
  }
}
