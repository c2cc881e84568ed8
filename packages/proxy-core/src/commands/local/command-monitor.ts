import type { NodeAddress } from '@undermoon/cluster-meta';
import type { RequestScanner } from '@undermoon/resp';
import { REPLY_OK } from '../../protocol/replies.ts';
import { isMonitored, monitorLine } from './monitor-line.ts';
import type { AllLoops, Client, Monitoring, ProxyContext } from '../../request/proxy-context.ts';
import type { TurnEnd, TurnFlush } from '../../event-loop/turn-flush.ts';
import { ScriptCalls } from './script-calls.ts';

/** Lines are sent before the end of a turn when there are more bytes of them than this. */
const GATHERED_BYTES_MAX = 262_144;

interface MonitorStart {
  /** When the client sent its command. */
  readonly sinceMs: number;
  /** Whether all event loops show their commands by now. */
  isKnown: boolean;
}

/** MONITOR for the commands of one event loop. Clients that monitor may be on any event loop. */
export class CommandMonitor implements Monitoring, TurnFlush {
  readonly #loop: TurnEnd;
  /** Those that are on this loop. */
  readonly #clients = new Set<Client>();
  /** Clients that will monitor when the servers are ready and all loops know. */
  readonly #starting = new Map<Client, MonitorStart>();
  readonly #servers = new Map<NodeAddress, ScriptCalls>();
  /** How many clients of all loops monitor. */
  #count = 0;
  #lines: Buffer[] = [];
  #bytes = 0;
  #loops: AllLoops | null = null;

  constructor(loop: TurnEnd) {
    this.#loop = loop;
  }

  get isOn(): boolean {
    return this.#count > 0;
  }

  add(client: Client): void {
    client.deferReply();
    const { loop, loops } = client.context;
    const start = { sinceMs: loop.nowMs, isKnown: this.#clients.has(client) };
    this.#starting.set(client, start);
    if (start.isKnown) return;
    // A command that is sent after the answer to this one may come to any loop, and has to be shown.
    loops.ask({ kind: 'monitors', change: 1 }, () => (start.isKnown = true));
  }

  delete(client: Client): void {
    const isStarting = this.#starting.delete(client);
    if (!this.#clients.delete(client) && !isStarting) return;
    client.context.loops.ask({ kind: 'monitors', change: -1 }, () => undefined);
  }

  tick(context: ProxyContext): void {
    if (this.#clients.size + this.#starting.size + this.#servers.size === 0) return;
    this.#useServers(context);
    const { loop, options } = context;
    const isReady = [...this.#servers.values()].every(
      ({ isOn, lostMs }) => isOn || lostMs !== null,
    );
    for (const [client, { sinceMs, isKnown }] of this.#starting) {
      const isLate = loop.nowMs - sinceMs > options.backendConnectTimeoutMs;
      if (isKnown && (isReady || isLate)) this.#begin(client);
    }
  }

  destroy(): void {
    for (const server of this.#servers.values()) server.end();
  }

  onChange(change: number): void {
    this.#count += change;
  }

  onLines(lines: Uint8Array): void {
    for (const client of this.#clients) client.push(lines);
  }

  lineOf(client: Client, scanner: RequestScanner, bytes: Buffer): Buffer | null {
    if (!isMonitored(bytes, scanner, client.session.isAuthenticated)) return null;
    const atMs = client.context.clock.now();
    const { database } = client.session;
    return monitorLine(bytes, scanner, { atMs, peer: client.peer, database });
  }

  show(client: Client, line: Buffer): void {
    if (this.#lines.length === 0) this.#loop.flushAtTurnEnd(this);
    this.#loops = client.context.loops;
    this.#lines.push(line);
    this.#bytes += line.length;
    if (this.#bytes >= GATHERED_BYTES_MAX) this.flushTurn();
  }

  flushTurn(): void {
    if (this.#lines.length === 0) return;
    // It has memory of its own, because it may go to other threads.
    const lines = new Uint8Array(Buffer.concat(this.#lines));
    this.#lines = [];
    this.#bytes = 0;
    this.#loops?.ask({ kind: 'monitored', lines }, () => undefined);
  }

  /** Has a connection to each server while any client monitors. */
  #useServers({ servers, loop, options }: ProxyContext): void {
    const isOn = this.#clients.size + this.#starting.size > 0;
    const wanted = new Map(isOn ? servers.map((server) => [server.address, server]) : []);
    for (const [address, server] of this.#servers) {
      const isOver =
        server.lostMs !== null && loop.nowMs - server.lostMs > options.backendRetryDelayMs;
      if (wanted.has(address) && !isOver) continue;
      server.end();
      this.#servers.delete(address);
    }
    for (const [address, group] of wanted) {
      if (this.#servers.has(address)) continue;
      const calls = new ScriptCalls(loop, {
        server: group.connection(2, 0).options,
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
