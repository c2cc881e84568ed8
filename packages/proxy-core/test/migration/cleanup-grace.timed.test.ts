import { freePort, RawClient, startRedis } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { setCluster } from '../fixture.ts';
import { high } from '../moving-slots.ts';
import { connectTo, createProxyServer } from '../program-proxy.ts';
import { TextClient } from '../shards.ts';
import { HALVES } from '../standalone-fixture.ts';

const EPOCH = 2;

async function startProxy() {
  const proxy = await createProxyServer({ address: `127.0.0.1:${await freePort()}` }).listen();
  onTestFinished(() => proxy.destroy());
  return proxy;
}

test.each([
  { state: 'has the metadata', epoch: EPOCH, isUp: true, minMs: 250, maxMs: 2000 },
  { state: 'is outdated', epoch: EPOCH - 1, isUp: true, minMs: 2000, maxMs: Infinity },
  { state: 'is down', epoch: EPOCH, isUp: false, minMs: 2000, maxMs: Infinity },
])('keeps migrated keys for $minMs ms if the proxy of a replica $state', async (row) => {
  await using redis = await startRedis();
  await using direct = await RawClient.connect(redis.address);
  const server = new TextClient(direct);
  const record = ['SET', 'undermoon:migrations', `handed-over - - ${HALVES[1]}`];
  await server.query(`SET ${high[0]} old`, 'SELECT 15', record, 'SELECT 0');
  const [proxy, other] = [await startProxy(), await startProxy()];
  const peers = [[other.address, HALVES[1]]] as const;
  await setCluster(other, [], { epoch: row.epoch });
  if (!row.isUp) other.destroy();
  await using client = await connectTo(proxy);
  const roles = ['master', 'test', redis.address, '1', '127.0.0.1:1', peers[0][0]];
  await client.command('UMCTL', 'SETREPL', `${EPOCH}`, 'NOFLAG', ...roles);

  const startedAt = performance.now();
  await setCluster(proxy, [[redis.address, HALVES[0]]], { epoch: EPOCH, peers, roles: false });
  await expect.poll(() => server.query('DBSIZE')).toEqual(['0']);
  const elapsedMs = performance.now() - startedAt;
  expect(elapsedMs).toBeGreaterThanOrEqual(row.minMs);
  expect(elapsedMs).toBeLessThan(row.maxMs);
});
