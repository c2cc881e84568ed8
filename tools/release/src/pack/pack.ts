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
import {
  buildValkeyPackage,
  listValkeyPackages,
  VALKEY_DEPENDENTS,
} from '../valkey/valkey-package.ts';

/** Holds the copies of files that are changed for publishing. */
const STAGING = path.join(OUTPUT, 'staging');

/** Replaces .release/npm/ with the tarballs of built packages, and of the Valkey packages that they need. */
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
  const servers = listValkeyPackages(packages);
  for (const server of servers) {
    buildValkeyPackage(server, emptyFolder(STAGING));
    packStaged(server, url);
  }
  for (const pkg of packages) {
    const needsServer = VALKEY_DEPENDENTS.has(pkg.name);
    if (url === null && !needsServer) continue;
    capture('tar', ['-xzf', getTarballPath(pkg), '--strip-components=1'], emptyFolder(STAGING));
    if (needsServer) addOptionalDependencies(servers);
    packStaged(pkg, url);
  }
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

/** The sources cannot list these, because the lockfile would need them in a registry before they are published. */
function addOptionalDependencies(packages: readonly WorkspacePackage[]): void {
  editStagedFile('package.json', (text) => {
    const manifest = JSON.parse(text) as { optionalDependencies?: Record<string, string> };
    for (const { name, version } of packages)
      (manifest.optionalDependencies ??= {})[name] = version;
    return `${JSON.stringify(manifest, null, 2)}\n`;
  });
}

/** Packs the staged files, with the repository's URL in the manifest and the README. */
function packStaged(pkg: WorkspacePackage, url: string | null): void {
  if (url !== null) {
    const directory = path.relative(ROOT, pkg.path);
    editStagedFile('package.json', (text) => linkManifest(text, directory, url));
    editStagedFile('README.md', (text) => linkReadme(text, directory, url));
  }
  const destination = ['--pack-destination', path.dirname(getTarballPath(pkg))];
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
