import type { NodeAddress } from '@undermoon/cluster-meta';
import { describe, expect, test } from 'vitest';
import {
  address,
  clusterName,
  createCluster,
  epoch,
  freeProxy,
  migrationTask,
  stable,
  tagged,
} from '../../test/fixtures.ts';
import { Story } from '../../test/story.ts';
import type { CoordinatorSettings } from './settings.ts';
import { getStatus } from './status.ts';

const A = address('10.0.0.1:6001');
const B = address('10.0.0.2:6001');
const C = address('10.0.0.3:6001');
const FREE = address('10.0.0.9:6001');
const PARTS = [[stable(0, 8191)], [stable(8192, 16_383)]] as const;

function demo(atEpoch: number, position: 'normal' | 'first' | 'second' = 'normal') {
  return createCluster('demo', atEpoch, [{ proxies: [A, B], position, parts: PARTS }]);
}

/** Responds to the pending inventory request. */
function giveInventory(
  story: Story,
  atEpoch: number,
  more: { failed?: NodeAddress[]; failures?: NodeAddress[]; addresses?: NodeAddress[] } = {},
): void {
  const { id } = story.one('read-inventory');
  story.event({
    kind: 'inventory',
    id,
    epoch: epoch(atEpoch),
    addresses: more.addresses ?? [A, B, FREE],
    failed: more.failed ?? [],
    failures: more.failures ?? [],
    isLegacy: false,
  });
}

function giveDocuments(story: Story, atEpoch: number): void {
  const { id } = story.one('read-documents');
  const names = [clusterName('demo')];
  story.event({ kind: 'documents', id, names, clusters: [demo(atEpoch)], unread: [] });
  const free = story.one('read-free-documents');
  expect(free.addresses).toEqual([FREE]);
  const documents = [freeProxy(FREE, atEpoch)];
  story.event({ kind: 'free-documents', id: free.id, documents, unread: [] });
}

function replyToProbes(story: Story, unresponsive: readonly NodeAddress[] = []): void {
  for (const probe of story.take('probe')) {
    if (unresponsive.includes(probe.address)) story.miss(probe);
    else story.reply(probe);
  }
}

function replyToInspections(story: Story, at: Readonly<Record<string, number>> = {}): void {
  for (const { id, address: proxy } of story.take('inspect')) {
    story.event({
      kind: 'inspected',
      id,
      address: proxy,
      epoch: epoch(at[proxy] ?? 0),
      tasks: [],
      code: null,
    });
  }
}

function acceptPushes(story: Story): NodeAddress[] {
  const order: NodeAddress[] = [];
  for (let pushes = story.take('push'); pushes.length > 0; pushes = story.take('push')) {
    for (const { id, address: proxy } of pushes) {
      order.push(proxy);
      story.event({
        kind: 'pushed',
        id,
        address: proxy,
        repl: { kind: 'ok' },
        cluster: { kind: 'ok' },
      });
    }
  }
  return order;
}

/** Creates a coordinator that has seen all proxies alive at epoch 5. */
function settled(settings: Partial<CoordinatorSettings> = {}): Story {
  const story = new Story(settings);
  story.event({ kind: 'tick' });
  giveInventory(story, 5);
  story.pass(50);
  replyToProbes(story);
  replyToInspections(story);
  giveDocuments(story, 5);
  expect(acceptPushes(story).toSorted()).toEqual([A, B, FREE]);
  replyToProbes(story);
  story.effects.length = 0;
  return story;
}

/** Advances one second in which all proxies respond, except those in `unresponsive`. */
function passSecond(story: Story, unresponsive: readonly NodeAddress[] = [], seen = 5): void {
  story.pass(1000, () => {
    replyToProbes(story, unresponsive);
    replyToInspections(story, { [A]: seen, [B]: seen, [FREE]: seen });
  });
}

