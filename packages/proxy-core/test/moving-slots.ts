import { stringKeySlot } from '@undermoon/slots';
import type { RedisServer } from '@undermoon/testkit';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { createProxyServer } from './program-proxy.ts';
import { ALL_SLOTS, RELAXED_TIMEOUTS, setCluster } from './fixture.ts';
import { HALVES } from './standalone-fixture.ts';

const keys = Array.from({ length: 60 }, (_, i) => `key:${i}`);
/** Keys in the upper half of the slots, which changes owner. */
export const high: readonly string[] = keys.filter((key) => stringKeySlot(key) > 8191);
/** Keys in the lower half of the slots. */
export const low: readonly string[] = keys.filter((key) => stringKeySlot(key) <= 8191);

/** Three proxies, each with a standalone port and one server, whose metadata can disagree. */
export interface MovingSlots {
  readonly proxies: readonly ProxyServer[];
  /** Sends one proxy the owners of both halves, given as proxy indexes. */
  sendMetadata(proxy: number, lowOwner: number, highOwner: number): Promise<void>;
  /** Assigns the upper half to the third proxy, while the first still routes it to the second. */
  makeFirstStale(): Promise<void>;
  /** Assigns the upper half to the third proxy without notifying that proxy. */
  makeThirdStale(): Promise<void>;
  stop(): void;
}

/** Starts one proxy per server. `config` is the cluster configuration. */
export async function startMovingSlots(
  servers: readonly RedisServer[],
  options: ProxyServerOptions = {},
  config: readonly (readonly [field: string, value: string])[] = [],
): Promise<MovingSlots> {
  const proxies = servers.map(() =>
    createProxyServer({
      ...RELAXED_TIMEOUTS,
      address: '127.0.0.1:0',
      standaloneAddress: '127.0.0.1:0',
      ...options,
    }),
  );
  await Promise.all(proxies.map((proxy) => proxy.listen()));
  let epoch = 1;
  const sendMetadata: MovingSlots['sendMetadata'] = async (proxy, lowOwner, highOwner) => {
    const owners: [number, string][] =
      lowOwner === highOwner
        ? [[lowOwner, ALL_SLOTS]]
        : [
            [lowOwner, HALVES[0]],
            [highOwner, HALVES[1]],
          ];
    const own = owners.filter(([owner]) => owner === proxy);
    const others = owners.filter(([owner]) => owner !== proxy);
    await setCluster(
      proxies[proxy]!,
      own.map(([, range]) => [servers[proxy]?.address ?? '', range]),
      {
        peers: others.map(([owner, range]) => [proxies[owner]?.address ?? '', range]),
        epoch: epoch++,
        config,
      },
    );
  };
  return {
    proxies,
    sendMetadata,
    async makeFirstStale() {
      await sendMetadata(0, 2, 1);
      await sendMetadata(1, 2, 2);
      await sendMetadata(2, 2, 2);
    },
    async makeThirdStale() {
      await sendMetadata(0, 1, 2);
      await sendMetadata(1, 1, 2);
      await sendMetadata(2, 1, 1);
    },
    stop() {
      for (const proxy of proxies) proxy.destroy();
    },
  };
}
