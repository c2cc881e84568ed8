import { encodeCommand } from '@undermoon/resp';
import type { ServerLink } from './server-link.ts';

const STATS = encodeCommand(['INFO', 'stats']);
const EVICTS = 'it evicts keys that the source would keep: raise its "maxmemory"';

/**
 * A full destination that may evict accepts every write, and drops other keys for it. That is as intended between two
 * caches, but a loss if the source keeps all its keys.
 */
export class EvictionWatch {
  /** Whether the destination may evict keys, and the copy goes on. It is known after `begin`. */
  isTolerated = false;
  readonly #destination: ServerLink;
  readonly #onEvicted: (reason: string) => void;
  /** How many keys the destination had evicted at first; null: that does not matter. */
  #evicted: string | null = null;

  constructor(destination: ServerLink, onEvicted: (reason: string) => void) {
    this.#destination = destination;
    this.#onEvicted = onEvicted;
  }

  /** Has to be awaited before the first write. Resolves with whether the destination's policy allows evictions. */
  async begin(source: ServerLink): Promise<boolean> {
    const [from, to, stats] = await Promise.all([
      source.ask(['INFO', 'memory']),
      this.#destination.ask(['INFO', 'memory']),
      this.#destination.request(STATS),
    ]);
    // The policies `volatile-…` evict only keys that expire.
    const isAsFree = from.includes(':allkeys-') || (mayEvict(from) && to.includes(':volatile-'));
    const isCache = isAsFree && /^maxmemory:[1-9]/m.test(from);
    this.isTolerated = mayEvict(to) && isCache;
    if (mayEvict(to) && !isCache) this.#evicted = evictedOf(stats);
    return mayEvict(to);
  }

  /** Calls `onKept` if the writes so far have evicted nothing that matters, and otherwise `onEvicted`. */
  check(onKept: () => void = () => undefined): void {
    if (this.#evicted === null) return onKept();
    this.#destination.send(STATS, (bytes, start, end) => {
      const evicted = evictedOf(bytes.toString('latin1', start, end));
      if (evicted === this.#evicted) onKept();
      else this.#onEvicted(EVICTS);
    });
  }
}

const mayEvict = (memory: string): boolean => !memory.includes('maxmemory_policy:noeviction');
const evictedOf = (stats: string): string | null => /^evicted_keys:(\d+)/m.exec(stats)?.[1] ?? null;
