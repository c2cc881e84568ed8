// The listing of `undermoon backup log`, and the commands that undo what it has listed.
import { Buffer } from 'node:buffer';

import type { KeyFilterOptions, LogEntry, LogFilter } from '@undermoon/backup';
import { escapeBytes } from '@undermoon/resp';

import { usage, type Invocation } from '../command-line.ts';
import { formatTime } from './output.ts';

/** Consecutive entries. */
interface Run {
  readonly first: LogEntry;
  last: LogEntry;
  count: number;
  onConflict: LogEntry['onConflict'];
}

/** Limits the memory for finding a repeated key. */
const TARGETS_MAX = 1_000_000;
/** The time that a tenant's FLUSHALL may spend on one database before it starts with the others. */
const TENANT_FLUSH_MS = 60_000;
const formatRow = (position: string, time: string, shard: string, database: string): string =>
  `${position.padEnd(24)}  ${time.padEnd(24)}  ${shard.padEnd(5)}  ${database.padEnd(3)}  `;

export const LOG_HEADER: string = `${formatRow('POSITION', 'RAN BEFORE', 'SHARD', 'DB')}COMMAND`;

/** Reads `--db` and `--shard`. */
export function readDatabasesAndShards(invocation: Invocation): KeyFilterOptions {
  const read = (flag: string): number[] | undefined => {
    const text = invocation.text(flag);
    if (text === null || /^\d{1,9}(?:,\d{1,9})*$/.test(text)) return text?.split(',').map(Number);
    throw usage(`--${flag}: expected numbers such as 0,3, got ${JSON.stringify(text)}`);
  };
  return { databases: read('db'), shards: read('shard') };
}

/** Returns an entry as JSON and as a line. */
export function formatEntry(entry: LogEntry): [json: unknown, line: string] {
  const { position, to, shard, database, command, tenant } = entry;
  const [keys, args] = [entry.keys.map(escapeBytes), entry.args?.map(escapeBytes)];
  const parts = [command, ...(args ?? keys).map((arg) => `"${arg}"`)];
  if (command === 'FLUSHDB' && tenant !== null)
    parts.push(`(tenant "${escapeBytes(Buffer.from(tenant, 'latin1'))}")`);
  if (entry.isDiscarded) parts.push('(lost in a failover)');
  const row = formatRow(position, formatTime(to), `${shard ?? '-'}`, `${database ?? 'all'}`);
  return [{ ...entry, keys, args }, row + parts.join(' ')];
}

/** Suggests how to undo all listed writes, and the last ones that look like one loop or one split command. */
export class UndoAdvisor {
  readonly #filter: LogFilter;
  readonly #targets = new Set<string>();
  #all: Run | null = null;
  #last: Run | null = null;

  constructor(filter: LogFilter) {
    this.#filter = filter;
  }

  get isEmpty(): boolean {
    return this.#all === null;
  }

  add(entry: LogEntry): void {
    const { database, keys } = entry;
    const names = keys.length > 0 ? keys.map((key) => key.toString('latin1')) : [''];
    const targets = names.map((name) => `${database} ${name}`);
    const isRepeated = targets.some((target) => this.#targets.has(target));
    if (this.#last === null || isRepeated || !isContinuation(this.#last.last, entry)) {
      this.#last = null;
      this.#targets.clear();
    }
    if (this.#targets.size < TARGETS_MAX) for (const target of targets) this.#targets.add(target);
    this.#all = extend(this.#all, entry);
    this.#last = extend(this.#last, entry);
  }

  /** @param formatRestore Turns flags into a command to paste. */
  listLines(formatRestore: (flags: string[]) => string): string[] {
    const [all, last] = [this.#all, this.#last];
    if (all === null || last === null) return [];
    const suggest = (run: Run, which: string): string[] => {
      const effect =
        run.count === 1
          ? 'it changed, as they were just before it'
          : 'they changed, as they were before the first';
      return [
        `\nTo undo ${which}, restore the keys that ${effect}:`,
        formatRestore(this.#listFlags(run)),
      ];
    };
    const lines = suggest(all, all.count === 1 ? 'this write' : `all ${all.count} writes`);
    if (last.count < all.count)
      lines.push(
        ...suggest(
          last,
          last.count === 1 ? 'only the last write' : `only the last ${last.count} writes`,
        ),
      );
    lines.push('');
    if (all.count > 1)
      lines.push(
        'To undo any one write, pass its position as --before, and --touched instead of --through.',
      );
    if (last.onConflict === 'skip')
      lines.push(
        'With "skip", keys that were written again since keep their new values; "replace" overwrites them.',
      );
    if (all.onConflict === 'replace')
      lines.push(
        'With "replace", later writes to those keys are lost too. A restore never deletes keys, so created keys stay.',
      );
    return lines;
  }

  #listFlags({ first, last, count, onConflict }: Run): string[] {
    const { command, match, databases, shards } = this.#filter;
    const flags = {
      through: count > 1 ? last.position : undefined,
      // It decides whether the position of a tenant's flush stands for all of its parts.
      command: count > 1 || first.tenant !== null ? command : undefined,
      match,
      db: databases?.join(),
      shard: shards?.join(),
      'on-conflict': onConflict,
    };
    return [
      '--before',
      first.position,
      ...(count === 1 ? ['--touched'] : []),
      ...Object.entries(flags).flatMap(([name, value]) => {
        if (value === undefined) return [];
        return value.startsWith('-') ? `--${name}=${value}` : [`--${name}`, value];
      }),
    ];
  }
}

function extend(run: Run | null, entry: LogEntry): Run {
  const { onConflict } = entry;
  if (run === null) return { first: entry, last: entry, count: 1, onConflict };
  run.last = entry;
  run.count += 1;
  if (onConflict === 'replace') run.onConflict = onConflict;
  return run;
}

/** A tenant's FLUSHALL has one entry per database. */
function isContinuation(last: LogEntry, next: LogEntry): boolean {
  return (
    next.command === last.command &&
    next.tenant === last.tenant &&
    (next.database === last.database || next.tenant !== null) &&
    next.from <= last.to + (next.tenant === null ? 0 : TENANT_FLUSH_MS)
  );
}
