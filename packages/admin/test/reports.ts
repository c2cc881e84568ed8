import { UNTRACKED, type ClusterMeta, type NodeMeta } from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';
import { createReport, RUN_ID, type ReportChange } from '@undermoon/testkit/reports';

import { buildSnapshot } from '../src/status/build-snapshot.ts';
import type { Assignment, Failures, Layout } from '../src/status/metadata.ts';
import { toObservation } from '../src/status/observe.ts';
import type { Snapshot } from '../src/status/snapshot.ts';
import { address, DEMO } from './snapshots.ts';

/** The broker knows of no failure. */
export const NO_FAILURES: Failures = {
  unreadiness: null,
  blocked: [],
  massFailures: [],
  differences: [],
  failed: new Set(),
  reported: new Set(),
};

/** Creates one cluster at epoch 5. Proxy `i` is `<network>.<i + 1>:6001`, with a master on port 7001 and a replica on 7002. */
export function createLayout(proxyCount: number, network = '10.0.0'): Layout {
  const at = (index: number, port: number) => address(`${network}.${index + 1}:${port}`);
  const firstSlot = (index: number): number => Math.floor((index * SLOT_COUNT) / proxyCount);
  const proxies = Array.from({ length: proxyCount }, (_, index): Assignment => {
    const createNode = (port: number, peerPort: number) => ({
      address: at(index, port),
      proxyAddress: at(index, 6001),
      shard: (port === 7001 ? index : index ^ 1) + 1,
      peers: [{ nodeAddress: at(index ^ 1, peerPort), proxyAddress: at(index ^ 1, 6001) }],
      sync: {
        ...UNTRACKED,
        isTracked: true,
        requestId: 'request',
        inSync: [{ node: at(port === 7001 ? index ^ 1 : index, 7002), runId: RUN_ID }],
      },
    });
    const ranges = [[firstSlot(index), firstSlot(index + 1) - 1]];
    const slots = [{ ranges, tag: { kind: 'none' } }] as unknown as NodeMeta['slots'];
    return {
      address: at(index, 6001),
      host: `host-${index + 1}`,
      zone: null,
      replicaAddress: null,
      cluster: DEMO,
      desiredEpoch: 5,
      isDrained: false,
      nodes: [
        { ...createNode(7001, 7002), role: 'master', slots },
        { ...createNode(7002, 7001), role: 'replica', slots: [] },
      ],
    };
  });
  return {
    epoch: 5,
    clusters: new Map([[DEMO, { config: {} } as ClusterMeta]]),
    proxies,
    shards: new Map(),
  };
}

/** Creates a snapshot in which the report of the first proxy has some changes. */
export function observeLayout(layout: Layout, change: ReportChange = {}): Snapshot {
  const proxies = layout.proxies.map(
    (proxy, index) =>
      [proxy.address, toObservation(createReport(proxy, index === 0 ? change : {}))] as const,
  );
  return buildSnapshot({ time: 0, layout, failures: NO_FAILURES, proxies: new Map(proxies) });
}
