import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { textOf } from '@undermoon/resp';
import {
  findValkey,
  type Interceptor,
  jumpingClock,
  RawClient,
  startFaultRelay,
  startRedis,
} from '@undermoon/testkit';
import { describe, expect, it, vi } from 'vitest';
import type { SlotCopy, SlotCopyOptions } from '../src/slot-copy.ts';
import { addressOf, CopyFixture, fill, isMoving } from './copy-fixture.ts';

const KEYS = 20_000;
const DONE = { ok: true, value: undefined };
const fixture = new CopyFixture();

const fillSource = (): Promise<void> =>
  fill(fixture.source, KEYS, (index) => ['SET', `key:${index}`, `value ${index}`.repeat(20)]);

/** A key that moves, and one that does not. */
const [moving = '', staying = ''] = [true, false].map((wanted) =>
  Array.from({ length: 100 }, (_, index) => `mark:${index}`).find(
    (key) => isMoving(key) === wanted,
  ),
);

async function finish(copy: SlotCopy): Promise<void> {
  expect(await copy.ready).toEqual(DONE);
  expect(await copy.finish({ timeoutMs: 10_000 })).toEqual(DONE);
}

const valueAt = async (key: string): Promise<string | null> =>
  textOf(await fixture.destination.command('GET', key));

describe('what is at the destination', () => {
  it('is deleted if it is of these slots, and else left alone', async () => {
    await fixture.destination.command('MSET', moving, 'old', staying, 'own');
    await fillSource();
    await finish(fixture.startCopy());
    expect(await valueAt(moving)).toBe(null);
    expect(await valueAt(staying)).toBe('own');
  });

  it('changes no more after the end, until the copy is told to go on', async () => {
    const copy = fixture.startCopy();
    await finish(copy);
    await fixture.source.command('SET', moving, 'later');
    const changes = await changesAtDestination();
    expect(await valueAt(moving)).toBe(null);
    expect(await changesAtDestination()).toBe(changes);
    copy.resume();
    expect(await copy.finish({ timeoutMs: 10_000 })).toEqual(DONE);
    expect(await valueAt(moving)).toBe('later');
  });

  it('changes no more after the copy was stopped', async () => {
    await fillSource();
    const copy = fixture.startCopy({ limits: { windowBytes: 1000 } });
    while (copy.progress.keysCopied === 0) await fixture.source.command('PING');
    await copy.stop();
    const changes = await changesAtDestination();
    await fixture.source.command('SET', moving, 'later');
    expect(await changesAtDestination()).toBe(changes);
    expect(await copy.ready).toMatchObject({ ok: false, code: 'STOPPED' });
    expect(copy.progress.phase).toBe('ended');
  });

  it('changes no more after the copy was stopped while it hung', async () => {
    await fillSource();
    const copy = fixture.startCopy();
    while (copy.progress.keysCopied === 0) await fixture.source.command('PING');
    await fixture.destinationServer.kill('SIGSTOP');
    await fixture.source.command('SET', moving, 'later');
    const stopped = copy.stop();
    await fixture.destinationServer.kill('SIGCONT');
    await stopped;
    const changes = await changesAtDestination();
    await fixture.source.command('SET', moving, 'later still');
    expect(await changesAtDestination()).toBe(changes);
  });

  it('names a server that does not answer', async () => {
    await fillSource();
    const clock = jumpingClock();
    const copy = fixture.startCopy({ clock });
    while (copy.progress.keysCopied === 0) await fixture.source.command('PING');
    expect(copy.progress.silent).toBe(null);
    await fixture.destinationServer.kill('SIGSTOP');
    await fixture.source.command('SET', moving, 'later');
    clock.jumpMs = 10_000;
    const { address } = fixture.destinationServer;
    await vi.waitUntil(() => copy.progress.silent?.address === address, { timeout: 10_000 });
    await fixture.destinationServer.kill('SIGCONT');
    await finish(copy);
    expect(copy.progress.silent).toBe(null);
  });

  it('has the functions of the source, also those that are loaded meanwhile', async () => {
    const library = (name: string): string =>
      `#!lua name=${name}\nredis.register_function('${name}', function() return '${name}' end)`;
    await fixture.source.command('FUNCTION', 'LOAD', library('first'));
    const copy = fixture.startCopy();
    expect(await copy.ready).toEqual(DONE);
    await fixture.source.command('FUNCTION', 'LOAD', library('second'));
    await finish(copy);
    const answers = await Promise.all(
      ['first', 'second'].map((name) => fixture.destination.command('FCALL', name, '0')),
    );
    expect(answers.map(textOf)).toEqual(['first', 'second']);
  });
});

