// Giving servers to shards is a flow problem: shard → zone → host → server. If no free server suits a shard, it can
// take one from another shard, which takes one from a third, until one takes a free server. If there is no such
// augmenting path, no placement gives the shard another server without leaving a different shard short.
//
// A path can change a shard twice, although each exchange is checked alone. That is valid because the search reaches
// every server at the first opportunity, so a path has no shortcuts (as in matroid intersection).

import { groupBy } from '@undermoon/runtime';
import {
  canUseHost,
  type Host,
  type Rules,
  type Server,
  type ServerPool,
  type Shard,
} from './server-pool.ts';

const REPLICA_MOVE_COST = 2;
const MASTER_MOVE_COST = 3;

/** Returns a free server that a shard can take instead of the server `without`. */
export type FindFreeServer = (shard: Shard, without: Server) => Server | null;

/** Finds and applies the augmenting paths that move the fewest existing servers (Dijkstra's algorithm). */
export class PathSearch {
  /** The number of servers and hosts examined so far. */
  work = 0;
  readonly #pool: ServerPool;
  readonly #rules: Rules;
  readonly #isMovable: (server: Server) => boolean;
  /** A server that a failed search has reached never leads to a free one, so later searches leave it out. */
  #candidates: readonly Server[];
  #unvisited = new Map<Host, Server[]>();
  #previous = new Map<Server, Server | null>();
  /** The servers to expand, by the cost of their path. */
  #queues: Server[][] = [];

  constructor(pool: ServerPool, rules: Rules, isMovable: (server: Server) => boolean) {
    this.#pool = pool;
    this.#rules = rules;
    this.#isMovable = isMovable;
    this.#candidates = pool.servers;
  }

  /** Gives a shard a server of another one. Returns false if there is no path. */
  extend(shard: Shard, findFree: FindFreeServer): boolean {
    this.#reset();
    this.#expand(shard, null, 0);
    const freed = this.#search(findFree);
    if (freed !== null) this.#pool.add(shard, freed);
    return freed !== null;
  }

  /** Frees one server on a host. Returns false if there is no path. */
  relieve(host: Host, findFree: FindFreeServer): boolean {
    this.#reset();
    for (const server of this.#unvisited.get(host) ?? []) this.#visit(server, null, 0);
    this.#unvisited.delete(host);
    return this.#search(findFree) !== null;
  }

  #reset(): void {
    this.work += this.#candidates.length;
    this.#unvisited = groupBy(this.#candidates.filter(this.#isMovable), ({ host }) => host);
    this.#previous = new Map();
    this.#queues = [];
  }

  #search(findFree: FindFreeServer): Server | null {
    for (let cost = 0; cost < this.#queues.length; cost++) {
      for (const server of this.#queues[cost] ?? []) {
        if (server.shard === null) continue;
        const free = findFree(server.shard, server);
        if (free !== null) return this.#shift(server, free);
        this.#expand(server.shard, server, cost);
      }
    }
    if (this.#previous.size > 0) {
      this.#candidates = this.#candidates.filter((server) => !this.#previous.has(server));
    }
    return null;
  }

  #expand(shard: Shard, without: Server | null, cost: number): void {
    this.work += this.#unvisited.size;
    for (const [host, servers] of this.#unvisited) {
      if (!canUseHost(shard, host, without, this.#rules)) continue;
      const rest: Server[] = [];
      for (const server of servers) {
        if (this.#pool.canUseServer(shard, server, this.#rules)) this.#visit(server, without, cost);
        else rest.push(server);
      }
      if (rest.length === 0) this.#unvisited.delete(host);
      else this.#unvisited.set(host, rest);
    }
  }

  #visit(server: Server, previous: Server | null, cost: number): void {
    this.#previous.set(server, previous);
    (this.#queues[cost + getMoveCost(server)] ??= []).push(server);
  }

  /** Applies the path that ends at `last`, and returns its first server, which is then free. */
  #shift(last: Server, free: Server): Server {
    let vacant = free;
    let server: Server | null | undefined = last;
    while (server?.shard) {
      const shard: Shard = server.shard;
      this.#pool.add(shard, vacant, this.#pool.remove(shard, server));
      vacant = server;
      server = this.#previous.get(server);
    }
    return vacant;
  }
}

function getMoveCost(server: Server): number {
  if (server.origin !== server.shard) return 0;
  return server.shard?.master === server ? MASTER_MOVE_COST : REPLICA_MOVE_COST;
}