describe('metadata', () => {
  test('sends nothing to a proxy until it has responded and reported its epoch', () => {
    const story = new Story();
    story.event({ kind: 'tick' });
    giveInventory(story, 5);
    giveDocuments(story, 5);
    story.pass(200);
    expect(story.take('push')).toEqual([]);
    replyToProbes(story);
    expect(story.take('push')).toEqual([]);
    replyToInspections(story);
    expect(story.take('push').map((push) => push.address)).toEqual(expect.arrayContaining([A, B]));
  });

  test('skips a proxy that already has this epoch from another coordinator', () => {
    const story = new Story();
    story.event({ kind: 'tick' });
    giveInventory(story, 5);
    story.pass(50);
    replyToProbes(story);
    replyToInspections(story, { [A]: 5, [B]: 4, [FREE]: 5 });
    giveDocuments(story, 5);
    expect(story.take('push').map((push) => push.address)).toEqual([B]);
    expect(getStatus(story.state)).toMatchObject({ proxies: 3, alive: 3, behind: 1, ahead: 0 });
  });

  test('rereads documents when the epoch rises, and pushes only newer ones', () => {
    const story = settled();
    passSecond(story);
    giveInventory(story, 5);
    expect(story.take('read-documents')).toEqual([]);
    passSecond(story);
    giveInventory(story, 6);
    const { id } = story.one('read-documents');
    // The cluster did not change; only the free proxy is served the global epoch.
    const names = [clusterName('demo')];
    story.event({ kind: 'documents', id, names, clusters: [demo(5)], unread: [] });
    const documents = [freeProxy(FREE, 6)];
    story.event({ kind: 'free-documents', id, documents, unread: [] });
    expect(story.take('push').map((push) => [push.address, push.meta.epoch])).toEqual([[FREE, 6]]);
  });

  test('runs one push at a time, then pushes a document that changed meanwhile', () => {
    const story = settled();
    const first = [A];
    story.event({ kind: 'cluster-document', cluster: demo(6), first });
    const running = story.one('push');
    story.event({ kind: 'cluster-document', cluster: demo(7), first });
    story.event({ kind: 'cluster-document', cluster: demo(6), first });
    story.pass(100);
    expect(story.take('push')).toEqual([]);
    story.event({
      kind: 'pushed',
      id: running.id,
      address: A,
      repl: { kind: 'ok' },
      cluster: { kind: 'ok' },
    });
    expect(story.take('push').map((push) => [push.address, push.meta.epoch])).toEqual([[A, 7]]);
  });

  test('ignores the result of an unknown push', () => {
    const story = settled();
    story.event({ kind: 'cluster-document', cluster: demo(6), first: [A] });
    const running = story.one('push');
    const before = story.state;
    story.event({
      kind: 'pushed',
      id: running.id + 1,
      address: A,
      repl: { kind: 'ok' },
      cluster: { kind: 'ok' },
    });
    story.event({ kind: 'push-failed', id: 0, address: A, repl: null, code: 'PROXY_TIMEOUT' });
    expect(story.state.sync.entries).toEqual(before.sync.entries);
  });

  test('pushes to the higher-priority proxy first; the others wait at most 200 ms', () => {
    const story = settled();
    story.event({ kind: 'cluster-document', cluster: demo(6), first: [B] });
    expect(story.one('push').address).toBe(B);
    story.pass(150);
    expect(story.take('push')).toEqual([]);
    story.pass(50);
    expect(story.one('push').address).toBe(A);
  });

  test('an unresponsive proxy does not delay the others', () => {
    const story = settled();
    passSecond(story, [B]);
    story.effects.length = 0;
    story.event({ kind: 'cluster-document', cluster: demo(6), first: [B] });
    expect(story.one('push').address).toBe(A);
  });

  test('retries a rejected push with backoff, and immediately when the proxy returns', () => {
    const story = settled();
    story.event({ kind: 'cluster-document', cluster: demo(6), first: [A] });
    const pauses: number[] = [];
    for (let round = 0; round < 4; round++) {
      const [push] = story.take('push').filter((effect) => effect.address === A);
      story.event({
        kind: 'push-failed',
        id: push!.id,
        address: A,
        repl: null,
        code: 'PROXY_TRY_AGAIN',
      });
      const [notice] = story.notices('push-failed');
      pauses.push(notice!.retryInMs);
      if (round < 3) story.pass(notice!.retryInMs + 50, () => replyToProbes(story));
    }
    expect(pauses[0]).toBeLessThan(250);
    expect(pauses[3]).toBeGreaterThan(1400);
    story.pass(400, () => replyToProbes(story, [A]));
    story.take('push');
    story.pass(500, () => {
      replyToProbes(story);
      replyToInspections(story, { [A]: 5, [B]: 5, [FREE]: 5 });
    });
    expect(story.take('push').map((push) => push.address)).toContain(A);
  });

  test('SETREPL is not sent again when only SETCLUSTER failed', () => {
    const story = settled();
    story.event({ kind: 'cluster-document', cluster: demo(6), first: [A] });
    const push = story.one('push');
    expect(push.parts).toEqual({ repl: true, cluster: true });
    story.event({
      kind: 'push-failed',
      id: push.id,
      address: A,
      repl: { kind: 'ok' },
      code: 'PROXY_TIMEOUT',
    });
    story.pass(2000, () => replyToProbes(story));
    const [again] = story.take('push').filter((effect) => effect.address === A);
    expect(again!.parts).toEqual({ repl: false, cluster: true });
  });

  test('treats an epoch decrease of a 0.6.2 proxy as a restart and resends all metadata', () => {
    const story = settled();
    passSecond(story);
    expect(story.take('push')).toEqual([]);
    story.pass(1200, () => {
      replyToProbes(story);
      replyToInspections(story, { [A]: 0, [B]: 5, [FREE]: 5 });
    });
    expect(story.notices('proxy-restarted')).toEqual([{ kind: 'proxy-restarted', address: A }]);
    const push = story.one('push');
    expect([push.address, push.parts]).toEqual([A, { repl: true, cluster: true }]);
  });

  test('does not treat an epoch requested before the last acknowledgement as a restart', () => {
    const story = settled();
    passSecond(story);
    story.effects.length = 0;
    story.pass(1200, () => replyToProbes(story));
    const [inspection] = story.take('inspect').filter((effect) => effect.address === A);
    story.event({ kind: 'cluster-document', cluster: demo(6), first: [A] });
    const push = story.one('push');
    story.now += 10;
    story.event({
      kind: 'pushed',
      id: push.id,
      address: A,
      repl: { kind: 'ok' },
      cluster: { kind: 'ok' },
    });
    story.event({
      kind: 'inspected',
      id: inspection!.id,
      address: A,
      epoch: epoch(5),
      tasks: [],
      code: null,
    });
    expect(story.notices('proxy-restarted')).toEqual([]);
    expect(story.take('push').filter((effect) => effect.address === A)).toEqual([]);
  });

  test('reports a warning from the proxy', () => {
    const story = settled();
    story.event({ kind: 'cluster-document', cluster: demo(6), first: [A] });
    const { id } = story.one('push');
    const cluster = { kind: 'warning', text: 'WARNING: ignored' } as const;
    story.event({ kind: 'pushed', id, address: A, repl: { kind: 'old' }, cluster });
    expect(story.notices('metadata-warning')).toMatchObject([{ text: 'WARNING: ignored' }]);
    expect(story.notices('metadata-pushed')).toMatchObject([{ isNew: true, epoch: 6 }]);
  });

  test('an unregistered proxy is forgotten', () => {
    const story = settled();
    passSecond(story);
    giveInventory(story, 6, { addresses: [A, B] });
    expect(story.take('forget')).toEqual([{ kind: 'forget', address: FREE }]);
    expect(getStatus(story.state).proxies).toBe(2);
  });

  test('a cluster that cannot be read keeps its last document, and is read again', () => {
    const story = settled();
    passSecond(story);
    giveInventory(story, 6);
    const { id } = story.one('read-documents');
    const name = clusterName('demo');
    story.event({ kind: 'documents', id, names: [name], clusters: [], unread: [name] });
    const free = story.one('read-free-documents');
    expect(free.addresses).toEqual([FREE]);
    story.event({ kind: 'free-documents', id, documents: [], unread: [] });
    expect(getStatus(story.state).clusters).toEqual(['demo']);
    story.pass(500);
    expect(story.take('read-documents')).toEqual([]);
    story.pass(700);
    expect(story.take('read-documents')).toHaveLength(1);
  });

  test('does not report failed reads while the broker is unreachable', () => {
    const story = settled();
    passSecond(story);
    story.event({ kind: 'inventory-failed', id: story.one('read-inventory').id, code: 'REFUSED' });
    story.event({ kind: 'read-failed', what: 'read-proxy', code: 'REFUSED' });
    expect(story.notices('broker-read-failed')).toEqual([]);
  });

  test('reports a failed listing and retries after a tick', () => {
    const story = settled();
    passSecond(story);
    giveInventory(story, 6);
    const { id } = story.one('read-documents');
    story.event({ kind: 'documents-failed', id, code: 'BAD_RESPONSE' });
    expect(story.notices('broker-read-failed')).toHaveLength(1);
    story.pass(1200);
    expect(story.take('read-documents')).toHaveLength(1);
  });
});

