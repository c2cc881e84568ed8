import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { makeFolders } from '@undermoon/runtime/node';
import { getErrorCode } from '@undermoon/runtime';

import { killProcessGroup } from './child.ts';
import { LocalClusterError } from './errors.ts';
import { readKeptCluster, type KeptCluster } from './kept-cluster.ts';
import { getProcessStartTime } from './process-identity.ts';
import {
  createRunFile,
  readRunFile,
  replaceRunFile,
  getRunFilePath,
  isOwnedByOtherUser,
  type RecordedProcess,
  type RunRecord,
} from './run-file.ts';

/** Options of `claimRunDirectory`. */
export interface ClaimOptions {
  readonly directory: string;
  /** Called with a description of what is cleaned up. */
  readonly onWarning: (text: string) => void;
}

// Marks the directory as ours, and also keeps it out of an enclosing Git repository.
const MARKER_FILE = '.gitignore';
const MARKER_TEXT = '# made by "undermoon up", which empties this folder at each start\n*\n';

const OWN_ENTRY =
  /^(?:redis-\d+|broker|credentials|logs|up\.sock|cluster\.json(?:\.new)?|run\.json(?:\.\d+)?|\.gitignore)$/;
/** Redis writes its data to files that every user can read. */
const DIRECTORY_MODE = 0o700;
const GONE_DEADLINE_MS = 5000;
const GONE_POLL_MS = 10;

/** The directory of a running cluster: data, logs, and the run file that lists its processes. */
export class RunDirectory {
  readonly path: string;
  /** The cluster that an earlier run has kept here. */
  readonly kept: KeptCluster | null;
  readonly #processes = new Map<number, RecordedProcess>();
  #self: Omit<RunRecord, 'processes'> | null = null;

  constructor(directory: string, kept: KeptCluster | null) {
    this.path = directory;
    this.kept = kept;
  }

  get logs(): string {
    return path.join(this.path, 'logs');
  }

  get credentials(): string {
    return path.join(this.path, 'credentials');
  }

  /** Creates the data directory of one process and returns its path. */
  createDataDirectory(name: string): string {
    const folder = path.join(this.path, name);
    makeFolders(folder, DIRECTORY_MODE);
    return folder;
  }

  /**
   * Creates the run file, which locks the directory against other runs.
   * @throws LocalClusterError DIRECTORY_IN_USE if another run created it first
   */
  begin(run: { readonly broker: string; readonly cluster: string }): void {
    const self = identify('up', process.pid);
    if (self === null) throw new Error('cannot determine the start time of this process');
    if (!createRunFile(this.path, { self, ...run, processes: [] })) {
      throw new LocalClusterError(
        'DIRECTORY_IN_USE',
        `another "undermoon up" is starting in ${this.path}`,
      );
    }
    this.#self = { self, ...run };
  }

  /** Adds a process to the run file. Call it in the tick in which the process was spawned. */
  add(name: string, pid: number): void {
    const entry = identify(name, pid);
    // The process has already exited.
    if (entry === null) return;
    this.#processes.set(pid, entry);
    this.#write();
  }

