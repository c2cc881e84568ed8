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
      name: 'sweep',
      clock: systemClock,
    });
    expect(await sweep.done).toEqual({ ok: true, value: KEYS.length - kept.length });
    expect(await client.command('EXISTS', ...kept)).toMatchObject({ value: kept.length });
  },
);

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
