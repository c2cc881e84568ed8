import { Buffer } from 'node:buffer';
import { keySlot } from './key-slot.ts';
import type { SlotId } from './slot-id.ts';

/** The slot of a key or a channel whose bytes are kept as latin1 text. */
export function slotOfName(name: string): SlotId {
  return keySlot(Buffer.from(name, 'latin1'), 0, name.length);
}
