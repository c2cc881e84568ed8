// The mutable model on which one call of `place` works, and the rules for adding a server to a shard.

import assert from 'node:assert/strict';
import { getOrCreate } from '@undermoon/runtime';
import type {
  ExistingShard,
  PlacementHost,
  PlacementProxy,
  PlacementRequest,
  ServerRestriction,
} from './placement-types.ts';
import { compareText } from '../state/model.ts';

/** A cluster spreads over this many hosts even if fewer have enough servers. */
export const MIN_HOSTS = 3;

/** The masters of a failed host go to this many others. More would add sets of hosts whose failure loses data. */
export const SCATTER_WIDTH = 4;

interface Zone {
  readonly name: string | null;
  free: number;
}

export interface Host {
  readonly name: string;
  readonly index: number;
  readonly zone: Zone;
  readonly proxies: Proxy[];
  /** The number of servers to which its load is relative. */
  size: number;
  used: number;
  free: number;
}

export interface Proxy {
  readonly address: string;
  readonly host: Host;
  readonly weight: number;
  readonly release: string;
  readonly servers: Server[];
  readonly isFallback: boolean;
  isMember: boolean;
  used: number;
  free: number;
}

export interface Server {
  readonly address: string;
  readonly proxy: Proxy;
  readonly host: Host;
  readonly restriction: ServerRestriction | null;
  shard: Shard | null;
  /** The shard whose data it holds, and which would have to move to give it to another. */
  origin: Shard | null;
}

export interface Shard {
  readonly id: number;
  /** The current master, or `null` for a new shard. */
  readonly master: Server | null;
  /** True if its master has failed. */
  readonly isFrozen: boolean;
  /** The release that its new servers should run, or the empty string for any. */
  readonly release: string;
  /** Its servers before the change. */
  readonly before: readonly Server[];
  readonly outOfSync: readonly string[];
  /** Its servers after the change, without those that have failed or are leaving. */
  servers: Server[];
}

/** The conditions under which a server may join a shard. */
export interface Rules {
  /** The maximum number of a shard's servers in one zone. */
  readonly zoneLimit: number;
  /** Whether an existing shard may get a server of another release. */
  readonly allowsOtherRelease: boolean;
  /** Whether a shard may get a server on a host where one of its servers has failed. */
  readonly allowsFailedHost: boolean;
}

/** The hosts and shards of a request, with counters that follow every change. */
export class ServerPool {
  readonly request: PlacementRequest;
  /** The hosts that have a server that is free or stays in its shard, by name. */
  readonly hosts: readonly Host[];
  readonly proxies: Proxy[] = [];
  readonly servers: Server[] = [];
  /** Servers per shard. */
  readonly copies: number;
  /** The rules without any last resort. */
  readonly strictRules: Rules;
  /** True if every proxy has one server, so that all placements claim equally many. */
  readonly hasSingleServers: boolean;
  shards: Shard[];
  /** The number of free servers on the cluster's proxies. */
  freeServerCount = 0;
  usedHostCount = 0;
  readonly #byAddress = new Map<string, Server>();
  readonly #ownLinks = new Map<number, number>();
  readonly #otherLinks = new Map<number, number>();

