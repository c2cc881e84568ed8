import { Buffer } from 'node:buffer';
import type { Clock } from '@undermoon/runtime';
import {
  firstPace,
  FREE_PACE,
  isQuiet,
  nextPace,
  QUIET_RATE,
  rateOf,
  type Pace,
  type ServerLoad,
  type Service,
} from './copy-pace.ts';
import { Replies } from './whole-replies.ts';
import type { CopySpeed } from './copy-types.ts';
import type { ServerLink } from './server-link.ts';
import type { ServerPulse } from './server-pulse.ts';

/** If the last moments were not used fully, as much as this may be made up for. */
const CREDIT_MS = 10;
const WORK_MS = 500;
/** After this time the servers have finished what was asked for before. */
const SETTLE_MS = 10;
const REST_MS = 50;
/** Small batches, few at a time, do not carry more bytes per second than this. */
const GENTLE_RATE_MAX = 20_000_000;

export interface WatchedServer {
  readonly link: ServerLink;
  /** What all known copies have sent to it. */
  readonly copies: Pick<ServerLink, 'sentCount'>;
  readonly pulse: ServerPulse;
}

/**
 * Decides when the copy may read more values. It stays below the limit that somebody may have set, and lets clients
 * of both servers keep most of their usual throughput. To find that out, the copy rests now and then and compares.
 */
export class CopyRate {
  readonly #clock: Clock;
  readonly #servers: readonly WatchedServer[];
  /** Called when more may be read. */
  readonly #onMore: () => void;
  #limit = 0;
  #fixed = 0;
  #pace: Pace = FREE_PACE;
  #bytes = 0;
  #readAfter = 0;
  #isAlarmSet = false;
  #isResting = false;
  #isStopped = false;

  constructor(clock: Clock, servers: readonly WatchedServer[], onMore: () => void) {
    this.#clock = clock;
    this.#servers = servers;
    this.#onMore = onMore;
  }

  /** Whether clients need the servers, so that each question should only take a short time. */
  get isGentle(): boolean {
    return this.#pace.bytesPerSecond !== null && this.#fixed <= GENTLE_RATE_MAX;
  }

  set speed({ limit = 0, fixed = 0 }: CopySpeed) {
    if (limit === this.#limit && fixed === this.#fixed) return;
    this.#fixed = fixed;
    this.#limit = limit;
    this.#readAfter = 0;
    this.#onMore();
  }

  /** Has to be called with the number of bytes that were written. */
  count(bytes: number): void {
    this.#bytes += bytes;
    const pace = this.#fixed > 0 && !this.#isStopped ? this.#fixed : this.#pace.bytesPerSecond;
    const most = Math.min(this.#limit || Infinity, pace ?? Infinity);
    const now = this.#clock.monotonicMs();
    this.#readAfter = Math.max(now - CREDIT_MS, this.#readAfter) + (bytes / most) * 1000;
  }

  mayRead(): boolean {
    if (this.#isResting) return false;
    const wait = this.#readAfter - this.#clock.monotonicMs();
    if (wait <= 0) return true;
    if (this.#isAlarmSet) return false;
    this.#isAlarmSet = true;
    this.#clock.after(Math.ceil(wait), () => {
      this.#isAlarmSet = false;
      this.#onMore();
    });
    return false;
  }

  /** Adapts the pace until `stop` is called. Nothing may be read before the first look at the clients is over. */
  async run(): Promise<void> {
    this.#isResting = !this.#isStopped;
    const loads = await this.#look();
    for (const { pulse } of this.#servers) void pulse.open();
    // Where nobody was lately, there is no need to watch.
    if (loads.some(({ lately }) => lately >= QUIET_RATE))
      this.#pace = firstPace(await this.#rest());
    this.#isResting = false;
    while (!this.#isStopped) {
      this.#onMore();
      const bytes = this.#bytes;
      const busy = await this.#watch(WORK_MS);
      const bytesPerSecond = ((this.#bytes - bytes) / WORK_MS) * 1000;
      if (isQuiet(busy)) this.#pace = FREE_PACE;
      else if (bytesPerSecond > 0 && this.#fixed === 0) {
        const resting = await this.#rest();
        this.#pace = nextPace(this.#pace, { busy, resting, bytesPerSecond });
      }
    }
    // The last look has changed the pace once more, and nobody compares any more: a copy may follow its source for days.
    this.end();
    this.#onMore();
  }

  /** From now on there is only the limit. */
  stop(): void {
    this.#isStopped = true;
    this.#isResting = false;
    this.#pace = FREE_PACE;
  }

  /** The same, and the servers are not watched any more. */
  end(): void {
    this.stop();
    for (const { pulse } of this.#servers) pulse.stop();
  }

  /** What the servers do for clients while nothing is read for the copy. */
  async #rest(): Promise<readonly Service[]> {
    this.#isResting = !this.#isStopped;
    await this.#wait(SETTLE_MS);
    const services = await this.#watch(REST_MS);
    this.#isResting = false;
    return services;
  }

  async #watch(delayMs: number): Promise<readonly Service[]> {
    const start = await this.#look();
    // Each question costs the clients something, too, so that none is asked without need.
    await this.#wait(delayMs - REST_MS);
    for (const { pulse } of this.#servers) {
      pulse.take();
      void pulse.ask(REST_MS);
    }
    await this.#wait(REST_MS);
    const answerMs = this.#servers.map(({ pulse }) => pulse.take());
    const end = await this.#look();
    return start.map((load, index) => ({
      rate: rateOf(load, end[index] ?? load),
      answerMs: answerMs[index] ?? 0,
    }));
  }

  #look(): Promise<ServerLoad[]> {
    return Promise.all(this.#servers.map(loadOf));
  }

  #wait(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#clock.after(delayMs, resolve));
  }
}

async function loadOf({ link, copies, pulse }: WatchedServer): Promise<ServerLoad> {
  const own = copies.sentCount + pulse.sentCount;
  const [time, info] = await Promise.all([link.ask(['TIME']), link.ask(['INFO', 'stats'])]);
  const reply = new Replies(Buffer.from(`${time}\r\n`, 'latin1'), 0);
  reply.header();
  const seconds = Number(reply.text());
  const numberOf = (name: string): number =>
    Number(new RegExp(`^${name}:(\\d+)`, 'm').exec(info)?.[1] ?? 0);
  const commands = numberOf('total_commands_processed') - own;
  const lately = numberOf('instantaneous_ops_per_sec');
  return { commands, lately, atUs: seconds * 1e6 + Number(reply.text()) };
}
