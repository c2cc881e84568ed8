import {
  type Epoch,
  type NodeAddress,
  type ShardSync,
  type SyncRequest,
  type SyncState,
} from '@undermoon/cluster-meta';
import { describe, expect, it } from 'vitest';
import {
  getPermit,
  getServingMode,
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

const NODE = 'a:6000' as NodeAddress;
const PEER = { nodeAddress: 'b:6000' as NodeAddress, proxyAddress: 'b:5299' as NodeAddress };
const LEASE_MS = 1000;

/** Drives one state machine in virtual time. Its Redis and its peer reply at once, as the public fields dictate. */
class Shard {
  at = 0;
  state: ShardState;
  /** `null` while the local Redis is down. */
  server: ServerSample | null;
  /** `null` while the peer grants no leases. */
  replica: { runId: string; offset: number } | null = { runId: 'b1', offset: 0 };
  yieldReply: YieldReply = { kind: 'unavailable' };
  /** While set, it collects the replies of the local Redis, which are then not delivered. */
  delayedSamples: ShardEvent[] | null = null;

  constructor(role: ShardAssignment['role']) {
    const isReplica = role === 'replica';
    this.server = {
      runId: 'a1',
      following: isReplica ? PEER.nodeAddress : null,
      isLinked: isReplica,
      isResyncing: false,
      position: { history: 'h', offset: 0 },
      isTrusted: true,
      aheadReplicaRunId: null,
    };
    const sync = createRecord('in-sync', 1);
    this.state = createShard(
      { node: NODE, proxy: 'a:5299' as NodeAddress, instanceId: 'boot' },
      { role, peer: PEER, leaseMs: LEASE_MS, sync, durability: 'replicated', maxLossMs: 30_000 },
      0,
      0,
    );
    this.send({ kind: 'tick' });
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
    for (const { kind, id } of effects) {
      if (kind === 'sample') {
        const reply = { kind: 'sampled', id, sample: this.server } as const;
        if (this.delayedSamples === null) this.send(reply);
        else this.delayedSamples.push(reply);
      }
      if (kind === 'yield') this.send({ kind: 'yield-replied', id, reply: this.yieldReply });
      if (kind !== 'lease') continue;
      const grant = this.replica && {
        leaseMs: LEASE_MS,
        runId: this.replica.runId,
        position: { history: 'h', offset: this.replica.offset },
      };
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

  assign(role: ShardAssignment['role'], sync: ShardSync): void {
    this.send({ kind: 'assigned', assignment: { ...this.state.assignment, role, sync } });
  }

  change(fields: Partial<ServerSample>): void {
    if (this.server !== null) this.server = { ...this.server, ...fields };
  }

  advanceTo(offset: number): void {
    this.change({ position: { history: 'h', offset } });
  }

  /** Handles UMCTL LEASE from the peer. */
  grant(): boolean {
    const request = { master: PEER.nodeAddress, leaseMs: LEASE_MS };
    const granted = this.server && grantLease(this.state, request, this.server, this.at);
    this.state = granted?.state ?? this.state;
    return granted !== null;
  }

  confirmOutOfSync(): void {
    const version = this.state.assignment.sync.version + 1;
    this.assign('master', createRecord('out-of-sync', version, this.request?.id));
  }
}

function createRecord(state: SyncState, version: number, requestId?: string): ShardSync {
  const isKnown = state !== 'out-of-sync';
  return {
    state,
    version: version as Epoch,
    requestId: requestId ?? null,
    masterRunId: 'a1',
    replicaRunId: isKnown ? 'b1' : null,
  };
}

/** Returns a master that has just renewed its lease. */
function startMaster(): Shard {
  const master = new Shard('master').wait(2000);
  return master.wait(master.state.calls.lease.sentAt + LEASE_MS / 5 - master.at);
}

function startSoloMaster(): Shard {
  const master = startMaster();
  master.replica = null;
  master.wait(500).confirmOutOfSync();
  return master;
}

describe('a master', () => {
  it('serves under a lease and sends no requests while its replica keeps up', () => {
    expect(startMaster().wait(60_000)).toMatchObject({ mode: 'lease', request: null });
  });

  it('requests mark-out-of-sync after half a lease, and stops when the lease expires', () => {
    const master = startMaster();
    master.replica = null;
    expect(master.wait(499).request).toBeNull();
    expect(master.wait(1)).toMatchObject({ mode: 'lease', request: { kind: 'mark-out-of-sync' } });
    expect(master.wait(500).mode).toBe('waiting');
    expect(master.wait(60_000).mode).toBe('waiting');
  });

  it('goes solo only on the confirmation of its own request', () => {
    const master = startMaster();
    master.replica = null;
    master.wait(1000).assign('master', createRecord('out-of-sync', 2, 'previous-process'));
    expect(master).toMatchObject({
      mode: 'waiting',
      request: { kind: 'mark-out-of-sync', version: 2 },
    });
    master.confirmOutOfSync();
    expect(master).toMatchObject({ mode: 'solo', request: null });
  });

  it('does not block the failover with a mark-out-of-sync request when its own Redis has died', () => {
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
    expect(master.wait(200).request).toMatchObject({ kind: 'mark-in-sync', replicaRunId: 'b1' });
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
    expect(master.wait(200).request).toMatchObject({ kind: 'mark-in-sync', replicaRunId: 'b1' });
  });

  it('does not vouch for a restarted replica until it has what its predecessor acknowledged', () => {
    const master = startMaster();
    master.advanceTo(10);
    master.replica = { runId: 'b1', offset: 10 };
    master.wait(200).replica = { runId: 'b2', offset: 5 };
    expect(master.wait(400).request).toBeNull();
    master.replica.offset = 10;
    expect(master.wait(200).request).toMatchObject({ kind: 'mark-in-sync', replicaRunId: 'b2' });
  });

  it('rejects leases from a replica that lags by more than one lease', () => {
    const master = startMaster();
    master.advanceTo(10);
    expect(master.wait(2 * LEASE_MS)).toMatchObject({
      mode: 'waiting',
      request: { kind: 'mark-out-of-sync' },
    });
  });

  it('rejects leases while it cannot measure the lag', () => {
    const master = startMaster();
    master.server = null;
    expect(master.wait(2 * LEASE_MS)).toMatchObject({ mode: 'waiting', request: null });
  });

  it('hands over to a replica that is ahead after a restart with data loss', () => {
    const master = startSoloMaster();
    master.change({ runId: 'a2', isTrusted: false, aheadReplicaRunId: 'b1' });
    expect(master.wait(200)).toMatchObject({
      mode: 'waiting',
      request: { kind: 'mark-in-sync', masterRunId: null, replicaRunId: 'b1' },
    });
  });

  it('drops its lease when it learns of a promotion and its reversal at once', () => {
    const master = startMaster();
    master.replica = null;
    master.assign('master', createRecord('promoting', 3));
    expect(master).toMatchObject({
      mode: 'waiting',
      request: { kind: 'mark-out-of-sync', version: 3 },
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
    expect(master.wait(500).request).toMatchObject({ kind: 'lease', replicaRunId: 'b1' });
    return master;
  }

  function confirmLease(master: Shard): void {
    const version = master.state.assignment.sync.version + 1;
    master.assign('master', createRecord('lagging', version, master.request?.id));
  }

  it('counts the broker lease from its request, and accepts no other confirmation', () => {
    const master = loseReplica();
    master.wait(1000).assign('master', createRecord('lagging', 2, 'previous-process'));
    expect(master.mode).toBe('waiting');
    confirmLease(master.wait(1000));
    expect(master.wait(1999).mode).toBe('lease');
    expect(master.wait(1).mode).toBe('waiting');
  });

  it('renews the lease every second, and marks the replica out of sync without a pause after failover_max_loss', () => {
    const master = loseReplica();
    const startedAt = master.at;
    for (; master.request?.kind !== 'mark-out-of-sync'; master.wait(100)) {
      if (master.request !== null) confirmLease(master);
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
      if (master.request?.kind === 'lease') confirmLease(master);
      else if (master.request !== null) master.confirmOutOfSync();
    }
    expect(master.state.assignment.sync.state).toBe(expected);
  });

  it('does not request mark-in-sync when its own Redis dies', () => {
    const master = loseReplica();
    confirmLease(master);
    master.server = null;
    expect(master.wait(5000).request).toBeNull();
  });
});

describe('a promoted replica', () => {
  function promote(prepare: (replica: Shard) => void = () => undefined): Shard {
    const replica = new Shard('replica').wait(5000);
    replica.replica = null;
    expect(replica.grant()).toBe(true);
    prepare(replica);
    replica.assign('master', createRecord('promoting', 2));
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
    shard.assign('master', { ...createRecord('promoting', 2), wasLagging: true });
    expect(shard.wait(3000).request).toBeNull();
    expect(shard.wait(400).request).toMatchObject({ kind: 'mark-out-of-sync' });
  });

  it('waits for a full lease after a restart of its proxy', () => {
    const shard = new Shard('replica');
    shard.assign('master', createRecord('promoting', 2));
    expect(mayPromote(shard.wait(LEASE_MS).state)).toBe(false);
    expect(mayPromote(shard.wait(50).state)).toBe(true);
  });

  it('takes over as soon as it has caught up with a master that yielded', () => {
    const shard = promote((replica) => {
      replica.yieldReply = { kind: 'yielded', position: { history: 'h', offset: 10 } };
    });
    expect(mayPromote(shard.wait(2000).state)).toBe(false);
    shard.advanceTo(10);
    expect(mayPromote(shard.wait(5).state)).toBe(true);
  });

  it('needs its own mark-out-of-sync request before it serves alone', () => {
    const shard = promote().wait(1050);
    shard.change({ following: null, isLinked: false });
    expect(shard.wait(5)).toMatchObject({ mode: 'waiting', request: { kind: 'mark-out-of-sync' } });
    shard.confirmOutOfSync();
    expect(getPermit(shard.state, shard.at)).toEqual({ until: Infinity, isSolo: true });
  });

  it('neither serves nor reports if its Redis has restarted, so the promotion can be reversed', () => {
    const shard = promote();
    shard.change({ runId: 'a2', following: null, isLinked: false });
    expect(shard.wait(60_000)).toMatchObject({ mode: 'waiting', request: null });
  });
});
