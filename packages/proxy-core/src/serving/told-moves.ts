import { type Departure, departurePush } from '../routing/departures.ts';
import type { RoutingTable } from '../routing/routing-table.ts';
import { notifyClient } from '../request/maintenance-notifications.ts';
import type { Client } from '../request/proxy-context.ts';
import type { PortContexts } from './port-contexts.ts';

/** How long clients may take to follow the slots. node-redis allows itself as much. */
const FOLLOW_MS = 5000;

/**
 * Tells the clients of one event loop that want it where slots have gone. Until they have followed, their commands are sent on. A
 * client that is redirected instead may drop its connection here, and with it all that it has just sent.
 */
export class ToldMoves {
  readonly #contexts: () => PortContexts;
  readonly #clients: () => Iterable<Client>;
  #known: ReadonlySet<number> = new Set();
  #fresh: readonly Departure[] = [];
  /** By the loop's clock; 0: nobody has to follow. */
  #untilMs = 0;

  constructor(contexts: () => PortContexts, clients: () => Iterable<Client>) {
    this.#contexts = contexts;
    this.#clients = clients;
  }

  /** Has to be called before the contexts get another routing table. */
  prepare({ clusterName, departures }: RoutingTable, nowMs: number): void {
    // A proxy that has left its cluster can only redirect.
    if (clusterName === null) this.#end();
    this.#fresh = departures.filter(({ id }) => !this.#known.has(id));
    this.#known = new Set(departures.map(({ id }) => id));
    if (this.#fresh.length === 0) return;
    this.#untilMs = nowMs + FOLLOW_MS;
    this.#contexts().isSendingOn = true;
  }

  /** Has to be called after that, and before held commands go on. */
  tell(): void {
    if (this.#fresh.length === 0) return;
    this.#route();
    for (const client of this.#clients()) {
      const { context, session } = client;
      if (!session.isToldMoves || session.protocol === 2) continue;
      const { options, addresses } = context;
      const self = options.announceAddress ?? addresses.address;
      for (const departure of this.#fresh) {
        notifyClient(client, departurePush(departure, self, options.clientHost));
      }
    }
  }

  tick(nowMs: number): void {
    if (nowMs >= this.#untilMs) this.#end();
  }

  #end(): void {
    if (this.#untilMs === 0) return;
    this.#untilMs = 0;
    this.#contexts().isSendingOn = false;
    this.#route();
    // Clients that stayed idle get MOVED from now on, which unlike an old notification cannot be out of date.
    for (const { session } of this.#clients()) session.drainNotifications();
  }

  #route(): void {
    const contexts = this.#contexts();
    for (const client of this.#clients()) client.context = contexts.of(client.session);
  }
}
