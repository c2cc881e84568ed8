import { createTestTls, RawClient, readTlsFiles, type TestTls } from '@undermoon/testkit';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { ManagedShard, POLL } from '../lease/managed-shard.ts';
import { MigrationFixture } from '../migration/migration-fixture.ts';
import { connectTo } from '../program-proxy.ts';
import { query } from '../use-replicated.ts';
import { startSide } from './tls-fixture.ts';

// Proxies and servers accept only TLS with a client certificate, so any connection that skips TLS fails.
let tls: TestTls;
const getOptions = (threads: number) => ({
  tls: { ...tls.options, authClients: 'yes' as const },
  backendTls: true,
  threads,
});

beforeAll(async () => {
  tls = await createTestTls();
  return () => tls[Symbol.asyncDispose]();
});

test.each([1, 2])(
  'replicates, renews leases and fails over with %i event loops',
  async (threads) => {
    const [first, second] = await Promise.all([
      startSide(getOptions(threads)),
      startSide(getOptions(threads)),
    ]);
    const shard = await ManagedShard.start(first.side, second.side, {
      tls: readTlsFiles(tls.options),
      durability: 'replicated_strict',
      leaseMs: 5000,
    });
    await using before = await connectTo(first.proxy);
    await expect.poll(() => query(before, 'SET key 1'), POLL).toBe('OK');
    await expect.poll(() => query(before, 'INFO'), POLL).toContain('mode=lease,sync=in-sync');
    await using replica = await RawClient.connectTls(second.side.server, readTlsFiles(tls.options));
    await expect.poll(() => query(replica, 'PUBSUB SHARDCHANNELS'), POLL).toContain('__undermoon_');

    shard.promote();
    await shard.waitFor('in-sync');
    await using after = await connectTo(second.proxy);
    await expect.poll(() => query(after, 'GET key'), POLL).toBe('1');
  },
);

test('migrates slots, and forwards commands and messages between proxies', async () => {
  const fixture = await MigrationFixture.start(2, {
    ...getOptions(1),
    standaloneAddress: '127.0.0.1:0',
  });
  onTestFinished(() => fixture.stop());
  await fixture.sendMetadata(['0-16383', null]);
  const [source] = fixture.proxies;
  await using client = await connectTo(source!, source!.standaloneAddress!);
  const keys = Array.from({ length: 50 }, (_, i) => `key:${i}`);
  for (const key of keys) await client.command('SET', key, key);

  await fixture.sendMetadata(['0-8191', null], [{ range: '8192-16383', from: 0, to: 1, epoch: 2 }]);
  await expect.poll(() => fixture.finished(1), POLL).toHaveLength(1);
  await fixture.sendMetadata(['0-8191', '8192-16383']);
  expect(await query(client, `MGET ${keys.join(' ')}`)).toBe(`[${keys.join(' ')}]`);
  // The source has deleted its copies.
  await expect.poll(() => query(client, 'DBSIZE'), POLL).toBe(`${keys.length}`);

  await query(client, 'SUBSCRIBE news');
  await using publisher = await fixture.connect(1);
  await query(publisher, 'PUBLISH news hello');
  expect(await client.reply()).toMatchObject({ items: { length: 3 } });
});
