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
const ASYNC = { durability: 'async' } as const;
export const MASTER = { shard: 0, role: 'master' } as const;
const REPLICA: Target = { shard: 0, role: 'replica' };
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
    name: 'a timeout lets the master acknowledge writes without its replica',
    patches: [
      {
        file: SHARD_STATE,
        from: 'brokerLeaseUntil), isSolo }',
        to: "brokerLeaseUntil), isSolo: isSolo || state.request?.kind === 'mark-out-of-sync' }",
      },
    ],
    violates: 'durability',
    setup: { leaseMs: 4000 },
    faults: [{ ...LINK, from: 'all' }],
  },
  {
    name: 'any out-of-sync metadata makes the master solo',
    patches: [
      {
        file: SHARD,
        from: "request?.kind === 'mark-out-of-sync' && request.id === sync.requestId",
        to: "role === 'master'",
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
    name: 'the master requests mark-in-sync while it is solo',
    patches: [
      { file: SHARD, from: 'grant.leaseMs, isSolo: false,', to: 'grant.leaseMs,' },
      {
        file: SHARD,
        from: "state.isSolo && change.kind === 'mark-out-of-sync'",
        to: 'state.isSolo',
      },
      {
        file: SHARD,
        from: 'if (state.isSolo) return sync',
        to: 'if (state.isSolo && at >= state.leaseUntil) return sync',
      },
    ],
    violates: 'durability',
    faults: [REPLICA_RESTART, { ...LINK, from: 'all', after: 'marked-in-sync' }],
  },
  {
    name: 'the run ID of the replica is not checked',
    patches: [
      { file: 'placement/promotion.ts', from: 'status.runId !== sync.replicaRunId', to: 'false' },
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
    patches: [{ file: BROKER_LEASE, from: 'return wasLagging === true ||', to: 'return' }],
    violates: 'single-master',
    setup: ASYNC,
    faults: [STALL, { ...ISOLATE, after: 'lagging', at: 100 }],
  },
  {
    name: 'the broker lease is counted from the reply',
    patches: [{ file: BROKER_LEASE, from: 'state.requestedAt +', to: 'state.sampledAt +' }],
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
        from: 'const record = { state, version,',
        to: "const record = { state, version: state === 'lagging' && sync.state === state ? sync.version : version,",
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
    patches: [{ file: SHARD, from: "change.kind === 'mark-in-sync' ? -Infinity :", to: '' }],
    violates: 'single-master',
    setup: ASYNC,
    faults: [
      { ...STALL, forMs: 2500 },
      { ...ISOLATE, after: 'marked-in-sync' },
    ],
  },
  {
    name: 'the broker grants a lease while the replica is out of sync',
    patches: [
      { file: SYNC_OPS, from: 'isEligible && isAllowed', to: 'isAllowed' },
      {
        file: BROKER_LEASE,
        from: "if (sync.state !== 'in-sync' &&",
        to: "if (sync.state === 'out-of-sync') return replica.runId !== null; if (sync.state !== 'in-sync' &&",
      },
      {
        file: SHARD,
        from: 'if (state.isSolo) return sync',
        to: 'if (state.isSolo && !mayLag(state, at)) return sync',
      },
      {
        file: SHARD,
        from: "'lease', masterRunId, replicaRunId }",
        to: "'lease', masterRunId, replicaRunId: state.replica.runId }",
      },
    ],
    violates: 'durability',
    // The master has acknowledged `replicated` writes solo by the time that it may ask for a lease.
    faults: [
      { ...STALL, forMs: 12_000 },
      { kind: 'configure', field: 'durability', value: 'replicated_strict', at: 4000, forMs: 8000 },
      { ...ISOLATE, at: 6000 },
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
    patches: [{ file: BROKER_LEASE, from: 'requestId === null', to: 'false' }],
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
];
