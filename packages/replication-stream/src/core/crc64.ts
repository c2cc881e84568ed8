import { Buffer } from 'node:buffer';
import { CRC64_DATA_AT, CRC64_DATA_BYTES, CRC64_STATE_AT, crc64Module } from './crc64-module.ts';

/** The reflected CRC-64/Jones polynomial, as two 32-bit halves. */
const POLYNOMIAL_HIGH = 0x95ac9329;
const POLYNOMIAL_LOW = 0xac4bc9b5;
const TABLES = 16;

/** Below this size, calling the WebAssembly module costs more than it saves. */
const MODULE_BYTES_MIN = 32;
/** Up to this size, a loop copies faster than `copy`. */
const LOOP_COPY_BYTES_MAX = 48;

/** `@types/node` does not declare WebAssembly; only the DOM library does. */
declare const WebAssembly:
  | undefined
  | {
      readonly Module: new (bytes: Uint8Array) => object;
      readonly Instance: new (module: object) => { readonly exports: Exports };
    };

/** The exports of the WebAssembly module. */
interface Exports {
  readonly memory: { readonly buffer: ArrayBuffer };
  readonly update: (at: number, end: number) => void;
}

interface FastSum {
  readonly bytes: Uint8Array;
  /** The low and high halves of the checksum. */
  readonly state: Int32Array;
  readonly update: Exports['update'];
}

/** It takes any Uint8Array, and unlike `set`, needs no view of the range. */
// oxlint-disable-next-line typescript/unbound-method -- it is called with a receiver
const copyRange: Buffer['copy'] = Buffer.alloc(0).copy;

// Element 2 * (256 * table + byte) is the low half of a table entry, and the next element is its high half.
const ELEMENTS = buildTables();
let fastSum: FastSum | null = null;
let isFastSumTried = false;

/**
 * Incrementally computes the CRC-64 used by RDB files and DUMP payloads. Its entire state is `low` and `high`,
 * which can be saved and restored.
 */
export class Crc64 {
  low = 0;
  high = 0;

  reset(): void {
    this.low = 0;
    this.high = 0;
  }

  update(bytes: Uint8Array, start: number, end: number): void {
    const fast = end - start < MODULE_BYTES_MIN ? null : (fastSum ?? openFastSum());
    if (fast === null) this.#updateByByte(bytes, start, end);
    else this.#updateByModule(fast, bytes, start, end);
  }

  /** Compares the checksum with the 8 little-endian bytes at `at`. */
  equals(bytes: Uint8Array, at: number): boolean {
    for (let i = 0; i < 4; i++) {
      if (bytes[at + i] !== ((this.low >>> (8 * i)) & 255)) return false;
      if (bytes[at + 4 + i] !== ((this.high >>> (8 * i)) & 255)) return false;
    }
    return true;
  }

  /** Writes the checksum as 8 little-endian bytes. */
  write(target: Uint8Array, at: number): void {
    for (let i = 0; i < 4; i++) {
      target[at + i] = this.low >>> (8 * i);
      target[at + 4 + i] = this.high >>> (8 * i);
    }
  }

  #updateByByte(bytes: Uint8Array, start: number, end: number): void {
    let low = this.low;
    let high = this.high;
    for (let at = start; at < end; at++) {
      const element = ((low ^ bytes[at]!) & 255) * 2;
      low = ((low >>> 8) | (high << 24)) ^ ELEMENTS[element]!;
      high = (high >>> 8) ^ ELEMENTS[element + 1]!;
    }
    this.low = low;
    this.high = high;
  }

  #updateByModule(fast: FastSum, bytes: Uint8Array, start: number, end: number): void {
    const { state } = fast;
    state[0] = this.low;
    state[1] = this.high;
    let at = start;
    do {
      const stop = end - at > CRC64_DATA_BYTES ? at + CRC64_DATA_BYTES : end;
      if (stop - at > LOOP_COPY_BYTES_MAX)
        copyRange.call(bytes, fast.bytes, CRC64_DATA_AT, at, stop);
      else copyByLoop(bytes, at, stop, fast.bytes);
      fast.update(CRC64_DATA_AT, CRC64_DATA_AT + stop - at);
      at = stop;
    } while (at < end);
    this.low = state[0]!;
    this.high = state[1]!;
  }
}

function copyByLoop(bytes: Uint8Array, start: number, end: number, target: Uint8Array): void {
  const shift = CRC64_DATA_AT - start;
  for (let at = start; at < end; at++) target[at + shift] = bytes[at]!;
}

/** Cold path: runs once per thread. Returns `null` if WebAssembly is disabled, which selects the bytewise fallback. */
function openFastSum(): FastSum | null {
  if (isFastSumTried || typeof WebAssembly === 'undefined') return null;
  isFastSumTried = true;
  const instance = new WebAssembly.Instance(new WebAssembly.Module(crc64Module()));
  const { memory, update } = instance.exports;
  new Int32Array(memory.buffer, 0, ELEMENTS.length).set(ELEMENTS);
  const state = new Int32Array(memory.buffer, CRC64_STATE_AT, 2);
  fastSum = { bytes: new Uint8Array(memory.buffer), state, update };
  return fastSum;
}

function buildTables(): Int32Array {
  const elements = new Int32Array(TABLES * 256 * 2);
  for (let byte = 0; byte < 256; byte++) {
    let low = byte;
    let high = 0;
    for (let bit = 0; bit < 8; bit++) {
      const isSet = (low & 1) === 1;
      low = (low >>> 1) | (high << 31);
      high >>>= 1;
      if (isSet) {
        low ^= POLYNOMIAL_LOW;
        high ^= POLYNOMIAL_HIGH;
      }
    }
    elements[2 * byte] = low;
    elements[2 * byte + 1] = high;
  }
  // Each entry is the corresponding entry of the previous table, extended by one zero byte.
  for (let at = 512; at < elements.length; at += 2) {
    const low = elements[at - 512]!;
    const high = elements[at - 511]!;
    const next = (low & 255) * 2;
    elements[at] = ((low >>> 8) | (high << 24)) ^ elements[next]!;
    elements[at + 1] = (high >>> 8) ^ elements[next + 1]!;
  }
  return elements;
}
