import { stringKeySlot } from '@undermoon/slots';
import { getSlotRuns } from '../../routing/slot-runs.ts';

/**
 * A SCAN cursor that spans nodes: one node's own cursor, plus the position of that node; see `findScanStep`.
 *
 * ```text
 *   bit 63 … 14: cursor of the node       bit 13 … 0: its position
 * ```
 *
 * Cursors of Redis always fit. Kvrocks uses all 64 bits itself, so its combined cursor extends to bit 77 and is marked
 * by bit 78. That can in turn be the cursor of another proxy with several masters, and then bit 92 is the mark.
 */
interface ScanCursor {
  readonly inner: bigint;
  readonly position: number;
}

const POSITION_BITS = 14n;
const POSITION_MASK = (1n << POSITION_BITS) - 1n;
/** Nodes have the positions 1 to this number. Position 0 is reserved for the cursor 0, which starts and ends a scan. */
const POSITION_COUNT = Number(POSITION_MASK);
const CURSOR_MAX = (1n << 64n) - 1n;
const WIDE_MARK = 1n << (64n + POSITION_BITS);

/** Parses a cursor sent by a client. Returns `null` if it is invalid. */
export function parseCursor(text: string): ScanCursor | null {
  if (!/^\d{1,28}$/.test(text)) return null;
  const given = BigInt(text);
  // With bit 92 as the mark, it belongs to the inner cursor and stays. A mark at bit 78 is removed.
  const isNested = (given >> POSITION_BITS) / WIDE_MARK === 1n;
  const value = isNested ? given : given % WIDE_MARK;
  // Accept only what `formatCursor` can produce.
  if (given !== markIfWide(value)) return null;
  return { inner: value >> POSITION_BITS, position: Number(value & POSITION_MASK) };
}

/** Formats a cursor for the client. */
export function formatCursor({ inner, position }: ScanCursor): string {
  return String(markIfWide((inner << POSITION_BITS) | BigInt(position)));
}

function markIfWide(value: bigint): bigint {
  return value > CURSOR_MAX && value < WIDE_MARK ? value | WIDE_MARK : value;
}

/** Where one step of a scan runs. */
export interface ScanStep {
  /** The index of the server or proxy to scan, or -1 if no node has slots. */
  readonly target: number;
  /** The cursor to send to that node. */
  readonly cursor: string;
  /** Converts the cursor that the node has returned to the client's. */
  readonly advance: (next: string) => string;
}

/**
 * Decodes a cursor over the owners of `slots`, which are scanned in the order of their lowest slots. Positions are
 * offset by a hash of the layout. After a change, a position is almost certainly out of range, and the scan starts
 * over.
 * @param getNode Names the node that has a target. Targets with the same name count as one, and unnamed ones are
 * skipped.
 * @param prefixes The prefix rules, whose change moves keys too. `null` ignores slots that move between the same nodes.
 * @returns `null` if the cursor is invalid.
 */
export function findScanStep(
  cursor: string,
  slots: Int16Array,
  getNode: (target: number) => string | undefined,
  prefixes: readonly string[] | null = [],
): ScanStep | null {
  const given = parseCursor(cursor);
  if (given === null) return null;
  const targets = new Map<string, number>();
  let layout = '';
  let previous: string | undefined;
  // A run is a range of slots with the same target (`value`), which is negative if they have no owner.
  for (const { start, value } of getSlotRuns(slots)) {
    const node = value < 0 ? undefined : getNode(value);
    if (node !== previous) layout += `${start} ${node} `;
    if (node !== undefined) targets.set(node, value);
    previous = node;
  }
  // The slot function (CRC16) serves only as a hash here.
  const offset = stringKeySlot(prefixes ? layout + prefixes.join() : [...targets.keys()].join());
  const nodes = Array.from(targets.values(), (target, i) => ({
    target,
    position: 1 + ((offset + i) % POSITION_COUNT),
  }));
  const found = nodes.findIndex(({ position }) => position === given.position);
  const index = Math.max(0, found);
  return {
    target: nodes[index]?.target ?? -1,
    cursor: found < 0 ? '0' : String(given.inner),
    advance(next) {
      // When a node is finished, go on to the next. After the last one, the cursor becomes 0.
      const position = nodes[next === '0' ? index + 1 : index]?.position ?? 0;
      return formatCursor({ inner: BigInt(next), position });
    },
  };
}
