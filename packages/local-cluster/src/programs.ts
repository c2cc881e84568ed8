import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { getErrorCode } from '@undermoon/runtime';

import { LocalClusterError } from './errors.ts';

/** The undermoon programs that a local cluster runs. */
export type ProgramName = 'undermoon-broker' | 'undermoon-coordinator' | 'undermoon-proxy';

/**
 * Resolves the entry script of a program from this package's dependencies.
 * @throws LocalClusterError PROGRAM_MISSING
 */
export function resolveProgram(name: ProgramName): string {
  const manifest = resolveManifest(name);
  if (manifest === null) throw missing(name, 'it is not installed');
  const bin = readBinPath(manifest, name);
  if (bin === null) throw missing(name, `${manifest} has no matching "bin" entry`);
  const file = path.resolve(path.dirname(manifest), bin);
  if (!existsSync(file)) throw missing(name, `${file} does not exist`);
  return file;
}

/** Returns the path of a dependency's `package.json`, or `null` if it is not installed. */
export function resolveManifest(name: string): string | null {
  try {
    return createRequire(import.meta.url).resolve(`${name}/package.json`);
  } catch (error) {
    if (getErrorCode(error) !== 'MODULE_NOT_FOUND') throw error;
    return null;
  }
}

function readBinPath(manifest: string, name: ProgramName): string | null {
  const value: unknown = JSON.parse(readFileSync(manifest, 'utf8'));
  if (typeof value !== 'object' || value === null || !('bin' in value)) return null;
  const { bin } = value;
  if (typeof bin === 'string') return bin;
  if (typeof bin !== 'object' || bin === null) return null;
  const entry: unknown = Object.entries(bin).find(([key]) => key === name)?.[1];
  return typeof entry === 'string' ? entry : null;
}

function missing(name: ProgramName, reason: string): LocalClusterError {
  const fix = 'reinstall your dependencies, or in a source checkout run: pnpm run build';
  return new LocalClusterError('PROGRAM_MISSING', `cannot start ${name}: ${reason}; ${fix}`);
}
