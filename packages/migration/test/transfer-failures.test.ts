import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { getReplyText } from '@undermoon/resp';
import { type Interceptor, jumpingClock, RawClient, startFaultRelay } from '@undermoon/testkit';
import { describe, expect, it, vi } from 'vitest';
import type { SlotTransfer, SlotTransferOptions } from '../src/transfer/slot-transfer.ts';
import {
  CLOCK_WITHOUT_WATCHDOG,
  getAddress,
  TransferFixture,
  fill,
  isMoving,
} from './transfer-fixture.ts';

const KEYS = 20_000;
const DONE = { ok: true, value: undefined };
const fixture = new TransferFixture();

const fillSource = (): Promise<unknown> =>
  fixture.source.command('DEBUG', 'POPULATE', `${KEYS}`, 'key', '200');

/** One key inside the transferred slots and one outside. */
const [moving = '', staying = ''] = [true, false].map((expected) =>
  Array.from({ length: 100 }, (_, index) => `mark:${index}`).find(
    (key) => isMoving(key) === expected,
  ),
);

async function finish(transfer: SlotTransfer): Promise<void> {
  expect(await transfer.ready).toEqual(DONE);
  expect(await transfer.finish({ timeoutMs: 50_000 })).toEqual(DONE);
}

const valueAt = async (key: string): Promise<string | null> =>
  getReplyText(await fixture.destination.command('GET', key));

describe('the destination', () => {
  it('loses its existing keys in the transferred slots and keeps all others', async () => {
    await fixture.destination.command('MSET', moving, 'old', staying, 'own');
    await fillSource();
    await finish(fixture.startTransfer());
    expect(await valueAt(moving)).toBe(null);
    expect(await valueAt(staying)).toBe('own');
  });

  it('is not modified between finish and resume', async () => {
    const transfer = fixture.startTransfer();
    await finish(transfer);
    await fixture.source.command('SET', moving, 'later');
    const changes = await changesAtDestination();
    expect(await valueAt(moving)).toBe(null);
    expect(await changesAtDestination()).toBe(changes);
    transfer.resume();
    expect(await transfer.finish({ timeoutMs: 50_000 })).toEqual(DONE);
    expect(await valueAt(moving)).toBe('later');
  });

  it('is not modified after stop', async () => {
    await fillSource();
    const transfer = fixture.startTransfer({ limits: { windowBytes: 1000 } });
    while (transfer.progress.keysCopied === 0) await fixture.source.command('PING');
    await transfer.stop();
    const changes = await changesAtDestination();
    await fixture.source.command('SET', moving, 'later');
    expect(await changesAtDestination()).toBe(changes);
    expect(await transfer.ready).toMatchObject({ ok: false, code: 'STOPPED' });
    expect(transfer.progress.phase).toBe('ended');
  });

  it('is not modified after a stop while it was unresponsive', async () => {
    await fillSource();
    const transfer = fixture.startTransfer();
    while (transfer.progress.keysCopied === 0) await fixture.source.command('PING');
    await fixture.destinationServer.kill('SIGSTOP');
    await fixture.source.command('SET', moving, 'later');
    const stopped = transfer.stop();
    await fixture.destinationServer.kill('SIGCONT');
    await stopped;
    const changes = await changesAtDestination();
    await fixture.source.command('SET', moving, 'later still');
    expect(await changesAtDestination()).toBe(changes);
  });

  it('is reported in the progress when it is unresponsive', async () => {
    await fillSource();
    const clock = jumpingClock();
    const transfer = fixture.startTransfer({ clock });
    while (transfer.progress.keysCopied === 0) await fixture.source.command('PING');
    expect(transfer.progress.unresponsive).toBe(null);
    await fixture.destinationServer.kill('SIGSTOP');
    await fixture.source.command('SET', moving, 'later');
    clock.jumpMs = 10_000;
    const { address } = fixture.destinationServer;
    await vi.waitUntil(() => transfer.progress.unresponsive?.address === address, {
      timeout: 50_000,
    });
    await fixture.destinationServer.kill('SIGCONT');
    await finish(transfer);
    expect(transfer.progress.unresponsive).toBe(null);
  });

  it('receives function libraries, including those loaded during the transfer', async () => {
    const library = (name: string): string =>
      `#!lua name=${name}\nredis.register_function('${name}', function() return '${name}' end)`;
    await fixture.source.command('FUNCTION', 'LOAD', library('first'));
    const transfer = fixture.startTransfer();
    expect(await transfer.ready).toEqual(DONE);
    await fixture.source.command('FUNCTION', 'LOAD', library('second'));
    await finish(transfer);
    const replies = await Promise.all(
      ['first', 'second'].map((name) => fixture.destination.command('FCALL', name, '0')),
    );
    expect(replies.map(getReplyText)).toEqual(['first', 'second']);
  });
});

