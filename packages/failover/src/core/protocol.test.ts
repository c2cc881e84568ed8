import type {
  ClusterMeta,
  Heartbeat,
  NodeAddress,
  ServerHealth,
  SyncState,
} from '@undermoon/cluster-meta';
import { NO_USERS } from '@undermoon/cluster-meta';
import { describe, expect, test } from 'vitest';
import type { RolePosition } from '../../test/fixtures.ts';
import {
  address,
  clusterName,
  createCluster,
  createHeartbeat,
  createOutOfSyncRequest,
  epoch,
  freeProxy,
  getNodeAddresses,
  stable,
  withRecords,
} from '../../test/fixtures.ts';
import { Story } from '../../test/story.ts';
import { buildDocuments } from './documents.ts';
import type { CoordinatorEffect } from './effect.ts';
import { createFailureEvent } from './failed-effect.ts';
import type { CoordinatorSettings } from './settings.ts';
import { getStatus } from './status.ts';

const A = address('10.0.0.1:6001');
const B = address('10.0.0.2:6001');
const SPARE = address('10.0.0.3:6001');
const [A1, A2] = getNodeAddresses(A);
const [B1, B2] = getNodeAddresses(B);
const OK = { repl: { kind: 'ok' }, cluster: { kind: 'ok' } } as const;

function demo(
  atEpoch: number,
  position: RolePosition = 'normal',
  state: SyncState = 'in-sync',
): ClusterMeta {
  const parts = [[stable(0, 8191)], [stable(8192, 16_383)]] as const;
  const cluster = createCluster('demo', atEpoch, [{ proxies: [A, B], position, parts }]);
  return withRecords(cluster, state);
}

/** One chunk whose proxies and broker reply at once, except to the effects in `manual`. */
class Chunk {
  readonly story: Story;
  readonly manual = new Set<CoordinatorEffect['kind']>(['failover', 'sync-shards']);
  readonly modes = new Map<NodeAddress, 'dead' | 'frozen'>();
  readonly heartbeats = new Map<NodeAddress, Partial<Heartbeat>>();
  readonly reported = new Set<NodeAddress>();
  readonly downSlots = new Map<NodeAddress, number>();
  readonly #epochs = new Map<NodeAddress, number>();
  cluster = demo(5);
  spares: readonly NodeAddress[] = [];
  isLegacy: boolean;

  constructor(settings: Partial<CoordinatorSettings> = {}, isLegacy = false) {
    this.story = new Story({ watchBroker: false, ...settings });
    this.isLegacy = isLegacy;
    this.pass(1000);
    this.story.take('notice');
  }

