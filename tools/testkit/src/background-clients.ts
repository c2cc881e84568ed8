import { connect, type Socket } from 'node:net';
import tls from 'node:tls';
import { encodeCommand } from '@undermoon/resp';
import { getProcessState } from './process-state.ts';

const PING_INTERVAL_MS = 250;
/** Far longer than a busy machine starves a process. A frozen proxy never recovers, so waiting loses nothing. */
const SILENCE_MS_MAX = 15_000;
const QUIET_INTERVAL_MS = 200;
/** Races with a new routing table have a window of about a millisecond, so clients speed up around such changes. */
const BUSY_INTERVAL_MS = 40;
const BUSY_FOR_MS = 1500;
/** On average. A load that grew with the cluster would make leases expire, and each new epoch would prolong it. */
const BLOCKING_SESSIONS_PER_TICK = 2;
/** Most sessions end within a few ticks, and some span a whole failover or handover. */
const SHORT_SESSION_MS = 40;
const LONG_SESSION_MS = 2000;
const LONG_SESSION_PROBABILITY = 0.03;

type Session = (key: string) => readonly (readonly string[])[];

// None of these writes, so tests can still count keys and compare servers.
const BLOCK: Session = (key) => [['BLPOP', key, '0']];
const OTHER_SESSIONS: readonly Session[] = [
  (key) => [['EXISTS', key]],
  (key) => [['BLMOVE', `{${key}}a`, `{${key}}b`, 'LEFT', 'LEFT', '0.02']],
  (key) => [['SUBSCRIBE', key]],
  (key) => [['SSUBSCRIBE', key]],
  (key) => [['WATCH', key], ['MULTI'], ['EXISTS', key], ['EXEC']],
  (key) => [['WATCH', key], ['MULTI'], ['EXISTS', key]],
];

/** The latest process of a proxy that clients can reach. The test is free to kill it, or to stop it with SIGSTOP. */
export interface WatchedProxy {
  readonly pid: number;
  readonly exited: Promise<{ readonly code: number | null; readonly signal: string | null }>;
  /** `host:port` of the cluster port. */
  readonly address: string;
  readonly standaloneAddress: string | null;
}

export interface BackgroundClientsOptions {
  /** How long a proxy may leave PING unanswered. Default: 15,000. */
  readonly silenceMsMax?: number;
  /** Multiplies the intervals between new clients and between checks. Default: 1. */
  readonly slowdown?: number;
  /** For proxies that require TLS and a password. `ca` is in PEM format. */
  readonly login?: { readonly ca: string; readonly password: string } | undefined;
}

/**
 * Keeps short-lived, blocking, subscribing and transactional clients coming and going on every proxy, and checks that
 * each keeps answering PING. The replies to the other commands are ignored, because any of them may fail during a fault.
 */
export class BackgroundClients {
  readonly #listProxies: () => readonly WatchedProxy[];
  readonly #silenceMsMax: number;
  readonly #slowdown: number;
  readonly #login: BackgroundClientsOptions['login'];
  readonly #sockets = new Set<Socket>();
  /** The checks in progress, by process ID. */
  readonly #checks = new Map<number, Promise<void>>();
  /** The last epoch of each process that has answered and not exited. */
  readonly #epochs = new Map<number, string>();
  readonly #failures = new Map<number, string>();
  readonly #pingTimer: NodeJS.Timeout;
  #sessionTimer: NodeJS.Timeout | undefined;
  #busyUntil = 0;
  #sessionCount = 0;

