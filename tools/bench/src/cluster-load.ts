import { connect, type Socket } from 'node:net';
import { encodeCommand, ReplyStream } from '@undermoon/resp';
import { LatencyHistogram } from './latency-histogram.ts';

const READ_BYTES = 64 * 1024;
const COMMANDS = 16_384;
const MINUS = 0x2d;
const ERROR_SAMPLES_MAX = 5;
/** After a stall, paced clients make up for at most this much time. */
const CATCH_UP_MS = 500;
const ASKING = encodeCommand(['ASKING']);
const OK_BYTES = '+OK\r\n'.length;

/** Client-side statistics for one interval. */
export interface LoadStats {
  readonly rps: number;
  readonly p99Ms: number;
  readonly longestMs: number;
  /** Redirections other than the single `MOVED` that points a request to a slot's new owner. */
  readonly extraRedirections: number;
  readonly errors: number;
  /** The first few error messages. */
  readonly errorTexts: readonly string[];
}

/** A pre-encoded request and the slot of its key. */
interface Request {
  readonly slot: number;
  readonly bytes: Buffer;
}

/**
 * Closed-loop cluster clients that send GET and SET at a ratio of 4:1. They share one slot map, as the connections
 * of one application would, and update it from redirections.
 */
export class ClusterLoad {
  /** Resolves on the first `MOVED`. */
  readonly firstRedirection: Promise<void>;
  #onRedirection: () => void = () => undefined;
  readonly #owners: string[];
  readonly #requests: readonly Request[];
  readonly #clients: readonly LoadClient[];
  #latencies = new LatencyHistogram();
  #since = performance.now();
  #errors: string[] = [];
  #errorCount = 0;
  #extraRedirections = 0;
  /** Minimum time between two requests of a client, or 0 for no rate limit. */
  #intervalMs = 0;
  /** The schedule that all clients share after `paceAt`. */
  readonly #pace = { stepMs: 0, nextMs: 0 };
  readonly #resting = new Set<LoadClient>();
  readonly #timer = setInterval(() => this.#wake(), 1);

