import { RequestScanner, type RespLimits } from '@undermoon/resp';
import type { Clock } from '@undermoon/runtime';
import { CommandHeads } from './command-heads.ts';
import { renderCommandList } from '../protocol/command-reply.ts';
import type { ArrivingKeys } from './arriving-keys.ts';
import { ClientOutput } from './output-batch.ts';
import { LatencyMonitor } from './latency-monitor.ts';
import { LargeReplies } from './large-replies.ts';
import { RequestGathering } from './request-batching.ts';
import { ServingPermit } from './serving-permit.ts';
import { FlushList, type TurnEnd, type TurnFlush } from './turn-flush.ts';
import { Arena } from '../sockets/slab.ts';
import { DataEventTransports } from '../sockets/stream-transport.ts';
import type { TransportFactory } from '../sockets/transport.ts';

export const TICK_MS = 100;

// If a tick is later than this, the event loop was blocked for a while. Deadlines count from the tick before, so they
// may also end too early by this time.
const COUNTED_TICK_MS_MAX = 2 * TICK_MS;

/**
 * What all connections of one event loop share: the request scanner, the memory for reads and writes, the output to
 * clients, and a clock that is read once per tick.
 */
export class DataLoop implements TurnEnd {
  readonly scanner: RequestScanner;
  readonly heads: CommandHeads = new CommandHeads();
  /** It is replaced once, before the first socket is opened, when it is known what the runtime can do. */
  transports: TransportFactory = new DataEventTransports();
  readonly arena: Arena = new Arena();
  readonly output: ClientOutput = new ClientOutput(this.arena);
  readonly largeReplies: LargeReplies = new LargeReplies(this);
  readonly clock: Clock;
  /** It is replaced once, before the first socket is opened, by the one that the control side writes to. */
  permit: ServingPermit;
  /** Null: no slots move from or to a proxy of undermoon 0.6. */
  arriving: ArrivingKeys | null = null;
  readonly latency: LatencyMonitor;
  /** How much output all clients together may still have waiting beyond their own limits. */
  spareOutputBytes: number;
  /** The monotonic time of the last tick. It is exact enough for timeouts, and costs nothing to read. */
  nowMs: number;
  /**
   * The same clock, but it stops while the event loop does not run, as in a suspended machine. What servers sent
   * meanwhile waits unread, so that time must not count against them.
   */
  watchedMs = 0;
  #isTicking = false;
  #turns = 0;
  readonly #dirty = new FlushList();
  /** The commands of all clients that wait to be sent. */
  readonly requests: RequestGathering;
  readonly #commandLists: Buffer[] = [];
  readonly #flushTurn = (): void => this.#dirty.flush();

  constructor(options: {
    limits: Partial<RespLimits>;
    clock: Clock;
    latencyMonitorThresholdMs?: number;
    outputSharedBytesMax?: number;
  }) {
    this.scanner = new RequestScanner(options.limits);
    this.clock = options.clock;
    this.permit = new ServingPermit(options.clock);
    this.requests = new RequestGathering(options.clock);
    this.latency = new LatencyMonitor(options.latencyMonitorThresholdMs ?? 0, options.clock);
    this.spareOutputBytes = options.outputSharedBytesMax ?? 0;
    this.nowMs = options.clock.monotonicMs();
  }

  /** Calls `flush.flushTurn()` once, after all sockets that are ready in this turn have been read. */
  flushAtTurnEnd(flush: TurnFlush): void {
    if (this.#dirty.count === 0) setImmediate(this.#flushTurn);
    this.#dirty.add(flush);
  }

  /** The reply to COMMAND. Making it takes milliseconds, so it is made only once. It must never be changed. */
  commandList(protocol: 2 | 3): Buffer {
    return (this.#commandLists[protocol - 2] ??= renderCommandList(protocol));
  }

  /** Returns the next number, for choices that should take turns. */
  nextTurn(): number {
    this.#turns = (this.#turns + 1) % Number.MAX_SAFE_INTEGER;
    return this.#turns;
  }

  /** Reads the clock. The one coarse timer of the server calls it. */
  tick(): void {
    const nowMs = this.clock.monotonicMs();
    const sinceLastMs = nowMs - this.nowMs;
    // Before the first tick the proxy is starting and serves nobody, so a delay does not matter.
    if (this.#isTicking) this.latency.note('event-loop', sinceLastMs - TICK_MS);
    this.#isTicking = true;
    this.watchedMs += Math.min(sinceLastMs, COUNTED_TICK_MS_MAX);
    this.nowMs = nowMs;
  }
}
