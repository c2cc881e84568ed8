import { Buffer } from 'node:buffer';
import { existsSync, readdirSync } from 'node:fs';
import { chmod, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { getErrorMessage } from '@undermoon/runtime';
import { readIfExists, replaceFile } from '@undermoon/runtime/node';

import { MachineError } from './errors.ts';
import { localSystem, type System } from './system.ts';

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
  /** The operation continues, but the operator should know this. */
  | { readonly type: 'warning'; readonly text: string }
  /** A dry run would write this file. `text` is `null` if it is secret. */
  | { readonly type: 'file'; readonly path: string; readonly text: string | null };

/** Options that every operation accepts. An operation that was interrupted at any point can be run again. */
export interface MachineOptions {
  /** Reports every action and file to `onProgress`, and changes nothing. Default: false. */
  readonly dryRun?: boolean | undefined;
  /** Called before each action, and while one is waiting. */
  readonly onProgress?: ((event: MachineEvent) => void) | undefined;
  /** Replaces the machine, its clock and its network, for tests. @internal */
  readonly system?: System | undefined;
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
  readonly system: System;
  /** What a dry run has pretended to write. */
  readonly #planned = new Map<string, string>();
  #unlock: (() => Promise<void>) | null = null;

  constructor({
    dryRun = false,
    onProgress = () => undefined,
    system = localSystem,
  }: MachineOptions) {
    this.system = system;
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
      const startedAt = this.system.monotonicMs();
      let reported = { text: '', at: startedAt };
      for (;;) {
        const problem = await condition().catch((error: unknown) => {
          if (error instanceof MachineError) throw error;
          return getErrorMessage(error);
        });
        if (problem === null) return;
        const now = this.system.monotonicMs();
        if (now - startedAt > timeoutMs) throw new Error(`timed out: ${problem}`);
        if (problem !== reported.text && now - reported.at > REPORT_INTERVAL_MS) {
          reported = { text: problem, at: now };
          this.report({ type: 'waiting', text: problem });
        }
        await this.system.sleep(now - startedAt > REPORT_INTERVAL_MS ? 3 * POLL_MS : POLL_MS);
      }
    });
  }

  systemctl(...args: readonly string[]): Promise<void> {
    return this.step(`run systemctl ${args.join(' ')}`, () => this.run('systemctl', ...args));
  }

  /** Rejects, with the program's stderr in the message, unless it exits with 0. */
  async run(file: string, ...args: readonly string[]): Promise<void> {
    await this.system.run(file, args);
  }

  /** Converts a path on the machine to one for `node:fs`. */
  locate(path: string): string {
    return this.system.rootDirectory + path;
  }

  exists(path: string): boolean {
    return existsSync(this.locate(path));
  }

  /** Returns no names if the directory does not exist. */
  listDirectory(path: string): string[] {
    return this.exists(path) ? readdirSync(this.locate(path)) : [];
  }

  /** Deletes a file or a directory, if it exists. */
  delete(path: string): Promise<void> {
    return rm(this.locate(path), { recursive: true, force: true });
  }

  async read(path: string): Promise<string | undefined> {
    return this.#planned.get(path) ?? (await readIfExists(this.locate(path)))?.toString();
  }

  /** Replaces the files that have changed, in order, and each atomically. */
  async write(what: string, files: readonly ManagedFile[]): Promise<void> {
    const current = await Promise.all(files.map(({ path }) => this.read(path)));
    const changed = files.filter(({ text }, index) => text !== current[index]);
    if (changed.length === 0) return;
    await this.step(`write ${what}`, async () => {
      for (const file of changed) await this.#writeFile(file);
    });
    for (const { path, text, group } of this.isDryRun ? changed : []) {
      this.#planned.set(path, text);
      this.report({ type: 'file', path, text: group === undefined ? text : null });
    }
  }

  /** Excludes other commands that change this machine's files. The kernel releases the lock if the process dies. */
  async tryLock(): Promise<boolean> {
    if (this.isDryRun) return true;
    this.#unlock ??= await this.system.tryLock(LOCK_FILE);
    return this.#unlock !== null;
  }

  async lock(): Promise<void> {
    if (await this.tryLock()) return;
    const condition: Condition = async () =>
      (await this.tryLock()) ? null : `it holds ${LOCK_FILE}`;
    await this.retry('wait for another undermoon command on this machine', condition, LONG_WAIT_MS);
  }

  async unlock(): Promise<void> {
    await this.#unlock?.();
    this.#unlock = null;
  }

  async #writeFile({ path, text, group }: ManagedFile): Promise<void> {
    const target = this.locate(path);
    const temporary = `${target}.new`;
    await this.run('install', '--directory', '--mode=755', dirname(target));
    await rm(temporary, { force: true });
    await replaceFile(target, temporary, Buffer.from(text), async () => {
      if (group === 'root') return;
      if (group !== undefined) await this.run('chgrp', group, temporary);
      await chmod(temporary, group === undefined ? 0o644 : 0o640);
    });
  }
}

export async function succeeds(attempt: Promise<unknown>): Promise<boolean> {
  const [{ status }] = await Promise.allSettled([attempt]);
  return status === 'fulfilled';
}
