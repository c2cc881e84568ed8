import { execFile } from 'node:child_process';
import { mkdtemp, readdir, readFile, readlink, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { installWithNpm } from './npm-install.ts';

const run = promisify(execFile);

/** A temporary, writable directory with installed packages. It is removed on disposal. */
export interface InstalledFolder {
  readonly directory: string;
  /** Warnings printed by `npm install`. */
  readonly warnings: string;
  [Symbol.asyncDispose](): Promise<void>;
}

/** A command that was installed from its own tarball into an otherwise empty folder. */
export interface PackedCommand extends InstalledFolder {
  /** The command's JavaScript entry point. */
  readonly file: string;
}

/**
 * Packs a command and its workspace dependencies as for publishing, and installs the tarballs. All of them must
 * already be built.
 */
export async function installPacked(
  packageDir: string,
  dependencyDirs: readonly string[] = [],
): Promise<PackedCommand> {
  const installed = await installTarballs([packageDir, ...dependencyDirs]);
  try {
    return { ...installed, file: await commandFile(packageDir, installed.directory) };
  } catch (error) {
    await installed[Symbol.asyncDispose]();
    throw error;
  }
}

/**
 * Packs built packages as for publishing and installs the tarballs into an empty directory. `otherDirs` are
 * third-party package directories, installed without packing.
 */
export async function installTarballs(
  packageDirs: readonly string[],
  otherDirs: readonly string[] = [],
): Promise<InstalledFolder> {
  const directory = await mkdtemp(path.join(tmpdir(), 'undermoon-packed-'));
  const remove = (): Promise<void> => rm(directory, { recursive: true, force: true });
  try {
    for (const cwd of packageDirs) {
      await run('pnpm', ['--silent', 'pack', '--pack-destination', directory], { cwd });
    }
    const tarballs = (await readdir(directory)).filter((name) => name.endsWith('.tgz'));
    await writeFile(path.join(directory, 'package.json'), '{ "private": true }\n');
    const names = [...tarballs.map((name) => `./${name}`), ...otherDirs];
    const warnings = await installWithNpm(directory, names);
    return { directory, warnings, [Symbol.asyncDispose]: remove };
  } catch (error) {
    await remove();
    throw error;
  }
}

async function commandFile(packageDir: string, directory: string): Promise<string> {
  const text = await readFile(path.join(packageDir, 'package.json'), 'utf8');
  const manifest: unknown = JSON.parse(text);
  const name = isNamed(manifest) ? manifest.name : '';
  const command = path.join(directory, 'node_modules', '.bin', name);
  try {
    return path.resolve(path.dirname(command), await readlink(command));
  } catch (error) {
    throw new Error(`the tarball of ${packageDir} contains no command; build the package first`, {
      cause: error,
    });
  }
}

function isNamed(value: unknown): value is { readonly name: string } {
  return (
    typeof value === 'object' && value !== null && 'name' in value && typeof value.name === 'string'
  );
}
