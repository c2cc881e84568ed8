// Broken variants of the protocol. Each is a patch to the product's source, with faults that expose it.

import type { Rule } from '../src/checks/rule.ts';
import type { Fault, Scenario, Target } from '../src/scenario.ts';

export interface Patch {
  /** The end of the path of a source file. */
  readonly file: string;
  /** Text that must occur exactly once in it. */
  readonly from: string;
  readonly to: string;
}

export interface Mutant {
  readonly name: string;
  readonly patches: readonly Patch[];
  readonly violates: Rule;
  readonly setup?: Partial<Scenario>;
  readonly faults: readonly Fault[];
  /** The number of seeds to try, if the faults need luck with the timing. Default: 1. */
  readonly seeds?: number;
}

type LinkFault = Extract<Fault, { kind: 'link' }>;

const SHARD = 'member/lease/shard.ts';
const SHARD_STATE = 'member/lease/shard-state.ts';
const BROKER_LEASE = 'member/lease/broker-lease.ts';
const SYNC_OPS = 'operations/sync-ops.ts';
const PROPOSAL = 'member/lease/proposal.ts';
const TAKEOVER = 'member/lease/takeover.ts';
const PROMOTION = 'placement/promotion.ts';
const NEEDED = 'const needed = state.replicas.filter(({ isNeeded }) => isNeeded);';
export const TWO_REPLICAS = {
  shape: { shards: 1, replicas: 2 },
  hosts: [1, 1, 1],
  zones: 1,
} as const;
export const CACHE = { ...TWO_REPLICAS, shape: { shards: 1, replicas: 0 }, isCache: true } as const;
/** One replica, and a failure timeout that outlasts the degradation of `SLOW_DEATH`. */
export const PATIENT = {
  ...TWO_REPLICAS,
  shape: { shards: 1, replicas: 1 },
  failureTimeoutMs: 5000,
} as const;
const ASYNC = { durability: 'async' } as const;
export const MASTER = { shard: 0, role: 'master' } as const;
const REPLICA: Target = { shard: 0, role: 'replica' };
const SECOND_REPLICA: Target = { ...REPLICA, replica: 1 };
export const LINK: Omit<LinkFault, 'from'> = {
  kind: 'link',
  target: MASTER,
  direction: 'both',
  fault: { mode: 'drop' },
  at: 0,
  forMs: 8000,
};
const REPLICA_RESTART: Fault = { kind: 'redis-down', target: REPLICA, at: 0, forMs: 1000 };
/** Stalls the replication to the first shard's replica. The proxies still reach each other. */
export const STALL: LinkFault = {
  ...LINK,
  from: 'partner',
  direction: 'out',
  fault: { mode: 'drop', isReplicationOnly: true },
};
/** Comes before the master notices `STALL`, so the record is still in sync although the replica lacks `async` writes. */
export const STRICT_AFTER_STALL: Fault = {
  kind: 'configure',
  field: 'durability',
  value: 'replicated_strict',
  at: 300,
  forMs: 20_000,
};
/** Cuts off the first master's host in a way that coordinators notice quickly. */
export const ISOLATE: LinkFault = { ...LINK, from: 'all', fault: { mode: 'reject' } };
export const HOST_LOSS: Extract<Fault, { kind: 'host-down' }> = {
  kind: 'host-down',
  target: MASTER,
  keepsDisk: true,
  at: 0,
  forMs: 10_000,
};

/** Long enough for the `tolerance` rule. */
export const DEATH: Fault = { ...HOST_LOSS, forMs: 20_000 };
export const SLOW_DEATH: Fault = {
  ...HOST_LOSS,
  kind: 'host-degraded',
  fault: { mode: 'drop' },
  reachesControl: true,
  degradedMs: 3000,
  forMs: 20_000,
};

/** Two clusters of one shard, and one spare. Every host has this many servers. */
export function createPool(servers: number): Partial<Scenario> {
  const cluster = { shape: { shards: 1, replicas: 1 }, hosts: [servers, servers] };
  return { ...cluster, second: { ...cluster, spares: [servers] }, zones: 1, persistence: 'always' };
}

/** A host of the second cluster is replaced, and returns with its files. */
export const REPLACEMENT: Fault = {
  ...HOST_LOSS,
  target: { ...MASTER, shard: 1 },
  keepsDisk: true,
  at: 1000,
  forMs: 9000,
};

