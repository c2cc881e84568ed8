// Decides which commands a lock forbids. The gate of every connection applies this to whatever is about to reach a
// master (see `connection-locks.ts`). Dispatch asks too, so that one client waits rather than a connection that many share.
import {
  argumentIs,
  COMMAND_ID,
  commandName,
  isScript,
  KeyPositions,
  locateKeys,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { ANY_DATABASE, type KeyLock, type KeyLocks } from '../event-loop/key-locks.ts';
import type { KeyMarks } from '../event-loop/key-marks.ts';
import { findCommitScript } from '../protocol/commit-scripts.ts';
import { isCopyingRead } from '../protocol/copying-read.ts';
import { findDiscoveredKeys, resolveDiscovered } from '../protocol/discovered-command.ts';
import { getAccess, type KeySources, READ, WRITE } from './command-keys.ts';

/**
 * What a command may touch.
 *
 * - `keys`: those that it names, if any.
 * - `listing`: it reads the whole database, as SCAN does. Only inside a transaction must that show one instant.
 * - `database`, `server`: any key of the selected database, or of all.
 */
export type Reach = 'keys' | 'listing' | 'database' | 'server';

/** A scanned command. */
export interface Call {
  readonly id: number;
  readonly bytes: Buffer;
  readonly scanner: RequestScanner;
}

/** The locks of one server, as a client of one database sees them. */
export interface LockView {
  readonly locks: KeyLocks;
  readonly marks: KeyMarks;
  readonly sources: KeySources;
  readonly database: number;
}

/** A lock that forbids a command. */
export interface Obstacle {
  readonly lock: KeyLock;
  /** True if the command needs all locks of its database to end. */
  readonly needsPause: boolean;
}

const positions = new KeyPositions();

/** Fills `keys` with the positions of the command's keys. */
export function findReach(
  call: Call,
  sources: Pick<KeySources, 'discovered' | 'analyzeKeys'>,
  keys: KeyPositions,
): Reach {
  const { id, bytes, scanner } = call;
  const access = getAccess(id, bytes, scanner, sources.discovered);
  keys.count = 0;
  if (access !== READ && access !== WRITE && id !== COMMAND_ID.WATCH) return 'keys';
  const discovered = id < 0 ? resolveDiscovered(sources.discovered, bytes, scanner) : undefined;
  if (discovered !== undefined) findDiscoveredKeys(discovered, bytes, scanner, keys);
  else if (id >= 0) locateKeys(id, bytes, scanner, keys);
  if (id >= 0 && isScript(id)) {
    const isOwn = findCommitScript(bytes, scanner) ?? isCopyingRead(id, bytes, scanner);
    return isOwn !== false || sources.analyzeKeys(id, bytes, scanner) ? 'keys' : 'database';
  }
  if (id === COMMAND_ID.SORT || id === COMMAND_ID.SORT_RO)
    return hasPattern(call) ? 'database' : 'keys';
  if (keys.count > 0) return 'keys';
  if (access === READ)
    return id >= 0 && commandName(id).startsWith('function') ? 'keys' : 'listing';
  // A prepared part may call a function that FUNCTION DELETE would take away.
  return id === COMMAND_ID.FLUSHDB ? 'database' : 'server';
}

function hasPattern({ bytes, scanner }: Call): boolean {
  for (let i = 2; i < scanner.argc - 1; i++) {
    const isOption = argumentIs('BY', bytes, scanner, i) || argumentIs('GET', bytes, scanner, i);
    if (isOption && bytes.subarray(scanner.argStart[i + 1], scanner.argEnd[i + 1]).includes('*'))
      return true;
  }
  return false;
}

export function findObstacle(view: LockView, call: Call, isQueued = false): Obstacle | null {
  const { locks, marks, sources } = view;
  const { id, bytes, scanner } = call;
  const reach = findReach(call, sources, positions);
  const spansDatabases = reach === 'server' || id === COMMAND_ID.COPY || id === COMMAND_ID.MOVE;
  const database = spansDatabases ? ANY_DATABASE : view.database;
  if (reach !== 'keys') {
    const lock = reach !== 'listing' || isQueued ? locks.findAny(marks, database) : null;
    return lock && { lock, needsPause: true };
  }
  for (let i = 0; i < positions.count; i++) {
    const at = positions.indexes[i] ?? 0;
    const [start = 0, end = 0] = [scanner.argStart[at], scanner.argEnd[at]];
    const lock = locks.findKey(marks, database, bytes, start, end);
    if (lock !== null) return { lock, needsPause: false };
  }
  return null;
}

/** Like `findObstacle`, for commands whose keys are already known. */
export function findKeyObstacle(
  { locks, marks, database }: Omit<LockView, 'sources'>,
  keys: readonly string[],
  usesAnyKey = false,
): Obstacle | null {
  const lock = usesAnyKey ? locks.findAny(marks, database) : locks.findKeys(marks, database, keys);
  return lock && { lock, needsPause: usesAnyKey };
}

/** Calls `callback` when the obstacle may be gone, and on the next tick at the latest. */
export function awaitObstacle(
  locks: KeyLocks,
  { lock, needsPause }: Obstacle,
  callback: () => void,
): void {
  locks.wait(lock, callback);
  // Overlapping transactions could otherwise keep it out for ever.
  if (needsPause) locks.requestPause(lock.server);
}
