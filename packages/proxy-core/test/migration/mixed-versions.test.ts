// Slots never migrate between undermoon 0.6 and this version. The tests play the 0.6 side with its requests and replies.
import { once } from 'node:events';
import { createServer } from 'node:net';
import { RawClient } from '@undermoon/testkit';
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { getReplyValue, MigrationFixture, pollUntil } from './migration-fixture.ts';

const [SOURCE, DESTINATION] = [0, 1];
/** The tag `{a}` is in these slots, and `{b}` is not. */
const MOVE = { range: '8192-16383', from: SOURCE, to: DESTINATION, epoch: 2 };
const KEYS = ['{a}1', '{a}2', '{a}3'];
const INCOMPATIBLE = 'switch failed: IncompatibleVersion';
const POLL = { timeout: 20_000, interval: 10 };

let fixture: MigrationFixture;

beforeEach(async () => {
  fixture = await MigrationFixture.start(2, { allowUnauthenticatedControl: true });
  await atServer(SOURCE, 'MSET', ...KEYS.flatMap((key) => [key, 'old']));
  await fixture.sendMetadata(['0-16383', null]);
});
afterEach(() => fixture.stop());

async function atServer(index: number, ...args: (string | Buffer)[]): Promise<unknown> {
  await using client = await RawClient.connect(fixture.redis[index]!.address);
  const reply = await client.command(...args);
  return reply.type === 'array' ? reply.items.map(getReplyValue) : getReplyValue(reply);
}

const atProxy = async (index: number, ...args: string[]): Promise<unknown> =>
  getReplyValue(await fixture.query(index, ...args));
const sendMigration = (...to: number[]) => fixture.sendMetadata(['0-8191', null], [MOVE], to);
const stopProxy = (index: number): void => fixture.proxies[index]!.destroy();
const getProgress = () => fixture.proxies[SOURCE]!.stats().migrations[0];

async function upgrade(index: number): Promise<void> {
  await fixture.restart(index);
  await sendMigration(index);
}

/** Moves a key as the scan of a 0.6 source does, directly between the servers. A key at the destination wins. */
async function moveLikeLegacySource(key: string): Promise<void> {
  await using source = await RawClient.connect(fixture.redis[SOURCE]!.address);
  const dump = await source.command('DUMP', key);
  if (dump.type !== 'bulk') return;
  expect(await atServer(DESTINATION, 'RESTORE', key, '0', dump.value)).toMatch(/^(OK|BUSYKEY)/);
  await source.command('DEL', key);
}

/** A 0.6 source takes any reply but an error as consent. After its timeout, it skips to FINALSWITCH. */
async function expectLegacyRequestsRefused(): Promise<void> {
  const task = ['test', 'MIGRATING', '1', MOVE.range, ...fixture.buildMigrationArgs(MOVE)];
  for (const verb of ['PRECHECK', 'PRESWITCH', 'FINALSWITCH']) {
    const reply = await fixture.query(DESTINATION, 'UMCTL', verb, 'mgr-0.2', ...task);
    expect(reply).toEqual({ type: 'error', value: INCOMPATIBLE });
  }
  expect(await fixture.finished(DESTINATION)).toEqual([]);
  expect(await atProxy(DESTINATION, 'SET', '{a}3', 'lost')).toMatch(/^MOVED/);
}

/** Replaces the destination proxy with one that answers migration requests with `error`. It has no control port. */
async function startLegacyDestination(error: string) {
  const [host, port] = fixture.proxies[DESTINATION]!.address.split(':');
  const stopped = new AbortController();
  const requests: string[] = [];
  stopProxy(DESTINATION);
  const server = createServer((socket) => {
    stopped.signal.addEventListener('abort', () => socket.destroy());
    socket.on('error', () => undefined);
    socket.on('data', (bytes) => {
      for (const command of String(bytes)
        .split(/^\*\d+\r\n/m)
        .slice(1)) {
        const [, name, , verb = '', , version] = command.split('\r\n');
        if (version === 'mgr-1.0') requests.push(verb);
        const other = name === 'AUTH' ? 'no password configured' : 'Invalid sub command';
        socket.write(`-${version === 'mgr-1.0' ? error : other}\r\n`);
      }
    });
  });
  await once(server.listen({ host, port: Number(port), signal: stopped.signal }), 'listening');
  onTestFinished(() => stopped.abort());
  return { requests, stop: () => stopped.abort() };
}

/** Version 0.6 would never remove a record, which could then make its keys look like copies. */
async function expectNoRecords(): Promise<void> {
  for (const index of [SOURCE, DESTINATION])
    expect(await atServer(index, 'INFO', 'keyspace')).not.toContain('db15:');
}

