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
import { capture, getTarballPath, OUTPUT, ROOT, type WorkspacePackage } from '../workspace.ts';
import {
  linkChartFile,
  linkManifest,
  linkReadme,
  parseRepositoryUrl,
} from '../repository-links.ts';

/** Holds the copies of files that are changed for publishing. */
const STAGING = path.join(OUTPUT, 'staging');

/** Replaces .release/npm/ with the tarballs of built packages. */
export function packTarballs(packages: readonly WorkspacePackage[]): void {
  const url = readRepositoryUrl();
  const unbuilt = packages.find((pkg) => !existsSync(path.join(pkg.path, 'dist')));
  if (unbuilt !== undefined) throw new Error(`${unbuilt.name} is not built. Run: pnpm build`);
  const filters = packages.map(({ name }) => `--filter=${name}`);
  capture('pnpm', [
    ...filters,
    'pack',
    '--pack-destination',
    emptyFolder(path.join(OUTPUT, 'npm')),
  ]);
  if (url !== null) for (const pkg of packages) linkTarball(pkg, url);
}

/**
 * Replaces .release/charts/ with the packages' Helm charts. A chart gets the version of its package, because
 * changesets does not update Chart.yaml.
 */
export function packCharts(packages: readonly WorkspacePackage[], helm: string): void {
  const url = readRepositoryUrl();
  const destination = ['--destination', emptyFolder(path.join(OUTPUT, 'charts'))];
  for (const pkg of packages) {
    const charts = path.join(pkg.path, 'charts');
    if (!existsSync(charts)) continue;
    cpSync(charts, emptyFolder(STAGING), { recursive: true });
    if (url !== null) linkStagedCharts(url);
    const versions = ['--version', pkg.version, '--app-version', pkg.version];
    capture(helm, ['package', ...readdirSync(charts), ...versions, ...destination], STAGING);
    rmSync(STAGING, { recursive: true });
  }
}

function readRepositoryUrl(): string | null {
  return parseRepositoryUrl(readFileSync(path.join(ROOT, 'package.json'), 'utf8'));
}

function emptyFolder(folder: string): string {
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  return folder;
}

/** Repacks a tarball with the repository's URL in its manifest and its README. */
function linkTarball(pkg: WorkspacePackage, url: string): void {
  const tarball = getTarballPath(pkg);
  const directory = path.relative(ROOT, pkg.path);
  emptyFolder(STAGING);
  capture('tar', ['-xzf', tarball, '--strip-components=1'], STAGING);
  editStagedFile('package.json', (text) => linkManifest(text, directory, url));
  editStagedFile('README.md', (text) => linkReadme(text, directory, url));
  const destination = ['--pack-destination', path.dirname(tarball)];
  capture('npm', ['pack', '--ignore-scripts', '--loglevel=warn', ...destination], STAGING);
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
