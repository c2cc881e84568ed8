import { Buffer } from 'node:buffer';
import { type Clock, sleep } from '@undermoon/runtime';
import { parseInfo } from '@undermoon/resp';
import {
  ACTIVE_RATE,
  computeNextPace,
  computeCommandRate,
  type Pace,
  type ServerLoad,
} from './transfer-pace.ts';
import { ReplyReader } from '../protocol/reply-reader.ts';
import type { TransferSpeed } from '../transfer-types.ts';
import type { ServerLink } from '../protocol/server-link.ts';
import type { LatencyProbe } from './latency-probe.ts';

/** Maximum unused time that can be spent later as a burst. */
const CREDIT_MS = 10;
const ROUND_MS = 250;
/** Command rates span this many rounds, because the commands that other transfers have in flight distort each sample. */
const RATE_ROUNDS = 4;
/** How long the load is measured before the first read. */
const FIRST_ROUND_MS = 50;
/** The highest fixed rate, in bytes per second, that still uses small batches at low concurrency. */
const GENTLE_RATE_MAX = 20_000_000;

export interface WatchedServer {
  readonly link: ServerLink;
  /** Counts the commands that all known transfers have sent to this server. */
  readonly transfers: Pick<ServerLink, 'sentCount'>;
  readonly probe: LatencyProbe;
  readonly isDestination?: boolean;
}

/** Throttles reads from the source. Enforces the configured limit, and the latency budget of both servers. */
export class RateController {
  readonly #clock: Clock;
  readonly #servers: readonly WatchedServer[];
  /** Called when reading may resume. */
  readonly #onReadable: () => void;
  #limit = 0;
  #fixed = 0;
  #pace: Pace = null;
  /** The loads of the servers at the start of the latest rounds, oldest first. */
  #loads: (readonly ServerLoad[])[] = [];
  #bytes = 0;
  #readAfter = 0;
  #isTimerSet = false;
  #isReadingPaused = false;
  #isStopped = false;

  constructor(clock: Clock, servers: readonly WatchedServer[], onReadable: () => void) {
    this.#clock = clock;
    this.#servers = servers;
    this.#onReadable = onReadable;
  }

  get pace(): Pace {
    return this.#pace;
  }

  /** True while clients are active, so requests should be kept small. */
  get isGentle(): boolean {
    return this.#pace !== null && this.#fixed <= GENTLE_RATE_MAX;
  }

  set speed({ limit = 0, fixed = 0 }: TransferSpeed) {
    if (limit === this.#limit && fixed === this.#fixed) return;
    this.#fixed = fixed;
    this.#limit = limit;
    this.#readAfter = 0;
    this.#onReadable();
  }

  /** Charges written bytes against the rate limit. */
  charge(bytes: number): void {
    this.#bytes += bytes;
    const pace = this.#fixed > 0 && !this.#isStopped ? this.#fixed : this.#pace;
    const rate = Math.min(this.#limit || Infinity, pace ?? Infinity);
    const now = this.#clock.monotonicMs();
    this.#readAfter = Math.max(now - CREDIT_MS, this.#readAfter) + (bytes / rate) * 1000;
  }

  mayRead(): boolean {
    if (this.#isReadingPaused) return false;
    const wait = this.#readAfter - this.#clock.monotonicMs();
    if (wait <= 0) return true;
    if (this.#isTimerSet) return false;
    this.#isTimerSet = true;
    this.#clock.after(Math.ceil(wait), () => {
      this.#isTimerSet = false;
      this.#onReadable();
    });
    return false;
  }

  /** Adapts the pace until `stop` is called. Reads are blocked until the first measurement completes. */
  async run(): Promise<void> {
    this.#isReadingPaused = !this.#isStopped;
    const loads = await this.#sampleLoads();
    this.#loads = [loads];
    for (const { probe } of this.#servers) void probe.run();
    // This rate includes other transfers, so it can only prove that a server is idle.
    if (loads.some(({ recentOpsPerSecond }) => recentOpsPerSecond >= ACTIVE_RATE))
      await this.#runRound(FIRST_ROUND_MS);
    this.#isReadingPaused = false;
    while (!this.#isStopped) {
      this.#onReadable();
      await this.#runRound(ROUND_MS);
    }
    // The last round may have set a limit after `stop`. Clear it, since the transfer may follow its source for
    // days.
    this.end();
    this.#onReadable();
  }

  /** Stops adaptive throttling. Only the configured limit still applies. */
  stop(): void {
    this.#isStopped = true;
    this.#isReadingPaused = false;
    this.#pace = null;
  }

  /** Like `stop`, but also closes the latency probes. */
  end(): void {
    this.stop();
    for (const { probe } of this.#servers) probe.stop();
  }

  /** Measures for `durationMs` and adapts the pace. */
  async #runRound(durationMs: number): Promise<void> {
    const startedAt = this.#clock.monotonicMs();
    this.#bytes = 0;
    await sleep(this.#clock, durationMs);
    const end = await this.#sampleLoads();
    const [start = end] = this.#loads;
    this.#loads = [...this.#loads, end].slice(-RATE_ROUNDS);
    const stats = end.map((to, index) => {
      const [server, from = to] = [this.#servers[index], start[index]];
      return {
        rate: computeCommandRate(from, to),
        ...(server?.isDestination === true && { readRate: computeCommandRate(from, to, 'reads') }),
        delayMs: server?.probe.takeDelayMs() ?? Infinity,
      };
    });
    const seconds = Math.max(durationMs, this.#clock.monotonicMs() - startedAt) / 1000;
    this.#pace = computeNextPace(this.#pace, stats, this.#bytes / seconds);
  }

  #sampleLoads(): Promise<ServerLoad[]> {
    return Promise.all(this.#servers.map(sampleLoad));
  }
}

async function sampleLoad({ link, transfers, probe }: WatchedServer): Promise<ServerLoad> {
  const own = transfers.sentCount + probe.sentCount;
  const [time, info] = await Promise.all([link.call(['TIME']), link.call(['INFO', 'stats'])]);
  const reply = new ReplyReader(Buffer.from(`${time}\r\n`, 'latin1'), 0);
  reply.header();
  const seconds = Number(reply.text());
  const fields = parseInfo(info);
  const readField = (name: string): number => Number(fields.get(name) ?? 0);
  const commands = readField('total_commands_processed') - own;
  const recentOpsPerSecond = readField('instantaneous_ops_per_sec');
  const reads = readField('keyspace_hits') + readField('keyspace_misses');
  return { commands, reads, recentOpsPerSecond, atUs: seconds * 1e6 + Number(reply.text()) };
}