  constructor(request: PlacementRequest) {
    const isChunks = request.layout === 'chunks';
    this.request = request;
    this.copies = request.replicas + 1;
    const zones = new Map<string, Zone>();
    const hosts = request.hosts
      .toSorted((left, right) => compareText(left.name, right.name))
      .map((host, index) => this.#createHost(host, index, zones));
    this.shards = request.shards.map((shard) => this.#createShard(shard));
    this.freeServerCount = this.proxies.reduce((sum, proxy) => sum + countFreeServers(proxy), 0);
    this.hosts = hosts.filter((host) => host.used + host.free > 0);
    // A chunk cluster has equally many masters on every host, whatever its size.
    for (const host of this.hosts) host.size = isChunks ? 1 : host.used + host.free;
    this.hasSingleServers = this.proxies.every((proxy) => proxy.servers.length === 1);
    const zoneCount = Math.max(1, new Set(this.hosts.map((host) => host.zone)).size);
    const zoneLimit = isChunks ? 1 : Math.ceil(this.copies / zoneCount);
    this.strictRules = { zoneLimit, allowsOtherRelease: false, allowsFailedHost: false };
    // Links count chunks in a chunk cluster, and a chunk has two shards.
    this.#countOtherLinks(isChunks ? 0.5 : 1);
  }

  /** Appends shards without servers until there are as many as requested. */
  addShards(release: string): void {
    for (let id = this.request.nextShardId; this.shards.length < this.request.shardCount; id++) {
      const shard = { id, master: null, isFrozen: false, release, before: [], outOfSync: [] };
      this.shards.push({ ...shard, servers: [] });
    }
  }

  add(shard: Shard, server: Server, position: number = shard.servers.length): void {
    this.#count(shard, server, 1);
    shard.servers.splice(position, 0, server);
    server.shard = shard;
  }

  /** Removes a server from its shard, and returns the position that it had. */
  remove(shard: Shard, server: Server): number {
    const position = shard.servers.indexOf(server);
    shard.servers.splice(position, 1);
    server.shard = null;
    this.#count(shard, server, -1);
    return position;
  }

  /** Checks whether a server can hold the shard's data. Hosts and zones are the concern of `canUseHost`. */
  canUseServer(shard: Shard, server: Server, rules: Rules): boolean {
    if (server.origin === shard) return true;
    const { proxy } = server;
    const isOtherRelease =
      shard.release !== '' && proxy.release !== '' && proxy.release !== shard.release;
    if (shard.master === null) return !isOtherRelease;
    if (isOtherRelease && !rules.allowsOtherRelease) return false;
    // During a move the shard has both servers, and a proxy runs at most one server of a shard.
    if (shard.before.some((old) => old.proxy === proxy && old.restriction !== 'failed')) {
      return false;
    }
    return this.request.isSuitable?.(server.address, shard.id) ?? true;
  }

  /** Returns a number that identifies an ordered pair of hosts. */
  getPairKey(first: Host, second: Host): number {
    return first.index * this.request.hosts.length + second.index;
  }

  /** Returns a number that identifies two hosts in either order. */
  getLinkKey(left: Host, right: Host): number {
    return left.index < right.index ? this.getPairKey(left, right) : this.getPairKey(right, left);
  }

  /** Returns the number of this cluster's shards that two hosts share. */
  getOwnLinks(linkKey: number): number {
    return this.#ownLinks.get(linkKey) ?? 0;
  }

  /** Returns the number of other clusters' shards that two hosts share. */
  getOtherLinks(linkKey: number): number {
    return this.#otherLinks.size === 0 ? 0 : (this.#otherLinks.get(linkKey) ?? 0);
  }

  #createHost(input: PlacementHost, index: number, zones: Map<string, Zone>): Host {
    const createZone = (): Zone => ({ name: input.zone, free: 0 });
    const zone = input.zone === null ? createZone() : getOrCreate(zones, input.zone, createZone);
    const host: Host = { name: input.name, index, zone, proxies: [], size: 1, used: 0, free: 0 };
    const proxies = input.proxies.toSorted((a, b) => compareText(a.address, b.address));
    for (const proxy of proxies) this.#addProxy(host, proxy);
    zone.free += host.free;
    return host;
  }

  #addProxy(host: Host, input: PlacementProxy): void {
    const { address, weight, release, isMember, isFallback = false } = input;
    const proxy: Proxy = {
      address,
      host,
      weight,
      release,
      servers: [],
      isMember,
      isFallback,
      used: 0,
      free: 0,
    };
    for (const name of input.servers) {
      const restriction = this.request.restrictions?.get(name) ?? null;
      const server: Server = { address: name, proxy, host, restriction, shard: null, origin: null };
      proxy.servers.push(server);
      this.servers.push(server);
      this.#byAddress.set(name, server);
      if (restriction === null) proxy.free++;
    }
    host.free += proxy.free;
    host.proxies.push(proxy);
    this.proxies.push(proxy);
  }

