import { Buffer } from 'node:buffer';
import { keySlot, type SlotId } from '@undermoon/slots';

/** The slot of a key or a channel whose bytes are kept as latin1 text. */
export function slotOfName(name: string): SlotId {
  return keySlot(Buffer.from(name, 'latin1'), 0, name.length);
}
