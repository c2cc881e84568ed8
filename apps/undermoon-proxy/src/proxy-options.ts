import { PROXY_OPTIONS, type ProxyServerOptions } from '@undermoon/proxy-core';
import type { SettingValues } from '@undermoon/settings';

import type { PROXY_SETTINGS } from './settings.ts';

/** Converts the command's settings to options for `createProxyServer`. */
export function toProxyOptions(values: SettingValues<typeof PROXY_SETTINGS>): ProxyServerOptions {
  const valuesByName = new Map(Object.entries(values));
  const options = Object.entries(PROXY_OPTIONS).map(
    ([name, { option }]) => [option, valuesByName.get(name)] as const,
  );
  return {
    ...Object.fromEntries(options),
    slowLog: {
      slowerThanUs: values.slowlog_log_slower_than,
      entriesMax: values.slowlog_len,
      sampleRate: values.slowlog_sample_rate,
    },
    // The proxy owns this process, so it can safely block the event loop briefly and use private Node.js APIs.
    sockets: 'raw-handle',
    pausesWhenBusy: values.backend_batch_strategy !== 'disabled',
  };
}