it('leaves other databases alone, though a stream that is joined does not name its own', async () => {
  await using other = await RawClient.connect(fixture.sourceServer.address);
  await other.command('SELECT', '1');
  const copy = fixture.startCopy();
  while (copy.progress.phase !== 'following') await other.command('SET', moving, 'elsewhere');
  expect(await copy.ready).toEqual(DONE);
  await other.command('SET', moving, 'elsewhere');
  expect(await copy.finish({ timeoutMs: 10_000 })).toEqual(DONE);
  expect(await valueAt(moving)).toBe(null);
});

async function changesAtDestination(): Promise<string> {
  const info = textOf(await fixture.destination.command('INFO', 'persistence')) ?? '';
  return /rdb_changes_since_last_save:(\d+)/.exec(info)?.[1] ?? '';
}

describe('a copy begins anew, or goes on', () => {
  it('when the source is emptied', async () => {
    await fillSource();
    const copy = fixture.startCopy({ limits: { restartDelayMs: 1 } });
    expect(await copy.ready).toEqual(DONE);
    await fixture.source.command('FLUSHALL');
    await fixture.source.command('SET', moving, 'new');
    while (copy.progress.restarts === 0 || copy.progress.phase !== 'following') {
      await fixture.source.command('PING');
    }
    await finish(copy);
    expect(await fixture.mismatches()).toEqual([]);
    expect(await valueAt(moving)).toBe('new');
  });

  it.each([
    ['the source', 'normal', 1],
    ['the destination', 'normal', 1],
    // Its stream goes on where it broke off.
    ['the source', 'replica', 0],
  ])('when %s closes its %s connection', async (server, type, restarts) => {
    await fillSource();
    const copy = fixture.startCopy({ limits: { windowBytes: 1000, restartDelayMs: 1 } });
    while (copy.progress.keysCopied === 0) await fixture.source.command('PING');
    const client = server === 'the source' ? fixture.source : fixture.destination;
    await client.command('CLIENT', 'KILL', 'TYPE', type, 'SKIPME', 'yes');
    await fixture.source.command('SET', moving, 'meanwhile');
    await finish(copy);
    expect(copy.progress.restarts).toBe(restarts);
    expect(await fixture.mismatches()).toEqual([]);
  });
});

