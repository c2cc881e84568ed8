// The replies to UMCTL SLOTSTATS: `name:value` lines as in INFO, with `slots:12=345,…` for the slots that are not zero.
import { SLOT_COUNT } from '@undermoon/slots';

/** Pairs of a slot and its value. Slots whose value is zero are omitted. */
export type SlotValues = readonly (readonly [slot: number, value: number])[];

/** The reply to `UMCTL SLOTSTATS TRAFFIC`. */
export interface SlotTraffic {
  /** Identifies the proxy process. The counters of different processes cannot be compared. */
  readonly bootId: string;
  /** Estimated number of key accesses that the proxy's own servers have served since it started. */
  readonly slots: SlotValues;
}

/** The reply to `UMCTL SLOTSTATS MEMORY`: one step of a scan of a server's keys. */
export interface SlotMemoryStep {
  /** The cursor for the next step, or `0` if the scan is complete. */
  readonly cursor: string;
  /** Number of keys that this step has measured. */
  readonly scannedKeys: number;
  /** The memory usage of those keys, in bytes. */
  readonly slots: SlotValues;
  /** Number of keys on the server. */
  readonly keyCount: number;
  /** The server's memory usage without its startup memory and its buffers. */
  readonly datasetBytes: number;
  /** The memory usage that counts towards `maxmemory`. */
  readonly usedBytes: number;
  /** `maxmemory`, or 0 for no limit. */
  readonly maxBytes: number;
  /** True if the server has an `allkeys-*` eviction policy. */
  readonly isEvicting: boolean;
}

/** Lists the entries of an array with one number per slot that are not zero, rounded to integers. */
export function toSlotValues(perSlot: ArrayLike<number>): SlotValues {
  const values: (readonly [number, number])[] = [];
  for (let slot = 0; slot < perSlot.length; slot++) {
    const value = Math.round(perSlot[slot] ?? 0);
    if (value > 0) values.push([slot, value]);
  }
  return values;
}

/** Encodes the reply to `UMCTL SLOTSTATS TRAFFIC`. */
export function encodeSlotTraffic({ bootId, slots }: SlotTraffic): string {
  return `boot_id:${bootId}\n${encodeSlots(slots)}`;
}

/** Parses the reply to `UMCTL SLOTSTATS TRAFFIC`. Returns `null` if it is malformed. */
export function parseSlotTraffic(text: string): SlotTraffic | null {
  const bootId = getField(text, 'boot_id');
  const slots = parseSlots(text);
  return bootId === null || slots === null ? null : { bootId, slots };
}

/** Encodes the reply to `UMCTL SLOTSTATS MEMORY`. */
export function encodeSlotMemoryStep(step: SlotMemoryStep): string {
  return [
    `cursor:${step.cursor}`,
    `scanned_keys:${step.scannedKeys}`,
    `keys:${step.keyCount}`,
    `dataset_bytes:${step.datasetBytes}`,
    `used_bytes:${step.usedBytes}`,
    `max_bytes:${step.maxBytes}`,
    `evicts:${step.isEvicting ? 1 : 0}`,
    encodeSlots(step.slots),
  ].join('\n');
}

/** Parses the reply to `UMCTL SLOTSTATS MEMORY`. Returns `null` if it is malformed. */
export function parseSlotMemoryStep(text: string): SlotMemoryStep | null {
  const cursor = getField(text, 'cursor');
  const slots = parseSlots(text);
  const getCount = (name: string): number => parseCount(getField(text, name));
  const counts = {
    scannedKeys: getCount('scanned_keys'),
    keyCount: getCount('keys'),
    datasetBytes: getCount('dataset_bytes'),
    usedBytes: getCount('used_bytes'),
    maxBytes: getCount('max_bytes'),
  };
  if (cursor === null || slots === null || Object.values(counts).some(Number.isNaN)) return null;
  return { cursor, slots, ...counts, isEvicting: getCount('evicts') === 1 };
}

function encodeSlots(slots: SlotValues): string {
  return `slots:${slots.map(([slot, value]) => `${slot}=${value}`).join(',')}`;
}

function parseSlots(text: string): SlotValues | null {
  const field = getField(text, 'slots');
  if (field === null) return null;
  const slots = (field === '' ? [] : field.split(',', SLOT_COUNT)).map((item) => {
    const [slot = null, value = null] = item.split('=');
    return [parseCount(slot), parseCount(value)] as const;
  });
  return slots.every(([slot, value]) => slot < SLOT_COUNT && value >= 0) ? slots : null;
}

function getField(text: string, name: string): string | null {
  return new RegExp(`^${name}:(.*)$`, 'm').exec(text)?.[1] ?? null;
}

function parseCount(text: string | null): number {
  return /^\d{1,20}$/.test(text ?? '') ? Number(text) : Number.NaN;
}
