import { Buffer } from 'node:buffer';
import { getErrorMessage } from '@undermoon/runtime';
import type { ValueCodec } from '../protocol/compressed-arguments.ts';

/** The magic number that starts every frame (RFC 8878, section 3.1.1). */
const MAGIC = Uint8Array.of(0x28, 0xb5, 0x2f, 0xfd);
/** The same compression level as in undermoon 0.6.2. */
const LEVEL = 1;
/** Matches the message of ZSTD_error_dstSize_tooSmall, which ends with the error code. */
const TOO_SMALL = /-70$/;
/** Initial output capacity per input byte, for frames that do not declare their content size. */
const CAPACITY_RATIO = 8;
const MIN_CAPACITY = 4096;

// The package has one instance per thread, and each `init` replaces its memory. Concurrent calls to `init` would
// produce zero-filled values.
let loading: Promise<Zstd> | null = null;

/** The subset of the package's API that is used here. */
interface Zstd {
  compress(value: Uint8Array, level?: number): Uint8Array;
  decompress(frame: Uint8Array, options?: { defaultHeapSize?: number }): Uint8Array;
}

/**
 * Loads a codec that stores each value as one Zstandard frame, like undermoon 0.6.2. The WebAssembly package is
 * loaded on demand, because most clusters do not compress. `node:zlib` is not used, because it is slower for small
 * values.
 */
export async function loadZstdCodec(): Promise<ValueCodec> {
  loading ??= load();
  try {
    const zstd = await loading;
    return {
      encode: (value) => zstd.compress(value, LEVEL),
      decode: (stored, bytesMax) => decode(zstd, stored, bytesMax),
    };
  } catch (error) {
    loading = null;
    throw error;
  }
}

async function load(): Promise<Zstd> {
  const zstd = await import('@bokuweb/zstd-wasm');
  await zstd.init().catch((cause: unknown) => {
    const reason = getErrorMessage(cause);
    const hint = 'If the proxy is bundled, mark @bokuweb/zstd-wasm as external.';
    throw new Error(`cannot load zstd.wasm: ${reason}. ${hint}`, { cause });
  });
  const probe = Buffer.from('a value that is stored and read again');
  if (!probe.equals(zstd.decompress(zstd.compress(probe, LEVEL)))) {
    throw new Error('the Zstandard module failed its round-trip self-test');
  }
  return zstd;
}

/**
 * Returns the original value, or an error message if it is invalid or longer than `bytesMax`. If the frame does not
 * declare its size, it retries with growing buffers.
 */
function decode(zstd: Zstd, stored: Uint8Array, bytesMax: number): Uint8Array | string {
  // The value was stored before compression was enabled.
  if (!MAGIC.every((byte, i) => stored[i] === byte)) return stored;
  const declaredSize = readContentSize(stored);
  if (declaredSize > bytesMax) return formatTooLong(bytesMax);
  let capacity = Math.max(MIN_CAPACITY, stored.length * CAPACITY_RATIO);
  for (;;) {
    try {
      const value = zstd.decompress(stored, { defaultHeapSize: Math.min(capacity, bytesMax) });
      if (value.length <= bytesMax) return value;
    } catch (error) {
      const text = getErrorMessage(error);
      if (!TOO_SMALL.test(text)) return 'it is not a complete Zstandard frame';
      // The output exceeds the size that the first frame declares, so more frames follow. Proxies never write such
      // values.
      if (declaredSize >= 0) return 'it contains more than one Zstandard frame';
    }
    if (capacity >= bytesMax) return formatTooLong(bytesMax);
    capacity *= 4;
  }
}

/** Returns the declared content size (RFC 8878, section 3.1.1.1.4), or -1 if the frame does not declare one. */
function readContentSize(frame: Uint8Array): number {
  const descriptor = frame[MAGIC.length] ?? 0;
  const isSingleSegment = (descriptor & 0x20) !== 0;
  const sizeFlag = descriptor >> 6;
  if (sizeFlag === 0 && !isSingleSegment) return -1;
  const dictionaryBytes = [0, 1, 2, 4][descriptor & 3] ?? 0;
  // The size follows the descriptor byte, a window byte (absent for a single segment) and the dictionary ID.
  const start = MAGIC.length + 1 + (isSingleSegment ? 0 : 1) + dictionaryBytes;
  const length = 1 << sizeFlag;
  // It is little-endian, and the two-byte form counts from 256.
  let size = length === 2 ? 256 : 0;
  for (let i = 0; i < length; i++) size += (frame[start + i] ?? 0) * 2 ** (8 * i);
  return size;
}

function formatTooLong(bytesMax: number): string {
  const limits = 'output_bytes_max and what is left of output_shared_bytes_max';
  return `it is longer than ${bytesMax} bytes (${limits})`;
}
