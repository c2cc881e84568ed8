import { getAddressHost, getAddressPort, type NodeAddress } from '@undermoon/cluster-meta';
import { SLOT_COUNT, type SlotRanges, unionRanges } from '@undermoon/slots';
import { encodeMigratedPush, encodeMigratingPush } from '../protocol/maintenance-pushes.ts';
import { type Departure, findDepartures, findLeavingSlots } from '../routing/departures.ts';
import { EMPTY_TABLE, type RoutingTable, toPeerIndex } from '../routing/routing-table.ts';
import { notifyClient } from '../request/maintenance-notifications.ts';
import type { Client } from '../request/context.ts';
import type { PortContexts } from './port-contexts.ts';

/** Time that clients get to switch to the new owner of migrated slots. node-redis uses the same limit. */
const GRACE_PERIOD_MS = 5000;
/** The id of an `SMIGRATED` that only ends an `SMIGRATING`. It must not use up the id of a later move. */
const NO_MOVE_ID = 0;

/**
 * Sends `SMIGRATING` and `SMIGRATED` to the cluster clients of one event loop that opted in, when slots leave this
 * proxy through a migration or a change of master. Their commands are then forwarded for a grace period, because a
 * client that gets a redirect instead may close its connection to this proxy and lose the commands in flight on it.
 */
export class MigrationNotifier {
  readonly #contexts: () => PortContexts;
  readonly #clients: () => Iterable<Client>;
  /** The table against which departures are found. It lags behind while departed slots are still blocked. */
  #table = EMPTY_TABLE;
  /** The local masters that have served clients. If they are blocked, they are leaving rather than arriving. */
  #established: readonly NodeAddress[] = [];
  /** The slots that are about to leave this proxy, for which clients get `SMIGRATING`. */
  #leaving: SlotRanges = [];
  /** The slots that have left with the latest table, and their new owners. `prepare` sets them for `notify`. */
  #departures: readonly Departure[] = [];
  /** The end of the grace period on the loop's clock, or 0 if none is running. */
  #untilMs = 0;

  constructor(contexts: () => PortContexts, clients: () => Iterable<Client>) {
    this.#contexts = contexts;
    this.#clients = clients;
  }

  /** Must be called before the new routing table is installed in the contexts. */
  prepare(table: RoutingTable, nowMs: number): void {
    const { clusterName, localNodes, awaitedMasters } = table;
    // A proxy that has left its cluster only redirects cluster clients.
    if (clusterName === null) this.#end();
    // `awaitedMasters` are blocked for a change of roles. Those that were already serving are handing over.
    const yielding = this.#established.filter((master) => awaitedMasters.has(master));
    this.#established = [...localNodes.filter((node) => !awaitedMasters.has(node)), ...yielding];
    this.#leaving = findLeavingSlots(table, yielding);
    this.#departures = findDepartures(this.#table, table);
    const departing = this.#departures.flatMap(({ ranges }) => ranges);
    // The new owner is not ready while the slots are blocked, so they are announced with a later table.
    if (departing.some(([start]) => table.handoverSlots?.[start] === 1)) {
      this.#leaving = unionRanges(this.#leaving, departing);
      this.#departures = [];
    } else this.#table = table;
    if (this.#departures.length === 0) return;
    this.#untilMs = nowMs + GRACE_PERIOD_MS;
    this.#contexts().isForwarding = true;
  }

  /** Sends the notifications. Must be called after the table is installed and before blocked commands resume. */
  notify(): void {
    if (this.#departures.length === 0) return this.#announce();
    this.#route();
    for (const client of this.#clients()) {
      if (!isListening(client)) continue;
      for (const { ranges, to } of this.#departures) {
        this.#sendStart(client, ranges);
        this.#sendEnd(client, this.#getId(ranges), to, ranges);
      }
    }
  }

  tick(nowMs: number): void {
    if (nowMs >= this.#untilMs) this.#end();
    this.#announce();
  }

  /** Gives every client, new ones too, longer timeouts for exactly as long as slots are about to leave. */
  #announce(): void {
    const isLeaving = this.#leaving.length > 0;
    for (const client of this.#clients()) {
      const { session } = client;
      // Skip a client that is up to date (`isRelaxed`: it has an open `SMIGRATING`), or has notifications queued.
      if (
        session.maintenance.isRelaxed === isLeaving ||
        session.hasNotifications ||
        !isListening(client)
      )
        continue;
      if (isLeaving) this.#sendStart(client, this.#leaving);
      else this.#sendEndWithoutMove(client);
    }
  }

  /** Sends `SMIGRATING`, on which a client extends its timeouts. */
  #sendStart(client: Client, ranges: SlotRanges): void {
    const push = encodeMigratingPush(this.#getId(ranges), ranges);
    notifyClient(client, { push, isStart: true });
  }

  /** Sends `SMIGRATED`, which names `to` as the owner of the slots, or this proxy if that is `undefined`. */
  #sendEnd(client: Client, id: number, to: NodeAddress | undefined, ranges: SlotRanges): void {
    const { options, addresses } = client.context;
    const self = options.announceAddress ?? addresses.address;
    const format = (address: NodeAddress): string =>
      `${options.clientHost ?? getAddressHost(address)}:${getAddressPort(address)}`;
    const push = encodeMigratedPush(id, format(self), format(to ?? self), ranges);
    notifyClient(client, { push, isStart: false });
  }

  /** go-redis rejects an `SMIGRATED` without entries, so this one restates the owner of slot 0. */
  #sendEndWithoutMove(client: Client): void {
    const { slots, peers, formerPeer } = this.#table;
    // `formerPeer` is a member of the cluster that this proxy has left. A local slot yields `undefined`.
    const owner = peers[toPeerIndex(slots[0] ?? 0)]?.address ?? formerPeer ?? undefined;
    this.#sendEnd(client, NO_MOVE_ID, owner, [[0, 0]]);
  }

  /** A slot moves at most once per epoch, so the id is unique in the cluster, and the same on every event loop. */
  #getId(ranges: SlotRanges): number {
    return this.#table.epoch * SLOT_COUNT + (ranges[0]?.[0] ?? 0);
  }

  /** Ends the grace period, if one is running. */
  #end(): void {
    if (this.#untilMs === 0) return;
    this.#untilMs = 0;
    this.#contexts().isForwarding = false;
    this.#route();
    // Clients that stayed idle get MOVED from now on. Unlike a deferred notification, it cannot be stale.
    for (const { session } of this.#clients()) session.drainNotifications();
  }

  /** Gives each client the context that matches the current value of `isForwarding`. */
  #route(): void {
    const contexts = this.#contexts();
    for (const client of this.#clients()) client.context = contexts.of(client.session);
  }
}

function isListening({ session }: Client): boolean {
  const { wantsMigrationNotifications, protocol, port } = session;
  return wantsMigrationNotifications && protocol === 3 && port !== 'standalone';
}