describe('a migration that has not started', () => {
  async function expectMigrated(values: readonly string[]): Promise<void> {
    await pollUntil(async () => (await fixture.finished(DESTINATION)).length > 0);
    expect(await atServer(DESTINATION, 'MGET', ...KEYS)).toEqual(values);
    await expect
      .poll(getProgress, POLL)
      .toMatchObject({ state: 'handed over', done: 1, problem: '' });
  }

  test('waits until a 0.6 source is upgraded', async () => {
    stopProxy(SOURCE);
    await sendMigration(DESTINATION);
    await expectLegacyRequestsRefused();
    expect(await atServer(DESTINATION, 'DBSIZE')).toBe(0);
    await expectNoRecords();
    await upgrade(SOURCE);
    await expectMigrated(['old', 'old', 'old']);
  });

  test('waits until a 0.6 destination is upgraded, while the source serves', async () => {
    const destination = await startLegacyDestination(INCOMPATIBLE);
    await sendMigration(SOURCE);
    await expect.poll(() => getProgress()?.problem, POLL).toContain('runs undermoon 0.6');
    expect(await atProxy(SOURCE, 'SET', '{a}1', 'new')).toBe('OK');
    expect(await fixture.finished(SOURCE)).toEqual([]);
    expect(await atServer(DESTINATION, 'DBSIZE')).toBe(0);
    await expectNoRecords();
    destination.stop();
    await upgrade(DESTINATION);
    await expectMigrated(['new', 'old', 'old']);
  });

  test('deletes keys at the destination once its record identifies them as copies', async () => {
    await atServer(DESTINATION, 'MSET', '{a}1', 'stale', '{a}deleted', 'stale', '{b}', 'other');
    await sendMigration(DESTINATION);
    await upgrade(SOURCE);
    await expect.poll(() => getProgress()?.problem, POLL).toContain('may have the only copy');
    const script = "redis.call('SELECT', 15) redis.call('SET', 'undermoon:migrations', ARGV[1])";
    await atServer(DESTINATION, 'EVAL', script, '0', `handed-over - - ${MOVE.range}`);
    await expectMigrated(['old', 'old', 'old']);
    expect(await atServer(DESTINATION, 'MGET', '{a}deleted', '{b}')).toEqual([null, 'other']);
  });
});

describe('a migration that two 0.6 proxies have started', () => {
  beforeEach(async () => {
    [SOURCE, DESTINATION].forEach(stopProxy);
    await moveLikeLegacySource('{a}1');
    await atServer(DESTINATION, 'SET', '{a}1', 'new');
  });

  async function expectRollbackToFinish(): Promise<void> {
    [SOURCE, DESTINATION].forEach(stopProxy);
    await expectNoRecords();
    for (const key of KEYS) await moveLikeLegacySource(key);
    expect(await atServer(SOURCE, 'DBSIZE')).toBe(0);
    expect(await atServer(DESTINATION, 'DBSIZE')).toBe(KEYS.length);
    expect(await atServer(DESTINATION, 'MGET', ...KEYS)).toEqual(['new', 'old', 'old']);
  }

  test('loses no key if the destination is upgraded and rolled back', async () => {
    await upgrade(DESTINATION);
    await expectLegacyRequestsRefused();
    // The source does not notice the upgrade until its scan has ended.
    await moveLikeLegacySource('{a}2');
    await sendMigration(DESTINATION);
    await expectLegacyRequestsRefused();
    expect(await atServer(DESTINATION, 'MGET', ...KEYS)).toEqual(['new', 'old', null]);
    await expectRollbackToFinish();
  });

  test.each([INCOMPATIBLE, 'TASK_NOT_FOUND', 'NOT_READY_FOR_SWITCHING'])(
    'loses no key if the source is upgraded, is told %s and is rolled back',
    async (error) => {
      const { requests } = await startLegacyDestination(error);
      await upgrade(SOURCE);
      await using writer = await fixture.connect(SOURCE);
      await writer.send('SET {a}2 lost\r\n');
      await expect.poll(() => requests.length, POLL).toBeGreaterThan(3);
      expect(new Set(requests)).toEqual(new Set(['PRECHECK']));
      expect(await atProxy(SOURCE, 'EXISTS', '{b}')).toBe(0);
      // After any other reply, the destination would delete a key that the scan later brings back.
      const synced = await fixture.query(SOURCE, 'UMSYNC', '{a}2');
      expect(synced.type).toBe('error');
      expect(getReplyValue(synced)).not.toContain('MIGRATION_TASK_NOT_FOUND');
      const task = ['test', 'MIGRATING', '1', MOVE.range, ...fixture.buildMigrationArgs(MOVE)];
      expect(await atProxy(SOURCE, 'UMCTL', 'CANCELMGR', ...task)).toBe('TRY_AGAIN');
      expect(await fixture.finished(SOURCE)).toEqual([]);
      await expectRollbackToFinish();
    },
  );

  test('loses no key if both sides are upgraded and rolled back', async () => {
    await upgrade(DESTINATION);
    await upgrade(SOURCE);
    await expect.poll(() => getProgress()?.problem, POLL).toContain('may have the only copy');
    expect(getProgress()?.state).toBe('resolving');
    await expectLegacyRequestsRefused();
    await expectRollbackToFinish();
  });
});
