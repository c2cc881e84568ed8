import { encodeCommand, getReplyText } from '@undermoon/resp';
import { RawClient, startFaultRelay, type RedisServer } from '@undermoon/testkit';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { SlotTransfer } from '../src/transfer/slot-transfer.ts';
import { CLOCK_WITHOUT_WATCHDOG, TransferFixture, fill, getAddress } from './transfer-fixture.ts';

/** A key in one of the transferred slots. */
const KEY = '{b}key';
const DONE = { ok: true, value: undefined };
const FINISH_OPTIONS = { timeoutMs: 50_000 };

describe('a permanent error', () => {
  const fixture = new TransferFixture();

  it.each([
    ['source', 'dbsize'],
    ['source', 'info'],
    ['source', 'scan'],
    ['source', 'role'],
    ['source', 'dump'],
    ['source', 'pexpiretime'],
    ['source', 'xpending'],
    ['source', 'function'],
    ['destination', 'client|setname'],
    ['destination', 'client|id'],
    ['destination', 'function|load'],
    ['destination', 'restore'],
    ['destination', 'xclaim'],
  ] as const)('fails the transfer when the %s denies %s', async (side, command) => {
    await fillSource(fixture.source);
    await deny(fixture[side], `-${command}`);
    expect(await fixture.startTransfer({ limits: { valueBytesMax: 2000 } }).ready).toEqual({
      ok: false,
      code: `${side.toUpperCase()}_REFUSED`,
      message: expect.stringMatching(
        new RegExp(`failed on 127.*: NOPERM .*'${command.replace('|', '.')}.*ACL SETUSER`),
      ) as string,
    });
  });

  it.each(['pexpiretime', 'xpending', 'xinfo'])(
    'fails the transfer when the script that reads a source at maxmemory is denied %s',
    async (command) => {
      const { source } = fixture;
      await fillSource(source);
      await source.command('CONFIG', 'SET', 'maxmemory', '1');
      await deny(source, `-${command}`);
      const transfer = fixture.startTransfer({ limits: { valueBytesMax: 2000 } });
      expect(await transfer.ready).toMatchObject({ ok: false, code: 'SOURCE_REFUSED' });
    },
  );

  it('fails the transfer when the expiry of a key cannot be checked', async () => {
    await fixture.source.command('SET', KEY, '1', 'EX', '1000');
    await deny(fixture.destination, '-pttl');
    const transfer = await startReadyTransfer(fixture);
    await fixture.source.command('INCR', KEY);
    expect(await transfer.finish(FINISH_OPTIONS)).toMatchObject({
      ok: false,
      code: 'DESTINATION_REFUSED',
    });
  });

  it.each([
    ['resetchannels', 'keys'],
    ['-memory', 'writes'],
    ['-function', 'writes'],
  ])('is avoided for a source user with %s', async (rule, follows) => {
    await fixture.source.command('HSET', KEY, 'before', '1');
    await deny(fixture.source, rule);
    const transfer = await startReadyTransfer(fixture);
    await fixture.source.command('HSET', KEY, 'after', '1');
    expect(await transfer.finish(FINISH_OPTIONS)).toEqual(DONE);
    expect(transfer.progress.follows).toBe(follows);
    expect(await fixture.findMismatches()).toEqual([]);
  });
});

describe('a slow script', () => {
  const fixture = new TransferFixture();

  it.each(['source', 'destination'] as const)('on the %s delays the start', async (side) => {
    await fillSource(fixture.source);
    const { address, untilBusy } = await watchReplies(fixture[`${side}Server`]);
    const endScript = await startSlowScript(fixture[`${side}Server`], fixture[side]);
    const transfer = fixture.startTransfer({ [side]: { address }, limits: { restartsMax: 0 } });
    await untilBusy();
    await endScript();
    expect(await transfer.ready).toEqual(DONE);
    expect(await transfer.finish(FINISH_OPTIONS)).toEqual(DONE);
    expect(await fixture.findMismatches()).toEqual([]);
  });

  it.each(['source', 'destination'] as const)('on the %s delays the transfer', async (side) => {
    await fillSource(fixture.source);
    await fill(fixture.source, 3000, (index) => ['HSET', `hash:${index}`, 'field', `${index}`]);
    const { address, untilBusy } = await watchReplies(fixture[`${side}Server`]);
    const transfer = fixture.startTransfer({
      [side]: { address },
      limits: { restartsMax: 0, valueBytesMax: 2000 },
    });
    transfer.pause();
    await vi.waitUntil(() => transfer.progress.phase === 'copying', {
      interval: 5,
      timeout: 50_000,
    });
    const endScript = await startSlowScript(fixture[`${side}Server`], fixture[side]);
    transfer.resume();
    await untilBusy();
    await endScript();
    expect(await transfer.ready).toEqual(DONE);
    expect(await transfer.finish(FINISH_OPTIONS)).toEqual(DONE);
    expect(await fixture.findMismatches()).toEqual([]);
  });

  it('fails the transfer if it outlasts the timeout', async () => {
    const endScript = await startSlowScript(fixture.sourceServer, fixture.source);
    const limits = { restartsMax: 0, replyTimeoutMs: 300 };
    const ready = await fixture.startTransfer({ limits, clock: CLOCK_WITHOUT_WATCHDOG }).ready;
    await endScript();
    const message = expect.stringMatching(/BUSY .* Wait for the script/) as string;
    expect(ready).toEqual({ ok: false, code: 'SOURCE_LOST', message });
  });
});

