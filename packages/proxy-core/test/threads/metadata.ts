import {
  parseClusterName,
  parseEpoch,
  parseNodeAddress,
  type ProxyMeta,
} from '@undermoon/cluster-meta';
import type { RedisServer } from '@undermoon/testkit';
import type { ProxyServer } from '../../src/index.ts';

function assertNotNull<T>(value: T | null): T {
  if (value === null) throw new TypeError('invalid test constant');
  return value;
}

/**
 * Builds metadata that assigns all slots to a local server, or, if `server` is `null`, to the peer
 * 10.0.0.1:<epoch>.
 */
export function buildMetadata(
  proxy: ProxyServer,
  server: RedisServer | null,
  epoch: number,
): ProxyMeta {
  const address = assertNotNull(parseNodeAddress(proxy.address));
  const slots = [{ ranges: [[0, 16_383]] as const, tag: { kind: 'none' } as const }];
  const nodes =
    server === null
      ? []
      : [
          {
            address: assertNotNull(parseNodeAddress(server.address)),
            proxyAddress: address,
            slots,
            role: 'master' as const,
            peers: [],
          },
        ];
  const peer = assertNotNull(parseNodeAddress(`10.0.0.1:${epoch}`));
  return {
    address,
    replicaAddress: null,
    clusterName: parseClusterName('test'),
    epoch: assertNotNull(parseEpoch(epoch)),
    nodes,
    peers: server === null ? [{ proxyAddress: peer, slots }] : [],
    replicas: null,
    clusterConfig: null,
  };
}

const HALF_SLOTS: readonly ProxyMeta['nodes'][number]['slots'][] = [
  [{ ranges: [[0, 8191]], tag: { kind: 'none' } }],
  [{ ranges: [[8192, 16_383]], tag: { kind: 'none' } }],
];

/** The proxy and server that own each half of the slots, lower half first. */
export type Halves = readonly { readonly proxy: ProxyServer; readonly server: RedisServer }[];

/** Assigns the halves to the proxies. If `isSwapped` is set, the first proxy owns the upper half. */
export function assignHalves(
  proxies: readonly ProxyServer[],
  servers: readonly RedisServer[],
  isSwapped: boolean,
): Halves {
  const both = proxies.map((proxy, i) => ({ proxy, server: assertNotNull(servers[i] ?? null) }));
  return isSwapped ? both.toReversed() : both;
}

/** Builds the metadata for one of the two proxies. */
export function buildHalfMetadata(halves: Halves, proxy: ProxyServer, epoch: number): ProxyMeta {
  const address = assertNotNull(parseNodeAddress(proxy.address));
  const own = halves.findIndex((half) => half.proxy === proxy);
  const { server } = assertNotNull(halves[own] ?? null);
  const other = assertNotNull(halves[1 - own] ?? null);
  const node = {
    address: assertNotNull(parseNodeAddress(server.address)),
    proxyAddress: address,
    slots: HALF_SLOTS[own] ?? [],
    role: 'master' as const,
    peers: [],
  };
  const peerAddress = assertNotNull(parseNodeAddress(other.proxy.address));
  return {
    address,
    replicaAddress: null,
    clusterName: parseClusterName('test'),
    epoch: assertNotNull(parseEpoch(epoch)),
    nodes: [node],
    peers: [{ proxyAddress: peerAddress, slots: HALF_SLOTS[1 - own] ?? [] }],
    replicas: null,
    clusterConfig: null,
  };
}
