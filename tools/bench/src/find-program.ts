import { accessSync, constants } from 'node:fs';
import path from 'node:path';
import { findValkey } from '@undermoon/testkit';

/** Returns the path of redis-benchmark or valkey-benchmark. Throws if neither is installed. */
export function findBenchmark(): string {
  const found = findInPath('redis-benchmark') ?? findInPath('valkey-benchmark');
  if (found !== null) return found;
  throw new Error('redis-benchmark is not in PATH: `sudo apt-get install redis-tools`');
}

/** Returns the path of a valkey-benchmark that can send a sequence of commands. Throws if there is none. */
export function findSequenceBenchmark(): string {
  const valkey = findValkey();
  if (valkey !== null) return path.join(path.dirname(valkey), 'valkey-benchmark');
  throw new Error('Valkey 9 is not installed: set UNDERMOON_VALKEY to a valkey-server');
}

/** Returns the path of a program in PATH, or `null` if it is not found. */
export function findInPath(name: string): string | null {
  // Debian installs nutcracker in /usr/sbin, which is not in a regular user's PATH.
  const folders = [...(process.env['PATH'] ?? '').split(path.delimiter), '/usr/sbin'];
  for (const folder of folders.filter((one) => one !== '')) {
    const file = path.join(folder, name);
    try {
      accessSync(file, constants.X_OK);
      return file;
    } catch {
      continue;
    }
  }
  return null;
}