describe('migrations', () => {
  const META = {
    epoch: epoch(5),
    srcProxyAddress: A,
    srcNodeAddress: address('10.0.0.1:7001'),
    dstProxyAddress: B,
    dstNodeAddress: address('10.0.0.2:7001'),
  };
  const TASK = migrationTask('demo', META, [0, 99]);

  function finish(story: Story, proxy: NodeAddress, kind: 'migrating' | 'importing'): void {
    const [inspection] = story.take('inspect').filter((effect) => effect.address === proxy);
    story.event({
      kind: 'inspected',
      id: inspection!.id,
      address: proxy,
      epoch: epoch(5),
      tasks: [migrationTask('demo', META, [0, 99], kind)],
      code: null,
    });
  }

  test('ignores a task that is reported by neither of its ends', () => {
    const story = settled();
    story.pass(1200, () => replyToProbes(story));
    finish(story, FREE, 'migrating');
    expect(story.take('commit')).toEqual([]);
  });

  test('commits a task reported by both ends once, then updates the destination and the source', () => {
    const story = settled();
    story.pass(1200, () => replyToProbes(story));
    const inspections = story.take('inspect');
    story.effects.push(...inspections);
    finish(story, A, 'migrating');
    story.effects.push(...inspections);
    finish(story, B, 'importing');
    const commit = story.one('commit');
    expect(commit.task).toEqual(TASK);
    story.event({ kind: 'commit-done', id: commit.id, key: commit.key });
    expect(story.notices('migration-committed')).toMatchObject([{ source: A, destination: B }]);
    expect(story.one('read-cluster')).toMatchObject({ name: 'demo', first: [B, A] });
    story.event({ kind: 'cluster-document', cluster: demo(6), first: [B, A] });
    expect(acceptPushes(story)).toEqual([B, A]);
  });

  test('updates the destination first even if a commit is visible before its response', () => {
    const planned = createCluster('demo', 6, [
      {
        proxies: [A, B],
        position: 'normal',
        parts: [
          [tagged('migrating', [0, 99], META), stable(100, 8191)],
          [tagged('importing', [0, 99], META), stable(8192, 16_383)],
        ],
      },
    ]);
    const story = settled();
    story.event({ kind: 'cluster-document', cluster: planned, first: [] });
    expect(acceptPushes(story)).toEqual([B, A]);
    story.event({ kind: 'cluster-document', cluster: demo(7), first: [] });
    // Another change arrives before the destination has acknowledged the previous one.
    expect(story.take('push')).toMatchObject([{ address: B }]);
    story.event({ kind: 'cluster-document', cluster: demo(8), first: [] });
    expect(story.take('push')).toEqual([]);
    story.event({ kind: 'cluster-document', cluster: demo(9), first: [] });
    expect(story.take('push')).toEqual([]);
  });

  test('does not repeat a successful commit, and retries a failed one with backoff', () => {
    const story = settled();
    story.pass(1200, () => replyToProbes(story));
    finish(story, A, 'migrating');
    let commit = story.one('commit');
    story.event({ kind: 'commit-failed', id: commit.id, key: commit.key, code: 'RETRY' });
    expect(story.notices('commit-failed')).toHaveLength(1);
    expect(story.take('commit')).toEqual([]);
    story.pass(1300, () => replyToProbes(story));
    finish(story, A, 'migrating');
    commit = story.one('commit');
    story.event({ kind: 'commit-done', id: commit.id, key: commit.key });
    story.pass(60_000, () => {
      replyToProbes(story);
      replyToInspections(story, { [A]: 5, [B]: 5, [FREE]: 5 });
    });
    expect(story.take('commit')).toEqual([]);
    story.pass(30_000);
    expect(story.state.migrations.tasks.size).toBe(0);
  });

  test('commits nothing while the broker has older metadata than the cluster', () => {
    const story = settled();
    for (let round = 0; round < 3; round++) {
      passSecond(story, [], 90);
      giveInventory(story, 5);
    }
    story.pass(1200, () => replyToProbes(story));
    finish(story, A, 'migrating');
    expect(story.take('commit')).toEqual([]);
    for (let round = 0; round < 3; round++) {
      giveInventory(story, 92);
      passSecond(story, [], 90);
    }
    expect(story.one('commit').task).toEqual(TASK);
  });

  test('limits the number of tracked tasks', () => {
    const story = settled({ migrationsMax: 3 });
    story.pass(1200, () => replyToProbes(story));
    const [inspection] = story.take('inspect').filter((effect) => effect.address === A);
    const tasks = Array.from({ length: 9 }, (_, index) =>
      migrationTask('demo', META, [index * 10, index * 10 + 5]),
    );
    story.event({
      kind: 'inspected',
      id: inspection!.id,
      address: A,
      epoch: epoch(5),
      tasks,
      code: null,
    });
    expect(story.state.migrations.tasks.size).toBe(3);
    expect(story.take('commit')).toHaveLength(3);
  });
});

