import { Buffer } from 'node:buffer';
import { type Clock, sleep } from '@undermoon/runtime';
import { parseInfo } from '@undermoon/resp';
import {
  chooseInitialPace,
  UNLIMITED_PACE,
  areIdle,
  computeNextPace,
  IDLE_RATE,
  computeCommandRate,
  type Pace,
  type ServerLoad,
  type ClientStats,
} from './transfer-pace.ts';
import { ReplyReader } from './reply-reader.ts';
import type { TransferSpeed } from './transfer-types.ts';
import type { ServerLink } from './server-link.ts';
import type { LatencyProbe } from './latency-probe.ts';

/** Maximum unused time that can be spent later as a burst. */
const CREDIT_MS = 10;
const WORK_MS = 500;
/** Time for in-flight requests to complete before the baseline is measured. */
const SETTLE_MS = 10;
const SAMPLE_MS = 50;
/** The highest fixed rate, in bytes per second, that still uses small batches at low concurrency. */
const GENTLE_RATE_MAX = 20_000_000;

export interface WatchedServer {
  readonly link: ServerLink;
  /** Counts the commands that all known transfers have sent to this server. */
  readonly transfers: Pick<ServerLink, 'sentCount'>;
  readonly probe: LatencyProbe;
}

/**
 * Throttles reads from the source. Enforces the configured limit and preserves most of the client throughput on
 * both servers, which it measures by periodically pausing the transfer to get a baseline.
 */
export class RateController {
  readonly #clock: Clock;
  readonly #servers: readonly WatchedServer[];
  /** Called when reading may resume. */
  readonly #onReadable: () => void;
  #limit = 0;
  #fixed = 0;
  #pace: Pace = UNLIMITED_PACE;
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

  /** True while clients are active, so requests should be kept small. */
  get isGentle(): boolean {
    return this.#pace.bytesPerSecond !== null && this.#fixed <= GENTLE_RATE_MAX;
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
    const pace = this.#fixed > 0 && !this.#isStopped ? this.#fixed : this.#pace.bytesPerSecond;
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
    for (const { probe } of this.#servers) void probe.open();
    // Idle servers need no baseline.
    if (loads.some(({ recentOpsPerSecond }) => recentOpsPerSecond >= IDLE_RATE))
      this.#pace = chooseInitialPace(await this.#measureBaseline());
    this.#isReadingPaused = false;
    while (!this.#isStopped) {
      this.#onReadable();
      const bytes = this.#bytes;
      const busy = await this.#measure(WORK_MS);
      const bytesPerSecond = ((this.#bytes - bytes) / WORK_MS) * 1000;
      const isAdapting = bytesPerSecond > 0 && this.#fixed === 0;
      // Clients that wait for each reply may only seem idle because the transfer slows them down.
      const needsBaseline = isAdapting && this.#pace.bytesPerSecond !== null;
      if (areIdle(busy) && !needsBaseline) this.#pace = UNLIMITED_PACE;
      else if (isAdapting) {
        const baseline = await this.#measureBaseline();
        this.#pace = computeNextPace(this.#pace, { busy, baseline, bytesPerSecond });
      }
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
    this.#pace = UNLIMITED_PACE;
  }

  /** Like `stop`, but also closes the latency probes. */
  end(): void {
    this.stop();
    for (const { probe } of this.#servers) probe.stop();
  }

  /** Pauses reading and measures the clients' baseline performance. */
  async #measureBaseline(): Promise<readonly ClientStats[]> {
    this.#isReadingPaused = !this.#isStopped;
    await this.#wait(SETTLE_MS);
    const stats = await this.#measure(SAMPLE_MS);
    this.#isReadingPaused = false;
    return stats;
  }

  async #measure(delayMs: number): Promise<readonly ClientStats[]> {
    const start = await this.#sampleLoads();
    // Probes add load too, so they run only at the end of the interval.
    await this.#wait(delayMs - SAMPLE_MS);
    for (const { probe } of this.#servers) {
      probe.takeMeanLatencyMs();
      void probe.run(SAMPLE_MS);
    }
    await this.#wait(SAMPLE_MS);
    const latencyMs = this.#servers.map(({ probe }) => probe.takeMeanLatencyMs());
    const end = await this.#sampleLoads();
    return start.map((load, index) => ({
      rate: computeCommandRate(load, end[index] ?? load),
      latencyMs: latencyMs[index] ?? 0,
    }));
  }

  #sampleLoads(): Promise<ServerLoad[]> {
    return Promise.all(this.#servers.map(sampleLoad));
  }

  #wait(delayMs: number): Promise<void> {
    return sleep(this.#clock, delayMs);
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
  return { commands, recentOpsPerSecond, atUs: seconds * 1e6 + Number(reply.text()) };
}
