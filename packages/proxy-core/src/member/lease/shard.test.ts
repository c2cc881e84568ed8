import {
  deriveDeadlines,
  getSyncState,
  UNTRACKED,
  type Durability,
  type Epoch,
  type NodeAddress,
  type ReplPeer,
  type ShardSync,
  type SyncProposal,
  type SyncRequest,
} from '@undermoon/cluster-meta';
import { silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { describe, expect, it } from 'vitest';
import { grantReadLease, listOpenReadLeases } from './read-lease.ts';
import { ShardLog } from './shard-log.ts';
import {
  getLeasedRunId,
  getPermit,
  getServingMode,
  getShardLagMs,
  type LeaseReply,
  mayPromote,
  type ServerSample,
  type ShardAssignment,
  type ShardState,
} from './shard-state.ts';
import {
  applyClockJump,
  createShard,
  getNextTickAt,
  grantLease,
  type ShardEvent,
  stepShard,
} from './shard.ts';
import type { YieldReply } from './takeover.ts';

const toPeer = (host: string): ReplPeer => ({
  nodeAddress: `${host}:6000` as NodeAddress,
  proxyAddress: `${host}:5299` as NodeAddress,
});
const [SELF, PEER, THIRD] = [toPeer('a'), toPeer('b'), toPeer('c')];
const B = { node: PEER.nodeAddress, runId: 'b1' };
const C = { node: THIRD.nodeAddress, runId: 'c1' };
const LEASE_MS = 1000;

/** A peer's Redis, `unavailable` if its proxy says so, or `null` if that is silent. */
type Peer = { runId: string; offset: number; isDetached?: boolean } | 'unavailable' | null;

/** Drives the state machine of server A in virtual time. Its Redis and its peers reply at once, as the public fields dictate. */
class Shard {
  at = 0;
  state: ShardState;
  /** `null` while the local Redis is down. */
  server: ServerSample | null;
  /** Server B, which is the master if A is a replica. */
  replica: Peer = { runId: 'b1', offset: 0 };
  /** Server C, if the shard has it. */
  third: Peer = { runId: 'c1', offset: 0 };
  yieldReply: YieldReply = { kind: 'unavailable' };
  /** The duration of the next request for a lease. */
  roundTripMs = 0;
  /** While set, it collects the replies of the local Redis, which are then not delivered. */
  delayedSamples: ShardEvent[] | null = null;

  constructor(role: ShardAssignment['role'], peers = [PEER], sync = createRecord(1)) {
    const isReplica = role === 'replica';
    this.server = {
      runId: 'a1',
      following: isReplica ? PEER.nodeAddress : null,
      isLinked: isReplica,
      isResyncing: false,
      position: { history: 'h', offset: 0 },
      isTrusted: true,
      aheadReplica: null,
    };
    this.state = createShard(
      { node: SELF.nodeAddress, proxy: SELF.proxyAddress, instanceId: 'boot' },
      {
        role,
        peers,
        leaseMs: LEASE_MS,
        sync,
        durability: 'replicated',
        deadlines: deriveDeadlines(),
        maxLossMs: 30_000,
      },
      0,
      0,
    );
    this.send({ kind: 'tick' });
  }

  get needed(): readonly NodeAddress[] {
    return getPermit(this.state, this.at).replicas;
  }

  get mode(): string {
    return getServingMode(this.state, this.at);
  }

  get request(): SyncRequest | null {
    return this.state.request;
  }

  send(event: ShardEvent): void {
    const { state, effects } = stepShard(this.state, event, this.at);
    this.state = state;
    for (const effect of effects) {
      const { kind, id } = effect;
      if (kind === 'sample') {
        const reply = { kind: 'sampled', id, sample: this.server } as const;
        if (this.delayedSamples === null) this.send(reply);
        else this.delayedSamples.push(reply);
      }
      if (kind === 'yield') this.send({ kind: 'yield-replied', id, reply: this.yieldReply });
      if (kind !== 'lease') continue;
      const grant = toLeaseReply(effect.request.replica === B.node ? this.replica : this.third);
      this.at += this.roundTripMs;
      this.roundTripMs = 0;
      this.send({ kind: 'lease-replied', id, grant });
    }
  }

  wait(durationMs: number): this {
    const end = this.at + durationMs;
    while (getNextTickAt(this.state, this.at) <= end) {
      this.at = getNextTickAt(this.state, this.at);
      this.send({ kind: 'tick' });
    }
    this.at = end;
    return this;
  }

  assign(changes: Partial<ShardAssignment>): this {
    this.send({ kind: 'assigned', assignment: { ...this.state.assignment, ...changes } });
    return this;
  }

  change(fields: Partial<ServerSample>): void {
    if (this.server !== null) this.server = { ...this.server, ...fields };
  }

  /** Completes REPLICAOF NO ONE. */
  becomeMaster(): this {
    this.change({ following: null, isLinked: false });
    this.send({ kind: 'server-changed' });
    return this;
  }

  advanceTo(offset: number): void {
    this.change({ position: { history: 'h', offset } });
  }

  /** Handles UMCTL LEASE from B. */
  grant(term = 0): boolean {
    const request = {
      master: B.node,
      replica: SELF.nodeAddress,
      leaseMs: LEASE_MS,
      term: term as Epoch,
    };
    const { state, grant } = grantLease(this.state, request, this.server!, this.at);
    this.state = state;
    return grant.leaseMs > 0;
  }

  /** Returns the duration of a replica's read lease. */
  grantRead({ node, runId } = B): number {
    const { state, leaseMs } = grantReadLease(this.state, node, runId, this.at);
    this.state = state;
    return leaseMs;
  }

  /** Makes the current request the record. */
  confirm(): this {
    const { sync } = this.state.assignment;
    const { id: requestId, masterRunId, inSync, brokerLeaseMs } = this.request!;
    const changes = { term: sync.term, requestId, masterRunId, inSync, brokerLeaseMs };
    return this.assign({ sync: createRecord(sync.version + 1, changes) });
  }
}

function toLeaseReply(peer: Peer): LeaseReply {
  if (peer === null || peer === 'unavailable') return peer;
  const { runId, offset, isDetached = false } = peer;
  return { leaseMs: isDetached ? 0 : LEASE_MS, runId, position: { history: 'h', offset } };
}

/** By default, B is in sync. */
function createRecord(version: number, changes: Partial<ShardSync> = {}): ShardSync {
  const record = { isTracked: true, requestId: 'earlier', masterRunId: 'a1', inSync: [B] };
  return { ...UNTRACKED, ...record, version: version as Epoch, ...changes };
}

function createPromotion(version: number, changes: Partial<ShardSync> = {}): ShardSync {
  return createRecord(version, { term: version as Epoch, requestId: null, ...changes });
}

const SOLO: Partial<SyncProposal> = { inSync: [], brokerLeaseMs: 0 };

/** Returns a master that has just renewed its lease. */
function startMaster(master = new Shard('master')): Shard {
  return master.wait(2000);
}

function startSoloMaster(): Shard {
  const master = startMaster();
  master.replica = 'unavailable';
  master.wait(667).confirm();
  return master;
}

describe('a master', () => {
  it('serves under a lease and sends no requests while its replica keeps up', () => {
    expect(startMaster().wait(60_000)).toMatchObject({ mode: 'lease', request: null });
  });

  it('proposes to drop its replica after two thirds of a lease, and stops when the lease expires', () => {
    const master = startMaster();
    master.replica = 'unavailable';
    expect(master.wait(666).request).toBeNull();
    expect(master.wait(1)).toMatchObject({ mode: 'lease', request: SOLO });
    expect(master.wait(333).mode).toBe('waiting');
    expect(master.wait(60_000).mode).toBe('waiting');
  });

  it('renews later while it is idle, but still proposes to drop its replica before the lease expires', () => {
    const master = startMaster();
    master.send({ kind: 'idleness-changed', isIdle: true });
    master.replica = 'unavailable';
    expect(master.wait(833).request).toBeNull();
    expect(master.wait(1)).toMatchObject({ mode: 'lease', request: SOLO });
  });

  it('needs its replica after a restart of its proxy, until a newer record rules out earlier requests', () => {
    const master = new Shard('master', [PEER], createRecord(1, SOLO));
    master.replica = null;
    master.wait(5000).assign({ sync: createRecord(1, SOLO) });
    expect(master).toMatchObject({
      mode: 'waiting',
      needed: [B.node],
      request: { ...SOLO, version: 1 },
    });
    expect(master.confirm()).toMatchObject({ mode: 'solo', request: null });
  });

  it('needs a replica that it has proposed, even if it then proposes to drop it', () => {
    const master = startSoloMaster();
    master.replica = { runId: 'b1', offset: 0 };
    expect(master.wait(500).request).toMatchObject({ inSync: [B] });
    master.replica = null;
    expect(master.wait(5000)).toMatchObject({ mode: 'waiting', request: SOLO });
  });

  it('does not block the failover by dropping its replica when its own Redis has died', () => {
    const master = startMaster();
    master.server = null;
    master.replica = null;
    expect(master.wait(5000).request).toBeNull();
  });

  it('leaves solo mode first, and marks the replica in sync once it has every solo write', () => {
    const master = startSoloMaster();
    master.wait(250).advanceTo(10);
    master.replica = { runId: 'b1', offset: 0 };
    expect(master.wait(250)).toMatchObject({ mode: 'lease', request: null });
    master.replica.offset = 10;
    expect(master.wait(200).request).toMatchObject({ inSync: [B] });
  });

  it('ignores a sample from before its last solo write that arrives after solo mode', () => {
    const master = startSoloMaster();
    const delayed: ShardEvent[] = [];
    master.delayedSamples = delayed;
    master.wait(200).advanceTo(10);
    master.replica = { runId: 'b1', offset: 0 };
    expect(master.wait(200).mode).toBe('lease');
    master.delayedSamples = null;
    for (const event of delayed) master.send(event);
    expect(master.wait(100).request).toBeNull();
    master.replica.offset = 10;
    expect(master.wait(200).request).toMatchObject({ inSync: [B] });
  });

  it('does not vouch for a restarted replica until it has what its predecessor acknowledged', () => {
    const master = startMaster();
    master.advanceTo(10);
    master.replica = { runId: 'b1', offset: 10 };
    master.wait(200).replica = { runId: 'b2', offset: 5 };
    expect(master.wait(400).request).toBeNull();
    master.replica.offset = 10;
    expect(master.wait(200).request).toMatchObject({ inSync: [{ ...B, runId: 'b2' }] });
  });

  it('rejects leases from a replica that lags by more than one lease', () => {
    const master = startMaster();
    master.advanceTo(10);
    expect(master.wait(2 * LEASE_MS)).toMatchObject({
      mode: 'waiting',
      request: { inSync: [B], brokerLeaseMs: 3000 },
    });
  });

  it('rejects leases while it cannot measure the lag', () => {
    const master = startMaster();
    master.server = null;
    expect(master.wait(2 * LEASE_MS)).toMatchObject({ mode: 'waiting', request: null });
  });

  it('hands over to a replica that is ahead after a restart with data loss', () => {
    const master = startSoloMaster();
    master.change({ runId: 'a2', isTrusted: false, aheadReplica: B });
    expect(master.wait(200)).toMatchObject({
      mode: 'waiting',
      request: { masterRunId: null, inSync: [B] },
    });
  });

  it('drops its lease when it learns of a promotion and its reversal at once', () => {
    const master = startMaster();
    master.replica = null;
    master.assign({ sync: createPromotion(3) });
    expect(master).toMatchObject({
      mode: 'waiting',
      request: { ...SOLO, version: 3 },
    });
  });
});

describe('a master whose replica is lagging', () => {
  /** Returns an `async` master that has just requested its first broker lease. */
  function loseReplica(): Shard {
    const master = startMaster();
    master.send({
      kind: 'assigned',
      assignment: { ...master.state.assignment, durability: 'async' },
    });
    master.replica = null;
    expect(master.wait(667).request).toMatchObject({ inSync: [B], brokerLeaseMs: 3000 });
    return master;
  }

  it('counts the broker lease from its request, and accepts no other confirmation', () => {
    const master = loseReplica();
    master.wait(1000).assign({ sync: createRecord(2, { brokerLeaseMs: 3000 }) });
    expect(master.mode).toBe('waiting');
    master.wait(1000).confirm();
    expect(master.wait(1999).mode).toBe('lease');
    expect(master.wait(1).mode).toBe('waiting');
  });

  it('renews the lease every second, and marks the replica out of sync without a pause after failover_max_loss', () => {
    const master = loseReplica();
    const startedAt = master.at;
    for (; master.request?.inSync.length !== 0; master.wait(100)) {
      if (master.request !== null) master.confirm();
      expect(master.mode).toBe('lease');
    }
    expect(master.at - startedAt).toBeGreaterThan(29_000);
    expect(master.at - startedAt).toBeLessThan(30_000);
    expect(master.state.assignment.sync.version).toBeGreaterThan(25);
  });

  it.each([
    ['has caught up since replicated_strict was set', 2000, 30_000, 'lagging'],
    ['may lack writes from before replicated_strict was set', 500, 30_000, 'out-of-sync'],
    ['must be in sync, because failover_max_loss is 0', 2000, 0, 'out-of-sync'],
  ])('handles a long absence of a replica that %s', (_, strictMs, maxLossMs, expected) => {
    const master = startMaster();
    const { assignment } = master.state;
    const durability = 'replicated_strict';
    // An earlier period in that mode does not count.
    master.send({ kind: 'assigned', assignment: { ...assignment, durability } });
    master
      .wait(2000)
      .send({ kind: 'assigned', assignment: { ...assignment, durability: 'async' } });
    master.send({ kind: 'assigned', assignment: { ...assignment, durability, maxLossMs } });
    master.wait(strictMs).replica = null;
    for (const end = master.at + 60_000; master.at < end; master.wait(100)) {
      if (master.request !== null) master.confirm();
    }
    expect(getSyncState(master.state.assignment.sync)).toBe(expected);
  });

  it('with replicated, keeps a silent replica for the failure timeout', () => {
    const master = startMaster();
    master.replica = null;
    const startedAt = master.at;
    for (; master.request?.inSync.length !== 0; master.wait(100)) {
      if (master.request !== null) master.confirm();
      expect(master).toMatchObject({ mode: 'lease', needed: [B.node] });
    }
    expect(master.at - startedAt).toBeGreaterThan(5000);
    expect(master.at - startedAt).toBeLessThan(5600);
  });

  it.each([
    ['replicated', []],
    ['async', [B]],
  ] as const)(
    'with %s, keeps %j once the replica’s proxy admits the fault',
    (durability, inSync) => {
      const master = startMaster().assign({ durability });
      master.replica = null;
      master.wait(667).confirm().replica = 'unavailable';
      expect(master.wait(1200).request).toMatchObject({ inSync });
    },
  );

  it('does not end the lagging state when its own Redis dies', () => {
    const master = loseReplica();
    master.confirm();
    master.server = null;
    expect(master.wait(5000).request).toBeNull();
  });
});

describe('a master with two replicas', () => {
  function start(durability: Durability = 'replicated'): Shard {
    const master = new Shard('master', [PEER, THIRD], createRecord(1, { inSync: [B, C] }));
    return startMaster(master.assign({ durability }));
  }

  it('stops if either grants no lease, and continues with the other once the broker has dropped it', () => {
    const master = start();
    master.third = null;
    expect(master.wait(667).request).toMatchObject({ inSync: [B], brokerLeaseMs: 0 });
    expect(master.wait(500)).toMatchObject({ mode: 'waiting', needed: [B.node, C.node] });
    expect(master.confirm()).toMatchObject({ mode: 'lease', needed: [B.node], request: null });
  });

  it('does not count a replica that it has dropped in its lag', () => {
    const master = start();
    master.third = null;
    master.advanceTo(10);
    master.replica = { runId: 'b1', offset: 20 };
    master.wait(350).advanceTo(20);
    expect(getShardLagMs(master.wait(350).state, master.at)).toBeGreaterThan(0);
    expect(getShardLagMs(master.confirm().wait(5000).state, master.at)).toBe(0);
  });

  it('waits for the acknowledgements of a returning replica before it proposes it', () => {
    const master = start();
    master.third = null;
    master.wait(667).confirm().wait(250).advanceTo(10);
    master.replica = { runId: 'b1', offset: 10 };
    master.third = { runId: 'c1', offset: 0 };
    expect(master.wait(250)).toMatchObject({ needed: [B.node, C.node], request: null });
    master.third.offset = 10;
    expect(master.wait(200).request).toMatchObject({ inSync: [B, C] });
  });

  it.each(['async', 'replicated', 'replicated_strict'] as const)(
    'keeps both promotable with %s if it hears from neither',
    (durability) => {
      const master = start(durability);
      master.replica = master.third = null;
      expect(master.wait(667).request).toMatchObject({ inSync: [B, C], brokerLeaseMs: 3000 });
      expect(master.confirm().wait(1000)).toMatchObject({
        mode: 'lease',
        needed: [B.node, C.node],
      });
    },
  );

  it('keeps only the replica that may be healthy, and none once both are at fault', () => {
    const master = start();
    master.replica = null;
    master.third = 'unavailable';
    expect(master.wait(667).request).toMatchObject({ inSync: [B], brokerLeaseMs: 3000 });
    master.confirm().replica = 'unavailable';
    expect(master.wait(200).request).toMatchObject(SOLO);
  });

  it.each([
    [1000, [B]],
    [6000, []],
  ])('that has dropped one %i ms before it lost the other, still has %j later', (ms, inSync) => {
    const master = start();
    master.third = null;
    master.wait(667).confirm().wait(ms).replica = null;
    for (let waited = 0; waited < 10_000; waited += 100)
      if (master.wait(100).request !== null) master.confirm();
    expect(master.state.assignment.sync.inSync).toEqual(inSync);
  });

  it('does not drop the first of two replicas that it loses in quick succession', () => {
    const master = start();
    master.third = null;
    master.wait(100).replica = null;
    for (let waited = 0; master.request === null && waited < LEASE_MS; waited += 10)
      master.wait(10);
    expect(master.request).toMatchObject({ inSync: [B, C], brokerLeaseMs: 3000 });
  });

  it('ends the lagging state without a pause when one of them returns', () => {
    const master = start('async');
    master.replica = master.third = null;
    master.wait(667).confirm().wait(600).replica = { runId: 'b1', offset: 0 };
    expect(master.wait(250)).toMatchObject({
      mode: 'lease',
      request: { inSync: [B], brokerLeaseMs: 3000 },
    });
    expect(master.confirm()).toMatchObject({
      mode: 'lease',
      request: { inSync: [B], brokerLeaseMs: 0 },
    });
    expect(master.state.brokerLeaseUntil).toBe(-Infinity);
  });

  it.each([
    [0, false],
    [180, true],
  ])('after a reply that took %i ms, keeps a silent replica for a full lease: %s', (ms, keeps) => {
    const master = start();
    master.roundTripMs = ms;
    master.wait(1000).replica = null;
    expect(master.wait(900).request === null).toBe(keeps);
    expect(master.wait(600).request).toMatchObject({ inSync: [C] });
  });

  it('needs both until its replies are delivered when it is demoted', () => {
    const master = start().assign({ role: 'replica', peers: [PEER], sync: createPromotion(2) });
    expect(getPermit(master.state, master.at)).toMatchObject({
      until: master.at + LEASE_MS,
      replicas: [B.node, C.node],
    });
  });

  it("still knows its successor's process, whose receipts confirm the writes in flight", () => {
    const master = start();
    const listRunIds = () =>
      master.state.replicas.map((each) => getLeasedRunId(master.state, each));
    expect(listRunIds()).toEqual(['b1', 'c1']);
    const promotion = { ...createPromotion(2), inSync: [] };
    for (const sync of [promotion, { ...promotion, requestId: 'reported' }]) {
      master.assign({ role: 'replica', peers: [PEER], sync });
      expect(listRunIds()).toEqual(['b1', 'c1']);
    }
  });

  it('has a grace period without a lease only while an in-sync successor takes over', () => {
    const demote = (...records: readonly ShardSync[]): number => {
      const master = start();
      master.replica = null;
      master.wait(LEASE_MS + 1);
      for (const sync of records) master.assign({ role: 'replica', peers: [PEER], sync });
      return getPermit(master.state, master.at).until;
    };
    const promotion = createPromotion(2);
    expect(demote(promotion)).toBeGreaterThan(0);
    expect(demote({ ...promotion, brokerLeaseMs: 3000 })).toBe(-Infinity);
    expect(demote({ ...promotion, inSync: [] })).toBe(-Infinity);
    expect(demote(promotion, { ...promotion, requestId: 'reported' })).toBe(-Infinity);
  });
});

describe('a master without replicas', () => {
  it('serves at once without the broker, also while it gains a replica and loses it again', () => {
    const master = new Shard('master', [], UNTRACKED);
    expect(master).toMatchObject({ mode: 'solo', request: SOLO });
    master.confirm().replica = null;
    expect(master.assign({ peers: [PEER] }).wait(300)).toMatchObject({
      mode: 'solo',
      request: null,
    });
    master.replica = { runId: 'b1', offset: 0 };
    expect(master.wait(667).confirm()).toMatchObject({ mode: 'lease', needed: [B.node] });
    master.assign({ peers: [], sync: createRecord(3, SOLO) });
    expect(master).toMatchObject({ mode: 'solo', request: null });
  });
});

describe('a replica', () => {
  it('grants leases only for the term that it knows', () => {
    const replica = new Shard('replica');
    expect([replica.grant(0), replica.grant(3)]).toEqual([true, false]);
  });
});

describe('a promoted replica with a sibling', () => {
  /** B was the master and has died. C still tries to replicate it. */
  function promote(third: Peer): Shard {
    const shard = new Shard('replica').wait(5000);
    shard.grant();
    [shard.replica, shard.third] = [null, third];
    const sync = createPromotion(2, { inSync: [B, C] });
    return shard.assign({ role: 'master', peers: [PEER, THIRD], sync }).wait(1050);
  }

  it('drops the old master at once, and gives the sibling time to attach', () => {
    const shard = promote({ runId: 'c1', offset: 0, isDetached: true });
    expect(mayPromote(shard.state)).toBe(true);
    expect(shard.becomeMaster().request).toMatchObject({ inSync: [C] });
    expect(shard.confirm().wait(800)).toMatchObject({ mode: 'waiting', request: null });
    shard.third = { runId: 'c1', offset: 0 };
    expect(shard.wait(20)).toMatchObject({ mode: 'lease', needed: [C.node] });
  });

  it('takes over although the sibling has died too', () => {
    const shard = promote(null);
    expect(mayPromote(shard.state)).toBe(true);
    expect(shard.becomeMaster().confirm().wait(334).confirm().mode).toBe('solo');
  });

  it('asks for the promotion of a sibling that is ahead, and takes over if that does not happen', () => {
    const shard = promote({ runId: 'c1', offset: 1, isDetached: true });
    expect(shard.wait(900).request).toMatchObject({ successor: C.node });
    expect(mayPromote(shard.state)).toBe(false);
    expect(mayPromote(shard.wait(100).state)).toBe(true);
  });

  it('ignores the offset of a sibling that has restarted', () => {
    expect(mayPromote(promote({ runId: 'c2', offset: 1, isDetached: true }).state)).toBe(true);
  });
});

describe('a promoted replica', () => {
  function promote(prepare: (replica: Shard) => void = () => undefined): Shard {
    const replica = new Shard('replica').wait(5000);
    replica.replica = null;
    expect(replica.grant()).toBe(true);
    prepare(replica);
    replica.assign({ role: 'master', sync: createPromotion(2) });
    return replica;
  }

  it('grants no more leases, and waits for the last one even if connections are refused', () => {
    const shard = promote();
    expect(shard.grant()).toBe(false);
    expect(mayPromote(shard.wait(LEASE_MS).state)).toBe(false);
    expect(mayPromote(shard.wait(50).state)).toBe(true);
  });

  it('does not cut that wait short when the wall clock is set forward', () => {
    const shard = promote();
    shard.at += 60_000;
    shard.state = applyClockJump(shard.state, 60_000);
    shard.send({ kind: 'tick' });
    expect(mayPromote(shard.wait(LEASE_MS).state)).toBe(false);
    expect(mayPromote(shard.wait(50).state)).toBe(true);
  });

  it('waits for a broker lease, and keeps the record, even if its Redis is a master already', () => {
    const shard = new Shard('replica').wait(5000);
    shard.replica = null;
    shard.change({ following: null, isLinked: false });
    shard.assign({ role: 'master', sync: createPromotion(2, { brokerLeaseMs: 3000 }) });
    expect(shard.wait(3000).request).toBeNull();
    expect(shard.wait(400).request).toMatchObject(SOLO);
  });

  it('waits for a full lease after a restart of its proxy', () => {
    const shard = new Shard('replica');
    shard.assign({ role: 'master', sync: createPromotion(2) });
    expect(mayPromote(shard.wait(LEASE_MS).state)).toBe(false);
    expect(mayPromote(shard.wait(50).state)).toBe(true);
  });

  it('waits longer than the lease for a slow master that has just renewed it', () => {
    const shard = promote((replica) => {
      replica.yieldReply = { kind: 'timeout' };
    });
    expect(mayPromote(shard.wait(5450).state)).toBe(false);
    expect(mayPromote(shard.wait(100).state)).toBe(true);
  });

  it('does not delay the failover of a master that has been silent', () => {
    const shard = promote((replica) => {
      replica.yieldReply = { kind: 'timeout' };
      replica.wait(5000);
    });
    expect(mayPromote(shard.wait(550).state)).toBe(true);
  });

  it('takes over as soon as it has caught up with a master that yielded', () => {
    const shard = promote((replica) => {
      replica.yieldReply = { kind: 'yielded', position: { history: 'h', offset: 10 } };
    });
    expect(mayPromote(shard.wait(2000).state)).toBe(false);
    shard.advanceTo(10);
    expect(mayPromote(shard.wait(5).state)).toBe(true);
  });

  function switchOver(): Shard {
    return promote((replica) => {
      replica.assign({ durability: 'async' });
      replica.replica = { runId: 'b1', offset: 0, isDetached: true };
      replica.yieldReply = { kind: 'yielded', position: { history: 'h', offset: 0 } };
    });
  }

  it('serves after a switchover as soon as the old master follows, without the broker', () => {
    const shard = switchOver();
    expect(mayPromote(shard.state)).toBe(true);
    expect(shard.becomeMaster()).toMatchObject({ mode: 'waiting', request: null });
    shard.replica = { runId: 'b1', offset: 0 };
    expect(shard.wait(1).mode).toBe('lease');
    expect(shard.wait(20).request).toMatchObject({ inSync: [B] });
  });

  it('asks to serve alone if the old master does not follow in time', () => {
    const shard = switchOver().becomeMaster();
    expect(shard.wait(199).request).toBeNull();
    expect(shard.wait(1).request).toMatchObject(SOLO);
  });

  it('needs the broker to drop the old master before it serves alone', () => {
    const shard = promote().wait(1050);
    expect(shard.becomeMaster()).toMatchObject({ mode: 'waiting', request: SOLO });
    shard.confirm();
    expect(getPermit(shard.state, shard.at)).toEqual({
      until: Infinity,
      isSolo: true,
      replicas: [],
    });
  });

  it('neither serves nor reports if its Redis has restarted, so the promotion can be reversed', () => {
    const shard = promote();
    shard.change({ runId: 'a2', following: null, isLinked: false });
    expect(shard.wait(60_000)).toMatchObject({ mode: 'waiting', request: null });
  });
});

describe('a read lease', () => {
  it('is only for a process that is in sync, and that the master is not about to drop', () => {
    const master = startMaster();
    expect([B, C, { ...B, runId: 'b2' }].map((each) => master.grantRead(each))).toEqual([
      250, 0, 0,
    ]);
    master.replica = 'unavailable';
    expect(master.wait(667).request).toMatchObject(SOLO);
    expect(master.grantRead()).toBe(0);
    expect(startMaster().assign({ durability: 'async' }).grantRead()).toBe(0);
  });

  it('ends before the lease of every replica that could take over', () => {
    const master = startMaster(
      new Shard('master', [PEER, THIRD], createRecord(1, { inSync: [B, C] })),
    );
    master.third = null;
    master.wait(900);
    expect(master.grantRead()).toBe(95);
  });

  it('keeps a dropped replica needed until it has ended', () => {
    const master = startMaster();
    master.grantRead();
    master.replica = null;
    master.assign({ peers: [], sync: createRecord(2, SOLO) });
    expect(master.wait(262).needed).toEqual([B.node]);
    expect(master.wait(1).needed).toEqual([]);
  });

  it('stops a master whose writes would no longer wait for the replica', () => {
    const master = startMaster();
    master.grantRead();
    expect(master.assign({ durability: 'async' }).wait(262).mode).toBe('waiting');
    expect(master.wait(1).mode).toBe('lease');
  });

  it('is assumed by a restarted proxy', () => {
    const master = new Shard('master');
    expect(master.wait(262).mode).toBe('waiting');
    expect(master.wait(1).mode).toBe('lease');
  });

  it('outlasts a jump of the clock', () => {
    const master = startMaster();
    master.grantRead();
    const jumped = applyClockJump(master.state, 1000);
    expect(listOpenReadLeases(jumped, master.at + 1000)).toEqual([{ node: B.node, leftMs: 263 }]);
  });

  it.each([
    ['holds up a successor that does not hear from its replica', null, 'waiting'],
    [
      'does not hold up a successor to which its replica has granted a lease',
      { runId: 'c1', offset: 0 },
      'lease',
    ],
  ])('%s', (_, third, mode) => {
    const shard = new Shard('replica', [PEER]).wait(2000);
    const readLeases = [SELF.nodeAddress, C.node].map((node) => ({ node, leftMs: 200 }));
    shard.yieldReply = { kind: 'yielded', position: { history: 'h', offset: 0 }, readLeases };
    shard.third = third;
    const peers = third === null ? [PEER] : [PEER, THIRD];
    shard
      .assign({ role: 'master', peers, sync: createPromotion(2) })
      .wait(5)
      .becomeMaster();
    expect(shard.wait(50).mode).toBe(mode);
    expect(shard.wait(200).mode).toBe('lease');
  });
});

it('warns once of a replica that stays out of sync', () => {
  let now = 0;
  const warnings: string[] = [];
  const log = new ShardLog({
    clock: { ...systemClock, monotonicMs: () => now },
    logger: { ...silentLogger, warn: (_, message) => void warnings.push(message) },
  });
  const { state } = new Shard('master', [PEER], createRecord(1, { inSync: [] }));
  const countAt = (at: number): number => {
    log.onStep(state, state, (now = at));
    return warnings.filter((message) => message.includes('in sync')).length;
  };
  expect([0, 299_000, 300_000, 900_000].map(countAt)).toEqual([0, 0, 1, 1]);
});
