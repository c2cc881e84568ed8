import { SWITCHOVERS_MS_MAX } from '@undermoon/broker-api/internal';
import { HEARTBEAT_WATCH_MS } from '@undermoon/cluster-meta';
import { Histogram, withDeadline } from '@undermoon/runtime';
import { step } from '../core/coordinator.ts';
import type { CoordinatorEffect } from '../core/effect.ts';
import type { CoordinatorInput, ProbeReply } from '../core/event.ts';
import { createFailureEvent, type RequestEffect } from '../core/failed-effect.ts';
import type { CoordinatorNotice } from '../core/notice.ts';
import { isRoutineReply } from '../core/pacing.ts';
import { newCoordinatorState, type CoordinatorState } from '../core/state.ts';
import { FailoverError } from '../errors.ts';
import { WATCH_WAIT_MS } from './broker-gateway.ts';
import type { CoordinatorStats } from './metrics.ts';
import { logNotice } from './notice-log.ts';
import { expectedCode, getErrorDetail, perform, type Gateways } from './perform.ts';
import type { ResolvedOptions } from '../options.ts';

export interface RunnerOptions
  extends Gateways, Pick<ResolvedOptions, 'clock' | 'random' | 'logger' | 'settings'> {
  readonly proxyTimeoutMs: number;
  readonly brokerTimeoutMs: number;
  /** Must not throw. */
  readonly onNotice: (notice: CoordinatorNotice) => void;
}

/** The timeout of a multi-request read, as a multiple of the timeout of one request. */
const BROKER_CALLS_PER_READ = 20;

/** The loop counts as stuck if it has completed no tick for this many times `stallMs`. */
const STALLS_UNTIL_STUCK = 5;

const PUSH_BUCKETS = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 2.5, 10];

/** Passes events to the reducer one after another, and runs its effects within time limits. */
export class Runner {
  readonly #options: RunnerOptions;
  #state: CoordinatorState;
  readonly #queue: CoordinatorInput[] = [];
  /** Routine probe replies, which the reducer gets together before the next other event. */
  readonly #replies: ProbeReply[] = [];
  #isStepping = false;
  #isStarted = false;
  #isStopped = false;
  /** The time for which the tick timer is set. */
  #timerAt: number | null = null;
  #cancelTick: () => void = () => undefined;
  readonly #running = new Set<Promise<void>>();
  readonly #probes = { ok: 0, failed: 0 };
  readonly #pushes = { ok: 0, failed: 0 };
  readonly #pushDurations = new Histogram(PUSH_BUCKETS);
  readonly #notices: Record<string, number> = {};

  constructor(options: RunnerOptions) {
    this.#options = options;
    this.#state = newCoordinatorState(options.settings);
  }

  get state(): CoordinatorState {
    return this.#state;
  }

