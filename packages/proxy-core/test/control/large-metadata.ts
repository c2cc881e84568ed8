import {
  DEFAULT_CLUSTER_CONFIG,
  parseClusterName,
  parseEpoch,
  parseNodeAddress,
  type AddressSlots,
  type NodeAddress,
  type SetCluster,
} from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';

/** Dimensions of generated metadata. */
export interface MetadataShape {
  readonly proxies: number;
  /** Number of slot ranges per proxy. The slots are divided evenly among all ranges. */
  readonly rangesEach: number;
}

/** Worst case: two proxies, and every slot is its own range. */
export const SINGLE_SLOTS_OF_TWO: MetadataShape = { proxies: 2, rangesEach: SLOT_COUNT / 2 };
/** Single-slot ranges spread over 1,024 proxies. */
export const SINGLE_SLOTS_OF_MANY: MetadataShape = { proxies: 1024, rangesEach: 16 };
/** A thousand proxies with few ranges. */
export const MANY_PROXIES: MetadataShape = { proxies: 1000, rangesEach: 4 };

/** Builds metadata in which adjacent ranges belong to different proxies. The server `local` owns the first range. */
export function largeMetadata(
  { proxies, rangesEach }: MetadataShape,
  options: { readonly epoch: number; readonly local: string },
): SetCluster {
  const count = proxies * rangesEach;
  const getRangeStart = (index: number): number => Math.floor((index * SLOT_COUNT) / count);
  const nodes = Array.from({ length: proxies }, (_, proxy): AddressSlots => {
    const ranges = Array.from({ length: rangesEach }, (__, i) => {
      const index = i * proxies + proxy;
      return [getRangeStart(index), getRangeStart(index + 1) - 1] as const;
    });
    return {
      address: getAddress(proxy, options.local),
      slots: [{ ranges, tag: { kind: 'none' } }],
    };
  });
  return {
    epoch: parseEpoch(options.epoch) ?? parseEpoch(0)!,
    force: false,
    clusterName: parseClusterName('large'),
    local: nodes.slice(0, 1),
    peers: nodes.slice(1),
    replicas: nodes
      .slice(1)
      .map(({ address: master }, proxy) => ({ master, address: getReplicaAddress(proxy) })),
    config: DEFAULT_CLUSTER_CONFIG,
    configWarning: null,
  };
}

/** Returns the replica address for a proxy's slots. */
function getReplicaAddress(proxy: number): NodeAddress {
  return parseNodeAddress(`10.2.${proxy >> 8}.${proxy & 255}:6101`)!;
}

function getAddress(proxy: number, local: string): NodeAddress {
  return parseNodeAddress(proxy === 0 ? local : `10.1.${proxy >> 8}.${proxy & 255}:6001`)!;
}
