import { RawClient } from '@undermoon/testkit';
import { describe, expect, it, vi } from 'vitest';
import { TransferFixture } from './transfer-fixture.ts';

/** A key in one of the transferred slots. */
const KEY = '{b}key';
const DONE = { ok: true, value: undefined };
const FINISH_OPTIONS = { timeoutMs: 50_000 };

describe.each([
  ['the replication stream', []],
  ['client tracking', ['--rename-command', 'PSYNC', '']],
])('writes across databases, when following %s', (_, sourceArgs) => {
  const fixture = new TransferFixture({ sourceArgs });

  it('transfers keys that MOVE and COPY write into database 0, and nothing else', async () => {
    await using other = await RawClient.connect(fixture.sourceServer.address);
    await other.command('SELECT', '1');
    await other.command('MSET', KEY, 'moved', 'original', 'copied');
    const transfer = fixture.startTransfer();
    expect(await transfer.ready).toEqual(DONE);
    await fixture.source.command('MSET', '{b}leaving', 'value', '{b}staying', 'value');
    await fixture.source.command('MOVE', '{b}leaving', '2');
    await fixture.source.command('COPY', '{b}staying', '{b}elsewhere', 'DB', '2');
    await other.command('MOVE', KEY, '0');
    await other.command('COPY', 'original', '{b}copy', 'REPLACE', 'db', '0');
    expect(await transfer.finish(FINISH_OPTIONS)).toEqual(DONE);
    expect(await fixture.findMismatches()).toEqual([]);
    expect(transfer.progress.restarts).toBe(0);
    await fixture.destination.command('SELECT', '2');
    expect(await fixture.destination.command('DBSIZE')).toMatchObject({ value: 0 });
  });

  it('restarts after SWAPDB', async () => {
    await using other = await RawClient.connect(fixture.sourceServer.address);
    await other.command('SELECT', '1');
    await other.command('SET', KEY, 'swapped');
    const transfer = fixture.startTransfer({ limits: { restartDelayMs: 0 } });
    expect(await transfer.ready).toEqual(DONE);
    await other.command('SWAPDB', '1', '0');
    await vi.waitUntil(async () => (await transfer.finish(FINISH_OPTIONS)).ok, { timeout: 50_000 });
    expect(await fixture.findMismatches()).toEqual([]);
    expect(transfer.progress.restarts).toBe(1);
  });
});
