import { getKeyPlacement, parseNodeAddress, type NodeMeta } from '@undermoon/cluster-meta';
import { RawClient, startRedis } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';

import { ImportClient } from '../src/import/import-client.ts';
import { checkNoLease, TargetLease } from '../src/import/target-lease.ts';

async function startCluster() {
  const server = await startRedis();
  const client = await RawClient.connect(server.address);
  onTestFinished(async () => {
    await client[Symbol.asyncDispose]();
    await server.stop();
  });
  const address = parseNodeAddress(server.address)!;
  const slots = [{ ranges: [[0, 16_383]], tag: { kind: 'none' } }] as const;
  const nodes: NodeMeta[] = [{ address, proxyAddress: address, slots, role: 'master', peers: [] }];
  const cluster = {
    name: 'demo',
    nodes,
    placement: getKeyPlacement({}),
    access: { credentials: null, tls: null },
  };
  const acquire = async (leaseSeconds?: number): Promise<TargetLease> => {
    const lease = await TargetLease.acquire(cluster, 'restore', leaseSeconds);
    onTestFinished(() => lease.release());
    return lease;
  };
  return { cluster, client, acquire, address };
}

it('goes to exactly one of several candidates, and to the next once it is released', async () => {
  const { acquire } = await startCluster();
  const results = await Promise.allSettled([acquire(), acquire(), acquire()]);
  const leases = results.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
  expect(leases).toHaveLength(1);
  expect(results.flatMap((one) => (one.status === 'rejected' ? [String(one.reason)] : []))).toEqual(
    Array.from({ length: 2 }, (): unknown => expect.stringContaining(`(process ${process.pid} on`)),
  );
  await leases[0]!.release();
  await acquire();
});

it('respects an import of 0.1, which has no lease', async () => {
  const { cluster, client } = await startCluster();
  await client.command('CLIENT', 'SETNAME', 'um-copy-import-0123abcd-0');
  await expect(checkNoLease(cluster)).rejects.toThrow(/^the import 0123abcd .* is writing to/);
});

it('fences a holder whose lease has expired', async () => {
  const { cluster, acquire, address } = await startCluster();
  const first = await acquire();
  const writer = new ImportClient(address, cluster.access, 0, first);
  onTestFinished(() => writer.close());
  await writer.call('SET', 'key', '1');
  await acquire(0);
  await expect(writer.call('SET', 'key', '2')).rejects.toThrow('did not reply');
  await expect(first.check()).rejects.toThrow('lost the lease');
});

it('writes only once the prepared transactions have run', async () => {
  const { cluster, client, acquire, address } = await startCluster();
  const record = 'undermoon:txn:earlier:0';
  await client.command('SELECT', '15');
  await client.command('HSET', record, 'info', '{}', 'part', '');
  const writer = new ImportClient(address, cluster.access, 15, await acquire());
  onTestFinished(() => writer.close());
  const seen = writer.callText('HEXISTS', record, 'part');
  // It has given up its first turn, so that the stuck transaction keeps no others waiting.
  const observer = new ImportClient(address, cluster.access, 15);
  onTestFinished(() => observer.close());
  await expect.poll(() => observer.callText('HLEN', 'undermoon:txn:import')).toBe('1');
  await client.command('HDEL', record, 'part');
  expect(await seen).toBe('0');
});

it('pauses for as long as a refused transaction has needed', async () => {
  const { cluster, client, acquire, address } = await startCluster();
  const writer = new ImportClient(address, cluster.access, 15, await acquire());
  const observer = new ImportClient(address, cluster.access, 15);
  onTestFinished(() => [writer, observer].forEach((each) => each.close()));
  await writer.call('PING');
  await client.command('SELECT', '15');
  const startMs = performance.now();
  await client.command('HSET', 'undermoon:txn:import', 'wanted', '', 'needed', '300');
  await expect.poll(() => observer.callText('HEXISTS', 'undermoon:txn:import', 'until')).toBe('0');
  await writer.call('PING');
  expect(performance.now() - startMs).toBeGreaterThan(600);
});

it('is lost by a flush of its database, even if the keys are written again', async () => {
  const { client, acquire } = await startCluster();
  await client.command('SET', 'key', '1');
  const lease = await acquire();
  await lease.watch([0]);
  for (const command of ['FLUSHDB', 'SET key 1']) await client.command(...command.split(' '));
  await expect(lease.check()).rejects.toThrow('was flushed, so database 0');
});

it('outlasts a flush of another database, and a reset of the statistics', async () => {
  const { client, acquire } = await startCluster();
  for (const command of ['SET key 1', 'SELECT 5', 'FLUSHDB'])
    await client.command(...command.split(' '));
  const lease = await acquire();
  await lease.watch([0]);
  for (const command of ['FLUSHDB', 'CONFIG RESETSTAT']) {
    await client.command(...command.split(' '));
    await expect(lease.check()).resolves.toBeUndefined();
  }
});
