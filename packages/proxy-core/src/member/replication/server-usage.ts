import { parseServerUsage, type ServerUsage } from '@undermoon/cluster-meta';
import { parseInfo } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { Clock } from '@undermoon/runtime';
import { findInfoField } from '../../protocol/info-field.ts';
import type { OwnLookups } from '../../stats/own-lookups.ts';
import { readConfig } from './server-queries.ts';

const SAVE_INTERVAL_MS = 60_000;

export interface UsageOptions {
  readonly clock: Clock;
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

  /** The sum of the clients' hits and misses. */
  get lookupCount(): number {
    return (this.#lookups.hitsTotal ?? 0) + (this.#lookups.missesTotal ?? 0);
  }

  /** Called when the connection is lost, because the next one may lead to another process. */
  forget(): void {
    this.#info = null;
    this.#save = null;
    this.#databases = null;
    this.#saveAt = -Infinity;
  }

  /** Takes the text of INFO, or `null` if that failed. Never rejects. */
  async refresh(info: string | null): Promise<void> {
    if (info === null) return;
    const now = this.#options.clock.monotonicMs();
    if (now - this.#saveAt >= SAVE_INTERVAL_MS) {
      this.#saveAt = now;
      const [save, databases] = await Promise.all([
        readConfig(this.#client, 'save'),
        readConfig(this.#client, 'databases'),
      ]);
      this.#save = save ?? this.#save;
      this.#databases = databases ?? this.#databases;
    }
    this.#info = info;
    this.#correctLookups(info);
  }

  /** Runs for every check, so it does not parse the whole reply. */
  #correctLookups(info: string): void {
    const own = this.#options.lookups?.correct(this.#address, findInfoField(info, 'run_id') ?? '', {
      hits: Number(findInfoField(info, 'keyspace_hits') ?? 0),
      misses: Number(findInfoField(info, 'keyspace_misses') ?? 0),
    });
    this.#lookups = own === undefined ? {} : { hitsTotal: own.hits, missesTotal: own.misses };
  }
}