  /** True between `start` and `stop`, as long as the reducer keeps handling ticks. */
  get isRunning(): boolean {
    const { clock, settings } = this.#options;
    const sinceTickMs = clock.monotonicMs() - (this.#state.pacing.lastTickAt ?? -Infinity);
    return !this.#isStopped && sinceTickMs <= STALLS_UNTIL_STUCK * settings.stallMs;
  }

  get counters(): Pick<CoordinatorStats, 'probes' | 'pushes' | 'pushDurations' | 'notices'> {
    return {
      probes: { ...this.#probes },
      pushes: { ...this.#pushes },
      pushDurations: this.#pushDurations.value,
      notices: { ...this.#notices },
    };
  }

  /** Starts the tick timer. */
  start(): void {
    if (this.#isStarted || this.#isStopped) return;
    this.#isStarted = true;
    this.#tick();
  }

  /** Stops the tick timer and ignores all further events. */
  stop(): void {
    this.#isStopped = true;
    this.#cancelTick();
    this.#queue.length = 0;
    // Otherwise the long polls would delay `idle`.
    this.#options.broker.stopWatching();
    this.#options.proxies.stopWatching();
  }

  /** Resolves when all effects in flight have ended. */
  async idle(): Promise<void> {
    await Promise.all(this.#running);
  }

  /** Handles an event. Reentrant calls are queued. */
  dispatch(input: CoordinatorInput): void {
    if (this.#isStopped) return;
    if (!this.#isStepping && isRoutineReply(this.#state, input))
      return void this.#replies.push(input);
    if (this.#replies.length > 0)
      this.#queue.push({ kind: 'probes-repeated', replies: this.#replies.splice(0) });
    this.#queue.push(input);
    if (this.#isStepping) return;
    this.#isStepping = true;
    try {
      for (let next = this.#queue.shift(); next !== undefined; next = this.#queue.shift()) {
        this.#step(next);
      }
    } finally {
      this.#isStepping = false;
      this.#setTimer();
    }
  }

  #tick(): void {
    // This timer is replaced at once, unless the tick throws.
    this.#timerAt = this.#state.pacing.nextTickAt;
    const { clock, settings } = this.#options;
    this.#cancelTick = clock.after(settings.idleProbeIntervalMs, () => this.#tick());
    this.dispatch({ kind: 'tick', wallMs: clock.now() });
  }

  #setTimer(): void {
    const { clock } = this.#options;
    const { nextTickAt } = this.#state.pacing;
    if (!this.#isStarted || this.#isStopped || nextTickAt === this.#timerAt) return;
    this.#cancelTick();
    this.#timerAt = nextTickAt;
    const delayMs = Math.max(Math.ceil(nextTickAt - clock.monotonicMs()), 0);
    this.#cancelTick = clock.after(delayMs, () => this.#tick());
  }

  #step(input: CoordinatorInput): void {
    const { clock, random } = this.#options;
    const moment = { at: clock.monotonicMs(), draw: random.next() };
    const { state, effects } = step(this.#state, { ...input, ...moment });
    this.#state = state;
    for (const effect of effects) this.#start(effect);
  }

  #start(effect: CoordinatorEffect): void {
    const { logger, proxies } = this.#options;
    if (effect.kind === 'notice') {
      logNotice(logger, effect.notice);
      this.#emitNotice(effect.notice);
    } else if (effect.kind === 'forget') {
      proxies.forget(effect.address);
    } else {
      const running = this.#perform(effect).finally(() => this.#running.delete(running));
      this.#running.add(running);
    }
  }

  async #perform(effect: RequestEffect): Promise<void> {
    const { clock, logger } = this.#options;
    const limitMs = this.#limitMs(effect);
    const expire = (): never => {
      throw new FailoverError('EFFECT_TIMEOUT', `${effect.kind} took longer than ${limitMs} ms`);
    };
    const startedAt = clock.monotonicMs();
    try {
      const input = await withDeadline(clock, limitMs, perform(effect, this.#options), expire);
      this.#finish(effect, input, startedAt);
    } catch (error) {
      const code = expectedCode(error);
      if (code === null) logger.error({ effect: effect.kind, error }, 'unexpected failure');
      else logger.debug({ effect: effect.kind, code, error }, 'effect failed');
      const input = createFailureEvent(effect, code ?? 'UNEXPECTED', getErrorDetail(error));
      this.#finish(effect, input, startedAt);
    }
  }

  #finish({ kind }: RequestEffect, input: CoordinatorInput, startedAt: number): void {
    if (kind === 'probe') this.#probes[input.kind === 'probe-succeeded' ? 'ok' : 'failed']++;
    if (kind === 'push') {
      this.#pushes[input.kind === 'pushed' ? 'ok' : 'failed']++;
      this.#pushDurations.observe((this.#options.clock.monotonicMs() - startedAt) / 1000);
    }
    this.dispatch(input);
  }

  /** Returns a backstop timeout, in case the gateways' own timeouts do not fire. */
  #limitMs(effect: RequestEffect): number {
    const { proxyTimeoutMs, brokerTimeoutMs } = this.#options;
    switch (effect.kind) {
      case 'probe':
        return 2 * this.state.settings.failureTimeoutMs;
      case 'check-client-ports':
      case 'inspect':
      case 'push':
        // This is enough for connecting and two commands.
        return 4 * proxyTimeoutMs;
      case 'watch-proxy':
        return HEARTBEAT_WATCH_MS + 4 * proxyTimeoutMs;
      case 'watch':
        return WATCH_WAIT_MS + BROKER_CALLS_PER_READ * brokerTimeoutMs;
      case 'balance':
        return SWITCHOVERS_MS_MAX + 4 * brokerTimeoutMs;
      case 'read-documents':
      case 'read-free-documents':
        return BROKER_CALLS_PER_READ * brokerTimeoutMs;
      default:
        // These make one request, or several in parallel, and may try several brokers in turn.
        return 4 * brokerTimeoutMs;
    }
  }

  #emitNotice(notice: CoordinatorNotice): void {
    this.#notices[notice.kind] = (this.#notices[notice.kind] ?? 0) + 1;
    this.#options.onNotice(notice);
  }
}
