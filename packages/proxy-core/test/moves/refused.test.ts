import { type LogFields, silentLogger } from '@undermoon/runtime';
import { startRedis } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { MoveFixture, valueOf } from './move-fixture.ts';

const PATIENCE = { timeout: 30_000 };

test('a destination that cannot take slots is named, and the source serves on', async () => {
  const warnings: LogFields[] = [];
  const logger = { ...silentLogger, warn: (fields: LogFields) => void warnings.push(fields) };
  const fixture = await MoveFixture.start(1, { logger });
  // It answers the source's question with an error.
  const other = await startRedis();
  await fixture.tell(['0-16383']);
  const [proxy = '', server = ''] = [fixture.proxies[0]?.address, fixture.redis[0]?.address];
  const move = ['MIGRATING', '1', '0-16383', '2', proxy, server, other.address, other.address];
  const words = ['SETCLUSTER', 'v2', '2', 'NOFLAG', 'test', server, ...move];
  expect(valueOf(await fixture.ask(0, 'UMCTL', ...words))).toBe('OK');
  await expect
    .poll(() => warnings.map(({ reason }) => reason), PATIENCE)
    .toContainEqual(expect.stringMatching(/^the destination's proxy: ERR unknown command/));
  expect(valueOf(await fixture.ask(0, 'UMCTL', 'MOVES'))).toMatch(
    / problem=the destination's proxy: ERR unknown command/,
  );
  expect(valueOf(await fixture.ask(0, 'SET', 'key', 'value'))).toBe('OK');
  await Promise.all([fixture.stop(), other.stop()]);
});
