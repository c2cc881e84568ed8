import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { LAB_DIR, logEvent } from './enter-lab.ts';
import type { Heal, Host } from './network.ts';

const SIZE_BYTES = 2 ** 31;
/** Leaves room for what is written while the file system shrinks. */
const MARGIN_BYTES = 2 ** 22;

/** The file system of one host. */
export class Disk {
  readonly path: string;
  readonly #fills = new Set<Heal>();

  constructor(host: Host) {
    this.path = path.join(LAB_DIR, `${host.name}-disk`);
    // An earlier cluster on this host has mounted it.
    if (existsSync(this.path)) return;
    mkdirSync(this.path);
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${SIZE_BYTES}`, 'tmpfs', this.path]);
  }

  /** Uses up all free space, so that writes fail with ENOSPC until all overlapping fills are healed. */
  fill(): Heal {
    const filler = path.join(this.path, 'filler');
    const heal = (): void => {
      if (!this.#fills.delete(heal) || this.#fills.size > 0) return;
      rmSync(filler);
      this.#resize(SIZE_BYTES);
      logEvent(`free ${this.path}`);
    };
    if (this.#fills.add(heal).size > 1) return heal;
    const { blocks, bfree, bsize } = statfsSync(this.path);
    this.#resize((blocks - bfree) * bsize + MARGIN_BYTES);
    try {
      writeFileSync(filler, Buffer.alloc(2 * MARGIN_BYTES));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
    }
    logEvent(`fill ${this.path}`);
    return heal;
  }

  healAll(): void {
    for (const heal of this.#fills) heal();
  }

  #resize(bytes: number): void {
    // Otherwise `mount` repeats the current options, whose user ID is invalid in a user namespace.
    execFileSync('mount', ['--options-mode=ignore', '-o', `remount,size=${bytes}`, this.path]);
  }
}
