export type { CopyFault, TransferLimits, TransferProgress, CopySpeed } from './transfer-types.ts';
export { describeError, TRANSIENT_ERROR } from './error-replies.ts';
export type { TransferEndpoint } from './server-link.ts';
export { SharedSource } from './shared-source.ts';
export { startSlotCopy } from './slot-transfer.ts';
export type { SlotCopy, SlotTransferOptions } from './slot-transfer.ts';
export { MARK_CHANNEL_PREFIX } from './source-tail.ts';
export { IDLE_WRITE } from './stream-effect.ts';
export { sweepSlots } from './sweep-slots.ts';
