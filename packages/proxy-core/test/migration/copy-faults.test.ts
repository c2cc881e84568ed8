import { randomBytes } from 'node:crypto';
import { textOf } from '@undermoon/resp';
import { RawClient } from '@undermoon/testkit';
import { describe, expect, it, vi } from 'vitest';
import type { SlotCopy, SlotCopyOptions } from '../../src/migration/copy/slot-copy.ts';
import { jumpingClock } from '../jumping-clock.ts';
import { CopyFixture, fill, isMoving } from './copy-fixture.ts';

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
  ['ends if the source keeps all its keys', '0', false],
  ['goes on if the source is a cache, too', '1gb', true],
])('a copy to a destination that evicts %s', async (_, maxmemory, ok) => {
  const { source, destination } = fixture;
  const evicting = ['CONFIG', 'SET', 'maxmemory-policy', 'allkeys-random', 'maxmemory'];
  await fill(source, 20_000, (index) => ['SET', `key:${index}`, 'v'.repeat(1000)]);
  await source.command(...evicting, maxmemory);
  await destination.command(...evicting, '8mb');
  const copy = fixture.startCopy();
  await copy.ready;
  expect(await copy.finish({ timeoutMs: 10_000 })).toMatchObject({ ok });
  if (ok) return;
  await expect
    .poll(async () => JSON.stringify(await copy.finish({ timeoutMs: 10_000 })))
    .toMatch(/DESTINATION_REFUSED.*evicts keys/);
});
