import { parseNodeAddress, type ReplEntry } from '@undermoon/cluster-meta';
import { getOrCreate } from '@undermoon/runtime';
import { expect, it } from 'vitest';
import type { ObservedRole } from './replication.ts';
import { type SyncHost, SyncPacer } from './sync-pacer.ts';
import { QUEUE_POLL_MS, SyncQueue } from './sync-queue.ts';
import { parseSyncSample, type SyncSample } from './sync-sample.ts';

const MASTER: ObservedRole = { kind: 'master', offset: 0, replicas: [] };
const EMPTY = parseSyncSample('');
const LARGE: SyncSample = {
  ...EMPTY,
  dataBytes: 2 ** 30,
  history: { id: 'new', offset: 300, older: { id: 'old', offset: 200 } },
  backlogOffset: 100,
};

function toEntry(role: string, nodeAddress: string, peers: readonly string[]): ReplEntry {
  return {
    role,
    nodeAddress,
    peers: peers.map((peer) => ({ nodeAddress: peer })),
  } as unknown as ReplEntry;
}

/** Hosts with shards, each of which has a replica that needs a sync. Shards are numbered from 1. */
class Site {
  now = 0;
  takingOver = '';
  readonly #hosts = new Map<string, SyncHost>();
  readonly #waiting = new Map<number, () => boolean>();
  #count = 0;

  addShard(from: string, to: string, { hasOtherReplica = false, sample = LARGE } = {}) {
    const port = ++this.#count;
    const [source, address] = [`${from}:${port}`, parseNodeAddress(`${to}:${port}`)!];
    const master = this.#createPacer(from, toEntry('master', source, [address, `other:${port}`]));
    const replica = this.#createPacer(to, toEntry('replica', address, [source]));
    const other = { host: 'other', port, offset: 0, isOnline: true };
    master.observe(MASTER, { ...sample, replicas: hasOtherReplica ? [other] : [] });
    const retry = () =>
      this.#waiting.set(port, () => {
        const turn = replica.beginRequest();
        replica.endRequest(turn, master.admit(address, turn) ?? { kind: 'user' });
        return !replica.isQueued;
      });
    const observe = (link: 'sync' | 'connected', bytes = 0): void => {
      const isOnline = link === 'connected';
      master.observe(MASTER, {
        ...sample,
        replicas: [{ ...other, host: to, isOnline }],
        savedKeyCount: bytes,
        isRewritingAof: false,
      });
      const role = {
        kind: 'replica',
        masterHost: from,
        masterPort: port,
        link,
        offset: 0,
      } as const;
      replica.observe(role, {
        ...sample,
        incoming: isOnline ? null : { phase: 'receiving', bytes },
      });
    };
    retry();
    return { replica, observe, retry };
  }

  /** Returns the shards whose replicas get their credentials in this time. */
  pass(ms = 2 * QUEUE_POLL_MS): number[] {
    const started: number[] = [];
    for (const end = this.now + ms; this.now < end; this.now += QUEUE_POLL_MS) {
      for (const [shard, request] of this.#waiting) if (request()) started.push(shard);
      for (const shard of started) this.#waiting.delete(shard);
    }
    return started;
  }

  #createPacer(name: string, entry: ReplEntry): SyncPacer {
    const host = getOrCreate(this.#hosts, name, () => ({
      outgoing: new SyncQueue(),
      incoming: new SyncQueue(),
      isTakingOver: () => this.takingOver === name,
    }));
    return new SyncPacer(entry, host, () => this.now);
  }
}

it.each(['source', 'destination'])('runs two syncs per %s, least redundant first', (waitsFor) => {
  const site = new Site();
  const shards = [true, true, false, false].map((hasOtherReplica, i) =>
    waitsFor === 'source'
      ? site.addShard('a', `b${i}`, { hasOtherReplica })
      : site.addShard(`a${i}`, 'b', { hasOtherReplica }),
  );
  expect(site.pass()).toEqual([3, 4]);
  for (const shard of shards.slice(2)) shard.observe('sync');
  expect(site.pass(30_000)).toEqual([]);
  expect(shards[0]!.replica.describe(null)).toEqual({ phase: 'queued', waitsFor });
  shards[2]!.observe('connected');
  expect(site.pass()).toEqual([1]);
});

it('does not delay small shards', () => {
  const site = new Site();
  for (let i = 0; i < 48; i++) site.addShard('a', 'b', { sample: { ...LARGE, dataBytes: 1e6 } });
  expect(site.pass(1)).toHaveLength(48);
});

it.each([
  ['new', 400, true],
  ['old', 200, true],
  ['old', 201, false],
  ['new', 99, false],
  ['other', 200, false],
])('lets a replica at %s:%d resume at once: %s', (id, offset, isPartial) => {
  const site = new Site();
  site
    .addShard('a', 'b')
    .replica.observe(MASTER, { ...EMPTY, history: { id, offset, older: null } });
  expect(site.pass(1)).toEqual(isPartial ? [1] : []);
});

it.each(['a', 'b'])('starts no full sync while clients wait for a takeover on %s', (host) => {
  const site = new Site();
  site.addShard('a', 'b');
  site.takingOver = host;
  expect(site.pass()).toEqual([]);
  site.takingOver = '';
  expect(site.pass()).toEqual([1]);
});

it('stops counting a stuck sync, but not a slow one', () => {
  const site = new Site();
  const [slow, stuck] = [1, 2, 3, 4].map(() => site.addShard('a', 'b'));
  site.pass();
  const started = [1, 2].map((bytes) => {
    slow!.observe('sync', bytes);
    stuck!.observe('sync');
    return site.pass(31_000);
  });
  expect(started).toEqual([[], [3]]);
});

it('does not let replicas that never connect starve a less urgent one', () => {
  const site = new Site();
  const failing = [site.addShard('a', 'b'), site.addShard('a', 'b')];
  site.addShard('a', 'b', { hasOtherReplica: true });
  const started = Array.from({ length: 30 }, () => {
    for (const shard of failing) shard.retry();
    return site.pass(1);
  });
  expect(started.flat()).toContain(3);
});

it('lets a replica block only during its sync, and for a time that fits its data', () => {
  const { replica, observe } = new Site().addShard('a', 'b');
  observe('sync');
  expect(replica.describe(89_000)).toEqual({ phase: 'blocked' });
  expect(replica.describe(91_000)).toBeUndefined();
  observe('connected');
  expect(replica.graceMs).toBe(0);
});

it('counts only the first AOF rewrite after a sync as incomplete', () => {
  const { replica } = new Site().addShard('a', 'b');
  const observe = (link: 'sync' | 'connected', isRewritingAof: boolean): boolean => {
    const role = { kind: 'replica', masterHost: 'a', masterPort: 1, link, offset: 0 } as const;
    replica.observe(role, { ...LARGE, isRewritingAof });
    return replica.isAofIncomplete;
  };
  for (let round = 0; round < 2; round++) {
    observe('sync', false);
    expect([true, false, true].map((each) => observe('connected', each))).toEqual([
      true,
      false,
      false,
    ]);
  }
});
