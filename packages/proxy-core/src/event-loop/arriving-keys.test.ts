import assert from 'node:assert/strict';
import { parseNodeAddress } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import { ArrivingKeys } from './arriving-keys.ts';

test('clears the cache of migrated keys when it exceeds its size limit', () => {
  const address = parseNodeAddress('h:1');
  assert(address !== null);
  const keys = new ArrivingKeys(
    [{ address, arriving: [[0, 16_383]], isForeign: false }],
    (_, take) => take(Buffer.from('+OK\r\n')),
  );
  const key = Buffer.from('key');
  keys.fetch(address, [key], () => undefined);
  expect(keys.isMissing(address, key)).toBe(false);
  keys.fetch(address, [Buffer.alloc(8_388_608)], () => undefined);
  expect(keys.isMissing(address, key)).toBe(true);
});
