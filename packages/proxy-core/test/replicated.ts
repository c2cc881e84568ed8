import {
  parseClusterName,
  parseEpoch,
  parseNodeAddress,
  type ListedReplica,
  type NodeAddress,
  type NodeMeta,
  type ProxyMeta,
} from '@undermoon/cluster-meta';
import type { SlotRanges } from '@undermoon/slots';
import { RawClient, type RedisServer } from '@undermoon/testkit';
import { expect } from 'vitest';
import type { ProxyServer } from '../src/index.ts';

/** A master and its replica, each with its own proxy. */
export interface Pair {
  readonly master: RedisServer;
  readonly replica: RedisServer;
  readonly proxy: ProxyServer;
  readonly replicaProxy: ProxyServer;
  readonly slots: SlotRanges;
}

function assertNotNull<T>(value: T | null): T {
  if (value === null) throw new TypeError('invalid test constant');
  return value;
}

const getAddress = ({ address }: { readonly address: string }): NodeAddress =>
  assertNotNull(parseNodeAddress(address));

/** Builds the metadata of `proxy` for these pairs. */
export function buildMetadata(
  proxy: ProxyServer,
  pairs: readonly Pair[],
  epoch: number,
): ProxyMeta {
  const tagged = (slots: SlotRanges) => [{ ranges: slots, tag: { kind: 'none' } as const }];
  const nodes = pairs.flatMap((pair): NodeMeta[] => [
    ...(pair.proxy !== proxy
      ? []
      : [
          {
            address: getAddress(pair.master),
            proxyAddress: getAddress(proxy),
            slots: tagged(pair.slots),
            role: 'master' as const,
            peers: [
              {
                nodeAddress: getAddress(pair.replica),
                proxyAddress: getAddress(pair.replicaProxy),
              },
            ],
          },
        ]),
    ...(pair.replicaProxy !== proxy
      ? []
      : [
          {
            address: getAddress(pair.replica),
            proxyAddress: getAddress(proxy),
            slots: [],
            role: 'replica' as const,
            peers: [{ nodeAddress: getAddress(pair.master), proxyAddress: getAddress(pair.proxy) }],
          },
        ]),
  ]);
  const peers = pairs
    .filter((pair) => pair.proxy !== proxy)
    .map((pair) => ({ proxyAddress: getAddress(pair.proxy), slots: tagged(pair.slots) }));
  return {
    address: getAddress(proxy),
    replicaAddress:
      proxy.replicaAddress === null ? null : assertNotNull(parseNodeAddress(proxy.replicaAddress)),
    clusterName: parseClusterName('test'),
    epoch: assertNotNull(parseEpoch(epoch)),
    nodes,
    peers,
    replicas: proxy.replicaAddress === null ? null : listReplicas(pairs),
    clusterConfig: null,
  };
}

/** Lists the replicas as the broker would. */
function listReplicas(pairs: readonly Pair[]): readonly ListedReplica[] {
  return pairs.flatMap(({ proxy, replicaProxy }) => {
    const address = replicaProxy.replicaAddress;
    if (address === null) return [];
    return [{ master: getAddress(proxy), address: assertNotNull(parseNodeAddress(address)) }];
  });
}

/** Sends the metadata to all proxies of the pairs. */
export function applyMetadata(pairs: readonly Pair[], epoch: number): void {
  const proxies = new Set(pairs.flatMap(({ proxy, replicaProxy }) => [proxy, replicaProxy]));
  for (const proxy of proxies) proxy.setMetadata(buildMetadata(proxy, pairs, epoch));
}

/** Connects a READONLY client and waits until it can read `key` from a replica. */
export async function connectReadOnly(
  proxy: ProxyServer,
  key: string,
  address: string = proxy.address,
): Promise<RawClient> {
  const client = await RawClient.connect(address);
  await client.command('READONLY');
  await expect.poll(async () => (await client.command('EXISTS', key)).type).toBe('integer');
  return client;
}
