// Carries the requests of the commit protocol. It models `ShardLinks`.

import {
  type Call,
  LATER,
  type Response,
} from '@undermoon/proxy-core/internal/commands/atomic/messages';
import type { ShardCaller } from '@undermoon/proxy-core/internal/commands/atomic/ports';
import type { World } from '../../world.ts';
import { containsKey } from '../dataset.ts';
import type { ProxyModel } from '../proxy.ts';

/** Returns the first key of the shard to which the broker assigns a key. */
export function findShard(world: World, key: number): number {
  const shard = world.broker
    .listShards()
    .find(({ clusterName, slots }) => containsKey(clusterName, slots, key));
  return (
    (shard && world.keys.find((each) => containsKey(shard.clusterName, shard.slots, each))) ?? key
  );
}

export class Links implements ShardCaller {
  readonly #proxy: ProxyModel;
  readonly #world: World;

  constructor(proxy: ProxyModel, world: World) {
    this.#proxy = proxy;
    this.#world = world;
  }

  /** Sends a request to the proxy that serves its key now. It may no longer do so when the request arrives. */
  send(call: Call): Promise<Response> {
    const [from, world] = [this.#proxy, this.#world];
    const to = world.proxies.find((proxy) => proxy.findMaster(call.slot) !== null);
    if (to === undefined) return Promise.resolve(LATER);
    const request = { ...call, cluster: from.meta?.clusterName ?? null, epoch: from.epoch };
    return new Promise((resolve) =>
      from.callPeer<Response>(
        to.address,
        world.deadlines.commandWaitMs,
        (proxy, reply) => proxy.commits?.handle(request, reply),
        (response) => {
          world.trace(
            () =>
              `${from.address} ${call.verb} ${call.id}:${call.slot} at ${to.address}: ${response.status}`,
          );
          world.hasPromises = true;
          resolve(response);
        },
        (failure) => (failure === 'REFUSED' ? LATER : { status: 'unknown' }),
      ),
    );
  }

  call(call: Call): Promise<Response> {
    return this.send(call);
  }
}
