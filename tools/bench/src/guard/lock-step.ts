// Batching makes a proxy's work depend on when its input arrives. So the proxy and everything that it talks to take
// turns: each side runs until it has nothing left to do, while the other is stopped. The proxy then finds the same
// input in every turn, on any machine and under any load.
import { readdirSync, readFileSync } from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { BenchError } from '../errors.ts';
import { parseProcessState } from '../proc-text.ts';

const STALL_MS = 60_000;
const POLL_MS = 0.05;
/** Never modified, so `Atomics.wait` on it always times out. */
const PAUSE_CELL = new Int32Array(new SharedArrayBuffer(4));

/** Some processes that run and stop together. */
class Side {
  readonly #pids: readonly number[];
  /** The folders of its threads in /proc. */
  readonly #threads: readonly string[];

  constructor(pids: readonly number[], threads: readonly string[]) {
    this.#pids = pids;
    this.#threads = threads;
  }

  resume(): void {
    for (const pid of this.#pids) process.kill(pid, 'SIGCONT');
  }

  /** Waits until all threads sleep, and stops them. */
  stopWhenIdle(): void {
    // One that was seen asleep can have been woken by another, which has then gone to sleep itself.
    waitFor('are idle', () => {
      const before = this.#readRunTimes();
      return this.#areIn('S') && this.#readRunTimes() === before && this.#areIn('S');
    });
    for (const pid of this.#pids) process.kill(pid, 'SIGSTOP');
    waitFor('have stopped', () => this.#areIn('T'));
  }

  #areIn(state: string): boolean {
    return this.#threads.every(
      (thread) => parseProcessState(readFileSync(`${thread}/stat`, 'latin1')) === state,
    );
  }

  #readRunTimes(): string {
    return this.#threads.map((thread) => readFileSync(`${thread}/schedstat`, 'latin1')).join();
  }
}

/** Holds a proxy and its peers stopped, and lets them run in turns. Disposal resumes them. */
export class LockStep implements Disposable {
  readonly #proxy: Side;
  readonly #peers: Side;

  /** @param peerPids The servers and the other proxies. */
  constructor(proxyPid: number, peerPids: readonly number[]) {
    // Under valgrind, the main thread also sleeps while another one runs.
    const tasks = `/proc/${proxyPid}/task`;
    const threads = readdirSync(tasks).map((id) => `${tasks}/${id}`);
    this.#proxy = new Side([proxyPid], threads);
    this.#peers = new Side(
      peerPids,
      peerPids.map((pid) => `/proc/${pid}/task/${pid}`),
    );
    this.#proxy.stopWhenIdle();
    this.#peers.stopWhenIdle();
  }

  /**
   * Alternates between the sides, starting and ending with the proxy, until `work` has settled.
   * @throws BenchError LOAD_FAILED if it does not
   */
  async runUntil<T>(work: Promise<T>): Promise<T> {
    const state = { isSettled: false };
    const settle = (): boolean => (state.isSettled = true);
    work.then(settle, settle);
    for (const deadline = performance.now() + STALL_MS; performance.now() < deadline;) {
      this.#proxy.resume();
      this.#proxy.stopWhenIdle();
      // Only the second is certain to follow a poll of the clients' sockets.
      await setImmediate();
      await setImmediate();
      if (state.isSettled) return work;
      this.#peers.resume();
      this.#peers.stopWhenIdle();
    }
    throw new BenchError('LOAD_FAILED', 'a request got no reply. It may depend on a timer');
  }

  /** Runs the proxy alone during `work`. */
  withProxy<T>(work: () => T): T {
    this.#proxy.resume();
    const result = work();
    this.#proxy.stopWhenIdle();
    return result;
  }

  [Symbol.dispose](): void {
    this.#peers.resume();
    this.#proxy.resume();
  }
}

function waitFor(state: string, isDone: () => boolean): void {
  const deadline = performance.now() + STALL_MS;
  while (!isDone()) {
    if (performance.now() > deadline)
      throw new BenchError('LOAD_FAILED', `timed out waiting until the processes ${state}`);
    Atomics.wait(PAUSE_CELL, 0, 0, POLL_MS);
  }
}
