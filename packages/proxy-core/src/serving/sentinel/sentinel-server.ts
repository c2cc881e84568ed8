// The Sentinel port. It shares no dispatch code with the data ports, so its clients, which need no login by default,
// cannot reach data. It runs on the main thread, next to the leases, so its connections, memory and time are limited.
import { type CancelTimer, LoginThrottle } from '@undermoon/runtime';
import type { TlsContext } from '@undermoon/runtime/node';
import type { ProxyControl } from '../../control/control-plane.ts';
import type { DataLoop } from '../../event-loop/data-loop.ts';
import type { ProxyOptions } from '../../options/options.ts';
import { TlsAcceptor } from '../../sockets/tls-acceptor.ts';
import type { AcceptedConnection } from '../../sockets/transport.ts';
import { SENTINEL_CONNECTIONS } from '../../stats/loop-counters.ts';
import { SentinelConnection, type SentinelHost } from './sentinel-connection.ts';

const TICK_MS = 100;
/** The time that all Sentinel clients together get per event loop iteration. */
const TURN_MS = 1;
/** The limit for the unprocessed input and the unsent output of all connections together. */
const BUFFERED_BYTES_MAX = 16 * 1024 * 1024;
/** The share of the file descriptors that Sentinel clients may take. */
const FILE_SHARE = 1 / 8;

interface SentinelParts {
  readonly control: ProxyControl;
  readonly dataLoop: DataLoop;
  readonly tls: TlsContext;
  /** The INFO counters of the main event loop. */
  readonly counters: Float64Array;
}

/** Serves the connections of the Sentinel port. It does nothing while there are none. */
export class SentinelServer {
  readonly #options: ProxyOptions;
  readonly #counters: Float64Array;
  readonly #acceptor: TlsAcceptor;
  readonly #host: SentinelHost;
  readonly #connections = new Set<SentinelConnection>();
  /** The connections of each client IP address, oldest first. */
  readonly #byAddress = new Map<string, Set<SentinelConnection>>();
  /** The connections that wait for their turn, in order. */
  readonly #ready = new Set<SentinelConnection>();
  #isScheduled = false;
  /** True while a view for the subscribers is being fetched. */
  #isPolling = false;
  /** `null` while no tick is scheduled. Ticks stop after the last connection has closed. */
  #cancelTick: CancelTimer | null = null;
  #nextId = 1;

  constructor(options: ProxyOptions, { control, dataLoop, tls, counters }: SentinelParts) {
    const { clock, logger, secrets } = options;
    this.#options = options;
    this.#counters = counters;
    this.#acceptor = new TlsAcceptor(dataLoop, tls, logger);
    this.#host = {
      clock,
      startedMs: clock.monotonicMs(),
      password: secrets.sentinel,
      throttle: new LoginThrottle(clock, logger, options.loginDelayMs),
      connections: this.#connections,
      fetchView: (names, callback) =>
        control.sentinel?.fetchView(names, callback) ?? (() => undefined),
      schedule: (connection) => {
        this.#ready.add(connection);
        this.#scheduleTurn();
      },
      forget: (connection) => this.#forget(connection),
    };
    // Connections do not outlive the proxy's assignment to a cluster.
    let former: string | null = null;
    control.onTableChange(({ assignedTo }) => {
      const isReleased = former !== null && former !== assignedTo;
      former = assignedTo;
      if (isReleased) for (const connection of this.#connections) connection.destroy();
    });
  }

  accept(accepted: AcceptedConnection): void {
    const { clientsMax, connectionFilesMax, clock } = this.#options;
    if (this.#connections.size >= Math.min(clientsMax, FILE_SHARE * connectionFilesMax))
      this.#evict();
    const connection = new SentinelConnection(this.#host, this.#nextId++, (handler) =>
      this.#acceptor.accept(accepted, handler),
    );
    const { ip } = connection.session;
    this.#byAddress.set(
      ip,
      (this.#byAddress.get(ip) ?? new Set<SentinelConnection>()).add(connection),
    );
    this.#counters[SENTINEL_CONNECTIONS] = this.#connections.add(connection).size;
    this.#cancelTick ??= clock.after(TICK_MS, () => this.#tick());
  }

  destroy(): void {
    this.#cancelTick?.();
    for (const connection of this.#connections) connection.destroy();
  }

  /** Closes the oldest connection of the address that has the most, so that one host cannot lock the others out. */
  #evict(): void {
    let largest: ReadonlySet<SentinelConnection> = new Set();
    for (const group of this.#byAddress.values()) if (group.size > largest.size) largest = group;
    const [oldest] = largest;
    oldest?.destroy();
  }

  #forget(connection: SentinelConnection): void {
    const group = this.#byAddress.get(connection.session.ip);
    group?.delete(connection);
    if (group?.size === 0) this.#byAddress.delete(connection.session.ip);
    this.#ready.delete(connection);
    this.#connections.delete(connection);
    this.#counters[SENTINEL_CONNECTIONS] = this.#connections.size;
  }

  #scheduleTurn(): void {
    if (this.#isScheduled || this.#ready.size === 0) return;
    this.#isScheduled = true;
    setImmediate(() => {
      const deadline = performance.now() + TURN_MS;
      for (const connection of this.#ready) {
        this.#ready.delete(connection);
        connection.step();
        if (performance.now() >= deadline) break;
      }
      this.#isScheduled = false;
      this.#scheduleTurn();
    });
  }

  /** Polls for events and, if the connections buffer too much, closes those that exceed an equal share. */
  #tick(): void {
    const { clock } = this.#options;
    this.#cancelTick = this.#connections.size > 0 ? clock.after(TICK_MS, () => this.#tick()) : null;
    this.#acceptor.tick();
    let bytes = 0;
    let hasSubscribers = false;
    for (const { bufferedBytes, session } of this.#connections) {
      bytes += bufferedBytes;
      hasSubscribers ||= session.subscriptionCount > 0;
    }
    if (hasSubscribers) this.#poll();
    if (bytes <= BUFFERED_BYTES_MAX) return;
    const share = BUFFERED_BYTES_MAX / this.#connections.size;
    for (const each of this.#connections) if (each.bufferedBytes > share) each.destroy();
  }

  #poll(): void {
    if (this.#isPolling) return;
    this.#isPolling = true;
    this.#host.fetchView([], (view) => {
      this.#isPolling = false;
      for (const connection of this.#connections) connection.onView(view);
    });
  }
}
