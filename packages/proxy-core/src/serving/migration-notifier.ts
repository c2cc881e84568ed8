import { type Departure, encodeMigratedPush } from '../routing/departures.ts';
import type { RoutingTable } from '../routing/routing-table.ts';
import { notifyClient } from '../request/maintenance-notifications.ts';
import type { Client } from '../request/proxy-context.ts';
import type { PortContexts } from './port-contexts.ts';

/** Time that clients get to switch to the new owner of migrated slots. node-redis uses the same limit. */
const GRACE_PERIOD_MS = 5000;

/**
 * Notifies the clients of one event loop that opted in when slots have migrated. Their commands are forwarded for a
 * grace period, because a client that gets a redirect instead may close its connection to this proxy and lose the
 * commands in flight on it.
 */
export class MigrationNotifier {
  readonly #contexts: () => PortContexts;
  readonly #clients: () => Iterable<Client>;
  #seenIds: ReadonlySet<number> = new Set();
  #fresh: readonly Departure[] = [];
  /** The end of the grace period on the loop's clock, or 0 if none is running. */
  #untilMs = 0;

  constructor(contexts: () => PortContexts, clients: () => Iterable<Client>) {
    this.#contexts = contexts;
    this.#clients = clients;
  }

  /** Must be called before the new routing table is installed in the contexts. */
  prepare({ clusterName, departures }: RoutingTable, nowMs: number): void {
    // A proxy that has left its cluster cannot forward, only redirect.
    if (clusterName === null) this.#end();
    this.#fresh = departures.filter(({ id }) => !this.#seenIds.has(id));
    this.#seenIds = new Set(departures.map(({ id }) => id));
    if (this.#fresh.length === 0) return;
    this.#untilMs = nowMs + GRACE_PERIOD_MS;
    this.#contexts().isForwarding = true;
  }

  /** Sends the notifications. Must be called after the table is installed and before blocked commands resume. */
  notify(): void {
    if (this.#fresh.length === 0) return;
    this.#route();
    for (const client of this.#clients()) {
      const { context, session } = client;
      if (!session.wantsMigrationNotifications || session.protocol === 2) continue;
      const { options, addresses } = context;
      const self = options.announceAddress ?? addresses.address;
      for (const departure of this.#fresh) {
        notifyClient(client, encodeMigratedPush(departure, self, options.clientHost));
      }
    }
  }

  tick(nowMs: number): void {
    if (nowMs >= this.#untilMs) this.#end();
  }

  #end(): void {
    if (this.#untilMs === 0) return;
    this.#untilMs = 0;
    this.#contexts().isForwarding = false;
    this.#route();
    // Clients that stayed idle get MOVED from now on. Unlike a deferred notification, it cannot be stale.
    for (const { session } of this.#clients()) session.drainNotifications();
  }

  #route(): void {
    const contexts = this.#contexts();
    for (const client of this.#clients()) client.context = contexts.of(client.session);
  }
}
