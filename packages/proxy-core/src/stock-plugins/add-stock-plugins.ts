import type { ProxyOptions } from '../options/options.ts';
import { INTERNAL, type InternalPlugin } from '../plugins/command-observer.ts';
import { countOnThread } from '../stats/plugin-counters.ts';
import { createAuditLog } from './audit-log.ts';
import { ReadCache } from './read-cache.ts';

/**
 * Creates the stock plugins of one event loop, and lists them with the application's. The audit log sees commands as the
 * client sent them. The cache sees them as the servers do, so that no other plugin is bypassed.
 * @throws ProxyError INVALID_OPTION.
 */
export function addStockPlugins(options: ProxyOptions, thread: number): ProxyOptions {
  const { cache, auditLog, counters } = options.stockPlugins;
  const count = countOnThread(counters, thread);
  const first = auditLog === null ? [] : createAuditLog(auditLog, options, count);
  const last = cache === null ? [] : [new ReadCache(cache, options.clock, count)];
  return {
    ...options,
    plugins: [...first.map(toSource), ...options.plugins, ...last.map(toSource)],
  };
}

function toSource(internal: InternalPlugin): object {
  return { ...internal.plugin, [INTERNAL]: internal };
}
