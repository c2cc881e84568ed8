import { readdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { parseDump } from '../../core/state/restore.ts';
import { storeViolations } from '../../core/state/invariants.ts';
import { BrokerError } from '../../errors.ts';
import { readIfExists } from '../durable-files.ts';
import { decodeLog, LogCorruptionError, type LogContent } from './log-records.ts';
import { replay, type ReplayedState } from './replay.ts';
import { decodeStoreFile, type StoreFileHead } from './store-file.ts';

/** A log file found on disk. */
export interface FoundLog {
  readonly path: string;
  readonly applyVersion: number;
  readonly lastSequence: number;
  readonly validBytes: number;
  readonly bytes: number;
}

/** A store read from disk: its snapshot header, and the state after replaying its logs. */
export interface FoundStore {
  readonly snapshot: StoreFileHead;
  readonly replayed: ReplayedState;
  /** Ordered by sequence number. */
  readonly logs: readonly FoundLog[];
}

interface RawLog {
  readonly path: string;
  readonly bytes: Buffer;
}

/** Returns the path of the log whose first record has the sequence number `start`. */
export function getLogPath(path: string, start: number): string {
  return `${path}.log-${String(start).padStart(12, '0')}`;
}

/**
 * Reads a store without modifying any file. Returns `null` if there is none. Throws STORE_DAMAGED with the cause
 * and the recovery steps.
 */
export async function readStore(path: string): Promise<FoundStore | null> {
  const bytes = await readIfExists(path);
  const logs = await readLogs(path);
  const previous = await readIfExists(`${path}.prev`);
  if (bytes === null) {
    // A missing snapshot must not be mistaken for an empty store if other files of the store exist.
    if (previous === null && logs.length === 0) return null;
    const reason = `metadata file ${path} is missing, but other files of the store exist`;
    throw damagedError(reason, snapshotAdvice(path, previous, logs));
  }
  let snapshot: Snapshot;
  try {
    snapshot = decodeSnapshot(bytes);
  } catch (error) {
    if (!(error instanceof BrokerError)) throw error;
    const advice = snapshotAdvice(path, previous, logs);
    throw damagedError(`metadata file ${path} ${error.message}`, advice, error);
  }
  return { snapshot, ...replayAll(path, snapshot, logs) };
}

interface Snapshot extends StoreFileHead {
  readonly state: ReplayedState['state'];
}

function decodeSnapshot(bytes: Buffer): Snapshot {
  const { dump, ...head } = decodeStoreFile(bytes);
  const parsed = parseDump(dump);
  if (parsed.ok) return { ...head, state: parsed.value };
  throw new BrokerError('STORE_DAMAGED', `is invalid (${parsed.message})`);
}

function replayAll(
  path: string,
  snapshot: Snapshot,
  logs: readonly RawLog[],
): { readonly replayed: ReplayedState; readonly logs: readonly FoundLog[] } {
  let replayed: ReplayedState = snapshot;
  const found: FoundLog[] = [];
  for (const { path: logPath, bytes } of logs) {
    try {
      const content = decodeOwnLog(bytes, snapshot);
      replayed = replay(replayed, content);
      found.push(foundLog(logPath, bytes, content));
    } catch (error) {
      if (!(error instanceof BrokerError)) throw error;
      throw damagedError(`log ${logPath} ${error.message}`, logAdvice(path, logPath, error), error);
    }
  }
  const [violation] = storeViolations(replayed.state);
  if (violation === undefined) return { replayed, logs: found };
  throw damagedError(`the state after the log of ${path} is inconsistent: ${violation}`, '');
}

function decodeOwnLog(bytes: Buffer, { storeId }: StoreFileHead): LogContent {
  const content = decodeLog(bytes);
  if (content.head.storeId === storeId) return content;
  throw new BrokerError('STORE_DAMAGED', 'belongs to a different metadata file');
}

function foundLog(path: string, bytes: Buffer, content: LogContent): FoundLog {
  const { head, records, validBytes } = content;
  const lastSequence = head.start - 1 + records.length;
  return {
    path,
    applyVersion: head.applyVersion,
    lastSequence,
    validBytes,
    bytes: bytes.length,
  };
}

async function readLogs(path: string): Promise<RawLog[]> {
  const prefix = `${basename(path)}.log-`;
  const directory = dirname(path);
  const names = (await readdir(directory)).filter(
    (name) => name.startsWith(prefix) && /^\d+$/.test(name.slice(prefix.length)),
  );
  const logs: RawLog[] = [];
  for (const name of names.toSorted()) {
    const logPath = join(directory, name);
    const bytes = await readIfExists(logPath);
    if (bytes !== null) logs.push({ path: logPath, bytes });
  }
  return logs;
}

// The recovery steps depend on whether the previous snapshot is intact and whether the logs continue it.
function snapshotAdvice(path: string, previous: Buffer | null, logs: readonly RawLog[]): string {
  const location = `${path}.prev, which is intact`;
  const snapshot = previous === null ? null : orNull(() => decodeSnapshot(previous));
  if (snapshot === null) return `There is no intact ${path}.prev to recover from.`;
  const end = orNull(() => replayAll(path, snapshot, logs));
  if (end === null) {
    return (
      `An earlier state is in ${location}, but the log does not continue it: to recover from it and discard all ` +
      `later changes, copy it to ${path}, move the files ${path}.log-* away and start again.`
    );
  }
  const steps = `to recover from it, copy it to ${path} and start again.`;
  return end.replayed.sequence > snapshot.sequence
    ? `The previous snapshot is in ${location}, and the log contains all changes since: ${steps}`
    : `The state before the last change is in ${location}: ${steps}`;
}

function orNull<T>(read: () => T): T | null {
  try {
    return read();
  } catch (error) {
    if (error instanceof BrokerError) return null;
    throw error;
  }
}

function logAdvice(path: string, logPath: string, error: BrokerError): string {
  if (error instanceof LogCorruptionError && error.sequence > 0) {
    return (
      `Everything before it (up to record ${error.sequence}) is intact. To discard all later changes, copy ` +
      `${logPath} elsewhere, run "truncate -s ${error.validBytes} ${logPath}", move later logs away, ` +
      'start again, and call PUT /api/v3/epoch/recovery.'
    );
  }
  return `To recover from ${path} alone and discard all later changes, move the files ${path}.log-* away and start again.`;
}

function damagedError(reason: string, advice: string, cause?: unknown): BrokerError {
  const message = `${reason}. Nothing was changed. ${advice}`.trim();
  return new BrokerError('STORE_DAMAGED', message, { cause });
}
