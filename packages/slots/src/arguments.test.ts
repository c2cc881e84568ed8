import { expect, test } from 'vitest';
import * as slots from './index.ts';
import * as internal from './internal.ts';

const placement = new slots.KeyPlacement([]);

test('hashes strings and whole buffers', () => {
  expect(slots.keySlot('foo')).toBe(12_182);
  expect(slots.keySlot(Buffer.from('{foo}bar'))).toBe(12_182);
  expect(slots.keySlot('éfoo!', 2, 5)).toBe(12_182);
  expect(slots.keySlot('')).toBe(0);
  expect(placement.getKeySlot('é')).toBe(slots.keySlot(Buffer.from('é'), 0, 2));
  expect(slots.crc16('123456789')).toBe(0x31c3);
});

test.each<[(...args: never[]) => unknown, unknown[]]>([
  [slots.keySlot, []],
  [slots.keySlot, [42]],
  [slots.keySlot, ['foo', 0, 99]],
  [slots.crc16, ['foo', -1]],
  [slots.keySlot, [Buffer.from('foo'), '0', '3']],
  [slots.keySlot, [Buffer.from('foo'), 0, NaN]],
  [slots.keySlot, [new DataView(new ArrayBuffer(1))]],
  [slots.stringKeySlot, [null]],
  [slots.crc16, [{}]],
  [placement.getKeySlot.bind(placement), ['foo', '0']],
  [internal.getDatabaseSlot, []],
  [internal.toServerDatabase, ['15']],
  [internal.sumKeyCounts, ['db0:keys=1']],
  [slots.countSlots, ['0-5']],
  [slots.listSlots, [[['0', '5']]]],
  [slots.hasSlot, [[0, 5], 1]],
  [slots.hasSlot, [[[0, 5]], 'foo']],
  [slots.intersectRanges, [[[0, 5]], [1, 2]]],
])('%o rejects %j', (call, args) => {
  expect(() => void Reflect.apply(call, null, args)).toThrow(
    expect.objectContaining({ code: 'INVALID_ARGUMENT' }),
  );
});
