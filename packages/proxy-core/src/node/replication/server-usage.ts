import type { ServerUsage } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { Clock } from '@undermoon/runtime';

const SAVE_INTERVAL_MS = 60_000;

/** Caches the memory, keys and settings of a server for monitoring. No decision depends on them. */
export class UsageCache {
  readonly #client: RedisControlClient;
  readonly #clock: Clock;
  readonly #intervalMs: number;
  #info: string | null = null;
  #save: string | null = null;
  #infoAt = -Infinity;
  #saveAt = -Infinity;

  /** @param intervalMs The minimum time between two refreshes. */
  constructor(client: RedisControlClient, clock: Clock, intervalMs: number) {
    this.#client = client;
    this.#clock = clock;
    this.#intervalMs = intervalMs;
  }

  /** `null` until the server has replied on the current connection. */
  get usage(): ServerUsage | null {
    return this.#info === null ? null : parseUsage(this.#info, this.#save);
  }

  /** Called when the connection is lost, because the next one may lead to another process. */
  forget(): void {
    this.#info = null;
    this.#save = null;
    this.#infoAt = -Infinity;
    this.#saveAt = -Infinity;
  }

  /** Never rejects. */
  async refresh(): Promise<void> {
    const now = this.#clock.monotonicMs();
    if (now - this.#infoAt < this.#intervalMs) return;
    const isSaveDue = now - this.#saveAt >= SAVE_INTERVAL_MS;
    this.#infoAt = now;
    if (isSaveDue) this.#saveAt = now;
    const [info, save] = await Promise.all([
      this.#client.request(['INFO']),
      isSaveDue ? this.#client.request(['CONFIG', 'GET', 'save']) : null,
    ]);
    const value =
      save?.ok === true && save.value.type === 'array' ? save.value.items[1] : undefined;
    if (value !== undefined) this.#save = getReplyText(value);
    if (info.ok && info.value.type !== 'error') this.#info = getReplyText(info.value);
  }
}

function parseUsage(info: string, save: string | null): ServerUsage {
  const fields = new Map(
    Array.from(info.matchAll(/^(\w+):(.*)$/gm), ([, name, value]) => [name, value]),
  );
  const read = (name: string): number => {
    const value = Number(fields.get(name));
    return Number.isFinite(value) && value > 0 ? value : 0;
  };
  const engine = ['valkey', 'kvrocks'].find((name) => fields.has(`${name}_version`)) ?? 'redis';
  return {
    engine,
    version: fields.get(`${engine}_version`) ?? '',
    uptimeSeconds: read('uptime_in_seconds'),
    keyCount: Number(/^keys=(\d{1,15})/.exec(fields.get('db0') ?? '')?.[1] ?? 0),
    usedBytes: Math.max(0, read('used_memory') - read('mem_not_counted_for_evict')),
    residentBytes: read('used_memory_rss'),
    maxBytes: read('maxmemory'),
    systemBytes: read('total_system_memory'),
    evictionPolicy: fields.get('maxmemory_policy') ?? 'noeviction',
    evictedKeysTotal: read('evicted_keys'),
    expiredKeysTotal: read('expired_keys'),
    hitsTotal: read('keyspace_hits'),
    missesTotal: read('keyspace_misses'),
    hasAof: read('aof_enabled') === 1,
    save,
    hasSaveError: ['aof_last_write_status', 'rdb_last_bgsave_status'].some(
      (name) => fields.get(name) === 'err',
    ),
  };
}
