import { parseServerUsage, type ServerUsage } from '@undermoon/cluster-meta';
import { getReplyText, parseInfo } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { Clock } from '@undermoon/runtime';
import type { OwnLookups } from '../../stats/own-lookups.ts';
import { readConfig } from './server-queries.ts';

const SAVE_INTERVAL_MS = 60_000;

export interface UsageOptions {
  readonly clock: Clock;
  readonly checkIntervalMs: number;
  /** Takes the proxy's own lookups out of the hits and misses. */
  readonly lookups?: Pick<OwnLookups, 'correct'> | undefined;
}

/** Caches the memory, keys and settings of a server for reports. No decision of the proxy depends on them. */
export class UsageCache {
  readonly #client: RedisControlClient;
  readonly #address: string;
  readonly #options: UsageOptions;
  #lookups: Partial<ServerUsage> = {};
  #info: string | null = null;
  #save: string | null = null;
  #databases: string | null = null;
  #infoAt = -Infinity;
  #saveAt = -Infinity;

  constructor(client: RedisControlClient, address: string, options: UsageOptions) {
    this.#client = client;
    this.#address = address;
    this.#options = options;
  }

  /** `null` until the server has replied on the current connection. */
  get usage(): ServerUsage | null {
    if (this.#info === null) return null;
    const usage = { ...parseServerUsage(parseInfo(this.#info), this.#save), ...this.#lookups };
    return this.#databases === null ? usage : { ...usage, databases: Number(this.#databases) || 0 };
  }

  /** The server's last reply to INFO on the current connection. */
  get info(): string | null {
    return this.#info;
  }

  /** Called when the connection is lost, because the next one may lead to another process. */
  forget(): void {
    this.#info = null;
    this.#save = null;
    this.#databases = null;
    this.#infoAt = -Infinity;
    this.#saveAt = -Infinity;
  }

  /** Never rejects. */
  async refresh(): Promise<void> {
    const now = this.#options.clock.monotonicMs();
    if (now - this.#infoAt < this.#options.checkIntervalMs / 2) return;
    const isSaveDue = now - this.#saveAt >= SAVE_INTERVAL_MS;
    this.#infoAt = now;
    if (isSaveDue) this.#saveAt = now;
    // For `hasVectorWrites`. Older servers accept only one section.
    const isRedis8 = /^redis_version:(?:[89]|\d\d)/m.test(this.#info ?? '');
    const [info, save, databases] = await Promise.all([
      this.#client.request(isRedis8 ? ['INFO', 'default', 'commandstats'] : ['INFO']),
      isSaveDue ? readConfig(this.#client, 'save') : null,
      isSaveDue ? readConfig(this.#client, 'databases') : null,
    ]);
    this.#save = save ?? this.#save;
    this.#databases = databases ?? this.#databases;
    if (!info.ok) return;
    this.#info = getReplyText(info.value);
    this.#correctLookups(this.#info ?? '');
  }

  /** Runs for every check, so it does not parse the whole reply. */
  #correctLookups(info: string): void {
    const own = this.#options.lookups?.correct(
      this.#address,
      /^run_id:(\w+)/m.exec(info)?.[1] ?? '',
      {
        hits: Number(/^keyspace_hits:(\d+)/m.exec(info)?.[1] ?? 0),
        misses: Number(/^keyspace_misses:(\d+)/m.exec(info)?.[1] ?? 0),
      },
    );
    this.#lookups = own === undefined ? {} : { hitsTotal: own.hits, missesTotal: own.misses };
  }
}
