export { parseBrokerAddress } from '@undermoon/broker-api/client';
export type { BrokerHeaders, BrokerTransportOptions } from '@undermoon/broker-api/client';
export { createCoordinator } from './shell/coordinator.ts';
export type { Coordinator } from './shell/coordinator.ts';
export type { CoordinatorOptions } from './options.ts';
export type { CoordinatorNotice, CoordinatorNotices, ShardNotice } from './core/notice.ts';
export type { BlockedProxy, CoordinatorStatus } from './core/status.ts';
export { FailoverError } from './errors.ts';
export type { FailoverErrorCode } from './errors.ts';
