// An RDB encoder for tests. It deliberately shares no code with the parser.

/** Encodes a length in its shortest form. */
export function len(value: number | bigint): Buffer {
  const length = BigInt(value);
  if (length < 64n) return Buffer.of(Number(length));
  if (length < 16_384n) return Buffer.of(0x40 | Number(length >> 8n), Number(length & 255n));
  const bytes = Buffer.alloc(9);
  if (length < 2n ** 32n) {
    bytes[0] = 0x80;
    bytes.writeUInt32BE(Number(length), 1);
    return bytes.subarray(0, 5);
  }
  bytes[0] = 0x81;
  bytes.writeBigUInt64BE(length, 1);
  return bytes;
}

/** Encodes a raw string. */
export function str(value: string | Buffer): Buffer {
  const bytes = Buffer.from(value);
  return Buffer.concat([len(bytes.length), bytes]);
}

/** Encodes a string as an integer of 1, 2 or 4 bytes. */
export function int(value: number, size: 1 | 2 | 4): Buffer {
  const bytes = Buffer.alloc(1 + size);
  bytes[0] = { 1: 0xc0, 2: 0xc1, 4: 0xc2 }[size];
  bytes.writeIntLE(value, 1, size);
  return bytes;
}

/** Encodes `text` repeated `times` with LZF, as one literal followed by back-references. */
export function packed(text: string, times: number): Buffer {
  const repeated = text.length * (times - 1);
  const codes: number[] = [text.length - 1, ...Buffer.from(text)];
  for (let left = repeated; left > 0;) {
    // The last reference must cover at least 3 bytes.
    const count = left > 264 ? Math.min(264, left - 3) : left;
    if (count < 9) codes.push((count - 2) << 5, text.length - 1);
    else codes.push(7 << 5, count - 9, text.length - 1);
    left -= count;
  }
  const head = Buffer.concat([Buffer.of(0xc3), len(codes.length), len(repeated + text.length)]);
  return Buffer.concat([head, Buffer.from(codes)]);
}

export function time(ms: number | bigint): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigInt64LE(BigInt(ms));
  return bytes;
}

export function double(value: number): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeDoubleLE(value);
  return bytes;
}

/** Encodes a count followed by the items. */
export function each(...items: readonly Buffer[]): Buffer {
  return Buffer.concat([len(items.length), ...items]);
}

export const all = (...parts: readonly Buffer[]): Buffer => Buffer.concat(parts);
export const byte = (...bytes: readonly number[]): Buffer => Buffer.from(bytes);

/** Encodes a complete snapshot with its checksum. */
export function rdb(header: string, ...items: readonly Buffer[]): Buffer {
  const body = all(Buffer.from(header), ...items, byte(255));
  return all(body, checksum(body));
}

/** A bitwise reference implementation of CRC-64/Jones. */
export function checksum(bytes: Buffer): Buffer {
  let sum = 0n;
  for (const value of bytes) {
    sum ^= BigInt(value);
    for (let bit = 0; bit < 8; bit++) {
      sum = (sum & 1n) === 1n ? (sum >> 1n) ^ 0x95ac9329ac4bc9b5n : sum >> 1n;
    }
  }
  const result = Buffer.alloc(8);
  result.writeBigUInt64LE(sum);
  return result;
}
