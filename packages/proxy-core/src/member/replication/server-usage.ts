import { parseServerUsage, type ServerUsage } from '@undermoon/cluster-meta';
import { getReplyText, parseInfo } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { Clock } from '@undermoon/runtime';
import { readConfig } from './server-queries.ts';

const SAVE_INTERVAL_MS = 60_000;

/** Caches the memory, keys and settings of a server for reports. No decision of the proxy depends on them. */
export class UsageCache {
  readonly #client: RedisControlClient;
  readonly #clock: Clock;
  readonly #intervalMs: number;
  #info: string | null = null;
  #save: string | null = null;
  #databases: string | null = null;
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
    if (this.#info === null) return null;
    const usage = parseServerUsage(parseInfo(this.#info), this.#save);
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
    const now = this.#clock.monotonicMs();
    if (now - this.#infoAt < this.#intervalMs) return;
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
    if (info.ok) this.#info = getReplyText(info.value);
  }
}
