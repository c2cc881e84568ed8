import { getReplyText } from '@undermoon/resp';
import { systemClock } from '@undermoon/runtime/node';
import { KeyPlacement } from '@undermoon/slots';
import { keySlot, RawClient, startRedis } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { sweepSlots } from '../src/index.ts';

const KEYS = Array.from({ length: 50_000 }, (_, index) => `key:${index}`);

// Redis shrinks its table while nearly all keys are deleted.
it.each([8192, 16_380])(
  'deletes exactly the keys of %i slots from a large database',
  async (slotCount) => {
    await using redis = await startRedis({ args: ['--hz', '500'] });
    await using client = await RawClient.connect(redis.address);
    const fill = `for n = 0, ${KEYS.length - 1} do redis.call('SET', 'key:' .. n, '') end`;
    await client.command('EVAL', fill, '0');
    const isSwept = (slot: number): boolean => slot < slotCount;
    const kept = KEYS.filter((key) => !isSwept(keySlot(key)));
    const sweep = sweepSlots({
      server: { address: redis.address },
      placement: new KeyPlacement([]),
      isSwept,
      // The server has no clients, so this must have no effect.
      busyDelayMs: 3_600_000,
      name: 'sweep',
      clock: systemClock,
    });
    expect(await sweep.done).toEqual({ ok: true, value: KEYS.length - kept.length });
    expect(await client.command('EXISTS', ...kept)).toMatchObject({ value: kept.length });
  },
);

it('deletes nothing from a busy server during the delay', async () => {
  await using redis = await startRedis();
  await using client = await RawClient.connect(redis.address);
  await client.command('EVAL', "for n = 1, 10000 do redis.call('SET', n, '') end", '0');
  const runLoad = (): Promise<unknown> =>
    client.command('EVAL', "for n = 1, 5000 do redis.call('PING') end", '0');
  const fetchStats = async (): Promise<string | null> => {
    await runLoad();
    return getReplyText(await client.command('INFO', 'stats'));
  };
  await expect.poll(fetchStats).toMatch(/instantaneous_ops_per_sec:\d{4}/);
  const startedAt = performance.now();
  await using sweep = sweepSlots({
    server: { address: redis.address },
    placement: new KeyPlacement([]),
    isSwept: () => true,
    busyDelayMs: 500,
    name: 'sweep',
    clock: systemClock,
  });
  while (sweep.progress.keysListed === 0) await runLoad();
  expect(performance.now() - startedAt).toBeGreaterThanOrEqual(500);
  expect(await sweep.done).toEqual({ ok: true, value: 10_000 });
});

it("deletes a key with a rule's prefix only with the slot of that prefix", async () => {
  await using redis = await startRedis();
  await using client = await RawClient.connect(redis.address);
  await client.command('MSET', 'bull:q:1', '', 'bull:q:2', '', 'bull:{q}:3', '');
  const placement = new KeyPlacement(['bull:']);
  const options = {
    server: { address: redis.address },
    placement,
    name: 'sweep',
    clock: systemClock,
  };
  await sweepSlots({ ...options, isSwept: (slot) => slot !== keySlot('bull:') }).done;
  expect(await client.command('EXISTS', 'bull:q:1', 'bull:q:2')).toMatchObject({ value: 2 });
  expect(await sweepSlots({ ...options, isSwept: () => true }).done).toMatchObject({ value: 2 });
});
