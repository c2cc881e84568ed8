// Redis' limits on the memory of clients. A server would apply them to the connections that clients share, so the proxy
// applies them to the client that causes the use. Clients report here only from slow paths.
import type { OutputLimit } from '@undermoon/cluster-meta';
import type { Logger } from '@undermoon/runtime';
import type { DataLoop } from '../event-loop/data-loop.ts';
import type { TurnFlush } from '../event-loop/turn-flush.ts';
import { type ClientLimits, getClientLimits } from '../options/client-limits.ts';
import type { ProxyOptions } from '../options/options.ts';
import type { Session } from '../session/session.ts';
import {
  CLIENT_MEMORY,
  CLIENTS_EVICTED,
  CLIENTS_OVER_OUTPUT,
  LARGEST_CLIENT,
  maxOverLoops,
  sumOverLoops,
} from '../stats/loop-counters.ts';
import type { WindowMode } from '../session/pipeline-window.ts';

/** Clients that buffer no more than this do not count toward `maxmemory-clients`. */
const UNCOUNTED_BYTES = 4096;
/** As in Redis, a lower `maxmemory-clients` is raised to this many bytes. */
const MEMORY_LIMIT_MIN = 131_072;
/** Limits the input of every client, whatever the settings, because the scanner handles less than 2 GiB. */
const QUERY_BYTES_MAX = 2 ** 31 - 2 ** 24;
const NO_LIMIT: OutputLimit = { hardBytes: 0, softBytes: 0, softMs: 0 };

export interface LimitedClient {
  readonly peer: string;
  readonly session: Session;
  readonly isClosed: boolean;
  readonly inputBytes: number;
  readonly outputBytes: number;
  /** How much of the current reply has arrived. Redis buffers all of a reply, however fast its client reads. */
  readonly replyBytes: number;
  destroy(): void;
}

interface LimiterParts {
  readonly options: ProxyOptions;
  readonly loop: DataLoop;
  readonly counters: Float64Array;
  readonly logger: Logger;
}

/** Enforces the limits for the clients of one event loop. The loops share their memory use through their counters. */
export class ClientLimiter implements TurnFlush {
  /** A client with more output than this must call `checkOutput`. At most `outputPauseBytes`. */
  checkBytes = 0;
  readonly #parts: LimiterParts;
  #limits: ClientLimits;
  /** The `maxmemory` in bytes that a percentage in `maxmemory-clients` refers to, or 0 until it is known. */
  #maxmemory = 0;
  /** `maxmemory-clients` in bytes, or 0 for no limit. */
  #memoryBytesMax = 0;
  /** When each client's output exceeded the soft limit, in `loop.nowMs` time. */
  readonly #slow = new Map<LimitedClient, number>();
  /** The last known memory use of each client that counts. */
  readonly #memory = new Map<LimitedClient, number>();
  /** True while a call of `flushTurn` is scheduled. */
  #isEvictionDue = false;
  /** True if `maxmemory-clients` or a hard output limit is set, so that clients get smaller pipeline windows. */
  #limitsReplies = false;

  constructor(parts: LimiterParts) {
    this.#parts = parts;
    this.#limits = getClientLimits(parts.options);
    this.#update();
  }

  /** True if `maxmemory-clients` is a percentage, so that `setMaxmemory` is needed. */
  get needsMaxmemory(): boolean {
    return this.#limits.maxmemoryClients < 0;
  }

