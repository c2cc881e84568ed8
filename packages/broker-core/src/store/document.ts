import { createHash } from 'node:crypto';
import { promisify } from 'node:util';
import { constants, crc32, gzip } from 'node:zlib';

const gzipAsync = promisify(gzip);

// A smaller document fits into about one network packet anyway, so deflating it gains nothing.
const DEFLATE_BYTES_MIN = 1024;

/** A serialized JSON response, with a lazily computed gzip form and ETag. */
export class JsonDocument {
  readonly json: Buffer;
  #compressed: Buffer | Promise<Buffer> | null = null;
  #tag: string | null = null;

  constructor(value: unknown) {
    this.json = Buffer.from(JSON.stringify(value));
  }

  /** A weak ETag, shared by the compressed and uncompressed forms. */
  get tag(): string {
    this.#tag ??= `W/"${createHash('sha1').update(this.json).digest('base64url')}"`;
    return this.#tag;
  }

  /** Returns the gzip form, even for a tiny document, because the encoding must depend only on the request. */
  compressed(): Buffer | Promise<Buffer> {
    this.#compressed ??=
      this.json.length < DEFLATE_BYTES_MIN
        ? storedGzip(this.json)
        : gzipAsync(this.json, { level: constants.Z_BEST_SPEED });
    return this.#compressed;
  }
}

// The gzip header (RFC 1952): magic, method, no flags, no timestamp, no extra flags, unknown OS.
const GZIP_HEAD = Buffer.from([0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff]);
const LAST_STORED_BLOCK = 1;

/** Wraps a small buffer in a single uncompressed gzip block, which is about 100 times faster than initializing zlib. */
function storedGzip(bytes: Buffer): Buffer {
  const { length } = bytes;
  const block = Buffer.alloc(5);
  block.writeUInt8(LAST_STORED_BLOCK, 0);
  block.writeUInt16LE(length, 1);
  block.writeUInt16LE(length ^ 0xffff, 3);
  const trailer = Buffer.alloc(8);
  trailer.writeUInt32LE(crc32(bytes), 0);
  trailer.writeUInt32LE(length, 4);
  return Buffer.concat([GZIP_HEAD, block, bytes, trailer]);
}
