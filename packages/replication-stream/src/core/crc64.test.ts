import { Buffer } from 'node:buffer';
import { expect, it } from 'vitest';
import { checksum } from '../../test/rdb-builder.ts';
import { Crc64 } from './crc64.ts';

const bytes = Buffer.from(Array.from({ length: 150_000 }, (_, i) => (i * 7 + (i >> 8)) & 255));

function computeCrc(start: number, end: number, step: number): Buffer {
  const sum = new Crc64();
  for (let at = start; at < end; at += step) sum.update(bytes, at, Math.min(at + step, end));
  const result = Buffer.alloc(8);
  sum.write(result, 0);
  expect(sum.equals(result, 0)).toBe(true);
  return result;
}

it('produces the CRC-64/Jones check value', () => {
  const sum = new Crc64();
  sum.update(Buffer.from('123456789'), 0, 9);
  const result = Buffer.alloc(8);
  sum.write(result, 0);
  expect(result.readBigUInt64LE()).toBe(0xe9c6d914c4b8d9can);
});

it('gives the same result with and without WebAssembly for any length and offset', () => {
  for (let length = 0; length < 200; length++) {
    const start = length % 17;
    const expected = checksum(bytes.subarray(start, start + length));
    expect(computeCrc(start, start + length, length || 1), `${length} bytes`).toEqual(expected);
  }
  // Larger than the module's data area.
  expect(computeCrc(0, bytes.length, bytes.length)).toEqual(computeCrc(0, bytes.length, 1));
  expect(computeCrc(0, bytes.length, 65_537)).toEqual(computeCrc(0, bytes.length, 1));
});
