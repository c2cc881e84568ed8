import { type LogFields, silentLogger } from '@undermoon/runtime';
import { startRedis } from '@undermoon/testkit';
import { expect, test } from 'vitest';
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
  expect(getReplyValue(await fixture.query(0, 'UMCTL', 'MIGRATIONS'))).toMatch(
    / problem=destination proxy: ERR unknown command/,
  );
  expect(getReplyValue(await fixture.query(0, 'SET', 'key', 'value'))).toBe('OK');
  await Promise.all([fixture.stop(), other.stop()]);
});
