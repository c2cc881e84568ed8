import { Buffer } from 'node:buffer';
import { execFile, spawnSync } from 'node:child_process';
import { chmod, open, rm, type FileHandle } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { getErrorMessage } from '@undermoon/runtime';
import { FILE_MODE, readIfExists, replaceFile } from '@undermoon/runtime/node';

import { MachineError } from './errors.ts';

const LOCK_FILE = '/run/undermoon-machine.lock';
const POLL_MS = 400;
const REPORT_INTERVAL_MS = 5000;
const WAIT_MS = 120_000;
/** For waits that can include a full sync. */
export const LONG_WAIT_MS = 3_600_000;

/** Progress of a machine operation. */
export type MachineEvent =
  /** An action is about to start. */
  | { readonly type: 'step'; readonly text: string }
  /** The current action is taking a while, for this reason. */
  | { readonly type: 'waiting'; readonly text: string }
  /** A dry run would write this file. `text` is `null` if it is secret. */
  | { readonly type: 'file'; readonly path: string; readonly text: string | null };

/** Options that every operation accepts. An operation that was interrupted at any point can be run again. */
export interface MachineOptions {
  /** Reports every action and file to `onProgress`, and changes nothing. Default: false. */
  readonly dryRun?: boolean | undefined;
  /** Called before each action, and while one is waiting. */
  readonly onProgress?: ((event: MachineEvent) => void) | undefined;
}

export interface ManagedFile {
  readonly path: string;
  readonly text: string;
  /** Makes the file secret: only root and this group can read it. */
  readonly group?: 'root' | 'undermoon' | 'undermoon-control';
}

/** Returns what is still missing, or `null`. */
export type Condition = () => Promise<string | null>;

/** Every change to the machine or the cluster passes through `step`, which announces it and skips it in a dry run. */
export class Host {
  readonly isDryRun: boolean;
  readonly report: (event: MachineEvent) => void;
  /** What a dry run has pretended to write. */
  readonly #planned = new Map<string, string>();
  #lock: FileHandle | null = null;

  constructor({ dryRun = false, onProgress = () => undefined }: MachineOptions) {
    this.isDryRun = dryRun;
    this.report = onProgress;
  }

  async step(text: string, action: () => Promise<unknown>): Promise<void> {
    this.report({ type: 'step', text });
    if (this.isDryRun) return;
    await action().catch((cause: unknown) => {
      if (cause instanceof MachineError) throw cause;
      const message = `cannot ${text}: ${getErrorMessage(cause).trim()}`;
      throw new MachineError(
        'FAILED',
        `${message}\nFix the cause and run the command again; it continues from here.`,
        { cause },
      );
    });
  }

  /** A step that repeats until its condition holds. Errors other than `MachineError` count as transient. */
  retry(text: string, condition: Condition, timeoutMs: number = WAIT_MS): Promise<void> {
    return this.step(text, async () => {
      const startedAt = performance.now();
      let reported = { text: '', at: startedAt };
      for (;;) {
        const problem = await condition().catch((error: unknown) => {
          if (error instanceof MachineError) throw error;
          return getErrorMessage(error);
        });
        if (problem === null) return;
        const now = performance.now();
        if (now - startedAt > timeoutMs) throw new Error(`timed out: ${problem}`);
        if (problem !== reported.text && now - reported.at > REPORT_INTERVAL_MS) {
          reported = { text: problem, at: now };
          this.report({ type: 'waiting', text: problem });
        }
        await delay(now - startedAt > REPORT_INTERVAL_MS ? 3 * POLL_MS : POLL_MS);
      }
    });
  }

  systemctl(...args: readonly string[]): Promise<void> {
    return this.step(`run systemctl ${args.join(' ')}`, () => run('systemctl', ...args));
  }

  async read(path: string): Promise<string | undefined> {
    return this.#planned.get(path) ?? (await readIfExists(path))?.toString();
  }

  /** Replaces the files that have changed, in order, and each atomically. */
  async write(what: string, files: readonly ManagedFile[]): Promise<void> {
    const current = await Promise.all(files.map(({ path }) => this.read(path)));
    const changed = files.filter(({ text }, index) => text !== current[index]);
    if (changed.length === 0) return;
    await this.step(`write ${what}`, async () => {
      for (const file of changed) await writeFile(file);
    });
    for (const { path, text, group } of this.isDryRun ? changed : []) {
      this.#planned.set(path, text);
      this.report({ type: 'file', path, text: group === undefined ? text : null });
    }
  }

  /** Excludes other commands that change this machine's files. The kernel releases the lock if the process dies. */
  async tryLock(): Promise<boolean> {
    if (this.isDryRun) return true;
    this.#lock ??= await open(LOCK_FILE, 'w', FILE_MODE);
    // The lock belongs to the open file, so it outlives the child.
    const { status, error } = spawnSync('flock', ['--nonblock', '0'], { stdio: [this.#lock.fd] });
    if (error !== undefined) throw error;
    return status === 0;
  }

  async lock(): Promise<void> {
    if (await this.tryLock()) return;
    const condition: Condition = async () =>
      (await this.tryLock()) ? null : `it holds ${LOCK_FILE}`;
    await this.retry('wait for another undermoon command on this machine', condition, LONG_WAIT_MS);
  }

  async unlock(): Promise<void> {
    await this.#lock?.close();
    this.#lock = null;
  }
}

/** Runs a program and returns its output. Rejects, with its stderr in the message, unless it exits with 0. */
export async function run(file: string, ...args: readonly string[]): Promise<string> {
  return (await promisify(execFile)(file, args, { env: { PATH: getSearchPath() } })).stdout;
}

/** `su` and cron leave the sbin directories out of `PATH`. */
export function getSearchPath(): string {
  // oxlint-disable-next-line node/no-process-env -- programs are found as the operator's shell would find them
  return `${process.env['PATH'] ?? '/usr/bin:/bin'}:/usr/sbin:/sbin`;
}

export async function succeeds(attempt: Promise<unknown>): Promise<boolean> {
  const [{ status }] = await Promise.allSettled([attempt]);
  return status === 'fulfilled';
}

async function writeFile({ path, text, group }: ManagedFile): Promise<void> {
  const temporary = `${path}.new`;
  await run('install', '--directory', '--mode=755', dirname(path));
  await rm(temporary, { force: true });
  await replaceFile(path, temporary, Buffer.from(text), async () => {
    if (group === 'root') return;
    if (group !== undefined) await run('chgrp', group, temporary);
    await chmod(temporary, group === undefined ? 0o644 : 0o640);
  });
}