describe("epochs above the broker's", () => {
  /** Proxy A reports epoch 90, then the broker reports 5. */
  function goAhead(story: Story): void {
    for (let round = 0; round < 2; round++) {
      story.pass(1200, () => {
        replyToProbes(story);
        replyToInspections(story, { [A]: 90, [B]: 5, [FREE]: 5 });
      });
      giveInventory(story, 5);
    }
  }

  test('raise an alarm and suspend the proxy until the broker has caught up', () => {
    const story = settled();
    goAhead(story);
    expect(story.notices('epoch-ahead')).toEqual([
      { kind: 'epoch-ahead', address: A, proxyEpoch: 90, brokerEpoch: 5 },
    ]);
    expect(getStatus(story.state).ahead).toBe(1);
    // The proxy is half of its cluster, so the cluster is suspended too.
    story.event({ kind: 'cluster-document', cluster: demo(6), first: [] });
    story.pass(1000, () => replyToProbes(story));
    expect(story.take('push').filter((push) => push.address !== FREE)).toEqual([]);
    giveInventory(story, 92);
    expect(story.notices('epoch-caught-up')).toHaveLength(1);
    story.event({ kind: 'cluster-document', cluster: demo(92), first: [] });
    expect(story.take('push').map((push) => push.address)).toEqual([A, B]);
  });

  test('raise no alarm if reported after the broker was polled', () => {
    const story = settled();
    story.pass(1200, () => replyToProbes(story));
    const inventory = story.take('read-inventory')[0]!;
    replyToInspections(story, { [A]: 6, [B]: 6, [FREE]: 5 });
    const listing = { addresses: null, failed: [], failures: [], isLegacy: false };
    story.event({ kind: 'inventory', id: inventory.id, epoch: epoch(5), ...listing });
    expect(story.notices('epoch-ahead')).toEqual([]);
  });

  test('trigger a rate-limited recovery if that is enabled', () => {
    const story = settled({ autoRecoverEpochs: true });
    goAhead(story);
    story.pass(5000, () => replyToProbes(story));
    expect(story.take('recover-epochs')).toHaveLength(1);
    story.event({ kind: 'recovery-done', code: null });
    expect(story.notices('epoch-recovery')).toEqual([{ kind: 'epoch-recovery', code: null }]);
    const plain = settled();
    goAhead(plain);
    plain.pass(5000);
    expect(plain.take('recover-epochs')).toEqual([]);
  });

  test('after a broker epoch regression, the lost metadata is still pushed until the broker has recovered it', () => {
    const story = settled();
    passSecond(story, [B]);
    giveInventory(story, 8);
    const lost = story.one('read-documents');
    story.event({ kind: 'cluster-document', cluster: demo(8), first: [] });
    // B is unresponsive, so nothing was pushed to it yet. A responds below.
    acceptPushes(story);
    passSecond(story, [B], 8);
    giveInventory(story, 6);
    expect(story.notices('broker-epoch-regressed')).toEqual([
      { kind: 'broker-epoch-regressed', fromEpoch: 8, toEpoch: 6 },
    ]);
    const names = [clusterName('demo')];
    const documents = { kind: 'documents', names, unread: [] } as const;
    story.event({ ...documents, id: lost.id, clusters: [demo(8)] });
    const { id } = story.one('read-documents');
    story.event({ ...documents, id, clusters: [demo(6)] });
    // Both proxies restarted without metadata.
    passSecond(story, [], 0);
    const sent = story.take('push').filter((push) => push.address !== FREE);
    expect(new Map(sent.map((push) => [push.address, push.meta.epoch]))).toEqual(
      new Map([
        [A, 8],
        [B, 8],
      ]),
    );
    for (const push of sent) {
      const replies = { repl: { kind: 'ok' }, cluster: { kind: 'ok' } } as const;
      story.event({ kind: 'pushed', id: push.id, address: push.address, ...replies });
    }
    for (let round = 0; round < 2; round++) {
      passSecond(story, [], 8);
      giveInventory(story, 6);
    }
    story.pass(1000, () => replyToProbes(story));
    expect(story.take('recover-epochs')).toHaveLength(1);
    giveInventory(story, 9);
    story.event({ kind: 'cluster-document', cluster: demo(9), first: [] });
    expect(acceptPushes(story).toSorted()).toEqual([A, B]);
    expect(story.state.epochs.lostEpoch).toBeNull();
  });

  test('a new broker list resets the state without an alarm', () => {
    const story = settled();
    passSecond(story);
    const old = story.take('read-inventory');
    story.event({ kind: 'brokers-changed' });
    const fresh = story.one('read-inventory');
    expect(fresh.knownEpoch).toBeNull();
    const listing = { addresses: [C], failed: [], failures: [], isLegacy: false };
    for (const { id } of old) {
      story.event({ kind: 'inventory', id, epoch: epoch(99), ...listing });
    }
    expect(getStatus(story.state)).toMatchObject({ proxies: 3, brokerEpoch: null });
    story.event({ kind: 'inventory', id: fresh.id, epoch: epoch(2), ...listing });
    expect(story.notices('broker-epoch-regressed')).toEqual([]);
    expect(getStatus(story.state)).toMatchObject({ proxies: 1, brokerEpoch: 2 });
  });
});

