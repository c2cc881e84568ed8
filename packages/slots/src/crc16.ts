import { checkOffsets, toBytes } from './arguments.ts';

// CRC16/XMODEM (polynomial 0x1021, initial value 0), as required by the Redis Cluster specification.
const TABLE: Uint16Array = buildTable();

function buildTable(): Uint16Array {
  const table = new Uint16Array(256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte << 8;
    for (let bit = 0; bit < 8; bit++) crc = crc & 0x8000 ? (crc << 1) ^ 0x1021 : crc << 1;
    table[byte] = crc & 0xffff;
  }
  return table;
}

/** Second table for slicing-by-2, which processes two bytes per step and saves a third of the time. */
const FIRST_OF_TWO: Uint16Array = TABLE.map((crc) => ((crc & 0xff) << 8) ^ TABLE[crc >>> 8]!);

/**
 * Computes the CRC16/XMODEM of `data`, or of its bytes from `start` up to `end`. A string is encoded as UTF-8.
 * @throws TypeError INVALID_ARGUMENT if an argument has another type, or an offset is out of range.
 */
export function crc16(data: string | Uint8Array, start = 0, end?: number): number {
  const bytes = toBytes('data', data);
  checkOffsets(bytes, start, end ?? bytes.length);
  return crc16Unchecked(bytes, start, end ?? bytes.length);
}

/** Computes the CRC16/XMODEM of `bytes[start, end)`. */
export function crc16Unchecked(bytes: Uint8Array, start: number, end: number): number {
  let crc = 0;
  let i = start;
  for (; i + 1 < end; i += 2) {
    crc = FIRST_OF_TWO[(crc >>> 8) ^ bytes[i]!]! ^ TABLE[(crc & 0xff) ^ bytes[i + 1]!]!;
  }
  return i < end ? ((crc & 0xff) << 8) ^ TABLE[(crc >>> 8) ^ bytes[i]!]! : crc;
}

/**
 * Like `crc16`, but returns -1 if the range contains `stopByte`. The check is almost free inside the latency-bound
 * CRC loop, whereas a separate scan would take as long as the checksum.
 */
export function crc16Without(
  bytes: Uint8Array,
  start: number,
  end: number,
  stopByte: number,
): number {
  let crc = 0;
  let i = start;
  for (; i + 1 < end; i += 2) {
    const first = bytes[i]!;
    const second = bytes[i + 1]!;
    if (first === stopByte || second === stopByte) return -1;
    crc = FIRST_OF_TWO[(crc >>> 8) ^ first]! ^ TABLE[(crc & 0xff) ^ second]!;
  }
  if (i >= end) return crc;
  const last = bytes[i]!;
  return last === stopByte ? -1 : ((crc & 0xff) << 8) ^ TABLE[(crc >>> 8) ^ last]!;
}
