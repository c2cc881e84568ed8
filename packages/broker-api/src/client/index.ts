export { createBrokerClient } from './broker-client.ts';
export { BROKER_ADDRESS_FORMS, parseBrokerAddress, redactUrl } from '../payloads/broker-address.ts';
export type {
  BrokerCalls,
  BrokerClient,
  ClusterCalls,
  EventsOptions,
  FailoverOptions,
  ForceOptions,
  NewProxy,
  NewToken,
  ProxyCalls,
  TokenCalls,
  UserCalls,
  WatchOptions,
} from './broker-calls.ts';
export type { ClusterChange } from './cluster-change.ts';
export { isBrokerUnavailable } from './broker-list.ts';
export type { RunningBroker } from '../payloads/brokers.ts';
export { fitsInMemory } from '../payloads/cluster-memory.ts';
export type { MetaSnapshot, MetaStore, StoredProxy } from '../payloads/meta-store.ts';
export type { ResourceCheck } from '../payloads/resource-check.ts';
export type { SuspendedReporter, MassFailure, BlockedFailover } from '../payloads/failovers.ts';
export type {
  ProxyUserStatus,
  UserList,
  UserPayload,
  UserStatus,
  UserUpdate,
} from '../payloads/users.ts';
export { BrokerClientError } from './errors.ts';
export type { BrokerClientErrorCode, BrokerClientErrorDetail } from './errors.ts';
export type { BrokerClientOptions, BrokerHeaders, BrokerTransportOptions } from './options.ts';
export { parseTokenName, TOKEN_NAME_RULE, TOKEN_ROLES } from '../payloads/tokens.ts';
export type { TokenGrant, TokenInfo, TokenRole } from '../payloads/tokens.ts';
export { TIMELINE_EVENTS_MAX } from '../payloads/timeline.ts';
export type {
  TimelineEvent,
  TimelineEventKind,
  TimelinePage,
  TimelineQuery,
  TimelineSeverity,
} from '../payloads/timeline.ts';
export { createConnector, isConnectFailure, toBrokerUrl } from './connector.ts';
export type { ProxyReplies, RelayedReply } from '../payloads/proxy-replies.ts';
export { REBALANCE_LIMITS } from '../payloads/rebalance.ts';
export type {
  MasterLoad,
  RebalanceMetric,
  RebalancePlan,
  RebalanceQuery,
  RebalanceWarning,
  SlotLoad,
  SlotMove,
} from '../payloads/rebalance.ts';
