import {
  parseClusterName,
  parseNodeAddress,
  type ClusterName,
  type NodeAddress,
  type Role,
} from '@undermoon/cluster-meta';

import type { NodeStatus, ProxyStatus, Snapshot } from '../src/status/snapshot.ts';
import { judgeCluster } from '../src/status/judge/health.ts';
import { findProblems } from '../src/status/judge/problems.ts';

/** The name of the cluster in all test snapshots. */
export const DEMO: ClusterName = clusterName('demo');

/** A node address, for tests. */
export function address(text: string): NodeAddress {
  const parsed = parseNodeAddress(text);
  if (parsed === null) throw new Error(`not an address: ${text}`);
  return parsed;
}

function clusterName(text: string): ClusterName {
  const parsed = parseClusterName(text);
  if (parsed === null) throw new Error(`not a name: ${text}`);
  return parsed;
}

interface NodeShape {
  readonly port: number;
  readonly peer: number;
  readonly role: Role;
  readonly slots?: readonly [number, number];
}

/** Creates a Redis server whose observed state matches the metadata. */
function node({ port, peer, role, slots }: NodeShape): NodeStatus {
  return {
    address: address(`h:${port}`),
    role,
    peers: [address(`h:${peer}`)],
    // Servers 11 and 22 form one shard, and 21 and 12 the other, regardless of their roles.
    shard: [11, 22, 31].includes(port) ? 1 : 2,
    slots: slots === undefined ? '' : slots.join('-'),
    migrations: [],
    requiresAuth: false,
    tlsProblem: null,
    hasSaveError: false,
    isFull: false,
    isOutOfSync: false,
    hasDataLoss: false,
    mode: null,
    memoryBytes: 1_000_000,
    maxMemoryBytes: null,
    keyCount: 10,
    lagMs: 0,
    slotCount: slots === undefined ? 0 : slots[1] - slots[0] + 1,
    replication:
      role === 'master'
        ? { role, masterAddress: null, isLinkUp: false }
        : { role, masterAddress: `h:${peer}`, isLinkUp: true },
  };
}

function freeNode(port: number): NodeStatus {
  return { ...node({ port, peer: port, role: 'master' }), peers: [], shard: null };
}

/** Creates a proxy whose observed state matches the metadata. */
function proxy(
  port: number,
  nodes: readonly NodeStatus[],
  change: Partial<ProxyStatus> = {},
): ProxyStatus {
  return {
    address: address(`h:${port}`),
    host: `host-${port}`,
    zone: null,
    version: '0.1.0',
    clientCount: 1,
    replicaAddress: null,
    isReplicaAddressUp: null,
    coordinatorSeenMs: 200,
    requiresAuth: false,
    cluster: nodes.length === 0 ? null : DEMO,
    desiredEpoch: 5,
    epoch: 5,
    coveredSlots: 16_384,
    tlsProblem: null,
    certificateExpiresAt: null,
    isFailed: false,
    isReported: false,
    isDrained: false,
    progress: [],
    nodes: nodes.length > 0 ? nodes : [1, 2].map((index) => freeNode(port * 10 + index)),
    ...change,
  };
}

/** Creates a healthy cluster of two proxies and four Redis servers, plus a spare proxy. */
export function healthyCluster(): Snapshot {
  return {
    time: 0,
    epoch: 5,
    unreadiness: null,
    clusters: [DEMO],
    blocked: [],
    massFailures: [],
    differences: [],
    proxies: [
      proxy(1, [
        node({ port: 11, peer: 22, role: 'master', slots: [0, 8191] }),
        node({ port: 12, peer: 21, role: 'replica' }),
      ]),
      proxy(2, [
        node({ port: 21, peer: 12, role: 'master', slots: [8192, 16_383] }),
        node({ port: 22, peer: 11, role: 'replica' }),
      ]),
      proxy(3, []),
    ],
  };
}

/** Creates the same cluster after proxy 1 was failed over and replaced by proxy 3. */
export function failedOver(): Snapshot {
  const desiredEpoch = 9;
  return {
    time: 0,
    epoch: 9,
    unreadiness: null,
    clusters: [DEMO],
    blocked: [],
    massFailures: [],
    differences: [],
    proxies: [
      proxy(1, [], { epoch: null, isFailed: true }),
      proxy(
        2,
        [
          node({ port: 21, peer: 32, role: 'master', slots: [8192, 16_383] }),
          node({ port: 22, peer: 31, role: 'master', slots: [0, 8191] }),
        ],
        { desiredEpoch, epoch: 9 },
      ),
      proxy(
        3,
        [
          node({ port: 31, peer: 22, role: 'replica' }),
          node({ port: 32, peer: 21, role: 'replica' }),
        ],
        { desiredEpoch, epoch: 9 },
      ),
    ],
  };
}

/** Returns the messages of the problems that make the cluster unhealthy. */
export function listFaults(snapshot: Snapshot): string[] {
  return judgeCluster(findProblems(snapshot), DEMO).problems;
}
