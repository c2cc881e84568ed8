import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, existsSync, openSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { getInheritedEnv, killProcessGroup } from '@undermoon/testkit';
import { LAB_DIR, logEvent } from './enter-lab.ts';
import type { Heal } from './network.ts';

const RESTART_DELAY_MS = 1000;

export interface HostProgram {
  readonly name: string;
  /** The command line, including the prefix that enters the host's namespace. */
  readonly args: readonly string[];
  /** Defaults to the lab directory. */
  readonly cwd?: string;
  readonly env?: Readonly<Record<string, string>>;
  /** Restarts the program when it exits by itself, as a service manager does. */
  readonly isSupervised?: boolean;
}

/** A restartable process on a lab host. All of its runs append to one log file. */
export class HostProcess {
  readonly name: string;
  /** Once this is set, nothing starts the process. */
  isLost = false;
  /** Resolves when the latest run exits. */
  exited: Promise<{ code: number | null; signal: string | null }> = new Promise(() => undefined);
  readonly #program: HostProgram;
  readonly #logFile: string;
  #child: ChildProcess | null = null;
  #isWanted = false;
  readonly #crashes = new Set<Heal>();
  readonly #freezes = new Set<Heal>();

  constructor(program: HostProgram) {
    this.name = program.name;
    this.#program = program;
    this.#logFile = path.join(LAB_DIR, `${program.name}.log`);
  }

  get log(): string {
    return existsSync(this.#logFile) ? readFileSync(this.#logFile, 'utf8') : '';
  }

  /** `null` while the process is not running. */
  get pid(): number | null {
    return this.#child?.pid ?? null;
  }

  /** Starts the process unless it is already running. */
  start(): void {
    if (this.#child !== null || this.isLost) return;
    this.#isWanted = true;
    logEvent(`start ${this.name}`);
    const { args, cwd = LAB_DIR, env } = this.#program;
    const [command = '', ...rest] = args;
    const log = openSync(this.#logFile, 'a');
    const child = spawn(command, rest, {
      cwd,
      detached: true,
      env: { ...getInheritedEnv(), ...env },
      stdio: ['pipe', log, log],
    });
    closeSync(log);
    this.#child = child;
    child.stdin?.on('error', () => undefined);
    this.exited = new Promise((resolve) => {
      child.once('exit', (code, signal) => {
        killProcessGroup(child.pid);
        this.#child = null;
        resolve({ code, signal });
        if (this.#isWanted && this.#program.isSupervised === true) this.#restartLater();
      });
    });
  }

  #restartLater(): void {
    logEvent(`${this.name} has exited by itself`);
    setTimeout(() => this.#isWanted && this.start(), RESTART_DELAY_MS);
  }

  /** Sends the signal and waits for the process to exit. */
  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const child = this.#child;
    this.#isWanted = false;
    if (child === null) return;
    logEvent(`kill ${this.name}`);
    if (signal === 'SIGKILL') killProcessGroup(child.pid);
    else child.kill(signal);
    await this.exited;
  }

  /** Kills the process. It restarts when all overlapping crashes are healed. */
  async crash(): Promise<Heal> {
    const heal = (): void => {
      if (this.#crashes.delete(heal) && this.#crashes.size === 0) this.start();
    };
    this.#crashes.add(heal);
    await this.kill();
    return heal;
  }

  /** Stops the process with SIGSTOP. It resumes when all overlapping freezes are healed. */
  freeze(): Heal {
    const heal = (): void => {
      if (!this.#freezes.delete(heal) || this.#freezes.size > 0) return;
      logEvent(`resume ${this.name}`);
      this.#child?.kill('SIGCONT');
    };
    this.#freezes.add(heal);
    logEvent(`freeze ${this.name}`);
    this.#child?.kill('SIGSTOP');
    return heal;
  }

  /** Ends all crashes and freezes. */
  healAll(): void {
    for (const heal of [...this.#freezes, ...this.#crashes]) heal();
  }
}
