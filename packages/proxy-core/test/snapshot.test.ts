// Backups through the proxy with SYNC, as used by `redis-cli --rdb`.
import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { RawClient, startRedis } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { ALL_SLOTS, startFixture } from './fixture.ts';
import { HALVES, startStandalonePair, replyToString } from './standalone-fixture.ts';

const run = promisify(execFile);
/** Exceeds the client output limit, so that backpressure reaches the server. */
const LARGE = 'v'.repeat(3_000_000);

test('saves a snapshot with redis-cli --rdb that another server can load', async () => {
  const fixture = await startFixture([ALL_SLOTS], {
    password: 'secret',
    outputBytesMax: 1_000_000,
    outputSharedBytesMax: 0,
    internalLimits: { outputPauseBytes: 65_536 },
  });
  const folder = await mkdtemp(path.join(tmpdir(), 'snapshot-'));
  await using client = await fixture.connect();
  await client.command('AUTH', 'secret');
  for (let i = 0; i < 5; i++) await client.command('SET', `large:${i}`, LARGE);
  await client.command('HSET', 'hash', 'field', 'value');
  const [host = '', port = ''] = fixture.proxy.address.split(':');
  const args = ['-h', host, '-p', port, '-a', 'secret', '--no-auth-warning', '--rdb'];
  await run('redis-cli', [...args, path.join(folder, 'dump.rdb')]);
  const restored = await startRedis({ args: ['--dir', folder] });
  await using direct = await RawClient.connect(restored.address);
  expect(replyToString(await direct.command('DBSIZE'))).toBe('6');
  expect(replyToString(await direct.command('GET', 'large:4'))).toBe(LARGE);
  expect(replyToString(await direct.command('HGET', 'hash', 'field'))).toBe('value');
  // The server must not count the backup client as a replica.
  await using server = await RawClient.connect(fixture.redis[0]?.address ?? '');
  const info = replyToString(await server.command('INFO', 'replication'));
  expect(info).toContain('connected_slaves:0');
  await Promise.all([restored.stop(), fixture.stop()]);
  await rm(folder, { recursive: true });
});

test('rejects SYNC for several servers and rejects replication commands', async () => {
  const [fixture, pair] = await Promise.all([startFixture(HALVES), startStandalonePair()]);
  for (const client of [await fixture.connect(), await pair.connect()]) {
    expect(replyToString(await client.command('SYNC'))).toMatch(
      /^ERR SYNC requires exactly one Redis/,
    );
    expect(replyToString(await client.command('REPLCONF', 'listening-port', '1'))).toMatch(
      /not a replication stream/,
    );
    expect(replyToString(await client.command('PSYNC', '?', '-1'))).toMatch(/not available/);
    await client.close();
  }
  await Promise.all([fixture.stop(), pair.stop()]);
});

test('fails SYNC for an unreachable server and keeps the client connected', async () => {
  const fixture = await startFixture([ALL_SLOTS]);
  await using client = await fixture.connect();
  await fixture.redis[0]?.stop();
  expect(replyToString(await client.command('SYNC'))).toMatch(/^ERR snapshot failed: /);
  expect(replyToString(await client.command('PING'))).toBe('PONG');
  await fixture.stop();
});