  /** Removes an exited process from the run file. Write errors are ignored. */
  remove(pid: number): void {
    if (!this.#processes.delete(pid)) return;
    try {
      this.#write();
    } catch (error) {
      // The directory was deleted or the disk is full. A stale entry is harmless: the next run checks whether the
      // process is alive.
      if (getErrorCode(error) === '') throw error;
    }
  }

  /** Deletes the run file. Call it after all processes have exited. */
  release(): void {
    if (this.#self === null) return;
    this.#self = null;
    rmSync(getRunFilePath(this.path), { force: true });
  }

  #write(): void {
    if (this.#self === null) return;
    replaceRunFile(this.path, { ...this.#self, processes: [...this.#processes.values()] });
  }
}

/**
 * Prepares a directory for a new run: kills what a crashed run left behind, and empties it unless it keeps a cluster.
 * @throws LocalClusterError DIRECTORY_IN_USE, DIRECTORY_NOT_EMPTY or DIRECTORY_UNUSABLE
 */
export async function claimRunDirectory({
  directory,
  onWarning,
}: ClaimOptions): Promise<RunDirectory> {
  let names: string[];
  try {
    makeFolders(directory, DIRECTORY_MODE);
    names = readdirSync(directory);
  } catch (error) {
    if (getErrorCode(error) === '') throw error;
    throw new LocalClusterError(
      'DIRECTORY_UNUSABLE',
      `options.directory: ${directory} cannot be used: ${getErrorCode(error)}`,
    );
  }
  if (isOwnedByOtherUser(statSync(directory))) {
    throw new LocalClusterError(
      'DIRECTORY_UNUSABLE',
      `options.directory: ${directory} belongs to another user, who could replace the credentials; use your own directory`,
    );
  }
  // First, because nothing may change in the directory of a newer release.
  const kept = readKeptCluster(directory);
  // Other files are safe in a directory that is not emptied.
  if (kept === null && names.length > 0) checkOwnership(directory, names);
  await cleanUpPreviousRun(directory, onWarning);
  for (const name of kept === null ? names : ['run.json']) {
    rmSync(path.join(directory, name), { recursive: true, force: true });
  }
  if (kept === null || !names.includes(MARKER_FILE))
    writeFileSync(path.join(directory, MARKER_FILE), MARKER_TEXT);
  makeFolders(path.join(directory, 'logs'), DIRECTORY_MODE);
  return new RunDirectory(directory, kept);
}

// Never empty a directory that contains files we did not create.
function checkOwnership(directory: string, names: readonly string[]): void {
  const hasMarker =
    names.includes(MARKER_FILE) &&
    readFileSync(path.join(directory, MARKER_FILE), 'utf8') === MARKER_TEXT;
  const foreign = names.find((name) => !OWN_ENTRY.test(name));
  if (hasMarker && foreign === undefined) return;
  throw new LocalClusterError(
    'DIRECTORY_NOT_EMPTY',
    `options.directory: ${directory} contains unrelated files (such as ${foreign ?? names[0]}); ` +
      'use an empty or new directory, because "undermoon up" empties it on every start',
  );
}

async function cleanUpPreviousRun(
  directory: string,
  onWarning: (text: string) => void,
): Promise<void> {
  const record = readRunFile(directory);
  if (record === 'none') return;
  if (record === 'newer') {
    throw new LocalClusterError(
      'DIRECTORY_IN_USE',
      `a newer release of undermoon is running in ${directory}, or was killed there. ` +
        'Use that release, or set options.directory to another directory',
    );
  }
  if (record === 'damaged') {
    onWarning(
      `${getRunFilePath(directory)} is corrupt; cannot clean up processes of an earlier run`,
    );
    return;
  }
  if (isAlive(record.self)) {
    throw new LocalClusterError(
      'DIRECTORY_IN_USE',
      `another "undermoon up" (pid ${record.self.pid}) is running in ${directory}; ` +
        'stop it, or use other ports and set options.directory to another directory',
    );
  }
  const left = record.processes.filter(isAlive);
  if (left.length === 0) {
    onWarning(
      `cleaning up: the previous run (pid ${record.self.pid}) was killed; none of its processes are still running`,
    );
    return;
  }
  const list = left.map(({ name, pid }) => `${name} (${pid})`).join(', ');
  onWarning(
    `cleaning up: the previous run (pid ${record.self.pid}) was killed and left ${list} running; killing them`,
  );
  for (const { pid } of left) killProcessGroup(pid);
  await waitUntilGone(left);
}

function isAlive(recorded: RecordedProcess): boolean {
  return getProcessStartTime(recorded.pid) === recorded.start;
}

function identify(name: string, pid: number): RecordedProcess | null {
  const start = getProcessStartTime(pid);
  return start === null ? null : { name, pid, start };
}

async function waitUntilGone(left: readonly RecordedProcess[]): Promise<void> {
  const deadline = Date.now() + GONE_DEADLINE_MS;
  while (left.some(isAlive)) {
    if (Date.now() > deadline) {
      const pids = left.filter(isAlive).map(({ pid }) => pid);
      throw new LocalClusterError(
        'DIRECTORY_IN_USE',
        `processes of an earlier run did not exit: ${pids.join(', ')}`,
      );
    }
    await delay(GONE_POLL_MS);
  }
}
