import { PROXY_OPTIONS, type ProxyServerOptions, type StockPlugin } from '@undermoon/proxy-core';
import { SettingsError, type SettingValues, toOptions, toTlsOptions } from '@undermoon/settings';

import type { PROXY_SETTINGS } from './settings.ts';
import { findLoginInUrl, toUpstream } from './upstream-settings.ts';

/** Converts the command's settings to options for `createProxyServer`. */
export function toProxyOptions(values: SettingValues<typeof PROXY_SETTINGS>): ProxyServerOptions {
  if (values.upstream === null) checkControlPassword(values);
  return {
    ...toOptions(PROXY_OPTIONS, values),
    upstream: toUpstream(values),
    plugins: [...values.plugin, ...listStockPlugins(values)],
    tls: toTlsOptions(values),
    slowLog: {
      slowerThanUs: values.slowlog_log_slower_than,
      entriesMax: values.slowlog_len,
      sampleRate: values.slowlog_sample_rate,
    },
    metadataWaitMs: values.failure_timeout_ms,
    // The proxy owns this process, so it can safely block the event loop briefly and use private Node.js APIs.
    sockets: 'raw-handle',
    pausesWhenBusy: values.backend_batch_strategy !== 'disabled',
  };
}

/** Returns the flags with which redis-cli logs in to a proxy in upstream mode. */
export function formatLoginFlags(values: SettingValues<typeof PROXY_SETTINGS>): string {
  if ((values.password ?? values.password_file) !== null) return ' --askpass';
  if (values.acl_file !== null) return ' --user NAME --askpass   # A user of the ACL file';
  const login = findLoginInUrl(values);
  const user = login === null ? values.backend_username : login.username;
  return `${user ? ` --user ${user}` : ''} --askpass   # The password of the upstream`;
}

function listStockPlugins(values: SettingValues<typeof PROXY_SETTINGS>): readonly StockPlugin[] {
  const { cache_keys: keys, audit_log_path: path, audit_log_match: match } = values;
  const plugins: StockPlugin[] = [];
  if (keys.length > 0)
    plugins.push({
      use: 'cache',
      keys,
      ttlMs: values.cache_ttl_ms,
      bytesMax: values.cache_bytes_max,
    });
  if (path !== null) {
    plugins.push({
      use: 'audit-log',
      path,
      match: match.length === 0 ? undefined : match,
      args: values.audit_log_args,
      bytesMax: values.audit_log_bytes_max,
    });
  }
  return plugins;
}

/** An embedded proxy can get its metadata from its host program, but this command needs a coordinator to log in. */
function checkControlPassword(values: SettingValues<typeof PROXY_SETTINGS>): void {
  const hasPassword = (values.password ?? values.password_file) !== null;
  const hasControlPassword = (values.control_password ?? values.control_password_file) !== null;
  if (!hasPassword || hasControlPassword || values.allow_unauthenticated_control) return;
  throw new SettingsError({
    code: 'INVALID_VALUE',
    text: 'password requires control_password, with which coordinators and other proxies log in. Set UNDERMOON_CONTROL_PASSWORD on all proxies, coordinators and brokers, or set allow_unauthenticated_control while undermoon 0.6 peers remain.',
  });
}
