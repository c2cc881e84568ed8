import { Buffer } from 'node:buffer';
import type { ReplEntry } from '@undermoon/cluster-meta';
import type { RedisControlClient } from '@undermoon/resp/node';
import { ok, silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { expect, it } from 'vitest';
import { SyncBackoff } from './sync-backoff.ts';

const MASTER = {
  role: 'master',
  peers: [{ nodeAddress: '10.0.0.2:7001' }],
  sync: { isTracked: true, inSync: [] },
} as unknown as ReplEntry;

/** Each sample has one more full sync than the last, and lists the states of the other replication clients. */
async function countFailures(...samples: string[][]): Promise<number | undefined> {
  let info = '';
  const request = () => Promise.resolve(ok({ type: 'bulk', value: Buffer.from(info) }));
  const client = { request } as unknown as RedisControlClient;
  const backoff = new SyncBackoff(client, { clock: systemClock, logger: silentLogger });
  for (const [total, states] of samples.entries()) {
    const lines = states.map((state, i) => `slave${i}:ip=10.0.0.9,port=0,state=${state},offset=0`);
    info = [`sync_full:${total}`, ...lines, ''].join('\r\n');
    await backoff.refresh(MASTER);
  }
  return backoff.failedCount;
}

it('counts failed syncs while an archiver stays connected', async () => {
  expect(await countFailures(['online'], ['online'], ['online'])).toBe(2);
});

it('does not count the snapshots of other clients', async () => {
  expect(await countFailures([], ['online'], ['online', 'online'])).toBeUndefined();
  expect(await countFailures(['wait_bgsave'], ['wait_bgsave'], ['wait_bgsave'])).toBeUndefined();
});

it('allows each of two replicas one sync before it backs off', async () => {
  const peers = ['10.0.0.2:7001', '10.0.0.3:7001'].map((nodeAddress) => ({ nodeAddress }));
  const master = { ...MASTER, peers } as unknown as ReplEntry;
  const lines = [2, 3].map((host) => `slave0:ip=10.0.0.${host},port=7001,state=wait_bgsave`);
  let total = 0;
  const value = (): Buffer => Buffer.from([`sync_full:${total}`, ...lines].join('\r\n'));
  const request = () => Promise.resolve(ok({ type: 'bulk', value: value() }));
  const client = { request } as unknown as RedisControlClient;
  const clock = { ...systemClock, monotonicMs: () => 0 };
  const backoff = new SyncBackoff(client, { clock, logger: silentLogger });
  const pausedCounts = [];
  for (; total <= 3; total++) {
    await backoff.refresh(master);
    pausedCounts.push(backoff.pausedReplicas.length);
  }
  expect(pausedCounts).toEqual([0, 0, 0, 2]);
  expect(backoff.failedCount).toBeUndefined();
});
