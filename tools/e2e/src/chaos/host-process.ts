import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, openSync, readFileSync, statSync } from 'node:fs';
import path from 'node:path';
import { LAB_DIR } from './enter-lab.ts';

export interface HostProgram {
  readonly name: string;
  /** The fixed part of the command line, including the prefix that enters the host's namespace. */
  readonly args: readonly string[];
  /** Defaults to the lab directory. */
  readonly cwd?: string;
}

/** A restartable process on a lab host. All of its runs append to one log file. */
export class HostProcess {
  readonly name: string;
  readonly #program: HostProgram;
  readonly #logFile: string;
  #flags: readonly string[] = [];
  #child: ChildProcess | null = null;
  #logStart = 0;

  constructor(program: HostProgram) {
    this.name = program.name;
    this.#program = program;
    this.#logFile = path.join(LAB_DIR, `${program.name}.log`);
  }

  /** Output since the last `forgetLog`. */
  get log(): string {
    return existsSync(this.#logFile)
      ? readFileSync(this.#logFile, 'utf8').slice(this.#logStart)
      : '';
  }

  forgetLog(): void {
    this.#logStart = existsSync(this.#logFile) ? statSync(this.#logFile).size : 0;
  }

  /** Sets the flags for the next start. Kills the process if it is running with different flags. */
  async use(flags: readonly string[]): Promise<void> {
    if (flags.join(' ') !== this.#flags.join(' ')) await this.kill();
    this.#flags = flags;
  }

  /** Starts the process unless it is already running. */
  start(): void {
    if (this.#child !== null) return;
    const { args, cwd = LAB_DIR } = this.#program;
    const [command = '', ...rest] = args;
    const { PATH, HOME } = process.env;
    const log = openSync(this.#logFile, 'a');
    const child = spawn(command, [...rest, ...this.#flags], {
      cwd,
      env: { PATH, HOME },
      stdio: ['pipe', log, log],
    });
    closeSync(log);
    this.#child = child;
    child.stdin?.on('error', () => undefined);
    child.once('exit', () => {
      if (this.#child === child) this.#child = null;
    });
  }

  /** Kills the process with SIGKILL. */
  async kill(): Promise<void> {
    const child = this.#child;
    if (child === null) return;
    const ended = once(child, 'exit');
    child.kill('SIGKILL');
    await ended;
  }
}
