// Lets the `close` hooks of plugins reach the whole cluster when all proxies stop at once.
//
// A stopping proxy with such hooks tells the owners of slots with UMCTL CLOSING, and again when the hooks have run. It
// serves its control port until its own hooks and those of every proxy that it has heard from are done.
import { type NodeAddress, parseNodeAddress } from '@undermoon/cluster-meta';
import type { RespWriter } from '@undermoon/resp';
import type { Clock } from '@undermoon/runtime';
import { getPeerAddresses, type RoutingTable } from '../routing/routing-table.ts';
import type { Connector } from '../sockets/connector.ts';
import { ProxyCalls } from '../sockets/proxy-calls.ts';
import { decodeArg, writeError } from './command-args.ts';

/** Proxies that stop within this time of each other are sure to wait for each other. */
const SKEW_MS = 250;
const CALL_TIMEOUT_MS = 1000;
const PEERS_MAX = 1024;

/** Tracks the proxies whose plugins have yet to close, and tells the others about this one. */
export class ClosingPeers {
  readonly #clock: Clock;
  readonly #self: NodeAddress;
  readonly #calls: ProxyCalls;
  /** The monotonic time until which each stopping proxy needs this one, by its address. */
  readonly #neededUntil = new Map<NodeAddress, number>();
  /** The proxies that are told of this one's shutdown. Empty before `begin` and after `stop`. */
  #owners: readonly NodeAddress[] = [];

  constructor(options: { clock: Clock; peers: Connector; announceAddress: NodeAddress }) {
    this.#clock = options.clock;
    this.#self = options.announceAddress;
    this.#calls = new ProxyCalls(options.clock, CALL_TIMEOUT_MS, options.peers);
  }

  /** True while another proxy may still send the calls of its `close` hooks. */
  get isNeeded(): boolean {
    const nowMs = this.#clock.monotonicMs();
    for (const [proxy, untilMs] of this.#neededUntil)
      if (untilMs <= nowMs) this.#neededUntil.delete(proxy);
    return this.#neededUntil.size > 0;
  }

  /** Asks the other proxies to keep serving this one for at most `durationMs`. */
  begin(table: RoutingTable, durationMs: number): void {
    // `formerRoutes` is the cluster's last table, if a scale-in has just removed this proxy.
    this.#owners = getPeerAddresses(table.formerRoutes ?? table);
    // Stay up briefly in any case, because another proxy may be about to stop. That includes proxies without slots,
    // which the table may not list.
    if (this.#owners.length > 0 || table.localNodes.length > 0)
      this.#neededUntil.set(this.#self, this.#clock.monotonicMs() + SKEW_MS);
    void this.#announce(durationMs);
  }

  /** Tells the other proxies that this one no longer needs them. It never rejects. */
  async end(): Promise<void> {
    await this.#announce(0);
    this.stop();
  }

  /** Closes the connections to the other proxies without telling them anything. */
  stop(): void {
    this.#owners = [];
    this.#calls.retain([]);
  }

  /** Handles UMCTL CLOSING. */
  handle(args: readonly Buffer[], writer: RespWriter): void {
    const proxy = parseNodeAddress(decodeArg(args, 2));
    const durationMs = Number(decodeArg(args, 3) ?? Number.NaN);
    if (proxy === null || !(durationMs >= 0))
      return writeError(writer, 'ERR syntax error, expected UMCTL CLOSING <proxy> <milliseconds>');
    this.#neededUntil.delete(proxy);
    // Reading `isNeeded` drops the expired entries before the size is checked.
    if (!this.isNeeded || this.#neededUntil.size < PEERS_MAX)
      this.#neededUntil.set(proxy, this.#clock.monotonicMs() + durationMs);
    writer.simple('OK');
  }

  #announce(durationMs: number): Promise<unknown> {
    const command = ['UMCTL', 'CLOSING', this.#self, String(Math.ceil(durationMs))];
    return Promise.all(this.#owners.map((owner) => this.#calls.call(owner, command)));
  }
}