  constructor(options: {
    readonly clients: number;
    /** Returns a random key and its slot. */
    readonly randomKey: () => { readonly slot: number; readonly key: string };
    readonly valueBytes: number;
    /** Replaces the mix of GET and SET. */
    readonly buildCommand?: (key: string) => readonly string[];
    /** Proxy address for each slot. */
    readonly owners: readonly string[];
  }) {
    const value = 'v'.repeat(options.valueBytes);
    this.firstRedirection = new Promise((resolve) => (this.#onRedirection = resolve));
    this.#owners = [...options.owners];
    this.#requests = Array.from({ length: COMMANDS }, (_, index) => {
      const { slot, key } = options.randomKey();
      const mixed = index % 5 === 0 ? ['SET', key, value] : ['GET', key];
      return { slot, bytes: encodeCommand(options.buildCommand?.(key) ?? mixed) };
    });
    this.#clients = Array.from({ length: options.clients }, () => new LoadClient(this));
    for (const client of this.#clients) client.next();
  }

  /** Returns the statistics since the previous call and resets them. */
  take(): LoadStats {
    const seconds = (performance.now() - this.#since) / 1000;
    const figures = {
      rps: this.#latencies.count / seconds,
      p99Ms: this.#latencies.quantileUs(0.99) / 1000,
      longestMs: this.#latencies.maxUs / 1000,
      extraRedirections: this.#extraRedirections,
      errors: this.#errorCount,
      errorTexts: this.#errors,
    };
    this.#latencies = new LatencyHistogram();
    this.#since = performance.now();
    this.#errors = [];
    this.#errorCount = 0;
    this.#extraRedirections = 0;
    return figures;
  }

  /** Limits the combined request rate of all clients. */
  limitTo(requestsPerSecond: number): void {
    this.#intervalMs = (1000 * this.#clients.length) / requestsPerSecond;
  }

  /** Holds the combined request rate. Unlike with `limitTo`, late timers and slow replies do not lower it. */
  paceAt(requestsPerSecond: number): void {
    this.#pace.stepMs = 1000 / requestsPerSecond;
  }

  stop(): void {
    clearInterval(this.#timer);
    for (const client of this.#clients) client.stop();
  }

  /** Returns `true` if the client may send now. Otherwise schedules it to try again. */
  isDue(client: LoadClient, lastMs: number): boolean {
    const now = performance.now();
    const pace = this.#pace;
    if (now - lastMs >= this.#intervalMs && now >= pace.nextMs) {
      pace.nextMs = Math.max(pace.nextMs, now - CATCH_UP_MS) + pace.stepMs;
      return true;
    }
    this.#resting.add(client);
    return false;
  }

  #wake(): void {
    const clients = [...this.#resting];
    this.#resting.clear();
    for (const client of clients) client.next();
  }

  randomRequest(): Request {
    const request = this.#requests[Math.floor(Math.random() * COMMANDS)];
    if (request === undefined) throw new Error('no requests');
    return request;
  }

  ownerOf(slot: number): string {
    return this.#owners[slot] ?? '';
  }

  onReply(ms: number): void {
    this.#latencies.record(ms * 1000);
  }

  onMoved(slot: number, owner: string): void {
    this.#onRedirection();
    this.#owners[slot] = owner;
  }

  onExtraRedirection(): void {
    this.#extraRedirections += 1;
  }

  onError(text: string): void {
    this.#errorCount += 1;
    if (this.#errors.length < ERROR_SAMPLES_MAX) this.#errors.push(text);
  }
}

/** A client with one lazily opened connection per proxy. */
class LoadClient {
  readonly #load: ClusterLoad;
  readonly #sockets = new Map<string, Socket>();
  #request: Request;
  #sentAt = 0;
  #isRedirected = false;
  /** Remaining bytes of the ASKING reply to skip. */
  #skippedBytes = 0;
  #isOver = false;

  constructor(load: ClusterLoad) {
    this.#load = load;
    this.#request = load.randomRequest();
  }

  next(): void {
    if (this.#isOver || !this.#load.isDue(this, this.#sentAt)) return;
    this.#request = this.#load.randomRequest();
    this.#sentAt = performance.now();
    this.#isRedirected = false;
    this.#send(this.#load.ownerOf(this.#request.slot));
  }

  stop(): void {
    this.#isOver = true;
    for (const socket of this.#sockets.values()) socket.destroy();
  }

  #send(owner: string, isAsking = false): void {
    let socket = this.#sockets.get(owner);
    if (socket === undefined) {
      socket = this.#open(owner);
      this.#sockets.set(owner, socket);
    }
    const { bytes } = this.#request;
    this.#skippedBytes = isAsking ? OK_BYTES : 0;
    socket.write(isAsking ? Buffer.concat([ASKING, bytes]) : bytes);
  }

  #open(owner: string): Socket {
    const [host = '', port = ''] = owner.split(':');
    const buffer = Buffer.alloc(READ_BYTES);
    const replies = new ReplyStream();
    const onread = {
      buffer,
      callback: (count: number): boolean => {
        const from = Math.min(count, this.#skippedBytes);
        this.#skippedBytes -= from;
        if (from === count) return true;
        const isError = !replies.isActive && buffer[from] === MINUS;
        // Only one request is in flight, so all bytes belong to its reply.
        if (replies.feed(buffer, from, count) < 0) this.#fail(owner, 'invalid RESP reply');
        else if (!replies.isActive)
          this.#take(isError ? buffer.toString('latin1', from, count) : null);
        return true;
      },
    };
    const socket = connect({ host, port: Number(port), noDelay: true, onread });
    socket.on('error', ({ message }) => this.#fail(owner, message));
    socket.on('end', () => this.#fail(owner, 'closed'));
    return socket;
  }

  #take(error: string | null): void {
    const target = error === null ? null : /^-(?:MOVED|ASK) \d+ (\S+)/.exec(error)?.[1];
    if (target === undefined) this.#load.onError(error?.trimEnd() ?? '');
    else if (target === null) this.#load.onReply(performance.now() - this.#sentAt);
    else {
      const isAsking = error?.startsWith('-ASK') === true;
      if (isAsking || this.#isRedirected) this.#load.onExtraRedirection();
      if (!isAsking) this.#load.onMoved(this.#request.slot, target);
      this.#isRedirected = true;
      this.#send(target, isAsking);
      return;
    }
    this.next();
  }

  #fail(owner: string, message: string): void {
    if (this.#isOver || !this.#sockets.delete(owner)) return;
    this.#load.onError(`${owner}: ${message}`);
    this.next();
  }
}
