import { rmSync } from 'node:fs';
import type { NodeAccess } from '@undermoon/admin';

import { getAddressPort } from '@undermoon/cluster-meta';

import { readLogFile, type Child, type ProcessExit, type ProcessKind } from './child.ts';
import type { Deadline } from './deadline.ts';
import { LocalClusterError } from './errors.ts';
import type {
  LocalProcess,
  LocalProxy,
  ProcessStartOptions,
  ProgramSettings,
} from './local-process.ts';
import { rejectUnknownOptions } from './options.ts';
import type { PlannedProxy } from './plan.ts';
import type { BuildSpec } from './process-specs.ts';
import { waitUntilReady } from './readiness.ts';
import { recordRunId } from './run-ids.ts';
import { waitForServer } from './server-start.ts';
import type { Supervisor } from './supervisor.ts';

/** State shared by all processes of a cluster. */
export interface ProcessContext {
  readonly supervisor: Supervisor;
  /** For connections to the Redis servers. */
  readonly access: NodeAccess;
  readonly keepData: boolean;
  /** A fixed limit for one process to accept connections. */
  readonly timeoutMs: number | undefined;
  readonly onExit: (process: LocalProcess, child: Child, exit: ProcessExit) => void;
}

/** Spawns its process on construction; `waitUntilListening` reports whether it came up. */
export class ManagedProcess implements LocalProcess {
  readonly kind: ProcessKind;
  readonly name: string;
  readonly address: string;
  readonly port: number;
  readonly metricsAddress: string | null;
  readonly logFile: string;
  readonly #context: ProcessContext;
  readonly #buildSpec: BuildSpec;
  #child: Child;

  constructor(context: ProcessContext, buildSpec: BuildSpec) {
    this.#context = context;
    this.#buildSpec = buildSpec;
    this.#child = this.#spawn({});
    const { kind, name, address, logFile } = this.#child.spec;
    this.kind = kind;
    this.name = name;
    this.address = address;
    this.port = getAddressPort(address);
    this.metricsAddress = this.#child.spec.metricsAddress ?? null;
    this.logFile = logFile;
  }

  get pid(): number {
    return this.#child.pid;
  }

  get isRunning(): boolean {
    return this.#child.exit === null;
  }

  get exited(): Promise<ProcessExit> {
    return this.#child.exited;
  }

  readLog(): string {
    return readLogFile(this.logFile);
  }

  kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<ProcessExit> {
    this.#child.kill(signal);
    // A paused process handles no signal other than SIGKILL.
    if (signal !== 'SIGKILL') this.resume();
    return this.exited;
  }

  pause(): void {
    this.#child.kill('SIGSTOP');
  }

  resume(): void {
    this.#child.kill('SIGCONT');
  }

  async start(options: ProcessStartOptions = {}): Promise<void> {
    rejectUnknownOptions(options, { settings: true, keepData: true });
    const { settings = {}, keepData = this.#context.keepData } = options;
    if (this.#context.supervisor.signal.aborted) {
      throw new LocalClusterError(
        'INTERRUPTED',
        `cannot start ${this.name}: the cluster was stopped`,
      );
    }
    if (!this.isRunning) {
      // Even without persistence, a replica leaves the RDB file of its last full sync behind.
      if (this.kind === 'redis' && !keepData) {
        rmSync(this.#child.spec.cwd, { recursive: true, force: true });
      }
      this.#child = this.#spawn(settings);
    }
    await this.waitUntilListening();
  }

  async restart(options?: ProcessStartOptions): Promise<void> {
    await this.kill();
    await this.start(options);
  }

  async waitUntilListening(
    deadline: Deadline = this.#context.supervisor.createDeadline(this.#context),
  ): Promise<void> {
    const child = this.#child;
    const { access, keepData } = this.#context;
    const { name, address, printsReady, cwd } = child.spec;
    if (printsReady) {
      await waitUntilReady({
        deadline,
        check: async () => {
          if (child.exit !== null) throw child.createExitError();
          return child.isReady ? [] : [`${name} (${address}) is not ready`];
        },
      });
    } else {
      const runId = await waitForServer(child, access, deadline);
      if (keepData && runId !== null) recordRunId(cwd, runId);
    }
    deadline.noteProgress(`${name} listens`);
  }

  #spawn(overrides: ProgramSettings): Child {
    const { supervisor, onExit } = this.#context;
    return supervisor.start(this.#buildSpec(overrides), (child, exit) => onExit(this, child, exit));
  }
}

/** A `ManagedProcess` that is a proxy. */
export class ManagedProxy extends ManagedProcess implements LocalProxy {
  readonly host: string;
  readonly replicaAddress: string;
  readonly standaloneAddress: string;
  readonly sentinelAddress: string;
  readonly readerAddress: string;
  readonly readyAddress: string | null;
  readonly redis: readonly [ManagedProcess, ...ManagedProcess[]];

  constructor(
    context: ProcessContext,
    buildSpec: BuildSpec,
    planned: PlannedProxy,
    redis: readonly [ManagedProcess, ...ManagedProcess[]],
  ) {
    super(context, buildSpec);
    this.host = planned.host;
    this.replicaAddress = planned.replicaAddress;
    this.standaloneAddress = planned.standaloneAddress;
    this.sentinelAddress = planned.sentinelAddress;
    this.readerAddress = planned.readerAddress;
    this.readyAddress = planned.readyAddress;
    this.redis = redis;
  }
}