describe('a copy ends with the words of the server', () => {
  it.each([
    ['its memory is full', 'OOM', ['CONFIG', 'SET', 'maxmemory', '1mb']],
    ['it is a replica', 'READONLY', ['REPLICAOF', '127.0.0.1', '1']],
  ])('when at the destination %s', async (_, words, command) => {
    await fillSource();
    await fixture.destination.command(...command);
    const ready = await fixture.startCopy({ isDestinationSwept: true }).ready;
    expect(ready).toMatchObject({ ok: false, code: 'DESTINATION_REFUSED' });
    expect(JSON.stringify(ready)).toContain(words);
    expect(await fixture.source.command('DBSIZE')).toMatchObject({ value: KEYS });
  });

  it('when the destination cannot save', async () => {
    const { destination } = fixture;
    await fillSource();
    const folder = await destination.command('CONFIG', 'GET', 'dir');
    rmSync(textOf((folder.type === 'array' && folder.items[1]) || folder) ?? '', {
      recursive: true,
    });
    await destination.command('CONFIG', 'SET', 'save', '3600 1');
    await destination.command('BGSAVE');
    await expect.poll(async () => (await destination.command('PING')).type).toBe('error');
    const ready = await fixture.startCopy({ isDestinationSwept: true }).ready;
    expect(ready).toMatchObject({ ok: false, code: 'DESTINATION_REFUSED' });
    expect(JSON.stringify(ready)).toContain('MISCONF');
  });

  it('when the destination is older than the values', async (context) => {
    const engine = findValkey();
    if (engine === null) return context.skip('there is no Valkey');
    await using newer = await startRedis({ engine });
    await using client = await RawClient.connect(newer.address);
    await client.command('HSET', moving, 'field', 'value');
    const ready = await fixture.startCopy({ source: { address: addressOf(newer) } }).ready;
    expect(JSON.stringify(ready)).toMatch(/DESTINATION_REFUSED.*older than the source/);
  });

  it('when a value is larger than the destination accepts', async () => {
    await fixture.source.command('SET', moving, 'v'.repeat(3_000_000));
    await fixture.destination.command('CONFIG', 'SET', 'proto-max-bulk-len', '1mb');
    const ready = await fixture.startCopy({ limits: { restartsMax: 0 } }).ready;
    // Its own words may be lost with the connection, which it closes.
    expect(JSON.stringify(ready)).toMatch(/DESTINATION_.*proto-max-bulk-len/);
  });

  it.each([
    ['low', -1, 'SOURCE_REFUSED'],
    ['high', 1e9, 'SOURCE_LOST'],
  ])('when the source tells offsets that are too %s', async (_, error, code) => {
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
    const ready = await fixture.startCopy({ source: { address: addressOf(relay) }, limits }).ready;
    expect(ready).toMatchObject({ ok: false, code });
    expect(JSON.stringify(ready)).toContain('offset');
    // Values that cannot be written do not pile up in memory.
    const stats = textOf(await fixture.source.command('INFO', 'stats')) ?? '';
    expect(Number(/total_net_output_bytes:(\d+)/.exec(stats)?.[1])).toBeLessThan(10_000_000);
  });

  it('when a value is too large that has no pieces', async () => {
    // Nothing that the server could pack.
    const fields = Array.from({ length: 100 }, () => randomBytes(20_000).toString('hex'));
    await fixture.source.command('XADD', moving, '1-1', ...fields);
    const limits = { replyBytesMax: 1_000_000, valueBytesMax: 1000 };
    const ready = await fixture.startCopy({ limits }).ready;
    expect(ready).toMatchObject({ ok: false, code: 'VALUE_TOO_LARGE' });
    expect(JSON.stringify(ready)).toContain(moving);
  });

  it('when the source is a replica, whose master may send it anything', async () => {
    await fixture.source.command('REPLICAOF', '127.0.0.1', '1');
    expect(await fixture.startCopy().ready).toMatchObject({ ok: false, code: 'SOURCE_REFUSED' });
  });
});

it('logs in where a password is wanted', async () => {
  await fixture.source.command('SET', moving, 'secret');
  for (const server of [fixture.source, fixture.destination]) {
    await server.command('CONFIG', 'SET', 'requirepass', 'right');
  }
  const options = (password: string): Partial<SlotCopyOptions> => {
    const credentials = { username: null, password };
    return {
      source: { ...fixture.addresses.source, credentials },
      destination: { ...fixture.addresses.destination, credentials },
    };
  };
  const refused = await fixture.startCopy(options('wrong')).ready;
  expect(refused).toMatchObject({ ok: false, code: 'DESTINATION_REFUSED' });
  await finish(fixture.startCopy(options('right')));
  expect(await valueAt(moving)).toBe('secret');
});

it('is not finished without a replica of the destination, where one is wanted', async () => {
  const copy = fixture.startCopy({ waitForReplica: true });
  expect(await copy.ready).toEqual(DONE);
  const outcome = await copy.finish({ timeoutMs: 50 });
  expect(outcome).toMatchObject({ ok: false, code: 'TIMED_OUT' });
});

it('keeps to the bytes per second, and reads nothing while it is paused', async () => {
  await fillSource();
  const copy = fixture.startCopy();
  copy.pause();
  while (copy.progress.phase === 'connecting') await fixture.source.command('PING');
  expect(copy.progress.keysCopied).toBe(0);
  copy.setSpeed({ limit: 4_000_000 });
  const startedAt = performance.now();
  copy.resume();
  await finish(copy);
  // The last batch is not waited for.
  const expected = (copy.progress.bytesSent / 4_000_000) * 1000;
  expect(performance.now() - startedAt).toBeGreaterThan(expected / 2);
});

