/**
 * This entry point is experimental: it can change in any minor release.
 * @experimental
 * @packageDocumentation
 */
export { KeyPlacement } from '@undermoon/slots';
export type { ClientKey } from './import/cluster-keys.ts';
export { KeyOwner, KeyOwners } from './import/key-owners.ts';
export type { KeyDecision, KeyWrite } from './import/key-owners.ts';
export type { LeftOut } from './import/left-out.ts';
export { MoveResolver } from './import/move-resolver.ts';
export type { DumpedValue, InternalKey, Resolution, ResolvedKey } from './import/move-resolver.ts';
export type { PlacedSlots } from './protocol/key-selector.ts';
export type { TransferEndpoint, WriteGate } from './protocol/server-link.ts';
export { startShardTransfer } from './transfer/shard-transfer.ts';
export type { ShardTransfer, ShardTransferOptions } from './transfer/shard-transfer.ts';
export { SharedSource } from './source/shared-source.ts';
export { startSlotTransfer } from './transfer/slot-transfer.ts';
export type { SlotTransfer, SlotTransferOptions } from './transfer/slot-transfer.ts';
export { sweepSlots } from './transfer/sweep-slots.ts';
export type { SlotSweep, SweepErrorCode, SweepOptions } from './transfer/sweep-slots.ts';
export type {
  FinishOptions,
  TransferErrorCode,
  TransferLimits,
  TransferProgress,
  TransferSpeed,
} from './transfer-types.ts';
