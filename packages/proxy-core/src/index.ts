/**
 * This entry point is stable: an export is deprecated for one minor release before it changes incompatibly.
 * @packageDocumentation
 */
export type { KeyStatsOptions, ProxyEvents, ProxyServer } from './api.ts';
export type { NodeMetadata, ProxyMetadata, SlotMetadata } from './control/set-metadata.ts';
export type { Grant } from './auth/grant.ts';
export { ProxyError } from './errors.ts';
export type { ProxyErrorCode } from './errors.ts';
export type { HandleOptions } from './options/handle-options.ts';
export { PROXY_OPTIONS } from './options/option-table.ts';
export type { LoginOptions } from './options/login-options.ts';
export type { ProxyRuntimeOptions, ProxyServerOptions } from './options/options.ts';
export type {
  UpstreamCredentials,
  UpstreamCredentialsProvider,
  UpstreamOption,
} from './options/upstream-option.ts';
export type {
  Call,
  Command,
  CommandArgument,
  CommandContext,
  CommandResult,
  CommandTrace,
  CustomCommand,
  Denial,
  Next,
  PluginContext,
  ProxyPlugin,
  ReplyResult,
} from './plugins/api/plugin.ts';
export type { AuditLogPlugin, CachePlugin, StockPlugin } from './plugins/api/stock-plugin.ts';
export type { PluginStats } from './stats/plugin-counters.ts';
export type { Reply } from '@undermoon/resp';
export { createProxyServer } from './proxy-server.ts';
export type { ClientInfo } from './client-info.ts';
export type { Authenticate, Login } from './session/authenticator.ts';
export type { SocketKind } from './sockets/transport.ts';
export type { SlowLogSettings } from './stats/slow-log.ts';
export type { BackendStats } from './stats/proxy-stats.ts';
export { formatProxyMetrics, PROXY_METRICS } from './stats/proxy-metrics.ts';
export type { BackendLoad, NodeStats, ProxyStats } from './stats/stats-snapshot.ts';
export type { FamilyStats, RequestStats } from './stats/traffic-counters.ts';
export { STOCK_PLUGIN_LIMITS } from './options/stock-plugin-options.ts';