  #createShard(input: ExistingShard): Shard {
    const master = this.#getServer(input.master);
    const shard: Shard = {
      id: input.id,
      master,
      isFrozen: master.restriction === 'failed',
      release: master.proxy.release,
      before: input.servers.map((address) => this.#getServer(address)),
      outOfSync: input.outOfSync ?? [],
      servers: [],
    };
    for (const server of shard.before) {
      server.proxy.isMember = true;
      if (isDeparting(server)) continue;
      server.origin = shard;
      this.add(shard, server);
    }
    return shard;
  }

  #getServer(address: string): Server {
    const server = this.#byAddress.get(address);
    assert(server !== undefined, `server ${address} of a shard is on none of the hosts`);
    return server;
  }

  #countOtherLinks(amount: number): void {
    const { otherShards = [] } = this.request;
    if (otherShards.length === 0) return;
    const byName = new Map(this.hosts.map((host) => [host.name, host]));
    for (const names of otherShards) {
      const earlier: Host[] = [];
      for (const name of names) {
        const host = byName.get(name);
        if (host === undefined) continue;
        for (const other of earlier) addTo(this.#otherLinks, this.getLinkKey(host, other), amount);
        earlier.push(host);
      }
    }
  }

  #count(shard: Shard, { proxy, host, restriction }: Server, sign: 1 | -1): void {
    const freed = restriction === null ? -sign : 0;
    this.freeServerCount -= countFreeServers(proxy);
    proxy.used += sign;
    proxy.free += freed;
    this.freeServerCount += countFreeServers(proxy);
    this.usedHostCount += Number(host.used + sign > 0) - Number(host.used > 0);
    host.used += sign;
    host.free += freed;
    host.zone.free += freed;
    for (const other of shard.servers) {
      addTo(this.#ownLinks, this.getLinkKey(host, other.host), sign);
    }
  }
}

/** Checks whether a shard may get a server on a host, if it loses the server `without`. */
export function canUseHost(
  shard: Shard,
  host: Host,
  without: Server | null,
  rules: Rules,
): boolean {
  let inZone = 0;
  for (const server of shard.servers) {
    if (server === without) continue;
    if (server.host === host) return false;
    if (server.host.zone === host.zone) inZone++;
  }
  return inZone < rules.zoneLimit && (rules.allowsFailedHost || !hasFailedOn(shard, host));
}

/** Checks whether one of the shard's servers has failed on a host. */
export function hasFailedOn(shard: Shard, host: Host): boolean {
  for (const server of shard.before) {
    if (server.host === host && server.restriction === 'failed') return true;
  }
  return false;
}

/** Checks whether a server must leave its shard. */
export function isDeparting({ restriction }: Server): boolean {
  return restriction === 'failed' || restriction === 'leaving';
}

/** Checks whether a server joins a shard without displacing another, so that choosing differently costs nothing. */
export function isNewlyAssigned(server: Server): boolean {
  return server.shard !== null && server.origin === null;
}

/** Checks whether a proxy belongs to the cluster, or will. */
export function isClaimed(proxy: Proxy): boolean {
  return proxy.isMember || proxy.used > 0;
}

/** Returns the share of a host's servers that is in use, with `extra` more. */
export function getLoad(host: Host, extra = 0): number {
  return (host.used + extra) / host.size;
}

/** Returns the first of the smallest items, or `undefined` if there is none. */
export function findBest<Item>(
  items: Iterable<Item>,
  compare: (left: Item, right: Item) => number,
): Item | undefined {
  let best: Item | undefined;
  for (const item of items) if (best === undefined || compare(item, best) < 0) best = item;
  return best;
}

/** Adds to a counter, and returns its new value. */
export function addTo<Key>(counts: Map<Key, number>, key: Key, amount: number): number {
  const count = (counts.get(key) ?? 0) + amount;
  counts.set(key, count);
  return count;
}

function countFreeServers(proxy: Proxy): number {
  return isClaimed(proxy) ? proxy.free : 0;
}
