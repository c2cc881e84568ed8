import type { CancelTimer, Clock, Millis } from '@undermoon/runtime';
import type { EventQueue } from './event-queue.ts';

/** A simulated host. Its processes fail with it. */
export class Machine {
  readonly name: string;
  readonly queue: EventQueue;
  readonly processes: Process[] = [];
  isUp = true;
  zone = '';
  /** Offset of the wall clock from true time. */
  wallOffsetMs = 0;
  /** Speed of the monotonic clock and of timers, relative to true time. */
  clockRate = 1;
  /** Time of the last boot, which is the origin of the monotonic clock. */
  bootedAt = 0;

  constructor(name: string, queue: EventQueue) {
    this.name = name;
    this.queue = queue;
  }

  /** Powers the machine on. Its processes must be started separately. */
  boot(): void {
    if (this.isUp) return;
    this.isUp = true;
    this.bootedAt = this.queue.now;
  }
}

/** Keeps rounding errors from firing a timer early. */
const TIMER_LATENCY_MS = 0.01;

/** Called when a connection ends because the process at its other end died. */
export type OnDeath = () => void;

/**
 * A simulated process and its clock. While it is frozen, timers and messages queue up and are handled in order when
 * it resumes. Killing it cancels its timers.
 */
export class Process implements Clock {
  readonly name: string;
  readonly machine: Machine;
  #isRunning = false;
  #isFrozen = false;
  #life = 0;
  #backlog: (() => void)[] = [];
  readonly #connections = new Set<OnDeath>();

  constructor(name: string, machine: Machine) {
    this.name = name;
    this.machine = machine;
    machine.processes.push(this);
  }

  /** Neither dead nor frozen. */
  get isActive(): boolean {
    return this.#isRunning && !this.#isFrozen;
  }

  /** `true` even while frozen. */
  get isRunning(): boolean {
    return this.#isRunning;
  }

  get isFrozen(): boolean {
    return this.#isFrozen;
  }

  /** A counter that changes on every start and kill. */
  get life(): number {
    return this.#life;
  }

  /** Starts the process. Returns `false` if it is already running or its machine is down. */
  start(): boolean {
    if (this.#isRunning || !this.machine.isUp) return false;
    this.#isRunning = true;
    this.#life++;
    return true;
  }

  /** Kills the process. Connected peers are notified if the machine is still up. */
  kill(): void {
    if (!this.#isRunning) return;
    this.#isRunning = false;
    this.#isFrozen = false;
    this.#life++;
    this.#backlog = [];
    const connections = [...this.#connections];
    this.#connections.clear();
    if (this.machine.isUp) for (const onDeath of connections) onDeath();
  }

  freeze(): void {
    if (this.#isRunning) this.#isFrozen = true;
  }

  /** Resumes the process and handles its backlog. */
  thaw(): void {
    if (!this.#isFrozen) return;
    this.#isFrozen = false;
    const backlog = this.#backlog;
    this.#backlog = [];
    for (const [index, run] of backlog.entries()) {
      if (!this.#isRunning) return;
      if (this.#isFrozen) {
        this.#backlog.push(...backlog.slice(index));
        return;
      }
      run();
    }
  }

  /** Runs a callback now, or on resume if the process is frozen. A dead process drops it. */
  handle(run: () => void): void {
    if (this.#isFrozen) this.#backlog.push(run);
    else if (this.#isRunning) run();
  }

  /** Registers a connection and returns a function that closes it. */
  connect(onDeath: OnDeath): () => void {
    this.#connections.add(onDeath);
    return () => void this.#connections.delete(onDeath);
  }

  now(): Millis {
    return (this.machine.queue.now + this.machine.wallOffsetMs) as Millis;
  }

  monotonicMs(): number {
    const { queue, bootedAt, clockRate } = this.machine;
    return (queue.now - bootedAt) * clockRate;
  }

  after(delayMs: number, callback: () => void): CancelTimer {
    const life = this.#life;
    const run = (): void => {
      if (event.run !== null && life === this.#life) callback();
    };
    const event = this.machine.queue.after(
      delayMs / this.machine.clockRate + TIMER_LATENCY_MS,
      () => {
        if (life === this.#life) this.handle(run);
      },
    );
    return () => {
      event.run = null;
    };
  }
}