it.each([
  ['ends if the source keeps all its keys', 'allkeys-lru', '0', false],
  ['ends if the source keeps those that do not expire', 'volatile-lru', '1gb', false],
  ['goes on if the source is a cache, too', 'allkeys-lru', '1gb', true],
])('a copy to a destination that evicts %s', async (_, policy, maxmemory, ok) => {
  const { source, destination } = fixture;
  const evicting = ['CONFIG', 'SET', 'maxmemory-policy'];
  await fill(source, 20_000, (index) => ['SET', `key:${index}`, 'v'.repeat(1000)]);
  await source.command(...evicting, policy, 'maxmemory', maxmemory);
  await destination.command(...evicting, 'allkeys-random', 'maxmemory', '8mb');
  const copy = fixture.startCopy();
  expect(await copy.ready).toMatchObject({ ok });
  expect(await copy.finish({ timeoutMs: 10_000 })).toMatchObject({ ok });
  if (ok) return;
  await expect
    .poll(async () => JSON.stringify(await copy.finish({ timeoutMs: 10_000 })))
    .toMatch(/DESTINATION_REFUSED.*evicts keys/);
});

it.each([
  ['strings', 'SET', []],
  ['hashes', 'HSET', ['field']],
])('few large %s are read while the destination does not go on', async (_, command, field) => {
  const { source, destination } = fixture;
  const fillAll = `for i = 1, 100 do redis.call(ARGV[1], '{${moving}}' .. i, unpack(ARGV, 2)) end`;
  await source.command('CONFIG', 'SET', 'rdbcompression', 'no');
  await source.command('EVAL', fillAll, '0', command, ...field, 'v'.repeat(500_000));
  const copy = fixture.startCopy();
  copy.pause();
  await vi.waitUntil(() => copy.progress.phase === 'copying', { timeout: 10_000 });
  await destination.command('CLIENT', 'PAUSE', '500', 'WRITE');
  copy.resume();
  let lagBytes = 0;
  while (copy.progress.keysCopied < 100) {
    await source.command('PING');
    lagBytes = Math.max(lagBytes, copy.progress.lagBytes);
  }
  expect(lagBytes).toBeLessThan(20_000_000);
  await finish(copy);
  expect(await fixture.mismatches()).toEqual([]);
});

it('a string of many megabytes among small ones is copied in pieces', async () => {
  await fillSource();
  await fixture.source.command('SETRANGE', moving, '20000000', 'end');
  const copy = fixture.startCopy();
  await finish(copy);
  expect(copy.progress.largeValues).toBe(1);
  expect(await fixture.mismatches()).toEqual([]);
});

it.each([
  ['string', "redis.call('APPEND', KEYS[1], string.rep('v', 3000))"],
  ['hash', "redis.call('HSET', KEYS[1], i, string.rep('v', 1000))"],
])(
  'a large %s that a cache evicts between two pieces is not left there in part',
  async (_, write) => {
    const { source, destination } = fixture;
    for (const server of [source, destination]) {
      await server.command(
        'CONFIG',
        'SET',
        'maxmemory-policy',
        'allkeys-random',
        'maxmemory',
        '1gb',
      );
    }
    await source.command('EVAL', `for i = 1, 6000 do ${write} end`, '1', moving);
    const copy = fixture.startCopy();
    copy.setSpeed({ limit: 2_000_000 });
    // Evicting a key is deleting it.
    while (textOf(await destination.command('DEL', moving)) === '0') destination.forgetReceived();
    copy.setSpeed({});
    await finish(copy);
    expect(await fixture.mismatches()).toEqual([]);
  },
);

it('a full source is read while the writes of its clients are paused', async () => {
  await fillSource();
  await fixture.source.command('CONFIG', 'SET', 'maxmemory', '1');
  const copy = fixture.startCopy();
  copy.pause();
  await vi.waitUntil(() => copy.progress.phase === 'copying', { timeout: 10_000 });
  await fixture.source.command('CLIENT', 'PAUSE', '100000', 'WRITE');
  copy.resume();
  await finish(copy);
  await fixture.source.command('CLIENT', 'UNPAUSE');
  expect(await fixture.mismatches()).toEqual([]);
});
