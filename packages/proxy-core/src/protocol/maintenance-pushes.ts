// The maintenance notifications of Redis Enterprise. Clients reject numbers that are not RESP integers.
import { Buffer } from 'node:buffer';
import { formatRanges, type SlotRanges } from '@undermoon/slots';

/** Encodes `SMIGRATING`: these slots are about to move, so replies may be delayed. */
export function encodeMigratingPush(id: number, ranges: SlotRanges): Buffer {
  return Buffer.from(`>3\r\n${bulk('SMIGRATING')}:${id}\r\n${bulk(formatRanges(ranges, ','))}`);
}

/** Encodes `SMIGRATED`: these slots have moved between two `host:port` addresses. Clients apply each `id` once. */
export function encodeMigratedPush(
  id: number,
  from: string,
  to: string,
  ranges: SlotRanges,
): Buffer {
  const entry = [from, to, formatRanges(ranges, ',')].map(bulk).join('');
  return Buffer.from(`>3\r\n${bulk('SMIGRATED')}:${id}\r\n*1\r\n*3\r\n${entry}`);
}

/** Encodes `MOVING`: reconnect within `seconds` to `address`, or to the configured address if it is `null`. */
export function encodeMovingPush(id: number, seconds: number, address: string | null): Buffer {
  const endpoint = address === null ? '_\r\n' : bulk(address);
  return Buffer.from(`>4\r\n${bulk('MOVING')}:${id}\r\n:${seconds}\r\n${endpoint}`);
}

function bulk(text: string): string {
  return `$${Buffer.byteLength(text)}\r\n${text}\r\n`;
}
