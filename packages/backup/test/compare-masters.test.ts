import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';

import { BrokerClientError, type BrokerClient } from '@undermoon/broker-api/client';
import { DEFAULT_CLUSTER_CONFIG } from '@undermoon/cluster-meta';
import { parseInfo } from '@undermoon/resp';
import { findEngine, startRedis, until } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished, vi } from 'vitest';

import { FORMAT, MANIFEST_NAME } from '../src/archive/layout.ts';
import { ALL_SLOTS } from '../src/archive/rounds.ts';
import { runBackup, takeSnapshot, verifyBackup } from '../src/index.ts';

vi.setConfig({ testTimeout: 120_000 });

/** Starts a cluster of one master, with an empty archive. */
async function startMaster() {
  const server = await startRedis({
    args: ['--repl-diskless-sync', 'no', '--repl-backlog-size', '64kb'],
  });
  const client = new Redis(server.port, server.host);
  const location = mkdtempSync(path.join(tmpdir(), 'compare-'));
  onTestFinished(async () => {
    client.disconnect();
    await server.stop();
    rmSync(location, { recursive: true });
  });
  writeFileSync(
    path.join(location, MANIFEST_NAME),
    JSON.stringify({ format: FORMAT, id: 'id', cluster: 'demo' }),
  );
  const sync = {
    isTracked: true,
    inSync: [],
    masterRunId: parseInfo(await client.info()).get('run_id'),
  };
  const slots = [{ ranges: ALL_SLOTS, tag: { kind: 'none' } }];
  const nodes = [{ address: server.address, role: 'master', slots, peers: [], sync }];
  const config = { ...DEFAULT_CLUSTER_CONFIG, backupArchiveId: 'id' };
  const cluster = vi.fn<() => Promise<object>>(() =>
    Promise.resolve({ name: 'demo', epoch: 1, config, nodes }),
  );
  const broker = {
    cluster,
    users: () => Promise.resolve({ users: [] }),
    reportBackup: () => Promise.resolve(),
    backups: () => Promise.resolve([]),
    reportBackupCheck: () => Promise.resolve(),
  } as unknown as BrokerClient;
  const archive = { location, key: randomBytes(32).toString('hex') };
  const verify = () =>
    verifyBackup({ ...archive, replay: true, engine: findEngine().path, masters: { broker } });
  const hide = (script: string) => client.eval(`redis.set_repl(redis.REPL_NONE) ${script}`, 0);
  return { client, cluster, hide, verify, options: { ...archive, broker, cluster: 'demo' } };
}

it('names the keys that a master has not replicated, and no others, while it is written', async () => {
  const { client, hide, verify, options } = await startMaster();
  await client.mset('value', 1, 'expiry', 1, 'deleted', 1, 'same', 1);
  await client.set('expiring', 1, 'EX', 50);
  // Only Redis 8 has vector sets.
  const update = (x: number) => client.call('VADD', 'vectors', 'VALUES', 2, x, 1, 'a');
  const hasVectors = await update(0).then(Boolean, () => false);
  const stop = new AbortController();
  let isRestorable = false;
  const onRestorable = () => void (isRestorable = true);
  const pace = { markIntervalMs: 100, uploadIntervalMs: 300 };
  const archiving = runBackup({ ...options, ...pace, signal: stop.signal, onRestorable });
  const writing = (async () => {
    for (let i = 0; !stop.signal.aborted; i++) {
      const [hot, next] = [`hot${i % 50}`, `hot${(i + 1) % 50}`];
      await client.pipeline().del(hot).rpush(next, 'x'.repeat(500)).incr('count').exec();
      // A proxy sends this whenever it waits for replicas.
      await client.call('SWAPDB', 0, 0);
    }
  })();
  try {
    await until('a point', () => isRestorable, { timeoutMs: 60_000 });
    await hide(`redis.call('INCR', 'value') redis.call('EXPIRE', 'expiry', 9999) redis.call('DEL', 'deleted')
      redis.call('SELECT', 3) redis.call('SET', 'added', 1)`);
    if (hasVectors) await update(1);
    const { masters, problems } = await verify();
    expect(masters?.differences.map(({ message }) => message).toSorted()).toEqual([
      '"added" of database 3 is on the master, but not in the backup',
      '"deleted" of database 0 is in the backup, but not on the master',
      '"expiry" of database 0 has another expiry on the master than in the backup',
      '"value" of database 0 has another value on the master than in the backup',
      ...(hasVectors
        ? ['"vectors" of database 0 has another value on the master than in the backup']
        : []),
    ]);
    expect([masters?.notCompared, problems]).toEqual([[], []]);
  } finally {
    stop.abort();
    await Promise.all([archiving, writing]);
  }
});

it('compares a sample of a large master with a snapshot, or says why it cannot', async () => {
  const { client, cluster, verify, options } = await startMaster();
  await client.eval(`for i = 1, 12000 do redis.call('SET', i, i) end`, 0);
  await takeSnapshot(options);
  const { masters } = await verify();
  expect(masters).toMatchObject({ isPartial: true, differenceCount: 0, notCompared: [] });
  expect(masters?.keys).toBeLessThan(10_100);
  await client.flushall();
  expect((await verify()).masters?.notCompared).toEqual([expect.stringContaining('flushed')]);
  cluster.mockRejectedValue(new BrokerClientError('NOT_RUNNING', 'the broker is down'));
  expect((await verify()).masters).toMatchObject({
    keys: 0,
    notCompared: ['cannot find the masters: the broker is down'],
  });
});
