import {
  closeSync,
  fstatSync,
  linkSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
  type Stats,
} from 'node:fs';
import path from 'node:path';
import { getErrorCode, tryParseJson } from '@undermoon/runtime';
import { isJsonObject } from '@undermoon/cluster-meta';

import { isNewerFormat } from './file-format.ts';

/** A process in the run file. `start` distinguishes it from a later process with the same ID. */
export interface RecordedProcess {
  readonly name: string;
  readonly pid: number;
  readonly start: string;
}

/** The content of `run.json`, which exists while a cluster runs. The next run uses it to clean up after a crash. */
export interface RunRecord {
  readonly self: RecordedProcess;
  /** The broker's URL. */
  readonly broker: string;
  readonly cluster: string;
  readonly processes: readonly RecordedProcess[];
}

const RUN_FILE = 'run.json';
const FORMAT = 'undermoon-run-1';

/** Returns the path of the run file in a cluster's directory. */
export function getRunFilePath(directory: string): string {
  return path.join(directory, RUN_FILE);
}

/** Creates the run file atomically. Returns `false` if it already exists. */
export function createRunFile(directory: string, record: RunRecord): boolean {
  const tempFile = writeTempFile(directory, record);
  try {
    linkSync(tempFile, getRunFilePath(directory));
    return true;
  } catch (error) {
    if (getErrorCode(error) === 'EEXIST') return false;
    throw error;
  } finally {
    rmSync(tempFile);
  }
}

/** Replaces the run file atomically. */
export function replaceRunFile(directory: string, record: RunRecord): void {
  renameSync(writeTempFile(directory, record), getRunFilePath(directory));
}

function writeTempFile(directory: string, record: RunRecord): string {
  const tempFile = `${getRunFilePath(directory)}.${process.pid}`;
  writeFileSync(tempFile, `${JSON.stringify({ format: FORMAT, ...record }, null, 2)}\n`, {
    mode: 0o600,
  });
  return tempFile;
}

/**
 * Reads the run file in a cluster's `directory`.
 * @returns `none` if there is no such file, `newer` if its format is, or `damaged` if it cannot be parsed or belongs to
 * another user.
 */
export function readRunFile(directory: string): RunRecord | 'none' | 'newer' | 'damaged' {
  let fd: number;
  try {
    fd = openSync(getRunFilePath(directory), 'r');
  } catch (error) {
    const code = getErrorCode(error);
    if (code === 'ENOENT' || code === 'ENOTDIR') return 'none';
    if (code === 'EACCES') return 'damaged';
    throw error;
  }
  try {
    // The file says which processes to kill, and where the CLI sends its token.
    if (isOwnedByOtherUser(fstatSync(fd))) return 'damaged';
    const value = tryParseJson(readFileSync(fd, 'utf8'));
    return isNewerFormat(value, FORMAT) ? 'newer' : (parseRunRecord(value) ?? 'damaged');
  } finally {
    closeSync(fd);
  }
}

/** Checks whether a file belongs to a user other than the current one and root. */
export function isOwnedByOtherUser({ uid }: Stats): boolean {
  return uid !== 0 && uid !== process.getuid?.();
}

function parseRunRecord(value: unknown): RunRecord | null {
  if (!isJsonObject(value) || value['format'] !== FORMAT) return null;
  const { self, broker, cluster, processes } = value;
  if (typeof broker !== 'string' || typeof cluster !== 'string') return null;
  if (!isRecordedProcess(self) || !Array.isArray(processes)) return null;
  const checked = processes.filter(isRecordedProcess);
  return checked.length === processes.length ? { self, broker, cluster, processes: checked } : null;
}

function isRecordedProcess(value: unknown): value is RecordedProcess {
  if (!isJsonObject(value)) return false;
  const { name, pid, start } = value;
  return (
    typeof name === 'string' &&
    Number.isSafeInteger(pid) &&
    Number(pid) > 1 &&
    typeof start === 'string'
  );
}
