import { systemClock } from '@undermoon/runtime/node';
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
      isSwept,
      name: 'sweep',
      clock: systemClock,
    });
    expect(await sweep.done).toEqual({ ok: true, value: KEYS.length - kept.length });
    expect(await client.command('EXISTS', ...kept)).toMatchObject({ value: kept.length });
  },
);
