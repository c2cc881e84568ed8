import { expect, test } from 'vitest';
import { QueryBuffer } from './query-buffer.ts';

test('shrinks after a large command is consumed', () => {
  const queryBuffer = new QueryBuffer(Buffer.alloc(3_000_000, 'a'), 0, 3_000_000);
  queryBuffer.append(Buffer.from('*2\r\n'), 0, 4);
  queryBuffer.consume(3_000_000);
  expect(queryBuffer.bytes.subarray(0, queryBuffer.length).toString()).toBe('*2\r\n');
  expect(queryBuffer.bytes.length).toBeLessThan(10_000);
});

test('reuses a buffer of normal size', () => {
  const queryBuffer = new QueryBuffer(Buffer.from('abcdef'), 0, 6);
  const { bytes } = queryBuffer;
  queryBuffer.consume(4);
  queryBuffer.append(Buffer.from('gh'), 0, 2);
  expect(queryBuffer.bytes).toBe(bytes);
  expect(queryBuffer.bytes.subarray(0, queryBuffer.length).toString()).toBe('efgh');
});
