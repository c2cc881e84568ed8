// Turns a RESP3 reply into the one that the same command has in RESP2. That is possible only for the commands of
// `local-commands.ts`, whose replies are a scalar, a collection of scalars, or an array of pairs that RESP2 flattens.
import { Buffer } from 'node:buffer';
import { scanReply } from '@undermoon/resp';
import type { Block, BlockPool } from './block-pool.ts';

const ARRAY = 0x2a;
const BULK = 0x24;
const CR = 0x0d;
const DOUBLE = 0x2c;
const MAP = 0x25;
const NULL = 0x5f;
const SET = 0x7e;
const NULL_BULK = Buffer.from('$-1\r\n');
/** The length of `*2\r\n`. */
const PAIR_HEAD_BYTES = 4;

/** Converts the complete reply `bytes[start, end)`. */
export function toResp2(bytes: Buffer, start: number, end: number, pool: BlockPool): Block {
  const type = bytes[start];
  if (type === BULK) return pool.copy(bytes, start, end);
  // No element more than doubles: `,0\r\n` has four bytes, and `$1\r\n0\r\n` has seven.
  const out = pool.acquire(2 * (end - start));
  let at = start;
  if (type === ARRAY || type === MAP || type === SET) {
    let count = 0;
    while (bytes[++at] !== CR) count = 10 * count + bytes[at]! - 0x30;
    at += 2;
    out.appendLine(ARRAY, type === MAP || (at < end && bytes[at] === ARRAY) ? 2 * count : count);
  }
  while (at < end) {
    if (bytes[at] === ARRAY) at += PAIR_HEAD_BYTES;
    const next = scanReply(bytes, at, end);
    if (bytes[at] === NULL) out.append(NULL_BULK, 0, NULL_BULK.length);
    else if (bytes[at] === DOUBLE) {
      out.appendLine(BULK, next - at - 3);
      out.append(bytes, at + 1, next);
    } else out.append(bytes, at, next);
    at = next;
  }
  return out;
}
