import { spawn, type ChildProcess } from 'node:child_process';
import { closeSync, openSync, readFileSync } from 'node:fs';

import { isJsonObject, type NodeAddress } from '@undermoon/cluster-meta';
import { getErrorCode, tryParseJson } from '@undermoon/runtime';

import { LocalClusterError } from './errors.ts';

/** The program that a process runs. */
export type ProcessKind = 'broker' | 'coordinator' | 'proxy' | 'redis';

/** How a process is started. */
export interface ChildSpec {
  readonly name: string;
  readonly kind: ProcessKind;
  readonly address: NodeAddress;
  readonly metricsAddress?: NodeAddress | undefined;
  readonly file: string;
  readonly argv0?: string;
  readonly args: readonly string[];
  readonly cwd: string;
  readonly env: Readonly<Record<string, string>>;
  readonly logFile: string;
  /** The program prints a JSON ready event on stdout, and exits when its stdin is closed. */
  readonly printsReady: boolean;
}

/** How a process exited. Both fields are `null` if it could not be spawned. */
export interface ProcessExit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

const LOG_TAIL_LINES = 12;
const LOG_TAIL_CHARS = 4000;
const READY_CHARS_MAX = 10_000;
/** What a server without TLS logs when it is given `tls-port`: up to Redis 7.0, and from 7.2. */
const NO_TLS_SUPPORT = /'tls-port .*\s+Bad directive|Failed finding TLS support/;
/** What a server logs when its files have data of a module that it has not loaded. */
const MISSING_MODULE = /(?=.*append only file).*unknown command|no matching module/i;

/** A spawned process. It has its own process group, so that Ctrl-C reaches only the parent. */
export class Child {
  readonly spec: ChildSpec;
  /** -1 if the process could not be spawned. */
  readonly pid: number;
  readonly exited: Promise<ProcessExit>;
  readonly #process: ChildProcess;
  #exit: ProcessExit | null = null;
  #stdout = '';

  constructor(spec: ChildSpec) {
    this.spec = spec;
    this.#process = spawnChild(spec);
    this.pid = this.#process.pid ?? -1;
    this.exited = new Promise((resolve) => {
      const finish = (exit: ProcessExit): void => resolve((this.#exit ??= exit));
      this.#process.once('exit', (code, signal) => {
        killProcessGroup(this.pid);
        finish({ code, signal });
      });
      // A process that was never spawned emits no exit event.
      this.#process.on('error', () => {
        if (this.pid === -1) finish({ code: null, signal: null });
      });
    });
    this.#process.stdout?.on('data', (bytes: Buffer) => {
      if (this.#stdout.length < READY_CHARS_MAX) this.#stdout += bytes.toString();
    });
  }

  /** `null` while the process is running. */
  get exit(): ProcessExit | null {
    return this.#exit;
  }

  /** True once the process has printed its ready event. */
  get isReady(): boolean {
    return isReadyLine(this.#stdout);
  }

  kill(signal: NodeJS.Signals): void {
    if (this.#exit !== null || this.pid === -1) return;
    if (signal === 'SIGKILL') killProcessGroup(this.pid);
    else this.#process.kill(signal);
  }

  /** Describes an unexpected exit, with the last lines of the log. */
  createExitError(): LocalClusterError {
    const { name, address, logFile } = this.spec;
    const how = this.pid === -1 ? 'could not be started' : describeExit(this.#exit);
    const tail = readLogTail(logFile);
    if (this.spec.kind === 'redis' && NO_TLS_SUPPORT.test(tail)) {
      return new LocalClusterError(
        'NO_ENGINE',
        `options.secure: ${this.spec.file} was built without TLS. ` +
          'Set options.engine to a Redis or Valkey server that was built with BUILD_TLS=yes',
      );
    }
    const text = tail === '' ? 'its log is empty' : `last log lines:\n${tail}`;
    const advice = MISSING_MODULE.test(tail)
      ? '\nIts data is intact, but needs the server and the modules that wrote it. Pass the same options.engine and options.modules as before'
      : '';
    return new LocalClusterError(
      'CHILD_FAILED',
      `${name} (${address}) ${how}; ${text}\nfull log: ${logFile}${advice}`,
    );
  }
}

/**
 * Kills a `Child` and its forks. Redis forks to write snapshots and append-only files, and a fork that outlived its
 * server would keep writing to a directory that is about to be removed or reused.
 */
export function killProcessGroup(pid: number): void {
  try {
    process.kill(-pid, 'SIGKILL');
  } catch (error) {
    // macOS reports a group of zombies with EPERM.
    if (!['ESRCH', 'EPERM'].includes(getErrorCode(error))) throw error;
  }
}

function spawnChild(spec: ChildSpec): ChildProcess {
  const log = openSync(spec.logFile, 'a');
  try {
    const child = spawn(spec.file, [...spec.args], {
      ...(spec.argv0 === undefined ? {} : { argv0: spec.argv0 }),
      cwd: spec.cwd,
      env: spec.env,
      detached: true,
      stdio: spec.printsReady ? ['pipe', 'pipe', log] : ['ignore', log, log],
    });
    child.stdin?.on('error', () => undefined);
    return child;
  } finally {
    closeSync(log);
  }
}

function isReadyLine(text: string): boolean {
  const end = text.indexOf('\n');
  if (end === -1) return false;
  const value = tryParseJson(text.slice(0, end));
  return isJsonObject(value) && value['event'] === 'ready';
}

function describeExit(end: ProcessExit | null): string {
  if (end === null) return 'is still running';
  return end.signal === null ? `exited with code ${end.code}` : `was killed by ${end.signal}`;
}

/** Returns the last lines of a log file, indented. */
export function readLogTail(file: string): string {
  return readLogFile(file)
    .slice(-LOG_TAIL_CHARS)
    .trimEnd()
    .split('\n')
    .slice(-LOG_TAIL_LINES)
    .map((line) => (line === '' ? '' : `  ${line}`))
    .join('\n');
}

/** Returns an empty string if the file cannot be read, for example because it was deleted. */
export function readLogFile(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch (error) {
    if (getErrorCode(error) === '') throw error;
    return '';
  }
}
