import { SLOT_UNCOVERED } from '../../routing/routing-table.ts';

/**
 * A SCAN cursor that spans servers: one server's own cursor, plus a slot that identifies that server.
 * Servers are scanned in the order of their lowest slots, so cursors survive the addition or removal of other servers.
 *
 * ```text
 *   bit 63 … 14: cursor of the server       bit 13 … 0: its lowest slot when its scan began
 * ```
 *
 * Cursors of Redis always fit. Kvrocks uses all 64 bits itself, so its combined cursor extends to bit 77 and is marked
 * by bit 78. That can in turn be the cursor of another proxy with several masters, and then bit 92 is the mark.
 */
export interface ScanCursor {
  readonly inner: bigint;
  readonly slot: number;
}

const SLOT_BITS = 14n;
const SLOT_MASK = (1n << SLOT_BITS) - 1n;
const CURSOR_MAX = (1n << 64n) - 1n;
const WIDE_MARK = 1n << (64n + SLOT_BITS);

/** Parses a cursor sent by a client. Returns `null` if it is invalid. */
export function parseCursor(text: string): ScanCursor | null {
  if (!/^\d{1,28}$/.test(text)) return null;
  const given = BigInt(text);
  const isNested = (given >> SLOT_BITS) / WIDE_MARK === 1n;
  const value = isNested ? given : given % WIDE_MARK;
  if (given !== markIfWide(value)) return null;
  return { inner: value >> SLOT_BITS, slot: Number(value & SLOT_MASK) };
}

/** Formats a cursor for the client. */
export function formatCursor({ inner, slot }: ScanCursor): string {
  return String(markIfWide((inner << SLOT_BITS) | BigInt(slot)));
}

function markIfWide(value: bigint): bigint {
  return value > CURSOR_MAX && value < WIDE_MARK ? value | WIDE_MARK : value;
}

/** Returns the first slot at or after `slot` that is the lowest slot of a server, or `null` if there is none. */
export function nextScanSlot(slots: Int16Array, slot: number): number | null {
  const seen = new Set<number>();
  for (let i = 0; i < slots.length; i++) {
    const target = slots[i] ?? SLOT_UNCOVERED;
    if (target < 0 || seen.has(target)) continue;
    if (i >= slot) return i;
    seen.add(target);
  }
  return null;
}
