// Finds the proxies that host the in-sync replicas of each shard, for the reader port. Only a master's proxy has that
// in its metadata. An outdated route is harmless: a proxy rejects a read for which it has no readable server.
import {
  getReplicaState,
  type NodeAddress,
  parseNodeAddress,
  type ReplEntry,
} from '@undermoon/cluster-meta';
import { getReplyText, type RespValue, type RespWriter } from '@undermoon/resp';
import type { CancelTimer } from '@undermoon/runtime';
import { formatRanges, parseRanges } from '@undermoon/slots';
import { isDeepEqual } from '@undermoon/runtime/node';
import { findLocalRanges } from '../routing/departures.ts';
import { getPeerAddresses, type ReaderRoute, type RoutingTable } from '../routing/routing-table.ts';
import { type PeerAccess, ProxyCalls } from '../sockets/proxy-calls.ts';

/**
 * Other proxies may get new metadata later than this one, so the interval starts short after a change, and then grows.
 */
const POLL = { minMs: 50, maxMs: 60_000, factor: 3, timeoutMs: 2000 } as const;
/** Kept low, because the polls follow each change of the metadata, when the proxies have more urgent work. */
const CLUSTER_CALLS_PER_SECOND = 200;

/** Writes the reply to UMCTL INSYNC: for each local master, its slots and the proxies of its in-sync replicas. */
export function writeInSync(
  writer: RespWriter,
  table: RoutingTable,
  roles: readonly ReplEntry[],
): void {
  const masters = roles.filter(({ role }) => role === 'master');
  writer.array(masters.length);
  for (const { nodeAddress, peers, sync } of masters) {
    // `untracked` means that the broker has no in-sync set for the shard, so no replica is known to be behind.
    const inSync = peers.filter((peer) =>
      ['in-sync', 'untracked'].includes(getReplicaState(sync, peer.nodeAddress)),
    );
    writer.array(1 + inSync.length).bulk(formatRanges(findLocalRanges(table, [nodeAddress])));
    for (const { proxyAddress } of inSync) writer.bulk(proxyAddress);
  }
}

/** Polls the proxies that have masters. The last reply of one that is down stays in use until it loses its slots. */
export class ReaderRoutes {
  readonly #options: PeerAccess;
  readonly #onChange: () => void;
  readonly #calls: ProxyCalls;
  /** The last reply of each proxy that is being polled. It is empty until that proxy has replied. */
  #routes = new Map<NodeAddress, readonly ReaderRoute[]>();
  /** An object whose identity changes with the metadata, so that republishing a table does not restart the polling. */
  #version: unknown = null;
  #isStopped = false;
  #cancelTimer: CancelTimer = () => undefined;
  /** Cancels the call of `onChange` that is due, or `null` if none is. */
  #cancelChange: CancelTimer | null = null;

  constructor(options: PeerAccess, onChange: () => void) {
    this.#options = options;
    this.#onChange = onChange;
    this.#calls = new ProxyCalls(options.clock, POLL.timeoutMs, options.peers);
  }

  /** Returns the routes for a table that is about to be published. They prefer replicas in this proxy's zone. */
  useTable(table: RoutingTable): readonly ReaderRoute[] {
    // A spare has no metadata of the cluster, but gets a new slot array with each epoch.
    const version = table.isSpare ? table.slots : table.meta;
    if (version !== this.#version && !this.#isStopped) {
      this.#version = version;
      const own = table.localNodes.length > 0 ? [this.#options.announceAddress] : [];
      const proxies = [...own, ...getPeerAddresses(table)];
      this.#routes = new Map(proxies.map((proxy) => [proxy, this.#routes.get(proxy) ?? []]));
      this.#calls.retain(proxies);
      this.#schedule(Math.max(POLL.minMs, this.#roundMs));
    }
    const inZone = new Set(
      table.meta?.members?.flatMap(({ address, zone }) => (zone === table.zone ? address : [])),
    );
    return [...this.#routes.values()].flat().map(({ slots, proxies }) => {
      const near = proxies.filter((proxy) => inZone.has(proxy));
      return { slots, proxies: near.length > 0 ? near : proxies };
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#routes.clear();
    this.#cancelTimer();
    this.#cancelChange?.();
    this.#calls.retain([]);
  }

  /** The time for every proxy to ask every other, at the rate that the whole cluster may use. */
  get #roundMs(): number {
    return Math.min((1000 * this.#routes.size ** 2) / CLUSTER_CALLS_PER_SECOND, POLL.maxMs);
  }

  /** Polls all proxies after `delayMs`, and then at growing intervals. It replaces the previous schedule. */
  #schedule(delayMs: number): void {
    this.#cancelTimer();
    this.#cancelTimer = this.#options.clock.after(delayMs, () => {
      for (const proxy of this.#routes.keys()) void this.#poll(proxy);
      this.#schedule(Math.min(delayMs * POLL.factor, POLL.maxMs));
    });
  }

  async #poll(proxy: NodeAddress): Promise<void> {
    const reply = await this.#calls.call(proxy, ['UMCTL', 'INSYNC']);
    if (!reply.ok || reply.value.type !== 'array' || !this.#routes.has(proxy)) return;
    const routes = reply.value.items.flatMap((item) => this.#parseRoute(item) ?? []);
    if (isDeepEqual(routes, this.#routes.get(proxy))) return;
    this.#routes.set(proxy, routes);
    // Each change installs a routing table, so the replies of one round are applied together.
    this.#cancelChange ??= this.#options.clock.after(
      Math.min(this.#roundMs, POLL.timeoutMs),
      () => {
        this.#cancelChange = null;
        this.#onChange();
      },
    );
  }

  /** Parses one master of `writeInSync`. If this proxy has one of its replicas, the route names only this proxy. */
  #parseRoute(item: RespValue): ReaderRoute | null {
    const { announceAddress: self } = this.#options;
    const [ranges, ...rest] = item.type === 'array' ? item.items.map(getReplyText) : [];
    const slots = parseRanges(ranges ?? '');
    const proxies = rest.flatMap((text) => parseNodeAddress(text) ?? []);
    return slots && { slots, proxies: proxies.includes(self) ? [self] : proxies };
  }
}
