export type { ProxyEvents, ProxyServer } from './api.ts';
export { ProxyError } from './errors.ts';
export type { ProxyErrorCode } from './errors.ts';
export { PROXY_OPTIONS } from './options/option-table.ts';
export type { ProxyServerOptions } from './options/options.ts';
export type { UpstreamOption } from './options/upstream-option.ts';
export { createProxyServer } from './proxy-server.ts';
export type { ClientInfo } from './client-info.ts';
