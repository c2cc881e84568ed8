import { deflateSync, gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { expectError, unwrap } from '../../test/outcomes.ts';
import { compressJson, decompressJson } from './compress.ts';
import { catchArgsError } from './arg-cursor.ts';

const LIMIT = 1024 * 1024;
const unpack = (text: string): ReturnType<typeof catchArgsError> =>
  catchArgsError(() => decompressJson(text, LIMIT));
const pack = (bytes: string | Uint8Array): string => gzipSync(bytes).toString('base64');

describe('compressed JSON', () => {
  it('round-trips', async () => {
    await fc.assert(
      fc.property(fc.jsonValue(), (value) => {
        const expected: unknown = JSON.parse(JSON.stringify(value));
        expect(unwrap(unpack(compressJson(value)))).toEqual(expected);
      }),
    );
  });

  it('is deterministic', () => {
    expect(compressJson({ a: 1 })).toBe(compressJson({ a: 1 }));
  });

  it('may be as long as the limit', () => {
    const text = JSON.stringify('x'.repeat(LIMIT - 2));
    expect(unwrap(unpack(pack(text)))).toHaveLength(LIMIT - 2);
    expect(expectError(unpack(pack(`${text} `)))).toBe(
      `InvalidArgs: payload: inflates to more than ${LIMIT} bytes`,
    );
  });

  it('rejects a decompression bomb', () => {
    const bomb = pack(Buffer.alloc(64 * LIMIT));
    expect(bomb.length).toBeLessThan(LIMIT / 4);
    expect(expectError(unpack(bomb))).toContain('inflates to more than');
  });

  it('rejects oversized base64 before decoding it', () => {
    expect(expectError(unpack('A'.repeat(2 * LIMIT + 4)))).toBe(
      `InvalidArgs: payload: ${2 * LIMIT + 4} characters of base64, over the limit`,
    );
  });

  it('parses deeply nested JSON without a stack overflow', () => {
    const deep = `${'['.repeat(400_000)}${']'.repeat(400_000)}`;
    expect(unpack(pack(deep)).ok).toBe(true);
  });

  const valid = pack('{"a":"???>>>"}');
  it.each([
    ['', 'not padded standard base64'],
    ['!!!!', 'not padded standard base64'],
    [`${valid} `, 'not padded standard base64'],
    [`\n${valid}`, 'not padded standard base64'],
    [valid.replace(/=+$/, ''), 'not padded standard base64'],
    [Buffer.from([251, 255, 254]).toString('base64url'), 'not padded standard base64'],
    [deflateSync('{}').toString('base64'), 'not gzip'],
    [Buffer.from('{}').toString('base64'), 'not gzip'],
    [pack('{"a":'), 'not JSON'],
    [pack(''), 'not JSON'],
    [pack(Buffer.from([34, 0xc3, 34])), 'not JSON'],
  ])('rejects %j: %s', (text, message) => {
    expect(expectError(unpack(text))).toContain(message);
  });

  it('rejects truncated input and never throws on corrupted input', async () => {
    const packed = gzipSync(JSON.stringify({ some: 'value', list: [1, 2, 3] }));
    for (let end = 0; end < packed.length; end++) {
      expect(unpack(packed.subarray(0, end).toString('base64')).ok).toBe(false);
    }
    await fc.assert(
      fc.property(fc.nat(packed.length - 1), fc.nat(255), (at, byte) => {
        const altered = Buffer.from(packed);
        altered[at] = byte;
        expect(unpack(altered.toString('base64'))).toHaveProperty('ok');
      }),
    );
  });
});
