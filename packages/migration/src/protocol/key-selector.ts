import { Buffer } from 'node:buffer';
import { SLOT_COUNT, type KeyPlacement, type SlotRanges } from '@undermoon/slots';

/** Checks whether the key `bytes[start, end)` is one of those that a transfer or a sweep works on. */
export type KeySelector = (bytes: Uint8Array, start: number, end: number) => boolean;

/** The keys in some slots of one cluster. */
export interface PlacedSlots {
  /** The cluster's rules for the slot of a key. Plain servers and Redis Cluster have `new KeyPlacement([])`. */
  readonly placement: KeyPlacement;
  readonly slots: SlotRanges;
}

export function selectSlots({ placement, slots }: PlacedSlots): KeySelector {
  const marks = new Uint8Array(SLOT_COUNT);
  for (const [start, end] of slots) marks.fill(1, start, end + 1);
  return (bytes, start, end) => marks[placement.getSlot(bytes, start, end)] === 1;
}

/** Applies a selector to a key whose bytes are stored as a latin1 string. */
export function isNameSelected(selector: KeySelector, key: string): boolean {
  return selector(Buffer.from(key, 'latin1'), 0, key.length);
}

/** Throws INVALID_OPTION unless the option with the name `path` is a `KeyPlacement`. */
export function validatePlacement(placement: KeyPlacement | undefined, path: string): void {
  // Not `instanceof`: each package bundles its own copy of the class.
  if (typeof placement?.getSlot === 'function') return;
  throw Object.assign(new RangeError(`${path} must be a KeyPlacement`), { code: 'INVALID_OPTION' });
}
