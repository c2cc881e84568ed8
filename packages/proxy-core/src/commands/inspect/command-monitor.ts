import type { NodeAddress } from '@undermoon/cluster-meta';
import type { RequestScanner } from '@undermoon/resp';
import { REPLY_OK } from '../../protocol/replies.ts';
import { isMonitored, formatMonitorLine } from './monitor-line.ts';
import type { AllLoops, Client, Monitoring, ProxyContext } from '../../request/context.ts';
import type { TurnEnd, TurnFlush } from '../../event-loop/turn-flush.ts';
import { ScriptMonitor } from './script-monitor.ts';
import { DEFAULT_BINDING } from '../../protocol/binding.ts';
import { findCachedCommand } from '../../forwarding/discovered-lookup.ts';

/** Buffered lines are flushed before the end of the event loop turn once they reach this size. */
const BATCH_BYTES_MAX = 262_144;

interface MonitorStart {
  /** The time at which the client sent MONITOR. */
  readonly sinceMs: number;
  /** True once all event loops have started to report their commands. */
  isAnnounced: boolean;
}

/** Feeds the commands of one event loop to MONITOR clients, which may be on any event loop. */
export class CommandMonitor implements Monitoring, TurnFlush {
  readonly #loop: TurnEnd;
  /** The MONITOR clients on this event loop. */
  readonly #clients = new Set<Client>();
  /** Clients whose MONITOR starts once the servers and all event loops are ready. */
  readonly #starting = new Map<Client, MonitorStart>();
  /** A MONITOR connection to each server, for the commands that scripts call there. */
  readonly #servers = new Map<NodeAddress, ScriptMonitor>();
  /** The number of MONITOR clients across all event loops. */
  #count = 0;
  /** The lines of this turn that `flushTurn` has yet to broadcast. `#bytes` is their total size. */
  #lines: Buffer[] = [];
  #bytes = 0;
  /** Where the lines are broadcast. `null` until the first line. */
  #loops: AllLoops | null = null;

  constructor(loop: TurnEnd) {
    this.#loop = loop;
  }

  /** True if a client on any event loop is running MONITOR. */
  get isOn(): boolean {
    return this.#count > 0;
  }

  /** Starts MONITOR for a client, which gets its OK in a later `tick`. */
  add(client: Client): void {
    client.deferReply();
    const { loop, loops } = client.context;
    const start = { sinceMs: loop.nowMs, isAnnounced: this.#clients.has(client) };
    this.#starting.set(client, start);
    // A client that repeats MONITOR has already been counted.
    if (start.isAnnounced) return;
    // Any command sent after the OK must be reported, whichever event loop receives it.
    loops.query({ kind: 'monitors', change: 1 }, () => (start.isAnnounced = true));
  }

  has(client: Client): boolean {
    return this.#clients.has(client) || this.#starting.has(client);
  }

  delete(client: Client): void {
    const isStarting = this.#starting.delete(client);
    if (!this.#clients.delete(client) && !isStarting) return;
    client.context.loops.query({ kind: 'monitors', change: -1 }, () => undefined);
  }

  /** Confirms the starting clients once each server's MONITOR is running, has failed, or has taken too long. */
  tick(context: ProxyContext): void {
    if (this.#clients.size + this.#starting.size + this.#servers.size === 0) return;
    this.#reconcileServers(context);
    const { loop, options } = context;
    const isReady = [...this.#servers.values()].every(
      ({ isOn, lostMs }) => isOn || lostMs !== null,
    );
    for (const [client, { sinceMs, isAnnounced }] of this.#starting) {
      const isLate = loop.nowMs - sinceMs > options.backendConnectTimeoutMs;
      if (isAnnounced && (isReady || isLate)) this.#begin(client);
    }
  }

  destroy(): void {
    for (const server of this.#servers.values()) server.end();
  }

  /** Called with 1 or -1 when a client on any event loop starts or ends MONITOR. */
  onChange(change: number): void {
    this.#count += change;
  }

  /** Sends lines from any event loop or server to this loop's MONITOR clients. */
  onLines(lines: Uint8Array): void {
    for (const client of this.#clients) client.push(lines);
  }

  /** Returns the line for the scanned command, or `null` if MONITOR omits it. */
  formatLine(client: Client, scanner: RequestScanner, bytes: Buffer): Buffer | null {
    const findDiscovered = () => findCachedCommand(client.context, scanner, bytes);
    if (!isMonitored(bytes, scanner, client.session.isAuthenticated, findDiscovered)) return null;
    const atMs = client.context.clock.now();
    const database = client.session.commandDatabase;
    return formatMonitorLine(bytes, scanner, { atMs, peer: client.peer, database });
  }

  /** Queues a line for all event loops, unless its client is one of the cluster's own (internal) connections. */
  show(client: Client, line: Buffer): void {
    // This is checked after the command has run, because the command itself may have marked the session as internal.
    if (client.session.isInternal) return;
    if (this.#lines.length === 0) this.#loop.flushAtTurnEnd(this);
    this.#loops = client.context.loops;
    this.#lines.push(line);
    this.#bytes += line.length;
    if (this.#bytes >= BATCH_BYTES_MAX) this.flushTurn();
  }

  flushTurn(): void {
    if (this.#lines.length === 0) return;
    // Copy out of Node's buffer pool, because the lines may be sent to other threads.
    const lines = new Uint8Array(Buffer.concat(this.#lines));
    this.#lines = [];
    this.#bytes = 0;
    this.#loops?.query({ kind: 'monitored', lines }, () => undefined);
  }

  /** Keeps one MONITOR connection per server open while any client is monitoring. */
  #reconcileServers({ servers, loop, options }: ProxyContext): void {
    const isOn = this.#clients.size + this.#starting.size > 0;
    const desired = new Map(isOn ? servers.map((server) => [server.address, server]) : []);
    for (const [address, server] of this.#servers) {
      const isRetryDue =
        server.lostMs !== null && loop.nowMs - server.lostMs > options.backendRetryDelayMs;
      if (desired.has(address) && !isRetryDue) continue;
      server.end();
      this.#servers.delete(address);
    }
    for (const [address, group] of desired) {
      if (this.#servers.has(address)) continue;
      const calls = new ScriptMonitor(loop, {
        // Only the address and login of a shared connection are used. The monitor opens its own socket.
        server: group.connection(2, 0, DEFAULT_BINDING).options,
        lineBytesMax: options.outputBytesMax,
        onLine: (line) => this.onLines(line),
      });
      this.#servers.set(address, calls);
    }
  }

  #begin(client: Client): void {
    this.#starting.delete(client);
    client.session.isMonitor = true;
    client.replyDeferred(REPLY_OK);
    this.#clients.add(client);
  }
}
