/**
 * This entry point is stable: an export is deprecated for one minor release before it changes incompatibly.
 * @packageDocumentation
 */
export type { BrokerHeaders, BrokerTransportOptions } from '@undermoon/broker-api/client';
export { createCoordinator } from './shell/coordinator.ts';
export type { Coordinator } from './shell/coordinator.ts';
export type { CoordinatorOptions } from './options.ts';
export type {
  CoordinatorEvents,
  CoordinatorNotice,
  CoordinatorNotices,
  ShardNotice,
} from './core/notice.ts';
export type { BlockedProxy, CoordinatorStatus } from './core/status.ts';
export { FailoverError } from './errors.ts';
export type { FailoverErrorCode } from './errors.ts';
export type { CoordinatorStats, RequestCounts } from './shell/metrics.ts';
