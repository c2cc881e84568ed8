import type { Buffer } from 'node:buffer';

import { KeyFilter, type KeyFilterOptions } from '../archive/key-filter.ts';
import type { Write } from './command-decoder.ts';

/** Selects writes. A flush of a whole database matches every pattern. */
export interface LogFilter extends KeyFilterOptions {
  /**
   * A command name in any case. `del`, `unlink` and `delex` find each other, as do `flushall` and `flushdb`. With `del`, a
   * tenant's flush appears as the UNLINK commands that it consists of.
   */
  readonly command?: string | undefined;
}

const DELETIONS = ['DEL', 'UNLINK', 'DELEX'];
const FLUSHES = ['FLUSHALL', 'FLUSHDB'];

/** Checks whether a command does nothing but delete whole keys. */
export function isDeletion(command: string): boolean {
  return DELETIONS.includes(command) || FLUSHES.includes(command);
}

/** The one rule by which a search lists writes, and a restore finds them again. */
export class WriteFilter {
  /** `null` selects all commands. */
  readonly names: readonly string[] | null;
  readonly #keys: KeyFilter;

  /** @throws BackupError INVALID_ARGUMENT */
  constructor(options: LogFilter) {
    const name = options.command?.toUpperCase();
    this.names = name ? ([DELETIONS, FLUSHES].find((all) => all.includes(name)) ?? [name]) : null;
    this.#keys = new KeyFilter(options);
  }

  /** Returns the name that a write is shown with. */
  getCommand({ command, tenant }: Write): string {
    return tenant !== null && this.names !== DELETIONS ? 'FLUSHDB' : command;
  }

  /** Returns the selected keys of a write, or `null` if it is not selected. */
  select(write: Write, shard: number): readonly Buffer[] | null {
    return this.names?.includes(this.getCommand(write)) === false
      ? null
      : this.selectKeys(write, shard);
  }

  /** Like `select`, for any command. */
  selectKeys({ command, database, keys }: Write, shard: number): readonly Buffer[] | null {
    if (!this.#keys.hasShard(shard)) return null;
    if (command === 'FUNCTION') return this.#keys.hasAllKeys ? keys : null;
    if (database === null) return keys;
    if (keys.length === 0) return this.#keys.hasDatabase(database) ? keys : null;
    const selected = keys.filter((key) => this.#keys.hasKey(database, key));
    return selected.length > 0 ? selected : null;
  }
}
