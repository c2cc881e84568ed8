import type { CancelTimer, Clock, Millis } from '@undermoon/runtime';
import type { EventQueue } from './event-queue.ts';

/** A host: what runs on it fails with it. */
export class Machine {
  readonly name: string;
  readonly queue: EventQueue;
  readonly processes: Process[] = [];
  isUp = true;
  /** How far its wall clock is ahead of the others'. */
  wallOffsetMs = 0;
  /** Its monotonic clock stands still while it is suspended. */
  suspendedMs = 0;
  /** When it was switched on last: the monotonic clock counts from there. */
  bootedAt = 0;

  constructor(name: string, queue: EventQueue) {
    this.name = name;
    this.queue = queue;
  }

  /** The power is cut: all processes die, and nobody is told. */
  crash(): void {
    this.isUp = false;
    for (const process of this.processes) process.kill();
  }

  /** It runs again. Its processes have to be started. */
  boot(): void {
    this.isUp = true;
    this.bootedAt = this.queue.now;
    this.suspendedMs = 0;
  }
}

/** Called when a connection ends because the process at its other end died. */
export type OnDeath = () => void;

/**
 * A process on a machine, and its clock. While it is frozen, timers and messages wait; they are all handled when it goes
 * on, in order. What it had planned dies with it.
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

  /** It may be frozen. */
  get isRunning(): boolean {
    return this.#isRunning;
  }

  get isFrozen(): boolean {
    return this.#isFrozen;
  }

  /** Which start of it this is. */
  get life(): number {
    return this.#life;
  }

  /** Starts it, unless it runs or its machine is down. */
  start(): boolean {
    if (this.#isRunning || !this.machine.isUp) return false;
    this.#isRunning = true;
    this.#life++;
    return true;
  }

  /** Ends it at once. Its machine tells those who are connected, if it still runs. */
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

  /** Goes on, and handles what has gathered. */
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

  /** Lets the process handle something now, or when it goes on; a dead one never does. */
  handle(run: () => void): void {
    if (this.#isFrozen) this.#backlog.push(run);
    else if (this.#isRunning) run();
  }

  /** Notes a connection. Returns what is to be called when it ends. */
  connect(onDeath: OnDeath): () => void {
    this.#connections.add(onDeath);
    return () => void this.#connections.delete(onDeath);
  }

  now(): Millis {
    return (this.machine.queue.now + this.machine.wallOffsetMs) as Millis;
  }

  monotonicMs(): number {
    const { queue, bootedAt, suspendedMs } = this.machine;
    return queue.now - bootedAt - suspendedMs;
  }

  after(delayMs: number, callback: () => void): CancelTimer {
    const life = this.#life;
    const run = (): void => {
      if (event.run !== null && life === this.#life) callback();
    };
    const event = this.machine.queue.after(delayMs, () => {
      if (life === this.#life) this.handle(run);
    });
    return () => {
      event.run = null;
    };
  }
}