it('ignores other databases although a partial resync does not start with SELECT', async () => {
  await using other = await RawClient.connect(fixture.sourceServer.address);
  await other.command('SELECT', '1');
  const transfer = fixture.startTransfer();
  while (transfer.progress.phase !== 'following') await other.command('SET', moving, 'elsewhere');
  expect(await transfer.ready).toEqual(DONE);
  await other.command('SET', moving, 'elsewhere');
  expect(await transfer.finish({ timeoutMs: 50_000 })).toEqual(DONE);
  expect(await valueAt(moving)).toBe(null);
});

async function changesAtDestination(): Promise<string> {
  const info = getReplyText(await fixture.destination.command('INFO', 'persistence')) ?? '';
  return /rdb_changes_since_last_save:(\d+)/.exec(info)?.[1] ?? '';
}

describe('a transfer restarts or resumes', () => {
  it('when the source is flushed', async () => {
    await fillSource();
    const transfer = fixture.startTransfer({ limits: { restartDelayMs: 1 } });
    expect(await transfer.ready).toEqual(DONE);
    await fixture.source.command('FLUSHALL');
    await fixture.source.command('SET', moving, 'new');
    await expect.poll(() => transfer.progress).toMatchObject({ restarts: 1, phase: 'following' });
    await finish(transfer);
    expect(await fixture.findMismatches()).toEqual([]);
    expect(await valueAt(moving)).toBe('new');
  });

  it.each([
    ['the source', 'normal', 1],
    ['the destination', 'normal', 1],
    // The stream resumes with a partial resync.
    ['the source', 'replica', 0],
  ])('when %s closes its %s connection', async (server, type, restarts) => {
    await fillSource();
    const transfer = fixture.startTransfer({ limits: { windowBytes: 1000, restartDelayMs: 1 } });
    while (transfer.progress.keysCopied === 0) await fixture.source.command('PING');
    const client = server === 'the source' ? fixture.source : fixture.destination;
    await client.command('CLIENT', 'KILL', 'TYPE', type, 'SKIPME', 'yes');
    await fixture.source.command('SET', moving, 'meanwhile');
    await finish(transfer);
    expect(transfer.progress.restarts).toBe(restarts);
    expect(await fixture.findMismatches()).toEqual([]);
  });
});

