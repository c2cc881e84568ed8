import { Buffer } from 'node:buffer';
import { expect, it } from 'vitest';
import { KeyFrames } from '../protocol/key-frames.ts';
import { encodeFrame } from '../ordering/command-rewrites.ts';
import { writeBatch } from './write-batch.ts';

it('sizes the buffer for the values regardless of where the missing ones are', () => {
  const value = '$5\r\nhello\r\n';
  const bytes = Buffer.alloc(1024 * 1024);
  const start = bytes.length - value.length - 100;
  bytes.write(value, start);
  const frames = KeyFrames.of({ keys: ['text', 'hash'], kind: 'scanned' });
  const values = {
    form: 'strings' as const,
    offset: 1,
    frames,
    bytes,
    starts: Int32Array.of(start, -1),
    ends: Int32Array.of(start + value.length, start + value.length + 5),
    hasExpiringFields: false,
    expiries: null,
  };
  const sizes: number[] = [];
  const write = writeBatch(values, (size) => {
    sizes.push(size);
    return Buffer.alloc(size);
  });
  expect(write.bytes.toString('latin1', 0, write.length)).toBe(
    `*3\r\n$3\r\nSET\r\n$4\r\ntext\r\n${value}`,
  );
  expect(write.otherKeys).toEqual(['hash']);
  expect(sizes[0]).toBeLessThan(1000);
});

it('keeps values intact when only some strings have a TTL', () => {
  const keys = ['a', 'b', 'c', 'd'];
  const [a = '', b = '', c = '', d = ''] = keys.map((key) => key.repeat(1000));
  const bytes = Buffer.from([a, b, c, d].map((value) => `$1000\r\n${value}\r\n`).join(''));
  const size = bytes.length / keys.length;
  const values = {
    form: 'strings' as const,
    offset: 1,
    frames: KeyFrames.of({ keys, kind: 'scanned' }),
    bytes,
    starts: Int32Array.from(keys, (_, index) => index * size),
    ends: Int32Array.from(keys, (_, index) => (index + 1) * size),
    hasExpiringFields: false,
    expiries: Float64Array.of(-1, -1, 7, -1),
  };
  const write = writeBatch(values, (count) => Buffer.alloc(count));
  const commands = [
    ['MSET', 'a', a, 'b', b],
    ['SET', 'c', c, 'PXAT', '7'],
    ['SET', 'd', d],
  ];
  expect(write.bytes.toString('latin1', 0, write.length)).toBe(
    commands.map((args) => encodeFrame(args)).join(''),
  );
  expect(write.commands).toBe(commands.length);
});
