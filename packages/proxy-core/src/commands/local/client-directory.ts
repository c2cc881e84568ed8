import { type ClientFilter, isWanted } from '../../session/client-filter.ts';
import { type ClientFacts, renderClient } from '../../session/client-line.ts';
import { portAddressOf } from '../../routing/port-addresses.ts';
import type { ClientLine } from '../../session/loop-question.ts';
import { SLOW_PATH } from '../../session/session.ts';
import type {
  Client,
  ClientDirectory,
  OutputReader,
  PausedClient,
} from '../../request/proxy-context.ts';

interface ClientPause {
  /** False: only commands that write have to wait. */
  readonly isForAll: boolean;
  /** By the monotonic clock. */
  readonly untilMs: number;
}

/** When a client is closed because it was silent or slow for too long. */
export interface ClientLimits {
  /** 0: a client may be silent for ever. */
  readonly sessionTimeoutMs: number;
  readonly outputSoftBytes: number;
  readonly outputSoftMs: number;
  onSlow(client: OutputReader): void;
}

/** The clients of one event loop. Commands about other clients, such as CLIENT LIST, find them here. */
export class LoopClients implements ClientDirectory {
  /**
   * They have no order. This is no Map, because a Map that grows and shrinks all the time leaves its old tables in
   * memory, each with references to clients that are gone.
   */
  readonly #clients: Client[] = [];
  /** Clients whose next command waits for the end of the pause. */
  readonly #held = new Set<Client>();
  #pause: ClientPause | null = null;
  /** Since when each client has had more waiting output than the soft limit allows. */
  readonly #slow = new Map<OutputReader, number>();
  readonly #paused = new Set<PausedClient>();
  readonly #limits: ClientLimits;
  sessionTimeoutMs: number;
  #nowMs = 0;

  constructor(limits: ClientLimits) {
    this.#limits = limits;
    this.sessionTimeoutMs = limits.sessionTimeoutMs;
  }

  get count(): number {
    return this.#clients.length;
  }

  get heldCount(): number {
    return this.#held.size;
  }

  add(client: Client): void {
    client.place = this.#clients.push(client) - 1;
    if (this.#pause !== null) client.session.slowPath |= SLOW_PATH.PAUSE;
  }

  delete(client: Client): void {
    this.#remove(client);
    this.#held.delete(client);
    this.#slow.delete(client);
  }

  /** All clients, in no order. Each may be deleted while the caller looks at it. */
  *all(): Generator<Client, void> {
    // It runs backwards, because the last client takes the place of one that is deleted.
    for (let place = this.#clients.length - 1; place >= 0; place--) {
      const client = this.#clients[place];
      if (client !== undefined) yield client;
    }
  }

  // Cold path: it looks at all clients, but only when somebody asks for one of them.
  find(id: number): Client | undefined {
    return this.#clients.find(({ session }) => session.id === id);
  }

  list(filter: ClientFilter): ClientLine[] {
    const lines: ClientLine[] = [];
    const ids = filter.ids === null ? null : new Set(filter.ids);
    for (const client of this.#clients) {
      const { id } = client.session;
      if (ids?.has(id) === false) continue;
      const facts = factsOf(client);
      if (isWanted(filter, facts)) lines.push({ id, line: renderClient(facts) });
    }
    return lines;
  }

  /** Closes clients, except for the one that asks. Returns how many matched, with that one if it matched too. */
  kill(filter: ClientFilter, asker: number): { count: number; isAskerIn: boolean } {
    let count = 0;
    let isAskerIn = false;
    for (const client of this.all()) {
      if (!isWanted(filter, factsOf(client))) continue;
      if (client.session.id === asker) {
        if (filter.skipsAsker) continue;
        isAskerIn = true;
      } else client.destroy();
      count++;
    }
    return { count, isAskerIn };
  }

  pause(pause: ClientPause): void {
    const before = this.#pause;
    // As in Redis, another CLIENT PAUSE makes a pause neither shorter nor weaker.
    this.#pause = {
      isForAll: pause.isForAll || before?.isForAll === true,
      untilMs: Math.max(pause.untilMs, before?.untilMs ?? 0),
    };
    for (const { session } of this.#clients) session.slowPath |= SLOW_PATH.PAUSE;
  }

  unpause(): void {
    this.#pause = null;
    for (const { session } of this.#clients) session.slowPath &= ~SLOW_PATH.PAUSE;
    const held = [...this.#held];
    for (const client of held) this.release(client);
  }

  release(client: Client): void {
    if (!this.#held.delete(client)) return;
    client.release();
    client.context.loop.output.flush();
  }

  holdIfPaused(client: Client, isWrite: boolean, action: () => void): boolean {
    if (this.#pause === null || (!isWrite && !this.#pause.isForAll)) return false;
    this.#held.add(client);
    client.hold(action);
    return true;
  }

  watchOutput(client: OutputReader): void {
    if (!this.#slow.has(client)) this.#slow.set(client, this.#nowMs);
  }

  watchPaused(client: PausedClient): void {
    this.#paused.add(client);
  }

  #remove(client: Client): void {
    const { place } = client;
    if (this.#clients[place] !== client) return;
    const last = this.#clients.pop();
    if (last === undefined || last === client) return;
    this.#clients[place] = last;
    last.place = place;
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs;
    for (const client of this.#paused) if (!client.isStillPaused()) this.#paused.delete(client);
    for (const [client, sinceMs] of this.#slow) {
      if (client.outputBytes <= this.#limits.outputSoftBytes) this.#slow.delete(client);
      else if (nowMs - sinceMs >= this.#limits.outputSoftMs) this.#limits.onSlow(client);
    }
    if (this.#pause !== null && nowMs >= this.#pause.untilMs) this.unpause();
  }
}

export function factsOf(client: Client): ClientFacts {
  const { session, context, tracking, inputBytes, outputBytes } = client;
  const nowMs = context.clock.monotonicMs();
  return {
    session,
    address: client.peer,
    localAddress: portAddressOf(context.addresses, session.port),
    ageSeconds: Math.floor((nowMs - session.createdMs) / 1000),
    idleSeconds: Math.floor((context.loop.watchedMs - client.activeMs) / 1000),
    isBlocked: client.blocked !== null || client.isHeld,
    tracking: tracking && { ...tracking.options, isRedirectBroken: tracking.isRedirectBroken },
    isWatchBroken: client.watching?.isBroken === true,
    inputBytes,
    outputBytes,
  };
}
