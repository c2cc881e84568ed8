// `pnpm release` writes every npm tarball and Helm chart archive to .release/, then publishes those tarballs.
import { execFileSync, spawnSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { findHelm, parseToolArguments } from '@undermoon/testkit';
import { linkChartFile, linkManifest, linkReadme, parseRepositoryUrl } from './repository-links.ts';

const ROOT = path.resolve(import.meta.dirname, '../../..');
const OUTPUT = path.join(ROOT, '.release');
/** Holds the copies of files that are changed for publishing. */
const STAGING = path.join(OUTPUT, 'staging');

interface WorkspacePackage {
  readonly name: string;
  readonly version: string;
  readonly path: string;
  readonly private: boolean;
}

const { values } = parseToolArguments('usage: release [--dry-run]', (args) =>
  parseArgs({ args, options: { 'dry-run': { type: 'boolean', default: false } } }),
);

try {
  release(values['dry-run']);
} catch (error) {
  console.error(`release failed: ${error instanceof Error ? error.message : String(error)}`);
  process.exitCode = 1;
}

function release(isDryRun: boolean): void {
  const url = parseRepositoryUrl(readFileSync(path.join(ROOT, 'package.json'), 'utf8'));
  if (url === null) {
    const message = 'package.json has no "repository", so published links would be broken.';
    if (!isDryRun) throw new Error(`${message} Set it to the repository's URL, or pass --dry-run.`);
    console.warn(message);
  }
  const helm = findHelm();
  if (helm === null) throw new Error('Helm was not found. Install it, or set UNDERMOON_HELM.');
  if (!isDryRun && capture('git', ['status', '--porcelain']) !== '') {
    throw new Error('the working tree has uncommitted changes. Commit them, or pass --dry-run.');
  }
  rmSync(OUTPUT, { recursive: true, force: true });
  mkdirSync(OUTPUT);
  run('pnpm', ['run', 'build']);
  run('pnpm', ['run', 'check:packages']);

  // Pack everything first, so that a packing error cannot leave a release half published.
  const packages = listPublicPackages();
  for (const pkg of packages) {
    capture('pnpm', ['pack', '--out', getTarballPath(pkg)], pkg.path);
    if (url !== null) linkTarball(pkg, url);
    packCharts(helm, pkg, url);
  }
  for (const file of readdirSync(OUTPUT, { recursive: true, encoding: 'utf8' }).toSorted()) {
    if (file.endsWith('.tgz')) console.info(path.relative(ROOT, path.join(OUTPUT, file)));
  }
  if (isDryRun) console.info('Dry run: nothing was published.');
  else for (const pkg of packages) publish(pkg);
}

/** Lists the packages to publish, each after its dependencies, so that every published one can be installed. */
function listPublicPackages(): WorkspacePackage[] {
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
  return all.flatMap(({ name }) => visit(name));
}

function getTarballPath({ name, version }: WorkspacePackage): string {
  return path.join(OUTPUT, 'npm', `${name.replace('@', '').replace('/', '-')}-${version}.tgz`);
}

/** Repacks a tarball with the repository's URL in its manifest and its README. */
function linkTarball(pkg: WorkspacePackage, url: string): void {
  const tarball = getTarballPath(pkg);
  const directory = path.relative(ROOT, pkg.path);
  mkdirSync(STAGING);
  capture('tar', ['-xzf', tarball, '--strip-components=1'], STAGING);
  editStagedFile('package.json', (text) => linkManifest(text, directory, url));
  editStagedFile('README.md', (text) => linkReadme(text, directory, url));
  const destination = ['--pack-destination', path.dirname(tarball)];
  capture('npm', ['pack', '--ignore-scripts', '--loglevel=warn', ...destination], STAGING);
  rmSync(STAGING, { recursive: true });
}

/** Charts get the version of the package that contains them, because changesets does not update Chart.yaml. */
function packCharts(helm: string, pkg: WorkspacePackage, url: string | null): void {
  const charts = path.join(pkg.path, 'charts');
  if (!existsSync(charts)) return;
  cpSync(charts, STAGING, { recursive: true });
  if (url !== null) linkStagedCharts(url);
  const versions = ['--version', pkg.version, '--app-version', pkg.version];
  const destination = ['--destination', path.join(OUTPUT, 'charts')];
  capture(helm, ['package', ...readdirSync(charts), ...versions, ...destination], STAGING);
  rmSync(STAGING, { recursive: true });
}

function linkStagedCharts(url: string): void {
  for (const file of readdirSync(STAGING, { recursive: true, encoding: 'utf8' })) {
    if (file.endsWith('Chart.yaml')) editStagedFile(file, (text) => `${text}home: ${url}\n`);
    else if (/\.(yaml|json)$/.test(file)) editStagedFile(file, (text) => linkChartFile(text, url));
  }
}

function editStagedFile(name: string, edit: (text: string) => string): void {
  const file = path.join(STAGING, name);
  writeFileSync(file, edit(readFileSync(file, 'utf8')));
}

/** Skips a version that the registry already has, so that an interrupted release can be run again. */
function publish(pkg: WorkspacePackage): void {
  const spec = `${pkg.name}@${pkg.version}`;
  const view = spawnSync('npm', ['view', spec, 'version'], { cwd: ROOT, encoding: 'utf8' });
  if (view.status === 0 && view.stdout.trim() === pkg.version) {
    console.info(`${spec} is already published`);
  } else {
    run('npm', ['publish', getTarballPath(pkg), '--access', 'public']);
  }
}

function run(command: string, args: readonly string[]): void {
  execFileSync(command, args, { cwd: ROOT, stdio: 'inherit' });
}

function capture(command: string, args: readonly string[], cwd = ROOT): string {
  return execFileSync(command, args, { cwd, encoding: 'utf8' });
}
