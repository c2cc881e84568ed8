import { Buffer } from 'node:buffer';
import { checkString } from './arguments.ts';
import { keySlot } from './key-slot.ts';
import type { SlotId } from './slot-id.ts';

/** Computes the hash slot of a key or channel whose bytes are stored as a latin1 string. */
export function latin1KeySlot(name: string): SlotId {
  checkString('name', name);
  return keySlot(Buffer.from(name, 'latin1'), 0, name.length);
}
