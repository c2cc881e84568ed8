import {
  getKeyPlacement,
  parseClusterName,
  parseNodeAddress,
  type NodeMeta,
} from '@undermoon/cluster-meta';

import type { ImportTarget } from '../src/import/import-target.ts';

/** Describes a plain server as a cluster with one shard. */
export function createTarget(server: string): ImportTarget {
  const address = parseNodeAddress(server)!;
  const slots = [{ ranges: [[0, 16_383]], tag: { kind: 'none' } }] as const;
  const nodes: NodeMeta[] = [{ address, proxyAddress: address, slots, role: 'master', peers: [] }];
  return {
    name: parseClusterName('demo')!,
    nodes,
    placement: getKeyPlacement({}),
    access: { credentials: null, tls: null },
    masters: () => Promise.resolve(nodes),
  };
}
