// The listing of `undermoon backup log`, and the commands that undo what it has listed.
import { Buffer } from 'node:buffer';

import type { KeyFilterOptions, LogEntry, LogFilter, WriteSummary } from '@undermoon/backup';
import { escapeBytes } from '@undermoon/resp/internal';
import { formatTime } from '@undermoon/runtime';

import { usage, type Invocation } from '../command-line.ts';

const BAR_WIDTH = 30;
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

/**
 * Explains how to undo the listed writes. Which of them were a mistake is the user's choice.
 * @param formatRestore Turns flags into a command to paste.
 */
export function listUndoAdvice(
  summary: WriteSummary,
  filter: LogFilter,
  formatRestore: (flags: string[]) => string,
): string[] {
  const [only] = summary.seconds.size === 1 ? summary.seconds.values() : [];
  const suggest = (...flags: string[]): string =>
    formatRestore(['--before', ...flags, ...listRestoreFlags(summary, filter)]);
  const note =
    summary.onConflict === 'skip'
      ? '\nWith "skip", keys that exist keep their values and are named; "replace" overwrites them.'
      : '\nWith "replace", later writes to those keys are lost too. A restore never deletes keys, so created keys stay.';
  if (only?.writes === 1) {
    const title =
      '\nTo undo this write, restore the keys that it changed, as they were just before it:';
    return [title, suggest(only.position, '--touched'), note];
  }
  const moment = only ? 'these writes' : 'the mistake, pass the position at which it began';
  return [
    `\nMatches per second:\n${formatSeconds(summary)}`,
    filter.match === undefined
      ? '\nTo undo several writes at once, repeat this search with --key and a pattern for their keys.'
      : `\nTo restore all matching keys as they were before ${moment}:\n${suggest(only?.position ?? 'POSITION')}`,
    '\nTo undo one write, pass its position:',
    suggest('POSITION', '--touched'),
    note,
  ];
}

function formatSeconds(summary: WriteSummary): string {
  const max = [...summary.seconds.values()].reduce((most, { keys }) => Math.max(most, keys), 1);
  const rows = Array.from(summary.seconds, ([time, { position, writes, keys }]) => {
    const bar = '#'.repeat(Math.ceil((BAR_WIDTH * keys) / max));
    return (
      formatRow(position, formatTime(time), `${writes}`.padStart(6), `${keys || '-'}`.padStart(7)) +
      bar
    );
  });
  return [formatRow('FIRST POSITION', 'RAN BEFORE', 'WRITES', '   KEYS').trimEnd(), ...rows].join(
    '\n',
  );
}

function listRestoreFlags(summary: WriteSummary, filter: LogFilter): string[] {
  const { command, match, databases, shards } = filter;
  const flags = {
    // A tenant's flush is logged in parts. --command decides whether a position means one part or the whole flush.
    command: summary.hasTenant ? command : undefined,
    match,
    db: databases?.join(),
    shard: shards?.join(),
    'on-conflict': summary.onConflict,
  };
  return Object.entries(flags).flatMap(([name, value]) => {
    if (value === undefined) return [];
    return value.startsWith('-') ? `--${name}=${value}` : [`--${name}`, value];
  });
}
