import { type BrokerClient, BrokerClientError } from '@undermoon/broker-api/client';
import { isRouteMissing } from '@undermoon/broker-api/internal';
import { haveBrokersImage } from '../core/plan/image-support.ts';
import type { ImageSupport, ObservedState } from '../core/plan/observed-state.ts';

/** Finds out whether a cluster's image fits the pod templates, and remembers that while its brokers are down. */
export class ImageCheck {
  #image = '';
  #support: ImageSupport = 'unknown';

  async run(
    broker: BrokerClient | null,
    state: Pick<ObservedState, 'resource' | 'sets' | 'pods'>,
  ): Promise<ImageSupport> {
    const { image } = state.resource.spec;
    if (image !== this.#image) [this.#image, this.#support] = [image, 'unknown'];
    if (this.#support !== 'supported' && broker !== null && haveBrokersImage(state))
      this.#support = (await queryBroker(broker)) ?? this.#support;
    return this.#support;
  }
}

/**
 * The templates need 0.2, which is the first release with the route `release`. Its reply tells later ones apart. Returns
 * `null` if no broker responds.
 */
async function queryBroker(broker: BrokerClient): Promise<ImageSupport | null> {
  try {
    await broker.call('release');
    return 'supported';
  } catch (error) {
    if (!(error instanceof BrokerClientError)) throw error;
    return isRouteMissing(error.code) ? 'too-old' : null;
  }
}