  /** Starts the clients. `listProxies` is called often, and its result may change. */
  constructor(listProxies: () => readonly WatchedProxy[], options: BackgroundClientsOptions = {}) {
    this.#listProxies = listProxies;
    this.#silenceMsMax = options.silenceMsMax ?? SILENCE_MS_MAX;
    this.#slowdown = options.slowdown ?? 1;
    this.#login = options.login;
    this.#pingTimer = setInterval(
      () => this.#checkAll(),
      this.#slowdown * PING_INTERVAL_MS,
    ).unref();
    this.#checkAll();
    this.#startSessions();
  }

  /** Stops the clients and checks every proxy once more. Rejects if any has crashed or stopped answering PING. */
  async stop(): Promise<void> {
    clearInterval(this.#pingTimer);
    clearTimeout(this.#sessionTimer);
    await Promise.all(this.#checks.values());
    this.#checkAll();
    await Promise.all(this.#checks.values());
    for (const socket of this.#sockets) socket.destroy();
    if (this.#failures.size > 0) throw new Error([...this.#failures.values()].join('\n'));
  }

  #startSessions(): void {
    const proxies = this.#listProxies().filter(({ pid }) => this.#epochs.has(pid));
    for (const { address, standaloneAddress } of proxies) {
      if (Math.random() * proxies.length >= BLOCKING_SESSIONS_PER_TICK) continue;
      this.#startSession(standaloneAddress ?? address, BLOCK);
    }
    const proxy = pick(proxies);
    if (proxy !== undefined) {
      const address = pick([proxy.address, proxy.standaloneAddress]) ?? proxy.address;
      this.#startSession(address, pick([BLOCK, ...OTHER_SESSIONS]) ?? BLOCK);
    }
    const delayMs = performance.now() < this.#busyUntil ? BUSY_INTERVAL_MS : QUIET_INTERVAL_MS;
    this.#sessionTimer = setTimeout(() => this.#startSessions(), this.#slowdown * delayMs).unref();
  }

  #startSession(address: string, session: Session): void {
    const socket = this.#send(address, session(`background:${(this.#sessionCount += 1)}`)).resume();
    const isLong = Math.random() < LONG_SESSION_PROBABILITY;
    const durationMs = Math.random() * (isLong ? LONG_SESSION_MS : SHORT_SESSION_MS);
    setTimeout(() => socket.destroy(), durationMs).unref();
  }

  #checkAll(): void {
    for (const proxy of this.#listProxies()) {
      const { pid } = proxy;
      if (this.#checks.has(pid) || this.#failures.has(pid)) continue;
      this.#checks.set(
        pid,
        this.#check(proxy).finally(() => this.#checks.delete(pid)),
      );
    }
  }

  /** Waits until a proxy answers, is found frozen, or is no longer expected to answer. */
  async #check(proxy: WatchedProxy): Promise<void> {
    const { pid, address } = proxy;
    let socket: Socket | undefined;
    try {
      // Count intervals instead of reading the clock, so that a stall of this process is not held against the proxy.
      for (let silentMs = 0; silentMs < this.#silenceMsMax; silentMs += PING_INTERVAL_MS) {
        // TCP retries a lost connection request too slowly.
        if (socket?.readyState !== 'open') {
          socket?.destroy();
          socket = this.#send(address, [['PING'], ['CLUSTER', 'INFO']]);
        }
        const reply = await readWithin(socket, PING_INTERVAL_MS);
        // An error reply such as NOAUTH also shows that the event loop runs.
        if (reply !== null) return this.#onReply(proxy, reply);
        const isListed = this.#listProxies().some((other) => other.pid === pid);
        if (!isListed || !this.#epochs.has(pid)) return;
        if ((await getProcessState(pid)) !== 'running') return;
      }
    } finally {
      socket?.destroy();
    }
    this.#fail(proxy, `has not answered PING for ${this.#silenceMsMax} ms`);
  }

  #onReply(proxy: WatchedProxy, reply: string): void {
    const before = this.#epochs.get(proxy.pid);
    const epoch = /current_epoch:(\d+)/.exec(reply)?.[1] ?? before ?? '';
    this.#epochs.set(proxy.pid, epoch);
    if (before === undefined) void this.#watchExit(proxy);
    else if (before !== epoch) this.#busyUntil = performance.now() + BUSY_FOR_MS;
  }

  async #watchExit(proxy: WatchedProxy): Promise<void> {
    const { code, signal } = await proxy.exited;
    this.#epochs.delete(proxy.pid);
    // Node.js aborts when it runs out of memory.
    if ((code ?? 0) !== 0 || signal === 'SIGABRT') this.#fail(proxy, `crashed (${signal ?? code})`);
  }

  #fail({ address, pid }: WatchedProxy, what: string): void {
    const message = `proxy ${address} (pid ${pid}) ${what}`;
    this.#failures.set(pid, message);
    // The test may well fail on a timeout before it calls `stop`.
    console.error(message);
  }

  #send(address: string, commands: readonly (readonly string[])[]): Socket {
    const colon = address.lastIndexOf(':');
    const target = { host: address.slice(0, colon), port: Number(address.slice(colon + 1)) };
    const login = this.#login;
    const socket = login ? tls.connect({ ...target, ca: login.ca }) : connect(target);
    const all = login ? [['AUTH', login.password], ...commands] : commands;
    this.#sockets.add(socket);
    socket.on('error', () => undefined).on('close', () => this.#sockets.delete(socket));
    socket.write(Buffer.concat(all.map((args) => encodeCommand(args))));
    return socket.unref();
  }
}

/** Returns the next chunk, or `null` on a timeout. */
function readWithin(socket: Socket, timeoutMs: number): Promise<string | null> {
  return new Promise((resolve) => {
    const finish = (chunk?: Buffer): void => {
      clearTimeout(timer);
      socket.pause().off('data', finish);
      resolve(chunk?.toString() ?? null);
    };
    const timer = setTimeout(finish, timeoutMs);
    socket.on('data', finish).resume();
  });
}

function pick<T>(items: readonly T[]): T | undefined {
  return items[Math.floor(Math.random() * items.length)];
}
