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
}

const SHARD = 'node/lease/shard.ts';
const SHARD_STATE = 'node/lease/shard-state.ts';
const MASTER: Target = { chunk: 0, part: 0, role: 'master' };
const REPLICA: Target = { chunk: 0, part: 0, role: 'replica' };
const LINK = {
  kind: 'link',
  target: MASTER,
  direction: 'both',
  fault: { mode: 'drop' },
  at: 0,
  forMs: 8000,
} as const;
const REPLICA_RESTART: Fault = { kind: 'redis-down', target: REPLICA, at: 0, forMs: 1000 };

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
        from: 'Infinity : leaseUntil, isSolo }',
        to: "Infinity : leaseUntil, isSolo: isSolo || state.request?.kind === 'shrink' }",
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
        from: "request?.kind === 'shrink' && request.id === sync.requestId",
        to: "role === 'master'",
      },
    ],
    violates: 'single-master',
    setup: { coordinators: 2 },
    // An expand is delayed on its way to the broker until the proxy that requested it has restarted and is cut off.
    faults: [
      REPLICA_RESTART,
      { kind: 'coordinator-stale', index: 0, after: 'expand-requested', at: 0, forMs: 5000 },
      { kind: 'coordinator-down', index: 1, after: 'expand-requested', at: 0, forMs: 600 },
      { kind: 'proxy-down', target: MASTER, after: 'expand-requested', at: 400, forMs: 100 },
      { ...LINK, from: 'partner', after: 'expand-requested', at: 400, forMs: 14_000 },
      { ...LINK, from: 'control', after: 'expand-requested', at: 3000, forMs: 11_000 },
    ],
  },
  {
    name: 'the master requests an expand while it is solo',
    patches: [
      { file: SHARD, from: 'grant.leaseMs, isSolo: false,', to: 'grant.leaseMs,' },
      { file: SHARD, from: "state.isSolo && change.kind === 'shrink'", to: 'state.isSolo' },
      {
        file: SHARD,
        from: 'if (state.isSolo) return sync',
        to: 'if (state.isSolo && at >= state.leaseUntil) return sync',
      },
    ],
    violates: 'single-master',
    faults: [REPLICA_RESTART, { ...LINK, from: 'all', after: 'expanded' }],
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
      { file: SHARD, from: 'grantedUntil: processStartedAt +', to: 'grantedUntil: -Infinity +' },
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
      { kind: 'redis-down', target: { chunk: 0, part: 1, role: 'replica' }, at: 0, forMs: 1000 },
      { kind: 'coordinator-stale', index: 0, at: 1400, forMs: 12_000 },
      { ...LINK, from: 'control', at: 1500, forMs: 12_000 },
      { ...LINK, from: 'partner', at: 1500, forMs: 5600 },
      { kind: 'broker-down', at: 6900, forMs: 6000 },
      { kind: 'proxy-down', target: { chunk: 0, part: 0, role: 'master' }, at: 7000, forMs: 20 },
    ],
  },
];
