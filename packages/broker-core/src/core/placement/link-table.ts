import { SHARDS_PER_CHUNK } from '../state/chunks.ts';
import type { StoreState } from '../state/model.ts';

/** Counts the chunks that each pair of hosts shares, which is the failover load they would put on each other. */
export class LinkTable {
  readonly #counts = new Map<string, Map<string, number>>();

  static of(state: StoreState): LinkTable {
    const table = new LinkTable();
    for (const [first, second] of listChunkHosts(state)) table.add(first, second);
    return table;
  }

  get(left: string, right: string): number {
    return this.#counts.get(left)?.get(right) ?? 0;
  }

  add(left: string, right: string): void {
    this.#count(left, right);
    if (left !== right) this.#count(right, left);
  }

  #count(from: string, to: string): void {
    const row = this.#counts.get(from) ?? new Map<string, number>();
    this.#counts.set(from, row);
    row.set(to, (row.get(to) ?? 0) + 1);
  }
}

/** Counts the chunks that one host shares with each other host. */
export function countHostLinks(state: StoreState, host: string): ReadonlyMap<string, number> {
  const links = new Map<string, number>();
  for (const [first, second] of listChunkHosts(state)) {
    if (first !== host && second !== host) continue;
    const other = first === host ? second : first;
    links.set(other, (links.get(other) ?? 0) + 1);
  }
  return links;
}

/** Yields the two hosts of each chunk, which are those of its first shard. */
function* listChunkHosts(state: StoreState): Iterable<readonly [string, string]> {
  for (const { layout, shards } of state.clusters.values()) {
    if (layout !== 'chunks') continue;
    for (let index = 0; index < shards.length; index += SHARDS_PER_CHUNK) {
      const [first, second] = shards[index]?.servers ?? [];
      if (first && second) yield [first.host, second.host];
    }
  }
}