  pass(ms: number): this {
    this.story.pass(ms, () => this.#serve());
    return this;
  }

  restart(proxy: NodeAddress): void {
    this.heartbeats.set(proxy, { bootId: `boot-${this.story.now}` });
    this.#epochs.delete(proxy);
  }

  setServers(
    proxy: NodeAddress,
    ...servers: (Partial<ServerHealth> & { node: NodeAddress })[]
  ): void {
    const healthy = { problem: null, downForMs: 0, hasSynced: true };
    this.heartbeats.set(proxy, { servers: servers.map((server) => ({ ...healthy, ...server })) });
  }

  #serve(): void {
    const { story } = this;
    for (let index = 0; index < story.effects.length;) {
      const effect = story.effects[index]!;
      if (this.manual.has(effect.kind) || !this.#reply(effect)) index += 1;
      else story.effects.splice(index, 1);
    }
  }

  // One case for each kind of effect.
  #reply(effect: CoordinatorEffect): boolean {
    const { story, cluster } = this;
    switch (effect.kind) {
      case 'probe': {
        const mode = this.modes.get(effect.address);
        if (mode === 'frozen') return false;
        this.downSlots.set(effect.address, effect.downSlots);
        const leaseEpoch = epoch(this.#epochs.get(effect.address) ?? 0);
        if (mode === 'dead') story.miss(effect);
        else
          story.reply(
            effect,
            createHeartbeat({ leaseEpoch, ...this.heartbeats.get(effect.address) }),
          );
        return true;
      }
      case 'inspect': {
        const reported = epoch(this.#epochs.get(effect.address) ?? 0);
        story.event({ ...effect, kind: 'inspected', epoch: reported, tasks: [], code: null });
        return true;
      }
      case 'push':
        this.#epochs.set(effect.address, effect.meta.epoch);
        story.event({ ...effect, kind: 'pushed', ...OK });
        return true;
      case 'read-inventory': {
        const lists = {
          addresses: [A, B, ...this.spares],
          failed: [],
          failures: [...this.reported],
        };
        const isLegacy = effect.withVersion ? this.isLegacy : null;
        story.event({ kind: 'inventory', id: effect.id, epoch: cluster.epoch, isLegacy, ...lists });
        return true;
      }
      case 'read-documents':
        story.event({
          ...effect,
          kind: 'documents',
          names: [cluster.name],
          clusters: [cluster],
          unread: [],
        });
        return true;
      case 'read-cluster':
        story.event({ kind: 'cluster-document', cluster, first: effect.first });
        return true;
      case 'read-proxy':
        story.event({
          ...effect,
          kind: 'proxy-document',
          document:
            effect.address === SPARE ? freeProxy(SPARE, 1) : getDocument(cluster, effect.address),
        });
        return true;
      case 'report-failure':
        this.reported.add(effect.address);
        story.event({ ...effect, kind: 'report-done' });
        return true;
      case 'withdraw-report':
        this.reported.delete(effect.address);
        story.event({ ...effect, kind: 'withdrawal-done' });
        return true;
      case 'read-failures':
        story.event({ kind: 'failures', addresses: [...this.reported] });
        return true;
      default:
        return false;
    }
  }
}

function getDocument(cluster: ClusterMeta, proxy: NodeAddress) {
  return buildDocuments(cluster, []).find(({ meta }) => meta.address === proxy)!.meta;
}

describe('a restarted proxy', () => {
  /** Restarts A, and returns once its new boot ID has been seen. */
  function restart(chunk: Chunk): string {
    chunk.manual.add('read-proxy').add('push');
    chunk.restart(A);
    chunk.pass(250);
    return chunk.heartbeats.get(A)!.bootId!;
  }

  test('gets nothing until its document has been read again, and then the newer one', () => {
    const chunk = new Chunk();
    const { story } = chunk;
    const bootId = restart(chunk);
    expect(story.notices('proxy-restarted')).toEqual([{ kind: 'proxy-restarted', address: A }]);
    story.event(createFailureEvent(story.one('read-proxy'), 'BROKER_UNREACHABLE'));
    chunk.pass(250);
    expect(story.take('push')).toEqual([]);
    const document = getDocument(demo(6, 'second'), A);
    story.event({ ...story.one('read-proxy'), kind: 'proxy-document', document });
    const parts = { repl: true, cluster: true };
    expect(story.one('push')).toMatchObject({
      meta: document,
      parts,
      lease: { bootId, leaseMs: 1000 },
    });
  });

  test('does not accept a read that started before its boot ID was seen', () => {
    const chunk = new Chunk();
    const { story } = chunk;
    restart(chunk);
    const early = story.one('read-proxy');
    const bootId = restart(chunk);
    const document = getDocument(demo(4), A);
    story.event({ ...early, kind: 'proxy-document', document });
    expect(story.take('push')).toEqual([]);
    // The cached document is newer than this one, as after a restore of the broker.
    story.event({ ...story.one('read-proxy'), kind: 'proxy-document', document });
    expect(story.one('push')).toMatchObject({ meta: { epoch: 5 }, lease: { bootId } });
  });

  test('is not confused by a late heartbeat of its predecessor', () => {
    const chunk = new Chunk();
    const { story } = chunk;
    chunk.modes.set(A, 'frozen');
    const late = chunk.pass(250).story.one('probe');
    story.event(createFailureEvent(late, 'PROXY_TIMEOUT'));
    chunk.modes.clear();
    const bootId = restart(chunk);
    story.reply(late, createHeartbeat());
    chunk.manual.delete('read-proxy');
    expect(chunk.pass(50).story.one('push').lease?.bootId).toBe(bootId);
    expect(story.notices('proxy-restarted')).toHaveLength(1);
  });

  test('is probed at once if it rejects the boot ID of a push', () => {
    const chunk = new Chunk();
    const { story } = chunk;
    story.event({ kind: 'cluster-document', cluster: demo(6), first: [A] });
    story.event(createFailureEvent(story.one('push'), 'PROXY_RESTARTED'));
    expect(story.one('probe').address).toBe(A);
    expect(story.notices('push-failed')).toEqual([]);
  });

  test.each([
    ['leases are disabled', { leaseMs: 0 }, false],
    ['the broker is of undermoon 0.6.2', {}, true],
  ])('gets the cached document without a lease if %s', (_, settings, isLegacy) => {
    const chunk = new Chunk(settings, isLegacy);
    restart(chunk);
    expect(chunk.story.one('push')).toMatchObject({ address: A, lease: null });
    expect(chunk.story.take('read-proxy')).toEqual([]);
  });
});

describe('leases', () => {
  test('are added to roles that came without one, also after an upgrade of the broker', () => {
    const chunk = new Chunk({}, true);
    chunk.manual.add('push');
    chunk.heartbeats.set(A, { leaseEpoch: epoch(0) });
    expect(chunk.pass(2000).story.take('push')).toEqual([]);
    chunk.isLegacy = false;
    const push = chunk.pass(1500).story.one('push');
    expect(push).toMatchObject({
      address: A,
      parts: { repl: true, cluster: false },
      lease: { leaseMs: 1000 },
    });
  });

  test('are not left out while the version of a new broker is unknown', () => {
    const chunk = new Chunk();
    chunk.manual.add('read-inventory').add('push');
    chunk.story.event({ kind: 'brokers-changed' });
    chunk.story.event({ kind: 'cluster-document', cluster: demo(6), first: [] });
    expect(chunk.pass(1000).story.take('push')).toEqual([]);
  });
});

describe('ACL users', () => {
  const users = { ...NO_USERS, version: 1 };

  test('are pushed to every proxy but those of 0.6.2', () => {
    const chunk = new Chunk();
    chunk.manual.add('probe').add('push');
    for (const probe of chunk.pass(200).story.take('probe')) {
      chunk.story.reply(
        probe,
        probe.address === A ? null : createHeartbeat({ leaseEpoch: epoch(5) }),
      );
    }
    chunk.story.event({ kind: 'cluster-document', cluster: { ...demo(6), users }, first: [] });
    const pushes = chunk.pass(100).story.take('push');
    expect(new Map(pushes.map(({ meta }) => [meta.address, meta.users]))).toEqual(
      new Map([
        [A, undefined],
        [B, users],
      ]),
    );
  });

  test('are added to metadata that came without them', () => {
    const chunk = new Chunk();
    chunk.manual.add('push');
    chunk.heartbeats.set(A, { usersEpoch: epoch(4) }).set(B, { usersEpoch: epoch(5) });
    expect(chunk.pass(2000).story.one('push')).toMatchObject({
      address: A,
      parts: { repl: false, cluster: true },
      meta: { users: NO_USERS },
    });
  });

  test('are changed by one request at a time, on behalf of the proxy that was probed', () => {
    const chunk = new Chunk();
    const cluster = clusterName('demo');
    const userRequest = { id: 'a', cluster, version: 0, expiresAt: 0, set: [], remove: ['app'] };
    chunk.manual.add('relay-user-request');
    chunk.heartbeats.set(B, { userRequest });
    const { story } = chunk.pass(1000);
    expect(story.one('relay-user-request')).toMatchObject({ address: B, request: userRequest });
    story.event({ kind: 'user-request-relayed', address: B, cluster: null, code: 'RETRY' });
    expect(chunk.pass(1000).story.one('relay-user-request').address).toBe(B);
    story.event({ kind: 'user-request-relayed', address: B, cluster, code: null });
    expect(story.one('read-cluster').name).toBe(cluster);
  });
});

describe('requests of masters', () => {
  test('are relayed in batches, even if failover is disabled', () => {
    const chunk = new Chunk({ disableFailover: true });
    const { story } = chunk;
    const requests = [createOutOfSyncRequest(A), createOutOfSyncRequest(B)];
    chunk.heartbeats.set(A, { requests: [requests[0]!] }).set(B, { requests: [requests[1]!] });
    const first = chunk.pass(1000).story.one('sync-shards');
    expect(first.requests).toHaveLength(1);
    story.event({ kind: 'shards-synced', id: first.id, clusters: [clusterName('demo')] });
    expect(story.one('read-cluster').name).toBe('demo');
    expect(new Set(story.one('sync-shards').requests)).toEqual(new Set(requests));
  });

  test('are ignored if they name another proxy', () => {
    const chunk = new Chunk();
    chunk.heartbeats.set(A, { requests: [createOutOfSyncRequest(B)] });
    expect(chunk.pass(1000).story.take('sync-shards')).toEqual([]);
  });

  test('are collected right after a push, and every 25 ms during a takeover', () => {
    const chunk = new Chunk();
    const { story } = chunk;
    story.event({ kind: 'cluster-document', cluster: demo(6, 'second'), first: [B] });
    story.event({ ...story.one('push'), kind: 'pushed', ...OK });
    expect(story.state.pacing.nextTickAt - story.now).toBe(50);
    story.reply(story.one('probe'), createHeartbeat({ isTakingOver: true }));
    story.now += 50;
    story.event({ kind: 'tick' });
    expect(story.state.pacing.nextTickAt - story.now).toBe(25);
    expect(story.take('probe').map((probe) => probe.address)).toContain(B);
  });

  test('are announced once they have changed the metadata', () => {
    const { story } = new Chunk();
    const shard = { clusterName: 'demo', master: A1, replica: B2 };
    for (const cluster of [
      demo(6, 'normal', 'out-of-sync'),
      demo(7, 'normal', 'out-of-sync'),
      demo(8),
    ]) {
      story.event({ kind: 'cluster-document', cluster, first: [] });
    }
    expect(story.notices('replica-out-of-sync')).toMatchObject([shard, { master: B1 }]);
    expect(story.notices('replica-in-sync')).toMatchObject([shard, { master: B1 }]);
  });
});

describe('a proxy that is down', () => {
  function kill(settings: Partial<CoordinatorSettings> = {}): Chunk {
    const chunk = new Chunk(settings);
    chunk.modes.set(A, 'dead');
    return chunk.pass(900);
  }

  test('is failed over, and the promotion is announced although there is no spare', () => {
    const chunk = kill();
    const { story } = chunk;
    const failover = story.one('failover');
    expect(failover).toMatchObject({ address: A, node: null });
    expect(chunk.pass(250).downSlots.get(B)).toBe(8192);
    chunk.cluster = demo(6, 'second', 'promoting');
    story.event({ ...failover, kind: 'failover-done' });
    for (const pauseMs of [1200, 2300]) {
      story.event(
        createFailureEvent(chunk.pass(pauseMs).story.one('failover'), 'NO_AVAILABLE_RESOURCE'),
      );
    }
    expect(story.notices('failover-done')).toMatchObject([{ address: A, promoted: [B2] }]);
    expect(story.notices('spare-missing')).toHaveLength(1);
    expect(story.notices('failover-failed')).toEqual([]);
    expect(chunk.downSlots.get(B)).toBe(0);
  });

  test('is retried while its failover is blocked, and each reason is announced once', () => {
    const chunk = kill();
    const { story } = chunk;
    const detail = { message: 'writes would be lost', command: 'undermoon proxy failover' };
    for (const reason of ['PARTNER_DOWN', 'PARTNER_DOWN', 'REPLICA_OUT_OF_SYNC']) {
      story.event(
        createFailureEvent(story.one('failover'), 'FAILOVER_BLOCKED', { reason, ...detail }),
      );
      expect(getStatus(story.state).blocked).toEqual([{ address: A, what: 'failover', reason }]);
      chunk.pass(600);
    }
    expect(story.notices('failover-blocked')).toMatchObject([
      { reason: 'PARTNER_DOWN', ...detail },
      { reason: 'REPLICA_OUT_OF_SYNC', ...detail },
    ]);
  });

  test('is reported but not failed over if failover is disabled', () => {
    const chunk = kill({ disableFailover: true }).pass(3000);
    expect([...chunk.reported]).toEqual([A]);
    expect(chunk.story.take('failover')).toEqual([]);
  });

  test('has its report withdrawn when it recovers, but not before the report is done', () => {
    const chunk = new Chunk();
    const { story } = chunk;
    chunk.manual.add('report-failure').add('withdraw-report');
    chunk.modes.set(A, 'dead');
    const report = chunk.pass(900).story.one('report-failure');
    chunk.modes.clear();
    expect(chunk.pass(500).story.take('withdraw-report')).toEqual([]);
    chunk.reported.add(A);
    story.event({ ...report, kind: 'report-done' });
    story.event(createFailureEvent(story.one('withdraw-report'), 'BROKER_TIMEOUT'));
    chunk.manual.delete('withdraw-report');
    expect(chunk.pass(1100).reported.size).toBe(0);
    expect(story.take('failover')).toEqual([]);
    expect(story.state.failures.cases.size).toBe(0);
  });

  test('according to other coordinators only is not failed over, and a switchover is not announced as one', () => {
    const chunk = new Chunk();
    chunk.reported.add(A);
    chunk.cluster = demo(6, 'second');
    expect(chunk.pass(3000).story.take('failover')).toEqual([]);
    expect(chunk.story.state.broker.clusters.get(clusterName('demo'))?.epoch).toBe(6);
    expect(chunk.story.notices('failover-done')).toEqual([]);
  });

  test('is not reported for time in which this coordinator was stalled', () => {
    const chunk = new Chunk();
    chunk.modes.set(A, 'frozen');
    chunk.pass(250);
    for (let stall = 0; stall < 8; stall++) {
      chunk.story.now += 700;
      chunk.pass(50);
    }
    expect(chunk.reported.size).toBe(0);
    expect([...chunk.pass(4250).reported]).toEqual([A]);
  });

  test('gets the full time again after this coordinator was cut off from all proxies', () => {
    const chunk = new Chunk();
    chunk.modes.set(A, 'frozen').set(B, 'frozen');
    chunk.pass(10_000);
    expect(getStatus(chunk.story.state).massFailure).toMatchObject({ failing: 2, targets: 2 });
    chunk.modes.delete(B);
    expect(chunk.pass(4900).reported.size).toBe(0);
    expect([...chunk.pass(200).reported]).toEqual([A]);
  });
});

describe('a Redis server that is down', () => {
  test.each([
    ['normal', A1, 'down', 800, A1],
    ['normal', A1, 'unresponsive', 15_000, A1],
    ['second', A2, 'down', 5000, null],
  ] as const)(
    'in position %s, %s is failed over when %s for %i ms',
    (position, node, problem, limitMs, scope) => {
      const chunk = new Chunk();
      chunk.cluster = demo(6, position);
      chunk.setServers(A, { node, problem, downForMs: limitMs - 1 });
      expect(chunk.pass(1500).reported.size).toBe(0);
      chunk.setServers(A, { node, problem, downForMs: limitMs });
      expect(chunk.pass(300).story.one('failover')).toMatchObject({ address: A, node: scope });
      expect(chunk.story.notices('server-unavailable')).toMatchObject([
        { address: A, node, problem },
      ]);
    },
  );

  test('is failed over at once if it lost its data, and the report is withdrawn afterwards', () => {
    const chunk = new Chunk();
    const { story } = chunk;
    chunk.setServers(A, { node: A1, problem: 'data-loss' });
    const failover = chunk.pass(300).story.one('failover');
    chunk.cluster = demo(6, 'second', 'promoting');
    story.event({ ...failover, kind: 'failover-done' });
    expect(chunk.pass(100).reported.size).toBe(0);
    expect(story.notices('failover-done')).toMatchObject([{ address: A, promoted: [B2] }]);
    chunk.setServers(A, { node: A1 });
    expect(chunk.pass(300).story.notices('server-recovered')).toHaveLength(1);
  });

  test('is failed over although another master of its proxy is blocked', () => {
    const chunk = new Chunk();
    const { story } = chunk;
    chunk.cluster = demo(6, 'first');
    chunk
      .pass(1500)
      .setServers(A, { node: A1, problem: 'data-loss' }, { node: A2, problem: 'data-loss' });
    story.event(createFailureEvent(chunk.pass(300).story.one('failover'), 'FAILOVER_BLOCKED'));
    expect(story.one('failover').node).toBe(A2);
  });

  test.each([['it is a replica next to a master, and there is no spare', {}, A2]])(
    'is left alone if %s',
    (_, settings, node) => {
      const chunk = new Chunk(settings);
      chunk.setServers(A, { node, problem: 'down', downForMs: 60_000 });
      expect(chunk.pass(2000).reported.size).toBe(0);
    },
  );

  test('is reported to a broker of undermoon 0.6.2 only if its replica has synced', () => {
    const chunk = new Chunk({}, true);
    chunk.setServers(A, { node: A1, problem: 'down', downForMs: 60_000 });
    chunk.setServers(B, { node: B1 }, { node: B2, hasSynced: false });
    expect(chunk.pass(2000).reported.size).toBe(0);
    chunk.setServers(B, { node: B1 }, { node: B2 });
    expect(chunk.pass(300).story.one('failover')).toMatchObject({ address: A, node: null });
  });
});

describe('a running master is switched over', () => {
  const WRITE_ERROR = { node: A1, problem: 'write-error', downForMs: 800 } as const;
  const DEAD_REPLICA = { node: A2, problem: 'down', downForMs: 15_000 } as const;

  function createChunk(): Chunk {
    const chunk = new Chunk();
    chunk.spares = [SPARE];
    chunk.setServers(B, { node: B1 }, { node: B2 });
    return chunk;
  }

  describe.each([
    ['it cannot write', WRITE_ERROR],
    ['the replica next to it stays down', DEAD_REPLICA],
  ])('if %s', (_, server) => {
    test('after a delay', () => {
      const chunk = createChunk();
      chunk.setServers(A, { ...server, downForMs: server.downForMs - 1 });
      expect(chunk.pass(2000).reported.size).toBe(0);
      chunk.setServers(A, server);
      expect(chunk.pass(300).story.one('failover')).toMatchObject({
        address: A,
        node: A1,
        outage: { downForMs: server.downForMs, forReplacement: server === DEAD_REPLICA },
      });
      expect(chunk.downSlots.get(B)).toBe(0);
    });

    test('but not to a replica that is out of sync or cannot write', () => {
      const [behind, full] = [createChunk(), createChunk()];
      behind.cluster = demo(6, 'normal', 'out-of-sync');
      full.setServers(B, { node: B1 }, { node: B2, problem: 'write-error' });
      for (const chunk of [behind, full]) {
        chunk.pass(2000).setServers(A, server);
        expect(chunk.pass(2000).reported.size).toBe(0);
      }
    });
  });

  test('not for a dead replica outside chunks, even if the proxy has no masters', () => {
    for (const position of ['normal', 'second'] as const) {
      const chunk = createChunk();
      chunk.cluster = { ...demo(6, position), layout: 'shards' };
      chunk.pass(2000).setServers(A, DEAD_REPLICA);
      expect(chunk.pass(2000).reported.size, position).toBe(0);
    }
  });

  test('for a dead replica only if a spare is alive, and the master of that replica too', () => {
    const [noSpare, onlyCopy] = [createChunk(), createChunk()];
    noSpare.modes.set(SPARE, 'dead');
    onlyCopy.setServers(B, { node: B1, problem: 'down' }, { node: B2 });
    for (const chunk of [noSpare, onlyCopy]) {
      chunk.pass(2000).setServers(A, DEAD_REPLICA);
      expect(chunk.pass(2000).reported.has(A)).toBe(false);
    }
  });
});

test.each([
  { durability: 'replicated', dead: [], expected: [{ address: A, node: A1 }] },
  { durability: 'replicated', dead: [SPARE], expected: [] },
  { durability: 'async', dead: [], expected: [] },
] as const)('a lagging master with two replicas, $durability and the dead proxies $dead', (row) => {
  const chunk = new Chunk();
  const cluster = demo(6, 'normal', 'lagging');
  const [master, ...others] = cluster.nodes;
  const second = { nodeAddress: getNodeAddresses(SPARE)[0], proxyAddress: SPARE };
  const replica = { ...others.at(-1)!, address: second.nodeAddress, proxyAddress: SPARE };
  const nodes = [{ ...master!, peers: [...master!.peers, second] }, ...others, replica];
  for (const proxy of row.dead) chunk.modes.set(proxy, 'dead');
  chunk.cluster = { ...cluster, nodes, config: { ...cluster.config, durability: row.durability } };
  expect(chunk.pass(7500).reported.has(A)).toBe(false);
  const failovers = chunk.pass(2000).story.take('failover');
  expect(failovers.filter(({ node }) => node !== null)).toMatchObject(row.expected);
});

test('a migration that finishes triggers one inspection within a tick', () => {
  const chunk = new Chunk({ tickMs: 60_000 });
  chunk.manual.add('inspect');
  chunk.heartbeats.set(B, { incomingMigration: 'running' });
  expect(chunk.pass(1000).story.take('inspect')).toEqual([]);
  chunk.heartbeats.set(B, { incomingMigration: 'finished' });
  expect(chunk.pass(50).story.take('inspect')).toMatchObject([{ address: B }]);
  expect(chunk.pass(1000).story.take('inspect')).toEqual([]);
});