describe("a transfer fails with the server's error", () => {
  it.each([
    ['is out of memory', 'OOM', ['CONFIG', 'SET', 'maxmemory', '1mb']],
    ['is a replica', 'READONLY', ['REPLICAOF', '127.0.0.1', '1']],
  ])('when the destination %s', async (_, args, command) => {
    await fillSource();
    await fixture.destination.command(...command);
    const ready = await fixture.startTransfer({ isDestinationSwept: true }).ready;
    expect(ready).toMatchObject({ ok: false, code: 'DESTINATION_REFUSED' });
    expect(JSON.stringify(ready)).toContain(args);
    expect(await fixture.source.command('DBSIZE')).toMatchObject({ value: KEYS });
  });

  it('when the destination cannot save', async () => {
    const { destination } = fixture;
    await fillSource();
    const folder = await destination.command('CONFIG', 'GET', 'dir');
    rmSync(getReplyText((folder.type === 'array' && folder.items[1]) || folder) ?? '', {
      recursive: true,
    });
    await destination.command('CONFIG', 'SET', 'save', '3600 1');
    await destination.command('BGSAVE');
    await expect.poll(async () => (await destination.command('PING')).type).toBe('error');
    const ready = await fixture.startTransfer({ isDestinationSwept: true }).ready;
    expect(ready).toMatchObject({ ok: false, code: 'DESTINATION_REFUSED' });
    expect(JSON.stringify(ready)).toContain('MISCONF');
  });

  it('when a value is larger than the destination accepts', async () => {
    await fixture.source.command('SET', moving, 'v'.repeat(3_000_000));
    await fixture.destination.command('CONFIG', 'SET', 'proto-max-bulk-len', '1mb');
    const ready = await fixture.startTransfer({ limits: { restartsMax: 0 } }).ready;
    // The server closes the connection, so its error reply may be lost.
    expect(JSON.stringify(ready)).toMatch(/DESTINATION_.*proto-max-bulk-len/);
  });

  it.each([
    ['low', -1, 'SOURCE_REFUSED'],
    ['high', 1e9, 'SOURCE_LOST'],
  ])('when the source reports offsets that are too %s', async (_, error, code) => {
    const value = 'v'.repeat(10_000);
    await fill(fixture.source, 4000, (index) => ['SET', `key:${index}`, value]);
    const shiftOffsets: Interceptor = (bytes, direction) => {
      if (direction === 'up') return { bytes };
      const text = bytes
        .toString('latin1')
        .replaceAll(/(?<=master\r\n:)\d+(?=\r\n)/g, (offset) => `${Number(offset) + error}`);
      return { bytes: Buffer.from(text, 'latin1') };
    };
    await using relay = await startFaultRelay({
      target: fixture.sourceServer,
      intercept: () => shiftOffsets,
    });
    const limits = { restartsMax: 0, replyTimeoutMs: 1000 };
    const source = { address: getAddress(relay) };
    const ready = await fixture.startTransfer({ source, limits, clock: CLOCK_WITHOUT_WATCHDOG })
      .ready;
    expect(ready).toMatchObject({ ok: false, code });
    expect(JSON.stringify(ready)).toContain('offset');
    // Values that cannot be written must not accumulate in memory.
    const stats = getReplyText(await fixture.source.command('INFO', 'stats')) ?? '';
    expect(Number(/total_net_output_bytes:(\d+)/.exec(stats)?.[1])).toBeLessThan(10_000_000);
  });

  it('when a value is too large and cannot be copied in parts', async () => {
    // Incompressible data.
    const fields = Array.from({ length: 100 }, () => randomBytes(20_000).toString('hex'));
    await fixture.source.command('XADD', moving, '1-1', ...fields);
    const limits = { replyBytesMax: 1_000_000, valueBytesMax: 1000 };
    const ready = await fixture.startTransfer({ limits }).ready;
    expect(ready).toMatchObject({ ok: false, code: 'VALUE_TOO_LARGE' });
    expect(JSON.stringify(ready)).toContain(moving);
  });

  it('when the source is a replica', async () => {
    await fixture.source.command('REPLICAOF', '127.0.0.1', '1');
    expect(await fixture.startTransfer().ready).toMatchObject({
      ok: false,
      code: 'SOURCE_REFUSED',
    });
  });
});

it('authenticates with a password', async () => {
  await fixture.source.command('SET', moving, 'secret');
  for (const server of [fixture.source, fixture.destination]) {
    await server.command('CONFIG', 'SET', 'requirepass', 'right');
  }
  const options = (password: string): Partial<SlotTransferOptions> => {
    const credentials = { username: null, password };
    return {
      source: { ...fixture.addresses.source, credentials },
      destination: { ...fixture.addresses.destination, credentials },
    };
  };
  const refused = await fixture.startTransfer(options('wrong')).ready;
  expect(refused).toMatchObject({ ok: false, code: 'DESTINATION_REFUSED' });
  await finish(fixture.startTransfer(options('right')));
  expect(await valueAt(moving)).toBe('secret');
});

it('respects the rate limit and reads nothing while paused', async () => {
  await fillSource();
  const transfer = fixture.startTransfer();
  transfer.pause();
  while (transfer.progress.phase === 'connecting') await fixture.source.command('PING');
  expect(transfer.progress.keysCopied).toBe(0);
  transfer.setSpeed({ limit: 4_000_000 });
  const startedAt = performance.now();
  transfer.resume();
  await finish(transfer);
  // There is no delay after the last batch.
  const expected = (transfer.progress.bytesSent / 4_000_000) * 1000;
  expect(performance.now() - startedAt).toBeGreaterThan(expected / 2);
});

