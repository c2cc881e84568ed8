import { type LogFields, silentLogger } from '@undermoon/runtime';
import { findRedis8, findValkey, getEngineKind, startRedis } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { MigrationFixture, getReplyValue } from './migration-fixture.ts';

const LONG_TIMEOUT = { timeout: 30_000 };

test('reports a destination that rejects the migration and keeps serving from the source', async () => {
  const warnings: LogFields[] = [];
  const logger = { ...silentLogger, warn: (fields: LogFields) => void warnings.push(fields) };
  const fixture = await MigrationFixture.start(1, { logger });
  // An ordinary Redis server replies to the source's request with an error.
  const other = await startRedis();
  await fixture.sendMetadata(['0-16383']);
  const [proxy = '', server = ''] = [fixture.proxies[0]?.address, fixture.redis[0]?.address];
  const move = ['MIGRATING', '1', '0-16383', '2', proxy, server, other.address, other.address];
  const args = ['SETCLUSTER', 'v2', '2', 'NOFLAG', 'test', server, ...move];
  expect(getReplyValue(await fixture.query(0, 'UMCTL', ...args))).toBe('OK');
  await expect
    .poll(() => warnings.map(({ reason }) => reason), LONG_TIMEOUT)
    .toContainEqual(expect.stringMatching(/^destination proxy: ERR unknown command/));
  expect((await fixture.progress(0)).problem).toMatch(/^destination proxy: ERR unknown command/);
  expect(getReplyValue(await fixture.query(0, 'SET', 'key', 'value'))).toBe('OK');
  await Promise.all([fixture.stop(), other.stop()]);
});

test('reports a destination proxy that is unreachable', async () => {
  const fixture = await MigrationFixture.start(1);
  onTestFinished(() => fixture.stop());
  await fixture.sendMetadata(['0-16383']);
  const [proxy = '', server = ''] = [fixture.proxies[0]?.address, fixture.redis[0]?.address];
  const move = ['MIGRATING', '1', '0-16383', '2', proxy, server, '127.0.0.1:1', '127.0.0.1:2'];
  const args = ['SETCLUSTER', 'v2', '2', 'NOFLAG', 'test', server, ...move];
  expect(getReplyValue(await fixture.query(0, 'UMCTL', ...args))).toBe('OK');
  await expect
    .poll(async () => (await fixture.progress(0)).problem, LONG_TIMEOUT)
    .toMatch(/^the destination proxy 127\.0\.0\.1:1 is unreachable/);
  expect(await fixture.progress(0)).toMatchObject({ state: 'preparing' });
});

const otherEngine = getEngineKind() === 'valkey' ? findRedis8() : findValkey();

test.skipIf(otherEngine === null)('waits while the replica is another product', async () => {
  const fixture = await MigrationFixture.start(2);
  onTestFinished(() => fixture.stop());
  await using replica = await startRedis({ engine: otherEngine ?? '' });
  fixture.replicas = { 1: replica.address };
  await fixture.sendMetadata(['0-8191', null], [{ range: '8192-16383', from: 0, to: 1, epoch: 1 }]);
  await expect
    .poll(async () => (await fixture.progress(0)).problem, LONG_TIMEOUT)
    .toMatch(/^.* runs \w+ [\d.]+, but its replica .* runs \w+ [\d.]+ /);
  expect(await fixture.progress(0)).toMatchObject({ state: 'preparing' });
  expect(getReplyValue(await fixture.query(0, 'SET', 'key', 'value'))).toBe('OK');
});
