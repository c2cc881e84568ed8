// Hosts are named a, b, c and so on. The server "a.1.0" is the first one of the second proxy on host a.

import assert from 'node:assert/strict';
import { place } from '../src/core/placement/place.ts';
import type {
  ExistingShard,
  PlacedShard,
  Placement,
  PlacementHost,
  PlacementProxy,
  PlacementRequest,
  ServerRestriction,
} from '../src/core/placement/placement-types.ts';

export interface HostSpec extends Partial<Pick<PlacementProxy, 'weight' | 'release' | 'isMember'>> {
  /** The number of servers of each proxy. */
  readonly proxies: readonly number[];
  readonly zone?: string | null;
}

/** Creates hosts. A number stands for a host with one proxy that has this many servers. */
export function createHosts(specs: readonly (number | HostSpec)[]): PlacementHost[] {
  return specs.map((spec, index) => {
    const name = index < 26 ? String.fromCharCode(97 + index) : `z${index}`;
    const full: HostSpec = typeof spec === 'number' ? { proxies: [spec] } : spec;
    const { zone = null, weight = 100, release = '', isMember = false } = full;
    const proxies = full.proxies.map((count, proxy) => ({
      address: `${name}.${proxy}`,
      servers: Array.from({ length: count }, (_, server) => `${name}.${proxy}.${server}`),
      weight,
      release,
      isMember,
    }));
    return { name, zone, proxies };
  });
}

export function getHost(server: string): string {
  return server.slice(0, server.indexOf('.'));
}

export function getProxy(server: string): string {
  return server.slice(0, server.lastIndexOf('.'));
}

export function listServers(hosts: readonly PlacementHost[]): string[] {
  return hosts.flatMap(({ proxies }) => proxies.flatMap(({ servers }) => servers));
}

/** Restricts the servers of a host or proxy. */
export function restrict(
  hosts: readonly PlacementHost[],
  name: string,
  restriction: ServerRestriction,
): Map<string, ServerRestriction> {
  const servers = listServers(hosts).filter((server) => server.startsWith(`${name}.`));
  return new Map(servers.map((server) => [server, restriction]));
}

/** Creates a request. Each existing shard's master is its first server that has not failed. */
export function createRequest(
  hosts: readonly PlacementHost[],
  [shardCount, replicas]: readonly [number, number],
  before: readonly PlacedShard[] = [],
  options: Partial<PlacementRequest> = {},
): PlacementRequest {
  const shards = before.map((shard): ExistingShard => {
    const live = shard.servers.find((server) => options.restrictions?.get(server) !== 'failed');
    return { master: live ?? shard.servers[0]!, ...shard };
  });
  const nextShardId = Math.max(0, ...before.map(({ id }) => id)) + 1;
  return { layout: 'shards', hosts, shards, shardCount, replicas, nextShardId, ...options };
}

/** Places a request that must succeed, and checks the result. */
export function mustPlace(...args: Parameters<typeof createRequest>): CheckedPlacement {
  const request = createRequest(...args);
  const result = place(request);
  assert(result.ok, JSON.stringify(result));
  return checkPlacement(request, result);
}

/** A placement, and how it differs from the request's shards. */
export interface CheckedPlacement extends Placement {
  /** The shards that stay and get other servers. */
  readonly changes: readonly { id: number; from: string[]; to: string[] }[];
  readonly claimedProxies: readonly string[];
  readonly vacatedProxies: readonly string[];
}

export function checkPlacement(request: PlacementRequest, placement: Placement): CheckedPlacement {
  const all = placement.shards.flatMap(({ servers }) => servers);
  assert.equal(new Set(all).size, all.length, 'a server is used twice');
  assert.equal(placement.shards.length, request.shardCount);
  const changes = placement.shards.flatMap(({ id, servers }) => {
    const old = request.shards.find((shard) => shard.id === id);
    const to = servers.filter((server) => !old?.servers.includes(server));
    for (const server of to) {
      assert(!request.restrictions?.has(server), `${server} is restricted`);
      assert(old === undefined || request.isSuitable?.(server, id) !== false);
    }
    const staying = servers.filter(
      (server) => (request.restrictions?.get(server) ?? 'unavailable') === 'unavailable',
    );
    assert.equal(new Set(staying.map(getHost)).size, staying.length, 'two servers on one host');
    if (request.isRepair !== true) assert.equal(staying.length, request.replicas + 1);
    const from = old?.servers.filter((server) => !servers.includes(server)) ?? [];
    return old && from.length + to.length > 0 ? [{ id, from, to }] : [];
  });
  const before = new Set(request.shards.flatMap(({ servers }) => servers.map(getProxy)));
  const after = new Set(all.map(getProxy));
  const claimedProxies = request.hosts
    .flatMap(({ proxies }) => proxies)
    .filter(({ address, isMember }) => !isMember && !before.has(address) && after.has(address))
    .map(({ address }) => address);
  const vacatedProxies = [...before].filter((proxy) => !after.has(proxy));
  return { ...placement, changes, claimedProxies, vacatedProxies };
}

/** Formats each shard as the names of its hosts, such as "ab". */
export function formatShards({ shards }: Pick<Placement, 'shards'>): string[] {
  return shards.map(({ servers }) => servers.map(getHost).join(''));
}

/** Creates shards from the names of their hosts, on the first proxy of each. */
export function parseShards(...shards: readonly string[]): PlacedShard[] {
  const used = new Map<string, number>();
  return shards.map((hosts, index) => ({
    id: index + 1,
    servers: hosts.split('').map((host) => {
      used.set(host, (used.get(host) ?? 0) + 1);
      return `${host}.0.${used.get(host)! - 1}`;
    }),
  }));
}

/** Counts the servers on each host, or only those at one position in their shard. */
export function countByHost(
  hosts: readonly PlacementHost[],
  shards: readonly PlacedShard[],
  position?: number,
): number[] {
  const names = shards
    .flatMap(({ servers }) => (position === undefined ? servers : [servers[position]!]))
    .map(getHost);
  return hosts.map(({ name }) => names.filter((each) => each === name).length);
}
