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
  sync: { state: 'out-of-sync' },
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
