import type { StoredProxy } from '@undermoon/broker-api';
import { compareText } from '../state/model.ts';

/** A host with free proxies. */
export interface FreeHost {
  readonly name: string;
  /** The failure domain that must not contain both halves of a chunk: the zone, or else the host. */
  readonly zone: string;
  /** Number of the cluster's masters already on this host. */
  readonly masterCount: number;
  /** Sorted by descending weight, then by address. */
  readonly proxies: StoredProxy[];
  /** Number of free proxies excluded by the per-host master cap. */
  unused: number;
}

/** Checks whether a host is in one of the zones. An empty list matches every host. */
export function isInZones(host: FreeHost, zones: readonly string[]): boolean {
  return zones.length === 0 || zones.includes(host.zone);
}

/**
 * Keeps hosts ordered by the number of proxies left, highest first. The order is updated incrementally, so
 * allocating a chunk does not scan all hosts.
 */
export class HostPool {
  /** Hosts, indexed by the number of proxies left. */
  readonly #buckets: FreeHost[][] = [];
  readonly #zoneCounts = new Map<string, number>();
  #total = 0;
  #stepsWithoutCritical = 0;

  constructor(hosts: readonly FreeHost[]) {
    for (const host of hosts.toSorted(compareHosts)) {
      this.#bucket(host.proxies.length).push(host);
      this.#count(host.zone, host.proxies.length);
    }
  }

  /** Yields the hosts that have proxies left, those with the most first. */
  *hosts(): Iterable<FreeHost> {
    for (let left = this.#buckets.length - 1; left > 0; left--) yield* this.#bucket(left);
  }

  /** Returns the first host in any of the zones. */
  first(zones: readonly string[]): FreeHost | null {
    for (const host of this.hosts()) {
      if (isInZones(host, zones)) return host;
    }
    return null;
  }

  take(host: FreeHost, proxy: StoredProxy): void {
    const bucket = this.#bucket(host.proxies.length);
    bucket.splice(findIndex(bucket, host), 1);
    host.proxies.splice(host.proxies.indexOf(proxy), 1);
    const next = this.#bucket(host.proxies.length);
    next.splice(findIndex(next, host), 0, host);
    this.#count(host.zone, -1);
  }

  /** Returns the zones that must contribute a proxy to the next chunk. Call it exactly once per chunk. */
  criticalZones(chunksLeft: number): string[] {
    // Each chunk brings a zone at most one proxy closer to critical, so several checks can be skipped.
    if (this.#stepsWithoutCritical > 0) {
      this.#stepsWithoutCritical--;
      return [];
    }
    const threshold = this.#total - chunksLeft;
    const critical: string[] = [];
    let largest = 0;
    for (const [zone, count] of this.#zoneCounts) {
      if (count >= threshold) critical.push(zone);
      largest = Math.max(largest, count);
    }
    if (critical.length === 0) this.#stepsWithoutCritical = threshold - largest - 1;
    return critical;
  }

  #bucket(left: number): FreeHost[] {
    while (this.#buckets.length <= left) this.#buckets.push([]);
    return this.#buckets[left] ?? [];
  }

  #count(zone: string, change: number): void {
    this.#zoneCounts.set(zone, (this.#zoneCounts.get(zone) ?? 0) + change);
    this.#total += change;
  }
}

function compareHosts(left: FreeHost, right: FreeHost): number {
  return right.unused - left.unused || compareText(left.name, right.name);
}

/** Binary search for the host's index, or its insertion point. */
function findIndex(bucket: readonly FreeHost[], host: FreeHost): number {
  let low = 0;
  let high = bucket.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const other = bucket[middle];
    if (other !== undefined && compareHosts(other, host) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
