import { randomUUID } from 'node:crypto';
import { link, mkdir, readFile, rm, rmdir, stat, writeFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { getErrorCode, tryParseJson } from '@undermoon/runtime';
import { readIfExists } from '@undermoon/runtime/node';
import { BrokerError } from '../../errors.ts';

interface LockOwner {
  readonly pid: number;
  /** Process start time, for detecting PID reuse. Empty if the platform does not provide it. */
  readonly started: string;
  readonly token: string;
}

const ATTEMPTS_MAX = 50;
const RETRY_DELAY_MS = 20;
// A takeover needs only a few file operations, so an older guard was left by a killed process.
const TAKEOVER_MS_MAX = 10_000;

/**
 * Prevents two brokers on one machine from using the same file. The lock file records the owning process, and a
 * stale lock from a dead process is taken over.
 */
export class FileLock {
  readonly #path: string;
  readonly #owner: LockOwner;

  private constructor(path: string, owner: LockOwner) {
    this.#path = path;
    this.#owner = owner;
  }

  /** Acquires the lock. Rejects with STORE_LOCKED, naming the process that holds it. */
  static async acquire(path: string): Promise<FileLock> {
    const started = await readStartTime(process.pid);
    const owner: LockOwner = { pid: process.pid, started: started ?? '', token: randomUUID() };
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      if (await create(path, owner)) return new FileLock(path, owner);
      const holder = await readOwner(path);
      if (holder !== null && (await isAlive(holder))) {
        throw new BrokerError(
          'STORE_LOCKED',
          `${path}: the metadata file is used by process ${holder.pid}; stop it first, or give this broker another meta_filename`,
        );
      }
      if (!(await removeStale(path))) await delay(RETRY_DELAY_MS);
    }
    throw new BrokerError('STORE_LOCKED', `${path}: cannot acquire the lock because of contention`);
  }

  /** Rejects with STORE_LOCKED if the lock file was removed or replaced. */
  async check(): Promise<void> {
    if ((await readOwner(this.#path))?.token === this.#owner.token) return;
    throw new BrokerError('STORE_LOCKED', `${this.#path}: the lock was taken by another process`);
  }

  async release(): Promise<void> {
    if ((await readOwner(this.#path))?.token === this.#owner.token) {
      await rm(this.#path, { force: true });
    }
  }
}

// Link a fully written file into place, so that a half-written lock is never mistaken for a stale one.
async function create(path: string, owner: LockOwner): Promise<boolean> {
  const tempPath = `${path}.${owner.token}`;
  try {
    await writeFile(tempPath, JSON.stringify(owner), { flush: true });
    await link(tempPath, path);
    return true;
  } catch (error) {
    if (getErrorCode(error) === 'EEXIST') return false;
    throw error;
  } finally {
    await rm(tempPath, { force: true });
  }
}

// Returns `null` if the lock file is missing or invalid.
async function readOwner(path: string): Promise<LockOwner | null> {
  const text = await readLockFile(path);
  return text === null ? null : parseOwner(text);
}

async function readLockFile(path: string): Promise<string | null> {
  return (await readIfExists(path))?.toString() ?? null;
}

function parseOwner(text: string): LockOwner | null {
  const value = tryParseJson(text);
  return isOwner(value) ? value : null;
}

function isOwner(value: unknown): value is LockOwner {
  if (typeof value !== 'object' || value === null) return false;
  const { pid, started, token } = value as Partial<Record<keyof LockOwner, unknown>>;
  return Number.isInteger(pid) && typeof started === 'string' && typeof token === 'string';
}

async function isAlive(owner: LockOwner): Promise<boolean> {
  try {
    process.kill(owner.pid, 0);
  } catch (error) {
    if (getErrorCode(error) === 'ESRCH') return false;
    if (getErrorCode(error) !== 'EPERM') throw error;
  }
  // The PID may have been reused, especially in containers, where PIDs restart at 1.
  const started = await readStartTime(owner.pid);
  return started === null || owner.started === '' || started === owner.started;
}

// Removes a stale lock under a guard and rechecks it first. Otherwise, if two processes found the same stale lock,
// the second could remove the new lock of the first.
async function removeStale(path: string): Promise<boolean> {
  const guard = `${path}.takeover`;
  try {
    await mkdir(guard);
  } catch (error) {
    if (getErrorCode(error) !== 'EEXIST') throw error;
    await removeOldGuard(guard);
    return false;
  }
  try {
    if (await isStale(path)) await rm(path, { force: true });
  } finally {
    await rmdir(guard);
  }
  return true;
}

// A missing lock is not stale: creating one needs no guard, so it could appear at any moment.
async function isStale(path: string): Promise<boolean> {
  const text = await readLockFile(path);
  if (text === null) return false;
  const holder = parseOwner(text);
  if (holder !== null && (await isAlive(holder))) return false;
  // The holder may have released the lock just before it exited.
  return (await readLockFile(path)) === text;
}

async function removeOldGuard(guard: string): Promise<void> {
  try {
    const { mtimeMs } = await stat(guard);
    if (Date.now() - mtimeMs > TAKEOVER_MS_MAX) await rmdir(guard);
  } catch (error) {
    if (getErrorCode(error) !== 'ENOENT') throw error;
  }
}

// Returns the boot ID and process start time on Linux, or `null` on other platforms.
async function readStartTime(pid: number): Promise<string | null> {
  try {
    const boot = await readFile('/proc/sys/kernel/random/boot_id', 'utf8');
    const line = await readFile(`/proc/${pid}/stat`, 'utf8');
    // The second field is the command in parentheses, which may contain spaces; the start time is field 22.
    const fields = line.slice(line.lastIndexOf(')') + 2).split(' ');
    return `${boot.trim()}:${fields[19] ?? ''}`;
  } catch (error) {
    if (getErrorCode(error) !== '') return null;
    throw error;
  }
}
