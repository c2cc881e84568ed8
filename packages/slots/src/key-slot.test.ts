import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { crc16 } from './crc16.ts';
import { keySlot, stringKeySlot } from './key-slot.ts';

const encode = (text: string): Uint8Array => new TextEncoder().encode(text);

describe('stringKeySlot', () => {
  it.each([
    ['a', 15_495],
    ['b', 3300],
    ['key', 12_539],
    ['foo', 12_182],
    ['123456789', 12_739],
    ['', 0],
    ['user1000', 3443],
    ['{user1000}.following', 3443],
    ['{user1000}.followers', 3443],
    ['bar', 5061],
    ['foo{bar}{zap}', 5061],
    ['{bar', 4015],
    ['foo{{bar}}', 4015],
    ['foo{}{bar}', 8363],
    ['{}xxxxx', 4938],
    ['{', 4092],
  ])('%j is in slot %d', (key, slot) => {
    expect(stringKeySlot(key)).toBe(slot);
  });

  it('hashes the entire key if the closing brace comes first', () => {
    const key = encode('}bar{');
    expect(keySlot(key, 0, key.length)).toBe(crc16(key, 0, key.length) % 16_384);
  });

  it('hashes UTF-8 bytes, not code units', () => {
    expect(stringKeySlot('schlüssel')).toBe(keySlot(encode('schlüssel'), 0, 10));
  });
});

describe('keySlot', () => {
  it('ignores bytes outside the range', () => {
    const frame = encode('{x}foo{y}');
    expect(keySlot(frame, 3, 6)).toBe(stringKeySlot('foo'));
    const open = encode('{bar}');
    expect(keySlot(open, 0, 4)).toBe(stringKeySlot('{bar'));
  });

  it("maps all keys with the same hash tag to the tag's slot", async () => {
    const tag = fc.string({ minLength: 1 }).filter((text) => !/[{}]/.test(text));
    const before = fc.string().filter((text) => !text.includes('{'));
    await fc.assert(
      fc.property(before, tag, fc.string(), (prefix, name, suffix) => {
        expect(stringKeySlot(`${prefix}{${name}}${suffix}`)).toBe(stringKeySlot(name));
      }),
    );
  });

  it('follows the specification for any placement of braces', async () => {
    await fc.assert(
      fc.property(fc.stringMatching(/^[ab{}]{0,12}$/), (text) => {
        const tag = /^[^{]*\{([^}]+)\}/.exec(text)?.[1] ?? text;
        const bytes = encode(tag);
        expect(stringKeySlot(text)).toBe(crc16(bytes, 0, bytes.length) % 16_384);
      }),
    );
  });

  it('returns a valid slot for any bytes', async () => {
    await fc.assert(
      fc.property(fc.uint8Array(), (bytes) => {
        const slot = keySlot(bytes, 0, bytes.length);
        expect(Number.isInteger(slot) && slot >= 0 && slot < 16_384).toBe(true);
      }),
    );
  });
});
