// Stock plugins are the built-in ones, which the `plugins` option selects by name, as in `{ use: 'cache' }`.
import { resolve } from 'node:path';
import { suggestion } from '@undermoon/runtime';
import type { AuditLogPlugin, CachePlugin, StockPlugin } from '../plugins/api/stock-plugin.ts';
import { check, checkOptionNames, isStringArray } from '../plugins/policies/check-options.ts';
import { createPluginCounters } from '../stats/plugin-counters.ts';

const NAMES: readonly string[] = ['cache', 'audit-log'];
/** The size of the shared counters with which threads invalidate each other's entries. Replies are not stored there. */
const CACHE_MEMORY_BYTES = 2 ** 20;
const KEY_PATTERN = /^[^*]+\*?$|^\*$/;

/** The defaults and bounds of the numeric options. The audit log buffers strings, whose length is limited. */
export const STOCK_PLUGIN_LIMITS = {
  cacheTtlMs: { default: 1000, min: 1 },
  bytesMax: {
    cache: { default: 67_108_864, min: 1024, max: 1_073_741_824 },
    'audit-log': { default: 16_777_216, min: 1024, max: 268_435_456 },
  },
} as const;

/** `bytesMax` is the share of one thread. All threads have the same `memory`. */
export interface CacheSettings {
  readonly keys: readonly string[];
  readonly ttlMs: number;
  readonly bytesMax: number;
  readonly memory: SharedArrayBuffer;
}

export interface AuditLogSettings {
  /** The absolute path of the log file, or `null` for stdout. */
  readonly path: string | null;
  /** The commands to record, or `undefined` for all. With `args`, their arguments are recorded too. */
  readonly match: readonly string[] | undefined;
  readonly args: boolean;
  readonly bytesMax: number;
  readonly memory: SharedArrayBuffer;
}

/** The validated stock plugins. It can be sent to other threads. */
export interface StockPluginSettings {
  readonly cache: CacheSettings | null;
  readonly auditLog: AuditLogSettings | null;
  /** The hits and misses of the cache, and the written and dropped audit records, of each thread. */
  readonly counters: Float64Array;
}

export function isStockPlugin(value: unknown): value is StockPlugin {
  return typeof value === 'object' && value !== null && 'use' in value && !('name' in value);
}

/**
 * Validates the stock plugins among the `plugins` option.
 * @throws ProxyError INVALID_OPTION. The message never contains a password.
 */
export function resolveStockPlugins(option: unknown, threads: number): StockPluginSettings {
  const all = Array.isArray(option) ? option.filter(isStockPlugin) : [];
  for (const { use } of all) {
    const hint = typeof use === 'string' ? suggestion(use, NAMES, '"') : '';
    check('plugins', NAMES.includes(use), `use must be one of ${NAMES.join(', ')}${hint}`);
    const isSingle = all.filter((other) => other.use === use).length === 1;
    check('plugins', isSingle, `"${use}" is listed twice; remove one`);
  }
  const cache = all.find((plugin) => plugin.use === 'cache');
  const auditLog = all.find((plugin) => plugin.use === 'audit-log');
  return {
    cache: cache ? resolveCache(cache, threads) : null,
    auditLog: auditLog ? resolveAuditLog(auditLog, threads) : null,
    counters: createPluginCounters(threads),
  };
}

function resolveCache(plugin: CachePlugin, threads: number): CacheSettings {
  checkOptionNames('cache', plugin, { use: 0, keys: 0, ttlMs: 0, bytesMax: 0 });
  const { keys, ttlMs = STOCK_PLUGIN_LIMITS.cacheTtlMs.default } = plugin;
  check(
    'cache',
    isStringArray(keys) && keys.length > 0 && keys.every((key) => KEY_PATTERN.test(key)),
    'keys must list key names or prefixes that end with *, such as "config" or "user:*"',
  );
  check('cache', Number.isSafeInteger(ttlMs) && ttlMs > 0, 'ttlMs must be an integer above 0');
  const bytesMax = shareBytes(plugin, threads);
  return { keys, ttlMs, bytesMax, memory: new SharedArrayBuffer(CACHE_MEMORY_BYTES) };
}

function resolveAuditLog(plugin: AuditLogPlugin, threads: number): AuditLogSettings {
  checkOptionNames('audit-log', plugin, { use: 0, path: 0, match: 0, args: 0, bytesMax: 0 });
  const { path, match, args = false } = plugin;
  const isPath = typeof path === 'string' && path !== '';
  check('audit-log', isPath, 'path must be a file name, or "-" for stdout');
  check('audit-log', typeof args === 'boolean', 'args must be a boolean');
  return {
    path: path === '-' ? null : resolve(path),
    match,
    args,
    bytesMax: shareBytes(plugin, threads),
    // The flags with which the threads coordinate their writes. See stock-plugins/audit-file.ts.
    memory: new SharedArrayBuffer(3 * Int32Array.BYTES_PER_ELEMENT),
  };
}

/** Validates a plugin's `bytesMax`, and returns the share of one thread. */
function shareBytes({ use, bytesMax }: StockPlugin, threads: number): number {
  const { default: byDefault, min, max } = STOCK_PLUGIN_LIMITS.bytesMax[use];
  const bytes = bytesMax ?? byDefault;
  const isValid = Number.isInteger(bytes) && bytes >= min && bytes <= max;
  check(use, isValid, `bytesMax must be an integer from ${min} to ${max}`);
  return Math.floor(bytes / threads);
}
