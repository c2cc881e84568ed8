import { resolve } from 'node:path';
import { getAddressHost, getAddressPort, type NodeAddress } from '@undermoon/cluster-meta';
import { getErrorMessage, suggestion } from '@undermoon/runtime';
import { isLoopbackHost } from '@undermoon/runtime/node';
import { ProxyError } from '../errors.ts';
import type {
  AuditLogPlugin,
  CachePlugin,
  MirrorPlugin,
  StockPlugin,
} from '../plugins/api/stock-plugin.ts';
import { check, checkOptionNames, isStringArray } from '../plugins/stock/check-options.ts';
import { createPluginCounters } from '../stats/plugin-counters.ts';
import { resolveUpstream, type Upstream } from './upstream-option.ts';
import { getFirstDatabase, isServedDatabase } from '../protocol/served-databases.ts';

const NAMES: readonly string[] = ['cache', 'mirror', 'audit-log'];
const CACHE_MEMORY_BYTES = 2 ** 20;
const KEY_PATTERN = /^[^*]+\*?$|^\*$/;

/** The defaults and bounds of the numeric options. The mirror and the audit log buffer strings, whose length is limited. */
export const STOCK_PLUGIN_LIMITS = {
  cacheTtlMs: { default: 1000, min: 1 },
  bytesMax: {
    cache: { default: 67_108_864, min: 1024, max: 1_073_741_824 },
    mirror: { default: 33_554_432, min: 1024, max: 268_435_456 },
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

export interface MirrorSettings {
  readonly url: string;
  /** The database in the URL, which receives the writes to the proxy's first database. `null` if there is none. */
  readonly database: number | null;
  readonly caFile: string | undefined;
  readonly scriptUsers: boolean;
  readonly bytesMax: number;
}

export interface AuditLogSettings {
  /** `null` for stdout. */
  readonly path: string | null;
  readonly match: readonly string[] | undefined;
  readonly args: boolean;
  readonly bytesMax: number;
  readonly memory: SharedArrayBuffer;
}

/** The validated stock plugins. It can be sent to other threads. */
export interface StockPluginSettings {
  readonly cache: CacheSettings | null;
  readonly mirror: MirrorSettings | null;
  readonly auditLog: AuditLogSettings | null;
  readonly counters: Float64Array;
}

interface Proxy {
  readonly threads: number;
  readonly databases: number;
  readonly upstream: Upstream | null;
  readonly hasMainPort: boolean;
  readonly address: NodeAddress | null;
  readonly announceAddress: NodeAddress | null;
  readonly standaloneAddress: NodeAddress | null;
}

export function isStockPlugin(value: unknown): value is StockPlugin {
  return typeof value === 'object' && value !== null && 'use' in value && !('name' in value);
}

/**
 * Validates the stock plugins among the `plugins` option.
 * @throws ProxyError INVALID_OPTION. The message never contains a password.
 */
export function resolveStockPlugins(option: unknown, proxy: Proxy): StockPluginSettings {
  const all = Array.isArray(option) ? option.filter(isStockPlugin) : [];
  for (const { use } of all) {
    const hint = typeof use === 'string' ? suggestion(use, NAMES, '"') : '';
    check('plugins', NAMES.includes(use), `use must be one of ${NAMES.join(', ')}${hint}`);
    const isSingle = all.filter((other) => other.use === use).length === 1;
    check('plugins', isSingle, `"${use}" is listed twice; remove one`);
  }
  const cache = all.find((plugin) => plugin.use === 'cache');
  const mirror = all.find((plugin) => plugin.use === 'mirror');
  const auditLog = all.find((plugin) => plugin.use === 'audit-log');
  return {
    cache: cache ? resolveCache(cache, proxy) : null,
    mirror: mirror ? resolveMirror(mirror, proxy) : null,
    auditLog: auditLog ? resolveAuditLog(auditLog, proxy) : null,
    counters: createPluginCounters(proxy.threads),
  };
}

function resolveCache(plugin: CachePlugin, proxy: Proxy): CacheSettings {
  checkOptionNames('cache', plugin, { use: 0, keys: 0, ttlMs: 0, bytesMax: 0 });
  const { keys, ttlMs = STOCK_PLUGIN_LIMITS.cacheTtlMs.default } = plugin;
  check(
    'cache',
    isStringArray(keys) && keys.length > 0 && keys.every((key) => KEY_PATTERN.test(key)),
    'keys must list key names or prefixes that end with *, such as "config" or "user:*"',
  );
  check('cache', Number.isSafeInteger(ttlMs) && ttlMs > 0, 'ttlMs must be an integer above 0');
  const bytesMax = shareBytes(plugin, proxy);
  return { keys, ttlMs, bytesMax, memory: new SharedArrayBuffer(CACHE_MEMORY_BYTES) };
}

function resolveMirror(plugin: MirrorPlugin, proxy: Proxy): MirrorSettings {
  checkOptionNames('mirror', plugin, { use: 0, url: 0, caFile: 0, scriptUsers: 0, bytesMax: 0 });
  const { caFile, scriptUsers = true } = plugin;
  const url = String(plugin.url).trim();
  const target = parseTarget(url);
  const database = /[^/]\/\d+$/.test(url) ? target.database : null;
  const isMapped = database !== null || getFirstDatabase(proxy) === 0;
  check('mirror', isMapped, 'url must name a database, because the upstream URL does');
  const addresses = [
    proxy.hasMainPort ? proxy.address : null,
    proxy.announceAddress,
    proxy.standaloneAddress,
  ];
  const isOwn = target.seeds.some(({ address }) =>
    addresses.some((own) => own !== null && isSameAddress(address, own)),
  );
  check('mirror', !isOwn, 'url is an address of this proxy; give it another server');
  const message =
    'url is the upstream of this proxy; give it another server, or a database that the setting databases excludes';
  check('mirror', !isUpstream(target, proxy), message);
  const isFile = caFile === undefined || (typeof caFile === 'string' && target.usesTls);
  check('mirror', isFile, 'caFile must be a path, and requires a rediss:// url');
  check('mirror', typeof scriptUsers === 'boolean', 'scriptUsers must be a boolean');
  return { url, database, caFile, scriptUsers, bytesMax: shareBytes(plugin, proxy) };
}

function parseTarget(url: string): Upstream {
  let reason = 'expected a URL';
  try {
    const target = resolveUpstream({ upstream: url });
    if (target !== null) return target;
  } catch (error) {
    reason = getErrorMessage(error).replaceAll(/^upstream: |, or use backendUsername/g, '');
  }
  throw new ProxyError('INVALID_OPTION', `mirror: url: ${reason}`);
}

/** Finds the obvious cases. The mirror detects other names for the same data before its first write. */
function isUpstream(target: Upstream, { upstream, databases }: Proxy): boolean {
  if (upstream === null) return false;
  const isSameServer = target.seeds.some(({ address }) =>
    upstream.seeds.some((seed) => isSameAddress(address, seed.address)),
  );
  return isSameServer && isServedDatabase({ upstream, databases }, target.database);
}

function isSameAddress(target: NodeAddress, own: NodeAddress): boolean {
  const [host = '', ownHost = ''] = [target, own].map((address) =>
    getAddressHost(address).replace(/^localhost$/i, '127.0.0.1'),
  );
  const isSameHost =
    host === ownHost || (/^(?:0\.0\.0\.0|::)$/.test(ownHost) && isLoopbackHost(host));
  return isSameHost && getAddressPort(target) === getAddressPort(own);
}

function resolveAuditLog(plugin: AuditLogPlugin, proxy: Proxy): AuditLogSettings {
  checkOptionNames('audit-log', plugin, { use: 0, path: 0, match: 0, args: 0, bytesMax: 0 });
  const { path, match, args = false } = plugin;
  const isPath = typeof path === 'string' && path !== '';
  check('audit-log', isPath, 'path must be a file name, or "-" for stdout');
  check('audit-log', typeof args === 'boolean', 'args must be a boolean');
  return {
    path: path === '-' ? null : resolve(path),
    match,
    args,
    bytesMax: shareBytes(plugin, proxy),
    memory: new SharedArrayBuffer(3 * Int32Array.BYTES_PER_ELEMENT),
  };
}

function shareBytes({ use, bytesMax }: StockPlugin, { threads }: Proxy): number {
  const { default: byDefault, min, max } = STOCK_PLUGIN_LIMITS.bytesMax[use];
  const bytes = bytesMax ?? byDefault;
  const isValid = Number.isInteger(bytes) && bytes >= min && bytes <= max;
  check(use, isValid, `bytesMax must be an integer from ${min} to ${max}`);
  return Math.floor(bytes / threads);
}
