// Finds the keys whose copies between shards slow the cluster.
import type { CopiedKey } from '@undermoon/cluster-meta';
import { formatLatin1Key } from './key-names.ts';
import { suggestPrefix } from './suggest-prefix.ts';

/** A smaller copy costs less than the round trips of its command. */
export const LARGE_COPY_BYTES = 32_768;
/** A key is costly once it has been copied more than once, and its copies add up to this. Each counts less as it ages. */
const COSTLY_BYTES = 1_048_576;
const HALF_LIFE_MS = 30_000;
const KEPT_MS = 60_000;
const KEYS_MAX = 64;

interface Entry extends CopiedKey {
  readonly recentBytes: number;
  readonly atMs: number;
}

/** The large copies that the commands of one event loop have needed. */
export class CopiedKeys {
  /** By name, the least recently copied first. */
  readonly #entries = new Map<string, Entry>();

  /** @param together The keys of the commands that have needed it. */
  add(
    name: string,
    { bytes, isRefused }: Pick<CopiedKey, 'bytes' | 'isRefused'>,
    together: readonly string[],
    nowMs: number,
  ): void {
    const key = formatLatin1Key(name);
    const found = this.#entries.get(key);
    const before = found !== undefined && nowMs - found.atMs < KEPT_MS ? found : undefined;
    this.#entries.delete(key);
    const [oldest = ''] = this.#entries.keys();
    if (this.#entries.size >= KEYS_MAX) this.#entries.delete(oldest);
    const kept = before ? before.recentBytes / 2 ** ((nowMs - before.atMs) / HALF_LIFE_MS) : 0;
    this.#entries.set(key, {
      key,
      bytes,
      isRefused,
      copyCount: (before?.copyCount ?? 0) + 1,
      prefix: suggestPrefix(together),
      recentBytes: kept + bytes,
      atMs: nowMs,
    });
  }

  listCostly(nowMs: number): CopiedKey[] {
    return [...this.#entries.values()].flatMap(({ recentBytes, atMs, ...copied }) => {
      const isCostly = copied.copyCount > 1 && (copied.isRefused || recentBytes >= COSTLY_BYTES);
      return isCostly && nowMs - atMs < KEPT_MS ? copied : [];
    });
  }
}
