import {
  deriveSyncSettings,
  parseServerUsage,
  recommendSyncSettings,
  type ServerUsage,
} from '@undermoon/cluster-meta';
import { parseInfo } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { Clock } from '@undermoon/runtime';
import { findInfoField } from '../../protocol/info-field.ts';
import type { OwnLookups } from '../../stats/own-lookups.ts';
import { readConfig } from './server-queries.ts';

const CONFIG_INTERVAL_MS = 60_000;
/** The parameters that reports need. Only the names of the sync settings matter here, so any size will do. */
const CONFIG_NAMES = ['save', 'databases', ...Object.keys(deriveSyncSettings(0))];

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
  /** The server's hits and misses without those of the proxy itself. Empty if they are not corrected. */
  #lookups: Partial<ServerUsage> = {};
  /** The last text of INFO, or `null` if there has been none on this connection. */
  #info: string | null = null;
  /** Parsed on demand, because reports can be rarer or more frequent than checks. */
  #parsed: ServerUsage | null = null;
  /** The values of `CONFIG_NAMES`, as read at the monotonic time `#configAt`. */
  #config: Record<string, string> = {};
  #configAt = -Infinity;
  /** `ServerSettings.sentCount` at that time. A change means that `#config` may be outdated. */
  #sentCount = 0;

  constructor(client: RedisControlClient, address: string, options: UsageOptions) {
    this.#client = client;
    this.#address = address;
    this.#options = options;
  }

  /** `null` until the server has replied on the current connection. */
  get usage(): ServerUsage | null {
    if (this.#info === null) return null;
    const { save = null, databases } = this.#config;
    const usage = (this.#parsed ??= parseServerUsage(parseInfo(this.#info), save));
    // Kvrocks replicates files, and has settings of its own for that.
    const recommended =
      usage.engine === 'kvrocks' ? {} : recommendSyncSettings(this.#config, usage.maxBytes);
    return {
      ...usage,
      ...this.#lookups,
      ...(databases !== undefined && { databases: Number(databases) || 0 }),
      ...(Object.keys(recommended).length > 0 && { recommendedSettings: recommended }),
    };
  }

  /** The sum of the clients' hits and misses. */
  get lookupCount(): number {
    return (this.#lookups.hitsTotal ?? 0) + (this.#lookups.missesTotal ?? 0);
  }

  /** Called when the connection is lost, because the next one may lead to another process. */
  forget(): void {
    this.#info = null;
    this.#config = {};
    this.#configAt = -Infinity;
  }

  /** Takes the text of INFO, or `null` if that failed, and `ServerSettings.sentCount`. Never rejects. */
  async refresh(info: string | null, sentCount: number): Promise<void> {
    if (info === null) return;
    const now = this.#options.clock.monotonicMs();
    if (now - this.#configAt >= CONFIG_INTERVAL_MS || sentCount !== this.#sentCount) {
      this.#configAt = now;
      this.#sentCount = sentCount;
      const read = async (name: string): Promise<void> => {
        const value = await readConfig(this.#client, name);
        if (value !== null) this.#config[name] = value;
      };
      await Promise.all(CONFIG_NAMES.map(read));
    }
    this.#info = info;
    this.#parsed = null;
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
