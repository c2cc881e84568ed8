import { randomBytes } from 'node:crypto';
import { getReplyText } from '@undermoon/resp';
import { findRedis8, type RawClient } from '@undermoon/testkit';
import { describe, expect, it } from 'vitest';
import { TransferFixture, fill } from './transfer-fixture.ts';

/** A key in one of the transferred slots. */
const KEY = '{b}key';
const DONE = { ok: true, value: undefined };
const limits = { valueBytesMax: 2000 };
const redis8 = findRedis8();

const addOnce = async (client: RawClient): Promise<string | null> =>
  getReplyText(await client.command('XADD', KEY, 'IDMP', '1', 'order', '*', 'amount', '10'));

describe.skipIf(redis8 === null)('a large value of Redis 8', () => {
  const fixture = new TransferFixture({ engine: redis8 ?? undefined });

  async function fillStream(): Promise<void> {
    const { source } = fixture;
    const value = (): string => randomBytes(1000).toString('hex');
    await fill(source, 300, (index) => ['XADD', KEY, `${index + 1}-1`, 'field', value()]);
    await source.command('XCFGSET', KEY, 'IDMP-DURATION', '86400', 'IDMP-MAXSIZE', '7');
    await source.command('XGROUP', 'CREATE', KEY, 'group', '0');
    await source.command('XREADGROUP', 'GROUP', 'group', 'consumer', 'STREAMS', KEY, '>');
  }

  /** Returns the number of values that were copied in parts. */
  async function copyAll(whenReady?: () => Promise<unknown>): Promise<number> {
    const transfer = fixture.startTransfer({ limits });
    expect(await transfer.ready).toEqual(DONE);
    await whenReady?.();
    expect(await transfer.finish({ timeoutMs: 50_000 })).toEqual(DONE);
    return transfer.progress.largeValues;
  }

  async function expectSameReply(...args: string[]): Promise<void> {
    const expected = await fixture.source.command(...args);
    expect(expected.type).not.toBe('error');
    expect(await fixture.destination.command(...args)).toEqual(expected);
  }

  it('keeps the configuration of a stream that is copied in parts', async () => {
    await fillStream();
    expect(await copyAll()).toBe(1);
    await expectSameReply('XINFO', 'STREAM', KEY);
  });

  it('keeps the idempotent producers of a stream', async () => {
    await fillStream();
    const id = await addOnce(fixture.source);
    expect(await copyAll()).toBe(0);
    await expectSameReply('XINFO', 'STREAM', KEY);
    expect(await addOnce(fixture.destination)).toBe(id);
  });

  it('keeps idempotent writes that follow the copy of a stream', async () => {
    await fillStream();
    await copyAll(() => Promise.all([addOnce(fixture.source), addOnce(fixture.source)]));
    expect(await addOnce(fixture.destination)).toBe(await addOnce(fixture.source));
    await expectSameReply('XLEN', KEY);
  });

  it('keeps the entries that XNACK has released', async () => {
    await fillStream();
    await fixture.source.command('XNACK', KEY, 'group', 'FAIL', 'IDS', '1', '299-1');
    expect(await copyAll()).toBe(0);
    await expectSameReply('XPENDING', KEY, 'group', '299-1', '299-1', '1');
  });

  it('is rejected if neither parts nor DUMP can copy it', async () => {
    await fillStream();
    await addOnce(fixture.source);
    const transfer = fixture.startTransfer({ limits: { ...limits, replyBytesMax: 200_000 } });
    const message = expect.stringMatching(/"\{b\}key".*XADD IDMP.*Shrink/) as string;
    expect(await transfer.ready).toEqual({ ok: false, code: 'VALUE_TOO_LARGE', message });
  });

  it('is copied with DUMP if its type is not in the allow list', async () => {
    await fill(fixture.source, 100, (index) => ['ARSET', KEY, `${index}`, 'v'.repeat(100)]);
    expect(await copyAll()).toBe(0);
    await expectSameReply('ARGETRANGE', KEY, '0', '99');
  });

  it('keeps the expiry of hash fields, whatever other keys exist', async () => {
    const { source } = fixture;
    await source.command('SET', 'any', 'string');
    await fill(source, 1000, (index) => ['HSET', KEY, `${index}`, 'value']);
    await source.command('HEXPIRE', KEY, '1000', 'FIELDS', '1', '7');
    expect(await copyAll()).toBe(1);
    await expectSameReply('HPEXPIRETIME', KEY, 'FIELDS', '2', '7', '8');
  });
});