describe('function libraries', () => {
  const fixture = new TransferFixture();

  it.each([
    ['the replication stream', '+@all'],
    ['client tracking', '-psync'],
  ])('are replaced and deleted when following %s', async (_, rule) => {
    const { source, destination } = fixture;
    await loadLibrary(destination, 'outdated', 1);
    await loadLibrary(destination, 'own', 1);
    await loadLibrary(source, 'outdated', 2);
    await loadLibrary(source, 'deleted', 1);
    await deny(source, rule);
    const transfer = await startReadyTransfer(fixture);
    await source.command('SELECT', '1');
    await source.command('FUNCTION', 'DELETE', 'deleted');
    await loadLibrary(source, 'added', 3);
    expect(await transfer.finish(FINISH_OPTIONS)).toEqual(DONE);
    const results = await Promise.all(
      ['outdated', 'own', 'deleted', 'added'].map((name) =>
        destination.command('FCALL', name, '0'),
      ),
    );
    expect(results.map(getReplyText)).toEqual(['2', '1', null, '3']);
  });

  it('fail the transfer if another library has a function of the same name', async () => {
    await loadLibrary(fixture.destination, 'other', 1, 'shared');
    const transfer = await startReadyTransfer(fixture);
    await loadLibrary(fixture.source, 'library', 2, 'shared');
    const message = expect.stringMatching(/FUNCTION LOAD failed.*shared already exists/) as string;
    expect(await transfer.finish(FINISH_OPTIONS)).toEqual({
      ok: false,
      code: 'DESTINATION_REFUSED',
      message,
    });
  });
});

describe('a command that is not in the command table', () => {
  const fixture = new TransferFixture({ sourceArgs: ['--rename-command', 'sadd', 'my.sadd'] });
  const write = ['MY.SADD', KEY, 'element'];

  it('fails the transfer if COMMAND GETKEYS is denied', async () => {
    await deny(fixture.source, '-command');
    const transfer = await startReadyTransfer(fixture);
    await fixture.source.command(...write);
    const message = expect.stringMatching(/COMMAND GETKEYS failed.*NOPERM/) as string;
    expect(await transfer.finish(FINISH_OPTIONS)).toEqual({
      ok: false,
      code: 'SOURCE_REFUSED',
      message,
    });
  });

  it('is copied if COMMAND GETKEYS has to wait for a slow script', async () => {
    const { address, untilBusy } = await watchReplies(fixture.sourceServer);
    const transfer = fixture.startTransfer({ source: { address } });
    expect(await transfer.ready).toEqual(DONE);
    // A finished transfer does not read the replication stream until it is resumed.
    expect(await transfer.finish(FINISH_OPTIONS)).toEqual(DONE);
    await fixture.source.command(...write);
    const endScript = await startSlowScript(fixture.sourceServer, fixture.source);
    transfer.resume();
    await untilBusy();
    await endScript();
    expect(await transfer.finish(FINISH_OPTIONS)).toEqual(DONE);
    expect(await fixture.destination.command('SCARD', KEY)).toMatchObject({ value: 1 });
  });
});

async function startReadyTransfer(fixture: TransferFixture): Promise<SlotTransfer> {
  const transfer = fixture.startTransfer();
  expect(await transfer.ready).toEqual(DONE);
  return transfer;
}

async function deny(client: RawClient, rule: string): Promise<void> {
  expect(getReplyText(await client.command('ACL', 'SETUSER', 'default', rule))).toBe('OK');
}

async function loadLibrary(
  client: RawClient,
  name: string,
  result: number,
  functionName = name,
): Promise<void> {
  const code = `#!lua name=${name}\nredis.register_function('${functionName}', function() return ${result} end)`;
  expect(getReplyText(await client.command('FUNCTION', 'LOAD', code))).toBe(name);
}

/** Writes a library, a small hash that expires, and a stream with pending entries that is copied in parts. */
async function fillSource(source: RawClient): Promise<void> {
  await loadLibrary(source, 'library', 1);
  await source.command('HSET', `${KEY}:hash`, 'field', 'value');
  await source.command('EXPIRE', `${KEY}:hash`, '1000');
  await fill(source, 100, () => ['XADD', KEY, '*', 'field', 'v'.repeat(100)]);
  await source.command('XGROUP', 'CREATE', KEY, 'group', '0');
  await source.command('XREADGROUP', 'GROUP', 'group', 'consumer', 'STREAMS', KEY, '>');
}

/** Starts a relay to a server. `untilBusy` waits until a client of the relay has got a BUSY error. */
async function watchReplies(server: RedisServer) {
  let isBusy = false;
  const relay = await startFaultRelay({
    target: server,
    intercept: () => (bytes, direction) => {
      isBusy ||= direction === 'down' && bytes.includes('-BUSY');
      return { bytes };
    },
  });
  onTestFinished(() => relay[Symbol.asyncDispose]());
  return { address: getAddress(relay), untilBusy: () => expect.poll(() => isBusy).toBe(true) };
}

/** Makes a server reply BUSY until the returned function is called. */
async function startSlowScript(
  server: RedisServer,
  client: RawClient,
): Promise<() => Promise<void>> {
  await client.command('CONFIG', 'SET', 'busy-reply-threshold', '1');
  const runner = await RawClient.connect(server.address);
  const ended = runner.replies(1);
  await runner.send(encodeCommand(['EVAL', 'while true do end', '0']));
  await expect.poll(() => client.command('PING'), { interval: 1 }).toMatchObject({ type: 'error' });
  return async () => {
    await client.command('SCRIPT', 'KILL');
    await ended;
    await runner.close();
  };
}
