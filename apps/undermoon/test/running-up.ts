import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';

import { getProcessStartTime, readRunFile } from '@undermoon/local-cluster/internal';
import {
  findEngine,
  killProcessGroup,
  startProgram,
  type ProgramEnd,
  type RunningProgram,
} from '@undermoon/testkit';

import type { ReadyInfo } from '../src/up/ready-info.ts';

const CLI = fileURLToPath(new URL('../src/cli.ts', import.meta.url));
const POLL_MS = 20;
/** Only stops a test that hangs. Next to other tests on two cores, a start can take half a minute. */
const WAIT_MAX_MS = 90_000;

const ENV = { UNDERMOON_ENGINE: findEngine().path };

/** A temporary working directory and port range for CLI runs. */
export class Sandbox {
  readonly directory: string;
  readonly brokerPort: number;
  readonly port: number;
  readonly #programs: RunningProgram[] = [];

  /** `port` must come from `freeClusterPort`. */
  constructor(port: number) {
    this.directory = mkdtempSync(path.join(tmpdir(), 'undermoon-up-'));
    this.port = port;
    this.brokerPort = port + 20;
  }

  get broker(): string {
    return `http://127.0.0.1:${this.brokerPort}`;
  }

  /** The ports of `up`, as options for a cluster that a test starts itself. */
  get ports(): { readonly port: number; readonly brokerPort: number } {
    return { port: this.port, brokerPort: this.brokerPort };
  }

  /** Starts `undermoon up` in this directory. */
  up(...argv: string[]): RunningProgram {
    const ports = ['--port', `${this.port}`, '--broker-port', `${this.brokerPort}`];
    const program = startProgram(CLI, ['up', ...ports, ...argv], { cwd: this.directory, env: ENV });
    this.#programs.push(program);
    return program;
  }

  /** Runs a CLI command and waits for it to exit. */
  run(argv: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<ProgramEnd> {
    return this.start(argv, env).ended;
  }

  /** Starts a CLI command. */
  start(argv: readonly string[], env: Readonly<Record<string, string>> = {}): RunningProgram {
    return startProgram(CLI, argv, { cwd: this.directory, env });
  }

  /** Returns the process IDs in the run file, by process name. */
  recorded(): Map<string, number> {
    const record = readRunFile(path.join(this.directory, '.undermoon'));
    const processes = typeof record === 'string' ? [] : record.processes;
    return new Map(processes.map(({ name, pid }) => [name, pid]));
  }

  /** Kills any remaining processes and removes the directory. */
  async dispose(): Promise<void> {
    for (const program of this.#programs) {
      const pids = [...this.recorded().values()];
      program.kill('SIGTERM');
      await program.ended;
      for (const pid of pids) if (getProcessStartTime(pid) !== null) killProcessGroup(pid);
    }
    rmSync(this.directory, { recursive: true });
  }
}

/** Waits for the ready event of a program that was started with `--json`. */
export async function waitForReady(program: RunningProgram): Promise<ReadyInfo> {
  const value: unknown = JSON.parse(await program.firstLine);
  if (typeof value === 'object' && value !== null && 'event' in value && value.event === 'ready') {
    return value as ReadyInfo;
  }
  throw new Error(`not a ready object: ${JSON.stringify(value)}`);
}

/** Lists the process IDs of a run's child processes. */
export function listPids(info: ReadyInfo): number[] {
  const proxies = info.proxies.flatMap(({ pid, redis }) => [
    pid,
    ...redis.map((server) => server.pid),
  ]);
  return [info.brokerPid, ...info.coordinators.map(({ pid }) => pid), ...proxies];
}

/** Returns the process IDs that are still running. */
export function filterRunning(pids: readonly number[]): number[] {
  return pids.filter((pid) => getProcessStartTime(pid) !== null);
}

/** Polls until a condition holds. The timeout error includes its description. */
export async function until(
  description: string,
  condition: () => boolean | Promise<boolean>,
): Promise<void> {
  const deadline = Date.now() + WAIT_MAX_MS;
  while (!(await condition())) {
    if (Date.now() > deadline) throw new Error(`timed out waiting for: ${description}`);
    await delay(POLL_MS);
  }
}
