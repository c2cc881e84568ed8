import { encodeCommand, parseInfo } from '@undermoon/resp';
import type { ServerLink } from '../protocol/server-link.ts';

const STATS = encodeCommand(['INFO', 'stats']);
const EVICTION_ERROR = 'the server evicts keys that the source would keep. Increase its maxmemory.';

/**
 * Detects evictions on the destination. A full server with an eviction policy accepts every write and drops other
 * keys. That is acceptable between two caches, but is data loss if the source does not evict.
 */
export class EvictionMonitor {
  /** True if the destination may evict keys without failing the transfer. Valid after `begin`. */
  isTolerated = false;
  readonly #destination: ServerLink;
  readonly #onEvicted: (reason: string) => void;
  /** The destination's initial `evicted_keys`, or `null` if evictions are not monitored. */
  #evicted: string | null = null;

  constructor(destination: ServerLink, onEvicted: (reason: string) => void) {
    this.#destination = destination;
    this.#onEvicted = onEvicted;
  }

  /** Must be awaited before the first write. Resolves to `true` if the destination's policy allows evictions. */
  async begin(source: ServerLink): Promise<boolean> {
    const [from, to, stats] = await Promise.all([
      source.call(['INFO', 'memory']),
      this.#destination.call(['INFO', 'memory']),
      this.#destination.request(STATS),
    ]);
    // The `volatile-*` policies evict only keys with a TTL.
    const evictsSameKeys =
      from.includes(':allkeys-') || (mayEvict(from) && to.includes(':volatile-'));
    const isCache = evictsSameKeys && /^maxmemory:[1-9]/m.test(from);
    this.isTolerated = mayEvict(to) && isCache;
    if (mayEvict(to) && !isCache) this.#evicted = parseEvictedKeys(stats);
    return mayEvict(to);
  }

  /** Calls `onIntact` unless the destination has evicted keys that it must keep, in which case it calls `onEvicted`. */
  check(onIntact: () => void = () => undefined): void {
    if (this.#evicted === null) return onIntact();
    this.#destination.send(STATS, (bytes, start, end) => {
      const evicted = parseEvictedKeys(bytes.toString('latin1', start, end));
      if (evicted === this.#evicted) onIntact();
      else this.#onEvicted(EVICTION_ERROR);
    });
  }
}

const mayEvict = (memory: string): boolean => !memory.includes('maxmemory_policy:noeviction');
const parseEvictedKeys = (stats: string): string | null =>
  parseInfo(stats).get('evicted_keys') ?? null;
