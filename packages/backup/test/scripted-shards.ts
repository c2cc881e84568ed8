import { Buffer } from 'node:buffer';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';

import type { SlotRanges } from '@undermoon/slots';
import { findEngine } from '@undermoon/testkit';

import { readContents } from '../src/import/rdb-contents.ts';
import { formatPartName, type Timeline } from '../src/archive/layout.ts';
import { exportBackup, searchLog, type ExportOptions, type LogEntry } from '../src/index.ts';
import type { ScriptedArchive, ScriptedTimeline } from './scripted-archive.ts';

const EMPTY_RDB = Buffer.from(`REDIS0009\u00FF${'\0'.repeat(8)}`, 'latin1');

/** Adds a timeline whose snapshot a real server can load. */
export async function addShard(
  archive: ScriptedArchive,
  slots: SlotRanges,
  fields?: Partial<Timeline>,
): Promise<ScriptedTimeline> {
  const shard = await archive.addTimeline(fields, slots);
  await archive.archive.write(formatPartName(shard.name, 0), EMPTY_RDB);
  return shard;
}

export async function listWrites(archive: ScriptedArchive): Promise<LogEntry[]> {
  const entries = [];
  for await (const entry of searchLog(archive.options)) entries.push(entry);
  return entries;
}

/** Exports an archive whose keys are strings. `problems` has the warnings, and what was left out. */
export async function exportStrings(
  archive: ScriptedArchive,
  options: Partial<ExportOptions> = {},
): Promise<{
  values: Record<string, string>;
  expiries: Record<string, number>;
  problems: string[];
}> {
  const tempDir = mkdtempSync(path.join(tmpdir(), 'scripted-'));
  try {
    const file = path.join(tempDir, 'dump.rdb');
    const engine = findEngine().path;
    const { plan, leftOut } = await exportBackup({ ...archive.options, engine, file, ...options });
    const values: Record<string, string> = {};
    const expiries: Record<string, number> = {};
    await readContents(file, {
      onKey({ key, entry }) {
        values[key] = String(entry.string());
        if (entry.expiresAt !== -1) expiries[key] = entry.expiresAt;
      },
    });
    return { values, expiries, problems: [...plan.warnings, ...leftOut.map((one) => one.message)] };
  } finally {
    rmSync(tempDir, { recursive: true });
  }
}