it.each([
  ['fails if the source never evicts', 'allkeys-lru', '0', false],
  ['fails if the source evicts only volatile keys', 'volatile-lru', '1gb', false],
  ['continues if the source is a cache too', 'allkeys-lru', '1gb', true],
])('a transfer to a destination that evicts %s', async (_, policy, maxmemory, ok) => {
  const { source, destination } = fixture;
  const evicting = ['CONFIG', 'SET', 'maxmemory-policy'];
  await fill(source, 20_000, (index) => ['SET', `key:${index}`, 'v'.repeat(1000)]);
  await source.command(...evicting, policy, 'maxmemory', maxmemory);
  await destination.command(...evicting, 'allkeys-random', 'maxmemory', '8mb');
  const transfer = fixture.startTransfer();
  expect(await transfer.ready).toMatchObject({ ok });
  expect(await transfer.finish({ timeoutMs: 50_000 })).toMatchObject({ ok });
  if (ok) return;
  await expect
    .poll(async () => JSON.stringify(await transfer.finish({ timeoutMs: 50_000 })))
    .toMatch(/DESTINATION_REFUSED.*evicts keys/);
});

it.each([
  ['strings', 'SET', []],
  ['hashes', 'HSET', ['field']],
])('reads only a few large %s while the destination is stalled', async (_, command, field) => {
  const { source, destination } = fixture;
  const fillAll = `for i = 1, 100 do redis.call(ARGV[1], '{${moving}}' .. i, unpack(ARGV, 2)) end`;
  await source.command('CONFIG', 'SET', 'rdbcompression', 'no');
  await source.command('EVAL', fillAll, '0', command, ...field, 'v'.repeat(500_000));
  const transfer = fixture.startTransfer();
  transfer.pause();
  await vi.waitUntil(() => transfer.progress.phase === 'copying', { timeout: 50_000 });
  await destination.command('CLIENT', 'PAUSE', '500', 'WRITE');
  transfer.resume();
  let lagBytes = 0;
  while (transfer.progress.keysCopied < 100) {
    await source.command('PING');
    lagBytes = Math.max(lagBytes, transfer.progress.lagBytes);
  }
  expect(lagBytes).toBeLessThan(20_000_000);
  await finish(transfer);
  expect(await fixture.findMismatches()).toEqual([]);
});

it('copies a multi-megabyte string among small ones in parts', async () => {
  await fillSource();
  await fixture.source.command('SETRANGE', moving, '20000000', 'end');
  const transfer = fixture.startTransfer();
  await finish(transfer);
  expect(transfer.progress.largeValues).toBe(1);
  expect(await fixture.findMismatches()).toEqual([]);
});

it.each([
  ['string', "redis.call('APPEND', KEYS[1], string.rep('v', 3000))"],
  ['hash', "redis.call('HSET', KEYS[1], i, string.rep('v', 1000))"],
])('leaves no partial %s if the destination evicts it between two parts', async (_, write) => {
  const { source, destination } = fixture;
  for (const server of [source, destination]) {
    await server.command('CONFIG', 'SET', 'maxmemory-policy', 'allkeys-random', 'maxmemory', '1gb');
  }
  await source.command('EVAL', `for i = 1, 6000 do ${write} end`, '1', moving);
  const transfer = fixture.startTransfer();
  transfer.setSpeed({ limit: 2_000_000 });
  // Simulate an eviction.
  while (getReplyText(await destination.command('DEL', moving)) === '0')
    destination.forgetReceived();
  transfer.setSpeed({});
  await finish(transfer);
  expect(await fixture.findMismatches()).toEqual([]);
});

it('reads a source at maxmemory during CLIENT PAUSE WRITE', async () => {
  await fillSource();
  await fixture.source.command('CONFIG', 'SET', 'maxmemory', '1');
  const transfer = fixture.startTransfer();
  transfer.pause();
  await vi.waitUntil(() => transfer.progress.phase === 'copying', { timeout: 50_000 });
  await fixture.source.command('CLIENT', 'PAUSE', '100000', 'WRITE');
  transfer.resume();
  await finish(transfer);
  await fixture.source.command('CLIENT', 'UNPAUSE');
  expect(await fixture.findMismatches()).toEqual([]);
});