  /** Applies new limits, also to what `clients` have buffered already. */
  setLimits(limits: ClientLimits, clients: Iterable<LimitedClient>): void {
    this.#limits = limits;
    this.#update();
    for (const client of this.#memory.keys()) this.#count(client);
    for (const client of clients) this.checkOutput(client);
  }

  setMaxmemory(bytes: number, clients: Iterable<LimitedClient>): void {
    if (bytes === this.#maxmemory) return;
    this.#maxmemory = bytes;
    this.setLimits(this.#limits, clients);
  }

  /**
   * Returns what the limit on a client's commands in flight protects: the latency of other clients, or memory as well.
   * Another proxy needs no such limit, because each of its clients has one.
   */
  getWindowMode(session: Session): WindowMode {
    if (isExempt(session)) return 'off';
    // An evicting server is an upstream with `maxmemory-clients`. `isNoEvict` is set by CLIENT NO-EVICT.
    const isLimited = this.#limitsReplies || this.#parts.loop.hasEvictingServer;
    return isLimited && !session.details.isNoEvict ? 'memory' : 'latency';
  }

  /** Returns the size of the output above which a client must borrow from the shared budget. */
  getOutputBytesMax(session: Session): number {
    return Math.max(this.#parts.options.outputBytesMax, this.#getOutputLimit(session).hardBytes);
  }

  /** Closes the client if `waitingBytes`, the output that it has not borrowed space for, is too much. */
  checkUnborrowed(client: LimitedClient, waitingBytes: number): void {
    const { session } = client;
    // Closing the connection of another proxy would hit all its clients.
    const extraBytes = session.isSystemUser ? this.#parts.options.outputSharedBytesMax : 0;
    if (waitingBytes > this.getOutputBytesMax(session) + extraBytes) this.#closeOverLimit(client);
  }

  /**
   * Returns the protocol error for a client's unprocessed input, or `null`.
   * @param argumentBytes Size of the incomplete argument, including its length line and its CRLF.
   */
  findInputError(session: Session, inputBytes: number, argumentBytes: number): string | null {
    const { bulkBytesMax, queryBufferBytesMax } = this.#limits;
    // Another proxy has checked its clients' commands, which it may have packed or prefixed since.
    const isLimited = !isExempt(session);
    if (isLimited && argumentBytes > bulkBytesMax) {
      // The limit is on the payload, so allow for the length line and the CRLF.
      if (argumentBytes > bulkBytesMax + `$${bulkBytesMax}\r\n\r\n`.length)
        return 'invalid bulk length';
    }
    const isOver = inputBytes > QUERY_BYTES_MAX || (isLimited && inputBytes > queryBufferBytesMax);
    return isOver ? 'command exceeds the query buffer limit' : null;
  }

  /** Applies `client-output-buffer-limit` and `maxmemory-clients`. May close the client. */
  checkOutput(client: LimitedClient): void {
    if (client.isClosed) return;
    const { hardBytes, softBytes } = this.#getOutputLimit(client.session);
    const { outputBytes, replyBytes } = client;
    if (hardBytes > 0 && Math.max(outputBytes, replyBytes) > hardBytes) {
      this.#closeOverLimit(client);
      return;
    }
    if (softBytes > 0 && outputBytes > softBytes && !this.#slow.has(client))
      this.#slow.set(client, this.#parts.loop.nowMs);
    this.checkMemory(client);
  }

  /** Accounts for a change of the client's buffers. May close the client. */
  checkMemory(client: LimitedClient): void {
    if (this.#memoryBytesMax === 0) return;
    const bytes = this.#count(client);
    if (bytes > this.#memoryBytesMax) this.#evict(client);
    else if (bytes > 0 && !this.#isEvictionDue && this.#isOverLimit) {
      // Another client may be in the middle of a command, so it cannot be closed here.
      this.#isEvictionDue = true;
      this.#parts.loop.flushAtTurnEnd(this);
    }
  }

  /** Evicts the largest clients until the rest fit. If another event loop has a larger one, that loop goes first. */
  flushTurn(): void {
    this.#isEvictionDue = false;
    const { counters } = this.#parts;
    // This gauge shows the other loops the bytes of this loop's largest client. `#count` raises it again.
    counters[LARGEST_CLIENT] = 0;
    for (const client of this.#memory.keys()) this.#count(client);
    if (!this.#isOverLimit) return;
    for (const [client, bytes] of [...this.#memory].toSorted(([, a], [, b]) => b - a)) {
      counters[LARGEST_CLIENT] = bytes;
      if (!this.#isOverLimit || bytes < maxOverLoops(counters, LARGEST_CLIENT)) return;
      this.#evict(client);
    }
    counters[LARGEST_CLIENT] = 0;
  }

  /** Evicts clients if necessary, and closes those that have been above the soft output limit for too long. */
  tick(): void {
    if (this.#memory.size > 0) this.flushTurn();
    for (const [client, sinceMs] of this.#slow) {
      const { softBytes, softMs } = this.#getOutputLimit(client.session);
      if (client.isClosed || softBytes === 0 || client.outputBytes <= softBytes)
        this.#slow.delete(client);
      else if (this.#parts.loop.nowMs - sinceMs >= softMs) {
        const message = 'client closed: above the soft output limit for too long';
        this.#close(client, CLIENTS_OVER_OUTPUT, message);
      }
    }
  }

  get #isOverLimit(): boolean {
    return sumOverLoops(this.#parts.counters, CLIENT_MEMORY) > this.#memoryBytesMax;
  }

  #getOutputLimit(session: Session): OutputLimit {
    if (isExempt(session)) return NO_LIMIT;
    return session.subscriptions === null ? this.#limits.normalOutput : this.#limits.pubsubOutput;
  }

  /** Recomputes the fields that are derived from `#limits` and `#maxmemory`. */
  #update(): void {
    const { maxmemoryClients: limit, normalOutput, pubsubOutput } = this.#limits;
    // As in Redis, a negative limit is a percentage of `maxmemory`.
    const bytes = limit < 0 ? Math.floor((this.#maxmemory * -limit) / 100) : limit;
    this.#memoryBytesMax = bytes === 0 ? 0 : Math.max(bytes, MEMORY_LIMIT_MIN);
    this.#limitsReplies = limit !== 0 || normalOutput.hardBytes > 0;
    const thresholds = [normalOutput, pubsubOutput].flatMap((one) => [
      one.hardBytes,
      one.softBytes,
    ]);
    // The smallest output size at which any limit can apply. A threshold of 0 is disabled.
    this.checkBytes = Math.min(
      bytes === 0 ? this.#parts.options.outputPauseBytes : UNCOUNTED_BYTES,
      ...thresholds.filter((threshold) => threshold > 0),
    );
  }

  /** Updates the counters with the client's current memory use, and returns that. */
  #count(client: LimitedClient): number {
    const { session, isClosed } = client;
    const isCounted =
      this.#memoryBytesMax > 0 && !isClosed && !session.details.isNoEvict && !isExempt(session);
    const usedBytes = isCounted ? getMemoryBytes(client) : 0;
    const bytes = usedBytes > UNCOUNTED_BYTES ? usedBytes : 0;
    const { counters } = this.#parts;
    const change = bytes - (this.#memory.get(client) ?? 0);
    counters[CLIENT_MEMORY] = (counters[CLIENT_MEMORY] ?? 0) + change;
    if (bytes === 0) this.#memory.delete(client);
    else this.#memory.set(client, bytes);
    counters[LARGEST_CLIENT] =
      this.#memory.size === 0 ? 0 : Math.max(counters[LARGEST_CLIENT] ?? 0, bytes);
    return bytes;
  }

  #closeOverLimit(client: LimitedClient): void {
    this.#close(client, CLIENTS_OVER_OUTPUT, 'client closed: output limit reached');
  }

  #evict(client: LimitedClient): void {
    this.#close(client, CLIENTS_EVICTED, 'client evicted: maxmemory-clients reached');
  }

  /** Closing makes the client call `checkMemory`, which stops counting it. */
  #close(client: LimitedClient, counter: number, message: string): void {
    if (client.isClosed) return;
    const { counters, logger } = this.#parts;
    logger.warn({ client: client.peer, bytes: getMemoryBytes(client) }, message);
    counters[counter] = (counters[counter] ?? 0) + 1;
    client.destroy();
  }
}

/**
 * Checks whether no limits apply. The connections of other proxies and of plugins carry the commands of many clients.
 */
function isExempt(session: Session): boolean {
  return session.isSystemUser || session.isPlugin;
}

function getMemoryBytes({ inputBytes, outputBytes, replyBytes, session }: LimitedClient): number {
  return inputBytes + Math.max(outputBytes, replyBytes) + getSessionBytes(session);
}

function getSessionBytes(session: Session): number {
  const { transaction, subscriptions } = session;
  const { name, libraryName, libraryVersion } = session.details;
  const nameBytes = name.length + libraryName.length + libraryVersion.length;
  return nameBytes + (transaction?.byteLength ?? 0) + (subscriptions?.byteLength ?? 0);
}