export const MUTANTS: readonly Mutant[] = [
  {
    name: 'a refused connection means that the old master is dead',
    patches: [
      {
        file: SHARD,
        from: "event.reply.kind === 'yielded' ?",
        to: "['yielded', 'unavailable'].includes(event.reply.kind) ?",
      },
    ],
    violates: 'single-master',
    setup: { leaseMs: 4000 },
    faults: [{ ...LINK, from: 'all', fault: { mode: 'reject' } }],
  },
  {
    name: 'a replica is dropped before the broker confirms',
    patches: [
      {
        file: SHARD_STATE,
        from: NEEDED,
        to: 'const needed = state.replicas.filter(({ isNeeded, peer }) => isNeeded && state.request?.inSync.some(({ node }) => node === peer.nodeAddress) !== false);',
      },
    ],
    violates: 'durability',
    setup: { leaseMs: 4000 },
    faults: [{ ...LINK, from: 'all' }],
  },
  {
    name: 'a restarted proxy trusts its first record',
    patches: [
      {
        file: SHARD,
        from: 'createReplica(peer, leaseMs !== null)',
        to: 'createReplica(peer, false)',
      },
    ],
    violates: 'durability',
    setup: { coordinators: 2 },
    // A mark-in-sync request is delayed on its way to the broker until the proxy that requested it has restarted and is cut off.
    faults: [
      REPLICA_RESTART,
      { kind: 'coordinator-stale', index: 0, after: 'mark-in-sync-requested', at: 0, forMs: 5000 },
      { kind: 'coordinator-down', index: 1, after: 'mark-in-sync-requested', at: 0, forMs: 600 },
      { kind: 'proxy-down', target: MASTER, after: 'mark-in-sync-requested', at: 400, forMs: 100 },
      { ...LINK, from: 'partner', after: 'mark-in-sync-requested', at: 400, forMs: 14_000 },
      { ...LINK, from: 'control', after: 'mark-in-sync-requested', at: 3000, forMs: 11_000 },
    ],
  },
  {
    name: 'a new replica is needed only once the broker confirms',
    patches: [
      {
        file: SHARD_STATE,
        from: NEEDED,
        to: 'const needed = state.replicas.filter(({ peer }) => state.assignment.sync.inSync.some(({ node }) => node === peer.nodeAddress));',
      },
    ],
    violates: 'durability',
    faults: [REPLICA_RESTART, { ...LINK, from: 'all', after: 'marked-in-sync' }],
  },
  {
    name: 'the run ID of the replica is not checked',
    patches: [
      { file: PROMOTION, from: 'status.runId !== getReplicaRunId(sync, replica)', to: 'false' },
      { file: SHARD_STATE, from: 'server.runId !== sync.masterRunId', to: 'false' },
      {
        file: 'replication/restarted-master.ts',
        from: "'promoting') return false",
        to: "'promoting') return true",
      },
    ],
    violates: 'durability',
    // The replica restarts empty, and follows its master again without getting any data.
    faults: [
      { ...LINK, from: 'control' },
      { ...LINK, from: 'partner', fault: { mode: 'drop', isReplicationOnly: true } },
      { ...REPLICA_RESTART, at: 50, forMs: 20 },
      { ...LINK, from: 'partner', at: 600 },
    ],
  },
  {
    name: 'a restarted proxy does not wait for the leases of its predecessor',
    patches: [
      { file: SHARD, from: 'grantedUntil = processStartedAt +', to: 'grantedUntil = -Infinity +' },
    ],
    violates: 'single-master',
    setup: { leaseMs: 4000 },
    faults: [
      { ...LINK, from: 'all' },
      { kind: 'proxy-down', target: REPLICA, at: 50, forMs: 20 },
    ],
  },
  {
    name: 'the boot ID is not checked',
    patches: [
      { file: 'routing/metadata-epoch.ts', from: 'request.bootId !== state.bootId', to: 'false' },
    ],
    violates: 'durability',
    setup: { coordinators: 3, failureQuorum: null },
    seeds: 3,
    // Metadata from before the failover is delayed until the new master's proxy has restarted.
    faults: [
      { ...LINK, target: REPLICA, from: 'first-coordinator', at: 300, forMs: 6800 },
      { kind: 'redis-down', target: { shard: 1, role: 'replica' }, at: 0, forMs: 1000 },
      { kind: 'coordinator-stale', index: 0, at: 1400, forMs: 12_000 },
      { ...LINK, from: 'control', at: 1500, forMs: 12_000 },
      { ...LINK, from: 'partner', at: 1500, forMs: 5600 },
      { kind: 'broker-down', at: 6900, forMs: 6000 },
      { kind: 'proxy-down', target: { shard: 0, role: 'master' }, at: 7000, forMs: 20 },
    ],
  },
  {
    name: 'the new master does not wait for the broker lease',
    patches: [
      { file: BROKER_LEASE, from: 'Math.max(sync.brokerLeaseMs, assumedMs)', to: 'assumedMs' },
    ],
    violates: 'single-master',
    setup: ASYNC,
    faults: [STALL, { ...ISOLATE, after: 'lagging', at: 100 }],
  },
  {
    name: 'the broker lease is counted from the reply',
    patches: [{ file: BROKER_LEASE, from: 'requestedAt +', to: 'state.sampledAt +' }],
    violates: 'single-master',
    setup: ASYNC,
    faults: [
      STALL,
      { ...LINK, from: 'partner', after: 'lagging', forMs: 15_000 },
      {
        ...LINK,
        from: 'control',
        direction: 'in',
        fault: { mode: 'delay', delayMs: 12_000 },
        after: 'lagging',
        forMs: 15_000,
      },
    ],
  },
  {
    name: 'a renewal of the broker lease keeps the version',
    patches: [
      {
        file: SYNC_OPS,
        from: 'version,\n    term: before.term,',
        to: 'version: brokerLeaseMs && before.brokerLeaseMs ? before.version : version, term: before.term,',
      },
    ],
    violates: 'single-master',
    setup: { ...ASYNC, coordinators: 2 },
    seeds: 4,
    // A mark-in-sync request is delayed on its way to the broker until the master has lost its replica again.
    faults: [
      { ...STALL, forMs: 2500 },
      { kind: 'coordinator-stale', index: 0, after: 'mark-in-sync-requested', at: 0, forMs: 3000 },
      { kind: 'coordinator-down', index: 1, after: 'mark-in-sync-requested', at: 0, forMs: 1200 },
      { ...LINK, from: 'partner', after: 'mark-in-sync-requested', at: 400 },
      { ...ISOLATE, after: 'marked-in-sync' },
    ],
  },
  {
    name: 'the master keeps the broker lease when it requests mark-in-sync',
    patches: [{ file: SHARD, from: 'endsLagging ? -Infinity :', to: '' }],
    violates: 'single-master',
    setup: ASYNC,
    faults: [
      { ...STALL, forMs: 2500 },
      { ...ISOLATE, after: 'marked-in-sync' },
    ],
  },
  {
    name: 'the window of failover_max_loss never ends',
    patches: [{ file: BROKER_LEASE, from: 'reachedAt + maxLossMs', to: 'reachedAt + 1e9' }],
    violates: 'durability',
    setup: { ...ASYNC, maxLoss: 2 },
    faults: [
      { ...STALL, forMs: 20_000 },
      { ...ISOLATE, at: 10_000 },
    ],
  },
  {
    name: 'replicated_strict has no window although the replica lacks async writes',
    patches: [
      {
        file: BROKER_LEASE,
        from: 'reachedAt >= state.strictSince + getLeaseMs(state)',
        to: 'reachedAt > -Infinity && state.strictSince < Infinity',
      },
    ],
    violates: 'durability',
    setup: { ...ASYNC, maxLoss: 2 },
    faults: [{ ...STALL, forMs: 20_000 }, STRICT_AFTER_STALL],
  },
  {
    name: 'a record that the broker has reset rules out a broker lease',
    patches: [{ file: BROKER_LEASE, from: 'sync.inSync.length === 0 ?', to: 'false ?' }],
    violates: 'single-master',
    setup: ASYNC,
    // The new master hears of its promotion only afterwards.
    faults: [
      STALL,
      { ...ISOLATE, after: 'lagging', at: 100 },
      { kind: 'coordinator-down', index: 0, after: 'promoted', at: 0, forMs: 1 },
      { kind: 'epochs-raised', after: 'promoted', at: 0, forMs: 0 },
    ],
  },
  {
    name: 'one lease is enough',
    patches: [
      {
        file: SHARD_STATE,
        from: 'Math.min(...needed.map(',
        to: 'isSolo ? Infinity : Math.max(...needed.map(',
      },
    ],
    violates: 'single-master',
    setup: TWO_REPLICAS,
    faults: [
      { ...ISOLATE, from: 'control' },
      { ...ISOLATE, from: 'partner' },
      { ...ISOLATE, target: SECOND_REPLICA, from: 'control' },
    ],
  },
  {
    name: 'the acknowledgement of one replica is enough',
    patches: [
      {
        file: SHARD_STATE,
        from: 'replicas: listNodes(needed),',
        to: 'replicas: listNodes(needed).slice(0, 1),',
      },
    ],
    violates: 'durability',
    setup: TWO_REPLICAS,
    faults: [{ ...STALL, target: SECOND_REPLICA, direction: 'in' }],
  },
  {
    name: 'a restarted master resumes with any marker from after its replica left the in-sync set',
    patches: [
      {
        file: 'replication/restarted-master.ts',
        from: 'master.isCleanRestart === true',
        to: 'marker.version >= sync.version',
      },
    ],
    violates: 'durability',
    setup: { shape: { shards: 1, replicas: 1 }, hosts: [1, 1], persistence: 'everysec' },
    faults: [
      { kind: 'proxy-down', target: REPLICA, at: 0, forMs: 12_000 },
      { ...HOST_LOSS, at: 5000, forMs: 500 },
    ],
    seeds: 3,
  },
  {
    name: 'replicas follow a restarted master',
    patches: [
      {
        file: 'replication/restarted-master.ts',
        from: 'master.leaseMs === null || master.isFollowed',
        to: 'true',
      },
    ],
    violates: 'durability',
    setup: TWO_REPLICAS,
    faults: [{ kind: 'redis-down', target: MASTER, at: 0, forMs: 20 }],
  },
  {
    name: 'leases do not name the term',
    patches: [
      { file: SHARD, from: 'term === assignment.sync.term', to: 'true' },
      { file: SHARD_STATE, from: 'term === sync.term', to: 'true' },
    ],
    violates: 'durability',
    setup: { ...TWO_REPLICAS, coordinators: 2 },
    // The master changes from A to B and back. C hears of the first change only after the second, and B never of the second.
    faults: [
      { ...ISOLATE, target: SECOND_REPLICA, from: 'control', forMs: 6000 },
      { kind: 'drain', target: MASTER, at: 10, forMs: 100 },
      { kind: 'coordinator-stale', index: 0, after: 'promoted', at: 20, forMs: 12_000 },
      { ...ISOLATE, from: 'control', after: 'took-over', forMs: 12_000 },
      { kind: 'coordinator-down', index: 1, at: 5900, forMs: 6000 },
    ],
  },
  {
    name: 'the removal of a replica ends the lagging state',
    patches: [
      {
        file: 'state/shard-record.ts',
        from: 'version, inSync }',
        to: 'version, inSync, brokerLeaseMs: 0 }',
      },
    ],
    violates: 'single-master',
    setup: { ...TWO_REPLICAS, ...ASYNC, hosts: [1, 1, 1, 1], leaseMs: 4000 },
    faults: [
      { ...STALL, from: 'peers', forMs: 25_000 },
      { ...ISOLATE, target: SECOND_REPLICA, after: 'lagging', forMs: 20_000 },
      { ...ISOLATE, after: 'server-removed', forMs: 12_000 },
    ],
  },
  {
    name: 'a second promotion forgets the broker lease',
    patches: [
      {
        file: PROMOTION,
        from: 'requestId: null,',
        to: 'requestId: null, brokerLeaseMs: before.requestId === null ? 0 : before.brokerLeaseMs,',
      },
    ],
    violates: 'single-master',
    setup: { ...TWO_REPLICAS, ...ASYNC, leaseMs: 4000 },
    faults: [
      { ...STALL, from: 'peers', forMs: 20_000 },
      { ...ISOLATE, after: 'lagging', at: 100, forMs: 16_000 },
      { ...ISOLATE, after: 'promoted', at: 50, forMs: 14_000 },
    ],
  },
  {
    name: 'a successor reports before its wait is over',
    patches: [
      { file: PROPOSAL, from: '!isReadyMaster(state) || at < state.grantedUntil', to: 'false' },
    ],
    violates: 'single-master',
    setup: { ...ASYNC, leaseMs: 4000 },
    faults: [
      { ...STALL, forMs: 20_000 },
      { ...ISOLATE, after: 'lagging', at: 100, forMs: 16_000 },
      { kind: 'proxy-down', target: MASTER, after: 'marked-out-of-sync', at: 10, forMs: 20 },
    ],
  },
  {
    name: 'there is no lagging state',
    patches: [{ file: BROKER_LEASE, from: 'maxLossMs === 0', to: 'true' }],
    violates: 'tolerance',
    setup: { ...TWO_REPLICAS, durability: 'replicated_strict' },
    faults: [SLOW_DEATH],
  },
  {
    name: 'a `replicated` master takes silence as evidence against its replica',
    patches: [{ file: SHARD, from: "event.grant === 'unavailable'", to: 'event.grant === null' }],
    violates: 'tolerance',
    setup: PATIENT,
    faults: [{ ...SLOW_DEATH, forMs: 30_000 }],
  },
  {
    name: 'the broker drops a replica that the coordinators reach',
    patches: [{ file: SYNC_OPS, from: '({ proxy }) => isProxyDown(proxy)', to: '() => true' }],
    violates: 'tolerance',
    setup: PATIENT,
    faults: [{ ...SLOW_DEATH, forMs: 30_000 }],
  },
  {
    name: 'a master that hears from neither of two healthy replicas goes solo',
    patches: [{ file: BROKER_LEASE, from: 'healthy.length > 1', to: 'false' }],
    violates: 'tolerance',
    setup: TWO_REPLICAS,
    faults: [SLOW_DEATH],
  },
  {
    name: 'a new master drops its replicas at once',
    patches: [{ file: PROPOSAL, from: 'return hasOthers;', to: 'return false;' }],
    violates: 'tolerance',
    setup: TWO_REPLICAS,
    seeds: 6,
    faults: [DEATH, { ...DEATH, after: 'marked-out-of-sync' }],
  },
  {
    name: 'a replica takes over although another is ahead',
    patches: [
      { file: TAKEOVER, from: 'rivals.length === 0', to: 'true' },
      { file: PROMOTION, from: 'isAhead(each, best) ? each : best', to: 'best' },
    ],
    violates: 'tolerance',
    setup: { ...TWO_REPLICAS, fullSyncMs: 4000 },
    faults: [
      { ...STALL, at: 1, forMs: 150 },
      { ...DEATH, at: 150 },
      { ...DEATH, at: 4000 },
    ],
  },
  {
    name: 'a takeover needs the other replica',
    patches: [
      { file: TAKEOVER, from: '? RIVAL_WAIT_MS', to: '? Infinity' },
      { file: TAKEOVER, from: 'each !== node', to: 'each !== node || position === null' },
    ],
    violates: 'tolerance',
    setup: TWO_REPLICAS,
    faults: [DEATH, { ...DEATH, target: SECOND_REPLICA }],
  },
  {
    name: 'a shard is recreated on a spare that was no witness',
    patches: [
      {
        file: 'operations/failover-ops.ts',
        from: 'command.isForced && lost.length',
        to: 'lost.length',
      },
    ],
    violates: 'single-master',
    setup: { ...CACHE, hosts: [1, 1, 1, 1, 1, 1] },
    // The master and its witness still reach each other.
    faults: [
      { ...ISOLATE, from: 'control' },
      { ...ISOLATE, from: 'control', target: { spare: 0 } },
    ],
  },
  {
    name: 'a recreated master does not wait for the leases of its proxy',
    patches: [{ file: BROKER_LEASE, from: 'Math.max(leaseMs ?? 0, witnessLeaseMs)', to: '0' }],
    violates: 'single-master',
    setup: CACHE,
    faults: [{ ...ISOLATE, from: 'control' }],
  },
  {
    name: 'a former master is not emptied when its shard is recreated on it',
    patches: [
      { file: 'replication/key-origin.ts', from: 'sync?.isRecreated === true', to: 'false' },
    ],
    violates: 'durability',
    setup: { ...CACHE, hosts: [1, 1] },
    faults: [ISOLATE, { ...DEATH, at: 30_000 }],
  },
  {
    name: 'a host gets its masters back without waiting',
    patches: [
      {
        file: 'state/damping.ts',
        from: 'REPLACEMENT_DELAYS_MIN = 5',
        to: 'REPLACEMENT_DELAYS_MIN = 0',
      },
    ],
    violates: 'calm',
    faults: [
      { ...DEATH, forMs: 1000 },
      { kind: 'balance', at: 25_000, forMs: 0 },
    ],
  },
  {
    name: 'a host returns with only two of its servers',
    patches: [{ file: 'core/proxy-return.ts', from: 'nodes.map(', to: 'nodes.slice(0, 2).map(' }],
    violates: 'convergence',
    setup: createPool(3),
    faults: [REPLACEMENT],
  },
  {
    name: 'a server keeps its keys when it joins another cluster',
    patches: [{ file: 'model/reset.ts', from: 'server.flush();', to: '' }],
    violates: 'isolation',
    setup: createPool(2),
    faults: [
      REPLACEMENT,
      { kind: 'release', at: 24_000, forMs: 0 },
      { kind: 'reshape', shape: { shards: 3 }, at: 25_000, forMs: 0 },
    ],
  },
  {
    name: 'a replaced proxy becomes a spare of any cluster',
    patches: [
      {
        file: 'core/state/model.ts',
        from: 'toSpare(proxy, getOwner(proxy))',
        to: 'toSpare(proxy, null)',
      },
    ],
    violates: 'isolation',
    setup: createPool(2),
    faults: [REPLACEMENT, { kind: 'reshape', shape: { shards: 3 }, at: 25_000, forMs: 0 }],
  },
];
