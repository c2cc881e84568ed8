/**
 * This entry point is experimental: it can change in any minor release.
 * @experimental
 * @packageDocumentation
 */
export { openConnection } from './open-connection.ts';
export type { ConnectAddress, ConnectOptions, Timers } from './open-connection.ts';
export { RedisControlClient } from './redis-control-client.ts';
export type {
  ControlCredentials,
  ControlFailure,
  ControlReply,
  ControlResult,
  RedisControlClientOptions,
  RedisCredentials,
} from './redis-control-client.ts';
