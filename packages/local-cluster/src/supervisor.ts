import { Watchdog } from '@undermoon/runtime/node';

import { Child, type ChildSpec, type ProcessExit } from './child.ts';
import { Deadline } from './deadline.ts';
import { LocalClusterError } from './errors.ts';
import type { WaitOptions } from './local-cluster.ts';
import { readCpuWaitMs } from './process-identity.ts';
import type { RunDirectory } from './run-directory.ts';

const GRACE_PERIOD_MS = 4000;

/**
 * Starts processes and makes sure that none outlives this one. Each is listed in the run file and
 * with the watchdog from the tick in which it is spawned until it exits.
 */
export class Supervisor {
  readonly #directory: RunDirectory;
  readonly #watchdog: Watchdog;
  readonly #children = new Set<Child>();
  readonly #stopping = new AbortController();

  constructor(directory: RunDirectory, isTemporary: boolean) {
    this.#watchdog = new Watchdog(isTemporary ? directory.path : null);
    this.#directory = directory;
    if (this.#watchdog.pid !== -1) directory.add('watchdog', this.#watchdog.pid);
  }

  /** Aborted as soon as `stop` or `killAll` is called. */
  get signal(): AbortSignal {
    return this.#stopping.signal;
  }

  /** Starts a wait for the processes, which also ends when they are stopped. */
  createDeadline({ timeoutMs, signal = this.signal }: WaitOptions): Deadline {
    return new Deadline({
      timeoutMs,
      signal: AbortSignal.any([signal, this.signal]),
      readCpuWaitsMs: () =>
        new Map([process, ...this.#children].map(({ pid }) => [pid, readCpuWaitMs(pid)])),
    });
  }

  /** Spawns a process. `onExit` is called if it exits before the supervisor is stopped. */
  start(spec: ChildSpec, onExit: (child: Child, exit: ProcessExit) => void): Child {
    if (this.signal.aborted) throw new LocalClusterError('INTERRUPTED', 'interrupted');
    const child = new Child(spec);
    this.#children.add(child);
    void child.exited.then((exit) => {
      this.#children.delete(child);
      this.#watchdog.remove(child.pid);
      this.#directory.remove(child.pid);
      return this.signal.aborted ? undefined : onExit(child, exit);
    });
    if (child.pid !== -1) {
      this.#watchdog.add(child.pid);
      this.#directory.add(spec.name, child.pid);
    }
    return child;
  }

  /** Terminates all processes. Coordinators and the broker go first, so that they neither start a failover nor record an outage. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await terminate([...this.#children].filter(({ spec }) => spec.kind === 'coordinator'));
    await terminate([...this.#children].filter(({ spec }) => spec.kind === 'broker'));
    // Proxies need their servers until the last reply, and for the `close` hooks of plugins.
    await terminate([...this.#children].filter(({ spec }) => spec.kind === 'proxy'));
    await terminate([...this.#children]);
    await this.#watchdog.stop();
  }

  /** Sends SIGKILL to all processes without waiting. */
  killAll(): void {
    this.#stopping.abort();
    for (const child of this.#children) child.kill('SIGKILL');
  }
}

async function terminate(children: readonly Child[]): Promise<void> {
  for (const child of children) {
    child.kill('SIGTERM');
    // A paused process would not handle SIGTERM.
    child.kill('SIGCONT');
  }
  const timer = setTimeout(() => {
    for (const child of children) child.kill('SIGKILL');
  }, GRACE_PERIOD_MS);
  try {
    await Promise.all(children.map((child) => child.exited));
  } finally {
    clearTimeout(timer);
  }
}
