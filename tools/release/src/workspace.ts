import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import path from 'node:path';

export const ROOT = path.resolve(import.meta.dirname, '../../..');
export const OUTPUT = path.join(ROOT, '.release');

export interface WorkspacePackage {
  readonly name: string;
  readonly version: string;
  readonly path: string;
  readonly private: boolean;
}

/**
 * Lists the packages to publish, each after its dependencies, so that every published one can be installed.
 * @param names Limits the list to these packages and their dependencies.
 */
export function listPublicPackages(names?: readonly string[]): WorkspacePackage[] {
  const listing = capture('pnpm', ['list', '--recursive', '--depth', '-1', '--json']);
  const all = (JSON.parse(listing) as WorkspacePackage[]).filter((pkg) => !pkg.private);
  const unvisited = new Map(all.map((pkg) => [pkg.name, pkg]));
  const visit = (name: string): WorkspacePackage[] => {
    const pkg = unvisited.get(name);
    if (pkg === undefined) return [];
    unvisited.delete(name);
    const manifest = readFileSync(path.join(pkg.path, 'package.json'), 'utf8');
    const { dependencies = {} } = JSON.parse(manifest) as { dependencies?: object };
    return [...Object.keys(dependencies).flatMap(visit), pkg];
  };
  return (names ?? [...unvisited.keys()]).flatMap(visit);
}

export function getTarballPath({ name, version }: WorkspacePackage): string {
  return path.join(OUTPUT, 'npm', `${name.replace('@', '').replace('/', '-')}-${version}.tgz`);
}

/** Runs a program and returns its stdout. Throws if it fails. */
export function capture(command: string, args: readonly string[], cwd = ROOT): string {
  return execFileSync(command, args, { cwd, encoding: 'utf8' });
}

/** Runs `work`. If it fails, prints why and sets the exit code. */
export async function reportFailure(what: string, work: () => unknown): Promise<void> {
  try {
    await work();
  } catch (error) {
    console.error(`${what} failed: ${error instanceof Error ? error.message : String(error)}`);
    process.exitCode = 1;
  }
}