describe('inspections', () => {
  test('reports a proxy that rejects inspection once, and still pushes its metadata', () => {
    const story = new Story();
    story.event({ kind: 'tick' });
    giveInventory(story, 5);
    giveDocuments(story, 5);
    for (let round = 0; round < 3; round++) {
      story.pass(1200, () => {
        replyToProbes(story);
        for (const { id, address: proxy } of story.take('inspect')) {
          const code = 'PROXY_REFUSED';
          story.event({ kind: 'inspection-failed', id, address: proxy, code });
        }
      });
    }
    expect(story.notices('inspection-failed')).toHaveLength(3);
    expect(new Set(story.take('push').map((push) => push.address))).toEqual(new Set([A, B, FREE]));
  });
});

describe('watching the broker', () => {
  const AT_5 = { epoch: epoch(5), stream: 's1' };
  const NOTHING = {
    isResync: false,
    isComplete: true,
    clusters: [],
    removedClusters: [],
    freeProxies: [],
    removedProxies: [],
  };

  /** Creates a settled coordinator whose watch started at epoch 5. */
  function watching(): Story {
    const story = new Story();
    story.event({ kind: 'tick' });
    const first = story.one('watch');
    expect(first.since).toBeNull();
    giveInventory(story, 5);
    story.pass(50);
    replyToProbes(story);
    replyToInspections(story);
    giveDocuments(story, 5);
    acceptPushes(story);
    story.event({ kind: 'watched', id: first.id, cursor: AT_5, ...NOTHING, isResync: true });
    expect(story.notices('broker-watched')).toHaveLength(1);
    // The starting cursor matches the cached epoch, so nothing is read.
    expect(story.take('read-inventory')).toEqual([]);
    return story;
  }

  test('pushes a change as soon as the watch delivers it, and continues from its cursor', () => {
    const story = watching();
    const { id, since } = story.one('watch');
    expect(since).toEqual(AT_5);
    const cursor = { epoch: epoch(6), stream: 's1' };
    story.event({ kind: 'watched', id, cursor, ...NOTHING, clusters: [demo(6, 'first')] });
    expect(acceptPushes(story).toSorted()).toEqual([A, B]);
    expect(story.one('watch').since).toEqual(cursor);
    expect(story.take('read-documents')).toEqual([]);
  });

  test('members of a deleted cluster get the documents of free proxies', () => {
    const story = watching();
    const { id } = story.one('watch');
    const cursor = { epoch: epoch(6), stream: 's1' };
    const freeProxies = [freeProxy(A, 6), freeProxy(B, 6)];
    const removedClusters = [clusterName('demo')];
    story.event({ kind: 'watched', id, cursor, ...NOTHING, removedClusters, freeProxies });
    expect(acceptPushes(story).toSorted()).toEqual([A, B]);
    expect(getStatus(story.state).clusters).toEqual([]);
  });

  test('inspects a newly registered proxy, then pushes its metadata', () => {
    const story = watching();
    const { id } = story.one('watch');
    const cursor = { epoch: epoch(6), stream: 's1' };
    story.event({ kind: 'watched', id, cursor, ...NOTHING, freeProxies: [freeProxy(C, 6)] });
    expect(acceptPushes(story)).toEqual([]);
    story.event({ kind: 'tick' });
    replyToProbes(story);
    replyToInspections(story);
    expect(acceptPushes(story)).toEqual([C]);
  });

  test.each([
    ['a resync', { isResync: true }],
    ['documents that could not be read', { isComplete: false }],
  ])('%s triggers an immediate full read', (_, more) => {
    const story = watching();
    const { id } = story.one('watch');
    const cursor = { epoch: epoch(9), stream: 's2' };
    story.event({ kind: 'watched', id, cursor, ...NOTHING, ...more });
    giveInventory(story, 9);
    giveDocuments(story, 9);
    expect(acceptPushes(story).toSorted()).toEqual([A, B, FREE]);
  });

  test.each([
    ['ROUTE_NOT_FOUND', 13_000],
    ['METHOD_NOT_ALLOWED', 13_000],
    ['BROKER_UNREACHABLE', 800],
  ])('falls back to polling after %s and retries later', (code, quietMs) => {
    const story = watching();
    story.event({ kind: 'watch-failed', id: story.one('watch').id, code });
    expect(story.notices('broker-watch-lost')).toEqual([{ kind: 'broker-watch-lost', code }]);
    story.pass(quietMs);
    expect(story.take('watch')).toEqual([]);
    story.pass(3000);
    expect(story.take('read-inventory').length).toBeGreaterThan(0);
    const { id, since } = story.one('watch');
    expect(since).toEqual(AT_5);
    story.event({ kind: 'watch-failed', id, code });
    expect(story.notices('broker-watch-lost')).toEqual([]);
  });

  test('watches a new broker from the start and drops responses from the old one', () => {
    const story = watching();
    const old = story.one('watch');
    story.event({ kind: 'brokers-changed' });
    expect(story.one('watch').since).toBeNull();
    const cursor = { epoch: epoch(6), stream: 's1' };
    story.event({ kind: 'watched', id: old.id, cursor, ...NOTHING, clusters: [demo(6)] });
    expect(story.take('push')).toEqual([]);
    expect(story.take('watch')).toEqual([]);
  });

  describe('avoids a full read', () => {
    const at = (value: number) => ({ epoch: epoch(value), stream: 's1' });

    /** Advances `seconds` with the broker at `atEpoch`, and returns the inventory requests. */
    function rounds(story: Story, seconds: number, atEpoch: number, seen = atEpoch) {
      const asked: { knownEpoch: number | null }[] = [];
      story.pass(seconds * 1000, () => {
        replyToProbes(story);
        replyToInspections(story, { [A]: seen, [B]: seen, [FREE]: 5 });
        for (const { id, knownEpoch } of story.take('read-inventory')) {
          asked.push({ knownEpoch });
          const addresses = knownEpoch === atEpoch ? null : [A, B, FREE];
          const listing = { addresses, failed: [], failures: [], isLegacy: false };
          story.event({ kind: 'inventory', id, epoch: epoch(atEpoch), ...listing });
        }
      });
      return asked;
    }

    test('after a change delivered by the watch', () => {
      const story = watching();
      const { id } = story.one('watch');
      story.event({ kind: 'watched', id, cursor: at(6), ...NOTHING, clusters: [demo(6, 'first')] });
      expect(acceptPushes(story).toSorted()).toEqual([A, B]);
      const asked = rounds(story, 5, 6);
      expect(asked.length).toBeGreaterThan(3);
      for (const { knownEpoch } of asked) expect(knownEpoch).toBe(6);
      expect(story.take('read-documents')).toEqual([]);
      expect(story.take('read-free-documents')).toEqual([]);
      expect(story.take('push')).toEqual([]);
    });

    test('even if the inventory shows the new epoch first', () => {
      const story = watching();
      const { id } = story.one('watch');
      story.pass(1200, () => replyToProbes(story));
      giveInventory(story, 6);
      story.pass(500);
      expect(story.take('read-documents')).toEqual([]);
      story.event({ kind: 'watched', id, cursor: at(6), ...NOTHING, clusters: [demo(6, 'first')] });
      rounds(story, 3, 6);
      expect(story.take('read-documents')).toEqual([]);
    });

    test('unless the watch delivers nothing for a second', () => {
      const story = watching();
      rounds(story, 3, 6, 5);
      expect(story.take('read-documents')).toHaveLength(1);
    });

    test('unless the watch failed', () => {
      const story = watching();
      const { id } = story.one('watch');
      story.event({ kind: 'watch-failed', id, code: 'BROKER_UNREACHABLE' });
      story.pass(1200, () => replyToProbes(story));
      giveInventory(story, 6);
      expect(story.take('read-documents')).toHaveLength(1);
    });

    test('unless a change arrived during a full read', () => {
      const story = watching();
      const resync = { ...NOTHING, isResync: true };
      story.event({ kind: 'watched', id: story.one('watch').id, cursor: at(6), ...resync });
      giveInventory(story, 6);
      const { id: read } = story.one('read-documents');
      const names = [clusterName('other')];
      const change = { kind: 'watched', cursor: at(7), ...NOTHING, clusters: [demo(7)] } as const;
      story.event({ ...change, id: story.one('watch').id });
      // This list predates the cluster that the watch just delivered.
      story.event({ kind: 'documents', id: read, names, clusters: [], unread: [] });
      const free = story.one('read-free-documents');
      story.event({ kind: 'free-documents', id: free.id, documents: [], unread: [] });
      rounds(story, 3, 7);
      expect(story.take('read-documents')).toHaveLength(1);
    });

    test('a stale proxy list does not undo a change', () => {
      const story = watching();
      story.pass(1200, () => replyToProbes(story));
      const [inventory] = story.take('read-inventory');
      const change = { ...NOTHING, freeProxies: [freeProxy(C, 7)], removedProxies: [FREE] };
      story.event({ kind: 'watched', id: story.one('watch').id, cursor: at(7), ...change });
      expect(getStatus(story.state)).toMatchObject({ proxies: 3 });
      const listing = { addresses: [A, B, FREE], failed: [], failures: [], isLegacy: false };
      story.event({ kind: 'inventory', id: inventory!.id, epoch: epoch(6), ...listing });
      expect(story.take('forget').map((effect) => effect.address)).toEqual([FREE]);
      expect(getStatus(story.state)).toMatchObject({ proxies: 3 });
      const asked = rounds(story, 2, 7);
      expect(asked.at(-1)).toEqual({ knownEpoch: 7 });
      expect(getStatus(story.state)).toMatchObject({ proxies: 3 });
    });

    test('refetches the document of a free proxy that has leftover metadata', () => {
      const story = watching();
      const { id } = story.one('watch');
      // The broker advances to epoch 40 without changing C, whose document has epoch 6.
      const change = { ...NOTHING, freeProxies: [freeProxy(C, 6)] };
      story.event({ kind: 'watched', id, cursor: at(40), ...change });
      const reportEpoch = (value: number): void => {
        story.pass(1200, () => {
          replyToProbes(story);
          for (const { id: asked, knownEpoch } of story.take('read-inventory')) {
            expect(knownEpoch).toBe(40);
            const listing = { addresses: null, failed: [], failures: [], isLegacy: false };
            story.event({ kind: 'inventory', id: asked, epoch: epoch(40), ...listing });
          }
          replyToInspections(story, { [A]: 5, [B]: 5, [FREE]: 5, [C]: value });
        });
      };
      reportEpoch(30);
      expect(story.take('push')).toEqual([]);
      const read = story.one('read-proxy');
      expect(read.address).toBe(C);
      story.event({ ...read, kind: 'proxy-document', document: freeProxy(C, 40) });
      expect(acceptPushes(story)).toEqual([C]);
      reportEpoch(40);
      // Another coordinator pushes the same metadata.
      reportEpoch(41);
      expect(story.take('read-proxy')).toEqual([]);
    });
  });

  test('can be disabled', () => {
    const story = settled({ watchBroker: false });
    passSecond(story);
    expect(story.take('watch')).toEqual([]);
  });
});
