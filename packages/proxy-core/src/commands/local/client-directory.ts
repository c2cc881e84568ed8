import { iterateSnapshot } from '@undermoon/runtime';
import { type ClientFilter, matchesClientFilter } from '../../session/client-filter.ts';
import { type ClientInfo, renderClient } from '../../session/client-line.ts';
import { getPortAddress } from '../../routing/port-addresses.ts';
import type { ClientLine } from '../../event-loop/loop-request.ts';
import { SLOW_PATH } from '../../session/session.ts';
import type { PausedClient } from '../../request/client.ts';
import type { Client, ClientDirectory } from '../../request/context.ts';
import { HALF_CLOSED_CLIENTS } from '../../stats/loop-counters.ts';

interface ClientPause {
  /** If false, only write commands are paused. */
  readonly isForAll: boolean;
  /** The end of the pause, on the monotonic clock. */
  readonly untilMs: number;
}

/** The registry of one event loop's clients, used by commands such as CLIENT LIST and CLIENT KILL. */
export class LoopClients implements ClientDirectory {
  /**
   * Unordered. A Map is avoided on purpose: under constant churn it leaves old hash tables in memory, which retain
   * disconnected clients.
   */
  readonly #clients: Client[] = [];
  /** Clients whose next command is blocked by CLIENT PAUSE. */
  readonly #blocked = new Set<Client>();
  /** The CLIENT PAUSE in effect, or `null`. While it is set, every client has `SLOW_PATH.PAUSE`. */
  #pause: ClientPause | null = null;
  /**
   * The clients from `watchPaused`. Each is polled on every tick until its `pollPaused` returns `false`. They are not
   * being read because of output backpressure, which is unrelated to CLIENT PAUSE.
   */
  readonly #paused = new Set<PausedClient>();
  /** The clients that have closed their sending side, oldest first. */
  readonly halfClosed: Set<Client> = new Set();
  clientsMax: number;
  /** The idle timeout. 0 disables it. */
  sessionTimeoutMs: number;

  constructor(limits: { readonly clientsMax: number; readonly sessionTimeoutMs: number }) {
    this.clientsMax = limits.clientsMax;
    this.sessionTimeoutMs = limits.sessionTimeoutMs;
  }

  get count(): number {
    return this.#clients.length;
  }

  /** The number of clients that wait for the end of CLIENT PAUSE. */
  get heldCount(): number {
    return this.#blocked.size;
  }

  add(client: Client): void {
    client.listIndex = this.#clients.push(client) - 1;
    if (this.#pause !== null) client.session.slowPath |= SLOW_PATH.PAUSE;
  }

  delete(client: Client): void {
    this.#remove(client);
    this.#blocked.delete(client);
    this.halfClosed.delete(client);
  }

  /**
   * Records that a client has closed its sending side with commands pending. Closes it if its user has too many such
   * connections. The control port is exempt.
   */
  addHalfClosed(client: Client): void {
    if (client.session.port === 'control') return;
    client.context.counters[HALF_CLOSED_CLIENTS] = this.halfClosed.add(client).size;
    if (!client.session.login.countAsHalfClosed()) client.destroy();
  }

  /** Iterates over all clients in no particular order. The caller may delete the current client. */
  *all(): Generator<Client, void> {
    // Iterate backwards, because deletion moves the last client into the freed index.
    for (let index = this.#clients.length - 1; index >= 0; index--) {
      const client = this.#clients[index];
      if (client !== undefined) yield client;
    }
  }

  // Cold path: a linear search, used only by commands that address a client by ID.
  find(id: number): Client | undefined {
    return this.#clients.find(({ session }) => session.id === id);
  }

  list(filter: ClientFilter): ClientLine[] {
    const lines: ClientLine[] = [];
    const ids = filter.ids === null ? null : new Set(filter.ids);
    for (const client of this.#clients) {
      const { id } = client.session;
      if (ids?.has(id) === false) continue;
      const info = getClientInfo(client);
      if (matchesClientFilter(filter, info)) lines.push({ id, line: renderClient(info) });
    }
    return lines;
  }

  /**
   * Disconnects the matching clients, except the calling one. The count includes the caller if it matches and is
   * not skipped.
   */
  kill(filter: ClientFilter, callerId: number): { count: number; includesCaller: boolean } {
    let count = 0;
    let includesCaller = false;
    for (const client of this.all()) {
      if (!matchesClientFilter(filter, getClientInfo(client))) continue;
      if (client.session.id === callerId) {
        if (filter.skipsCaller) continue;
        includesCaller = true;
      } else client.destroy();
      count++;
    }
    return { count, includesCaller };
  }

  pause(pause: ClientPause): void {
    const before = this.#pause;
    // As in Redis, a second CLIENT PAUSE never shortens or weakens the current one.
    this.#pause = {
      isForAll: pause.isForAll || before?.isForAll === true,
      untilMs: Math.max(pause.untilMs, before?.untilMs ?? 0),
    };
    for (const { session } of this.#clients) session.slowPath |= SLOW_PATH.PAUSE;
  }

  unpause(): void {
    this.#pause = null;
    for (const { session } of this.#clients) session.slowPath &= ~SLOW_PATH.PAUSE;
    for (const client of iterateSnapshot(this.#blocked)) this.release(client);
  }

  /** Lets a client that waits for the end of CLIENT PAUSE run its command. */
  release(client: Client): void {
    if (!this.#blocked.delete(client)) return;
    client.release();
    client.context.loop.output.flush();
  }

  /** If CLIENT PAUSE applies to the command, saves `action` for its end and returns `true`. */
  deferIfPaused(client: Client, isWrite: boolean, action: () => void): boolean {
    if (!this.isPaused(isWrite)) return false;
    this.#blocked.add(client);
    client.pause(action);
    return true;
  }

  isPaused(isWrite: boolean): boolean {
    return this.#pause !== null && (isWrite || this.#pause.isForAll);
  }

  watchPaused(client: PausedClient): void {
    this.#paused.add(client);
  }

  /**
   * Removes a client in constant time by moving the last one into its place. `listIndex` always is a client's index.
   */
  #remove(client: Client): void {
    const { listIndex: index } = client;
    if (this.#clients[index] !== client) return;
    const last = this.#clients.pop();
    if (last === undefined || last === client) return;
    this.#clients[index] = last;
    last.listIndex = index;
  }

  tick(nowMs: number): void {
    for (const client of iterateSnapshot(this.#paused)) {
      if (!client.pollPaused()) this.#paused.delete(client);
    }
    if (this.#pause !== null && nowMs >= this.#pause.untilMs) this.unpause();
  }
}

/** Collects what CLIENT LIST shows and filters by. */
export function getClientInfo(client: Client): ClientInfo {
  const { session, context, tracking, inputBytes, outputBytes } = client;
  const nowMs = context.clock.monotonicMs();
  return {
    session,
    address: client.peer,
    localAddress: getPortAddress(context.addresses, session.listener),
    ageSeconds: Math.floor((nowMs - session.createdMs) / 1000),
    idleSeconds: Math.floor((context.loop.runningMs - client.activeMs) / 1000),
    isBlocked: client.blocked !== null || client.isPaused,
    tracking: tracking && { ...tracking.options, isRedirectBroken: tracking.isRedirectBroken },
    isWatchBroken: client.watching?.isBroken === true,
    inputBytes,
    outputBytes,
  };
}
