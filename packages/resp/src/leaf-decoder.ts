import { copyBytes } from './copy-bytes.ts';
import { LF, VERBATIM_PREFIX } from './reply-grammar.ts';
import type { RespValue } from './resp-value.ts';

/** Limits the CPU time spent on converting a big number. */
const BIG_NUMBER_BYTES_MAX = 8192;

/**
 * Decodes the complete, well-formed non-aggregate element in `buf[at, next)`. The result does not share memory with
 * the buffer.
 */
export function decodeLeaf(buf: Buffer, at: number, next: number): RespValue {
  const lineEnd = next - 2;
  switch (buf[at]) {
    case 36: // $
      return isNull(buf, at)
        ? { type: 'null' }
        : { type: 'bulk', value: copyPayload(buf, at, next) };
    case 43: // +
      return { type: 'simple', value: buf.toString('utf8', at + 1, lineEnd) };
    case 58: // :
      return { type: 'integer', value: parseInteger(buf.toString('latin1', at + 1, lineEnd)) };
    case 45: // -
      return { type: 'error', value: buf.toString('utf8', at + 1, lineEnd) };
    case 33: // !
      return { type: 'error', value: copyPayload(buf, at, next).toString() };
    case 44: // ,
      return { type: 'double', value: parseDouble(buf.toString('latin1', at + 1, lineEnd)) };
    case 35: // #
      return { type: 'boolean', value: buf[at + 1] === 116 };
    case 40: // (
      return parseBigNumber(buf.toString('utf8', at + 1, lineEnd));
    case 61: // =
      return parseVerbatim(copyPayload(buf, at, next));
    default:
      // `_`, or `*-1`, which the caller treats as a leaf.
      return { type: 'null' };
  }
}

/** Detects `$-1` and `*-1` by the minus sign after the type byte. */
export function isNull(buf: Uint8Array, at: number): boolean {
  return buf[at + 1] === 45;
}

function copyPayload(buf: Buffer, at: number, next: number): Buffer {
  let lineEnd = at;
  while (buf[lineEnd] !== LF) lineEnd++;
  return copyBytes(buf, lineEnd + 1, next - 2);
}

function parseInteger(text: string): number | bigint {
  const value = Number(text);
  // Adding 0 turns -0, which `:-0` would give, into 0.
  return Number.isSafeInteger(value) ? value + 0 : BigInt(text);
}

function parseBigNumber(text: string): RespValue {
  const isNumber = text.length <= BIG_NUMBER_BYTES_MAX && /^[+-]?\d+$/.test(text);
  return isNumber ? { type: 'bignumber', value: BigInt(text) } : { type: 'simple', value: text };
}

function parseDouble(text: string): number {
  const magnitude = text.replace(/^[+-]/, '');
  if (magnitude === 'nan') return NaN;
  if (magnitude === 'inf') return text.startsWith('-') ? -Infinity : Infinity;
  return Number(text);
}

function parseVerbatim(bytes: Buffer): RespValue {
  const format = bytes.toString('latin1', 0, VERBATIM_PREFIX - 1);
  return { type: 'verbatim', format, value: bytes.subarray(VERBATIM_PREFIX) };
}
