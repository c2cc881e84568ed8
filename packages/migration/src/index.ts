export type { CopyFault, CopyLimits, CopyProgress, CopySpeed } from './copy-types.ts';
export { describeError, TRANSIENT_ERROR } from './error-replies.ts';
export type { CopyServer } from './server-link.ts';
export { SharedSource } from './shared-source.ts';
export { startSlotCopy } from './slot-copy.ts';
export type { SlotCopy, SlotCopyOptions } from './slot-copy.ts';
export { MARK_CHANNEL_PREFIX } from './source-tail.ts';
export { IDLE_WRITE } from './stream-effect.ts';
export { sweepSlots } from './sweep-slots.ts';
