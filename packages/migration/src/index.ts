/**
 * This entry point is experimental: it can change in any minor release.
 * @experimental
 * @packageDocumentation
 */
export type { ClientKey } from './cluster-keys.ts';
export { KeyOwner, KeyOwners } from './key-owners.ts';
export type { KeyDecision, KeyWrite } from './key-owners.ts';
export type { LeftOut } from './left-out.ts';
export { MoveResolver } from './move-resolver.ts';
export type { DumpedValue, InternalKey, Resolution, ResolvedKey } from './move-resolver.ts';
export type { TransferEndpoint } from './server-link.ts';
export { startShardTransfer } from './shard-transfer.ts';
export type { ShardTransferOptions } from './shard-transfer.ts';
export { SharedSource } from './shared-source.ts';
export { startSlotTransfer } from './slot-transfer.ts';
export type { SlotTransfer, SlotTransferOptions } from './slot-transfer.ts';
export { sweepSlots } from './sweep-slots.ts';
export type { SlotSweep, SweepErrorCode, SweepOptions } from './sweep-slots.ts';
export type {
  FinishOptions,
  TransferErrorCode,
  TransferLimits,
  TransferProgress,
  TransferSpeed,
} from './transfer-types.ts';
