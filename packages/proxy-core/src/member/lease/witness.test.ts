import {
  deriveDeadlines,
  UNTRACKED,
  type Epoch,
  type NodeAddress,
  type ShardSync,
} from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';
import { getServingMode, type ShardAssignment, type ShardState } from './shard-state.ts';
import { createShard, getNextTickAt, type ShardEvent, stepShard } from './shard.ts';
import { grantWitnessLease } from './witness.ts';

const MASTER = { node: 'a:6000' as NodeAddress, proxy: 'a:5299' as NodeAddress };
const WITNESS = { node: 'b:6000' as NodeAddress, proxy: 'b:5299' as NodeAddress };
const LEASE_MS = 1000;
const TERM = 1 as Epoch;
const SOLO: ShardSync = {
  ...UNTRACKED,
  isTracked: true,
  version: TERM,
  term: TERM,
  requestId: 'first',
  masterRunId: 'a1',
};
const RECREATED: ShardSync = {
  ...UNTRACKED,
  isTracked: true,
  version: 9 as Epoch,
  term: 9 as Epoch,
  isRecreated: true,
};
const SAMPLE = {
  runId: 'a1',
  following: null,
  isLinked: false,
  isResyncing: false,
  position: { history: 'h', offset: 0 },
  isTrusted: true,
  aheadReplica: null,
};

/** Drives a master without replicas in virtual time, in a proxy that has been running for a minute. */
class Master {
  at = 60_000;
  state: ShardState;
  /** What the proxy of the witness has been told. */
  witnessed = [{ master: MASTER.node, term: TERM }];

  constructor(sync: ShardSync, changes: Partial<ShardAssignment> = {}) {
    const assignment = {
      role: 'master',
      peers: [],
      leaseMs: LEASE_MS,
      durability: 'async',
      maxLossMs: 30_000,
      deadlines: deriveDeadlines(),
    } as const;
    this.state = createShard(
      { ...MASTER, instanceId: 'boot' },
      { ...assignment, sync, ...changes },
      0,
      this.at,
    );
  }

  get mode(): string {
    return getServingMode(this.state, this.at);
  }

  send(event: ShardEvent): void {
    const { state, effects } = stepShard(this.state, event, this.at);
    this.state = state;
    for (const effect of effects) {
      const { id } = effect;
      if (effect.kind === 'sample') this.send({ kind: 'sampled', id, sample: SAMPLE });
      if (effect.kind === 'lease')
        this.send({
          kind: 'lease-replied',
          id,
          grant: grantWitnessLease(this, effect.request, LEASE_MS),
        });
    }
  }

  wait(durationMs: number): this {
    const end = this.at + durationMs;
    this.send({ kind: 'tick' });
    while (getNextTickAt(this.state, this.at) <= end) {
      this.at = getNextTickAt(this.state, this.at);
      this.send({ kind: 'tick' });
    }
    this.at = end;
    return this;
  }

  /** Delivers the next version of the record. */
  record(changes: Partial<ShardSync>): this {
    const { assignment } = this.state;
    const version = (assignment.sync.version + 1) as Epoch;
    this.send({
      kind: 'assigned',
      assignment: { ...assignment, sync: { ...assignment.sync, version, ...changes } },
    });
    return this;
  }
}

function createWitnessed(): Master {
  return new Master(SOLO).wait(0).record({ witness: WITNESS }).record({ isWitnessed: true });
}

it('stays solo until its witness has granted a lease', () => {
  const master = new Master(SOLO).wait(0);
  master.witnessed = [];
  master.record({ witness: WITNESS }).wait(5000);
  expect([master.mode, master.state.request]).toEqual(['solo', null]);
});

it('needs the witness from the moment that it asks to confirm it', () => {
  const master = new Master(SOLO).wait(0).record({ witness: WITNESS });
  expect(master.state.request).toMatchObject({ isWitnessed: true, inSync: [] });
  master.witnessed = [];
  expect(master.wait(LEASE_MS - 1).mode).toBe('lease');
  expect(master.wait(1).mode).toBe('waiting');
});

it('serves without the broker while the witness grants leases', () => {
  const master = createWitnessed().wait(60_000);
  expect([master.mode, master.state.request]).toEqual(['lease', null]);
});

it('asks to drop a lost witness in time, and stops unless the broker agrees', () => {
  const master = createWitnessed();
  master.witnessed = [];
  expect(master.wait(0.67 * LEASE_MS).state.request).toMatchObject({ inSync: [] });
  expect(master.state.request?.isWitnessed).toBeUndefined();
  expect(master.wait(60_000).mode).toBe('waiting');
  expect(master.record({ isWitnessed: undefined }).mode).toBe('solo');
});

it('gets no lease from a witness of another term', () => {
  const master = createWitnessed();
  master.witnessed = [{ master: MASTER.node, term: 9 as Epoch }];
  expect(master.wait(LEASE_MS).mode).toBe('waiting');
});

it('needs even an unconfirmed witness after a restart, until there is a newer record', () => {
  const master = new Master({ ...SOLO, witness: WITNESS });
  master.witnessed = [];
  expect(master.wait(60_000).mode).toBe('waiting');
  expect(master.state.request).not.toBeNull();
  expect(master.record({}).mode).toBe('solo');
});

it.each([
  ['one lease', {}, 1050],
  ['a longer lease that its proxy has granted', { witnessLeaseMs: 2000 }, 2100],
])('neither serves nor reports in a recreated shard for %s', (_name, changes, fenceMs) => {
  const master = new Master(RECREATED, changes).wait(fenceMs - 1);
  expect([master.mode, master.state.request]).toEqual(['waiting', null]);
  expect(master.wait(1).state.request).toMatchObject({ masterRunId: 'a1' });
});

it('serves a recreated shard only once a restart of its proxy would no longer empty it', () => {
  const master = new Master(RECREATED).wait(60_000);
  expect(master.mode).toBe('waiting');
  const { id: requestId, masterRunId } = master.state.request!;
  expect(master.record({ isRecreated: undefined, requestId, masterRunId }).mode).toBe('solo');
});

it('waits again if it has missed that its shard was elsewhere in between', () => {
  const master = createWitnessed()
    .record({ ...RECREATED, witness: undefined, isWitnessed: undefined })
    .wait(LEASE_MS);
  expect([master.mode, master.state.request]).toEqual(['waiting', null]);
});
