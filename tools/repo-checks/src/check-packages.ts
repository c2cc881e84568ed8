import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { publint } from 'publint';
import { formatMessage } from 'publint/utils';
import {
  checkBuiltFile,
  checkDependenciesUsed,
  checkPackedFiles,
  type PackedManifest,
} from './packed-files.ts';
import { problem, type Problem } from './problem.ts';

const ROOT = path.join(import.meta.dirname, '../../..');

/**
 * Packs the built packages as they would be published, and checks each tarball: its file list, its manifest
 * (publint), the types of a library (attw) and the imports of the built files.
 * @param skipTypes Leaves out attw, which takes most of the time.
 */
export async function checkPackages(skipTypes: boolean): Promise<Problem[]> {
  const scratch = mkdtempSync(path.join(tmpdir(), 'undermoon-pack-'));
  try {
    const filters = ['--filter=./packages/*', '--filter=./apps/*'];
    execFileSync('pnpm', [...filters, 'pack', '--pack-destination', scratch], { cwd: ROOT });
    const tarballs = readdirSync(scratch);
    if (tarballs.length === 0) throw new Error('pnpm packed no package');
    const problems: Problem[] = [];
    for (const name of tarballs) problems.push(...(await checkTarball(scratch, name, skipTypes)));
    return problems;
  } finally {
    rmSync(scratch, { recursive: true });
  }
}

async function checkTarball(scratch: string, name: string, skipTypes: boolean): Promise<Problem[]> {
  const tarball = path.join(scratch, name);
  const directory = mkdtempSync(path.join(scratch, 'unpacked-'));
  execFileSync('tar', ['-xzf', tarball, '--strip-components=1'], { cwd: directory });
  // pnpm also packs the packages that are not published.
  if ('private' in readManifest(directory)) return [];
  return [
    ...checkUnpacked(directory),
    ...(await lintManifest(directory)),
    ...(!skipTypes && isLibrary(directory) ? checkTypes(tarball) : []),
  ].map((found) => ({ ...found, path: `${name}/${found.path}` }));
}

async function lintManifest(pkgDir: string): Promise<Problem[]> {
  const { messages, pkg } = await publint({ pkgDir, pack: false, strict: true });
  return messages
    .filter(({ type }) => type === 'error')
    .map((message) => problem('package.json', formatMessage(message, pkg) ?? message.code));
}

function checkTypes(tarball: string): Problem[] {
  const args = [tarball, '--no-emoji', '--format', 'ascii', '--profile', 'esm-only'];
  const { error, status, stdout, stderr } = spawnSync('attw', args, { encoding: 'utf8' });
  if (error) throw error;
  return status === 0 ? [] : [problem('package.json', `fails attw:\n${stdout}${stderr}`)];
}

function checkUnpacked(directory: string): Problem[] {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => path.relative(directory, path.join(entry.parentPath, entry.name)));
  const manifest = readManifest(directory);
  const built = new Map(
    files
      .filter((file) => /^dist\/.*\.(js|d\.ts)$/.test(file))
      .map((file) => [file, readFileSync(path.join(directory, file), 'utf8')]),
  );
  return [
    ...checkPackedFiles(manifest, files),
    ...[...built].flatMap(([file, source]) => checkBuiltFile(manifest, file, source)),
    ...checkDependenciesUsed(manifest, [...built.values()]),
  ];
}

function isLibrary(packageDir: string): boolean {
  const { exports } = readManifest(packageDir);
  return typeof exports === 'object' && exports !== null && '.' in exports;
}

function readManifest(directory: string): PackedManifest {
  return JSON.parse(readFileSync(path.join(directory, 'package.json'), 'utf8')) as PackedManifest;
}
