import { checkActionPins } from './action-pins.ts';
import { checkAddresses } from './addresses.ts';
import { checkHotFile, checkHotFileList } from './hot-files.ts';
import { checkLegacyMentions } from './legacy-mentions.ts';
import { checkLockfile } from './lockfile.ts';
import { checkMarkdownLinks } from './markdown-links.ts';
import { checkManifests, type Manifest, type Member } from './manifests.ts';
import {
  checkFolders,
  checkImportTable,
  checkPackageGraph,
  type ImportTable,
} from './package-graph.ts';
import type { Problem } from './problem.ts';
import { checkProxyConnections } from './proxy-connections.ts';
import { checkRealms } from './realms.ts';
import { checkTestName } from './test-names.ts';
import { checkTestRejections } from './test-rejections.ts';
import { checkTestSleeps } from './test-sleeps.ts';
import { isSource, type Repository } from './repository.ts';

const HOT_FILES = '.oxlintrc.hot-files.json';
const IMPORT_TABLE = 'tools/repo-checks/src/import-table.json';
const LOCKFILE = 'pnpm-lock.yaml';

/** Runs every check on a repository. */
export function checkRepository(repository: Repository): Problem[] {
  const { overrides } = JSON.parse(repository.read(HOT_FILES)) as {
    overrides: { files: string[] }[];
  };
  const hotFiles = overrides.flatMap(({ files }) => files);
  const table = JSON.parse(repository.read(IMPORT_TABLE)) as ImportTable;
  const members = readMembers(repository);
  return [
    ...repository.files.filter(isCode).flatMap(checkTestName),
    ...repository.files
      .filter((file) => isCode(file) && file.endsWith('.test.ts'))
      .flatMap((file) => checkTest(file, repository.read(file))),
    ...repository.files
      .filter(isSource)
      .flatMap((file) => checkSource(file, repository.read(file))),
    ...checkHotFileList(hotFiles, repository.files),
    ...hotFiles
      .filter((file) => repository.files.includes(file))
      .flatMap((file) => checkHotFile(file, repository.read(file))),
    ...repository.files
      .filter((file) => file.endsWith('.md'))
      .flatMap((file) => checkMarkdownLinks(file, repository.read(file), repository)),
    ...repository.files
      .filter((file) => file.endsWith('.md'))
      .flatMap((file) => checkLegacyMentions(file, repository.read(file))),
    ...repository.files.flatMap((file) => checkAddresses(file, repository.read(file))),
    ...repository.files
      .filter((file) => /^\.github\/.*\.ya?ml$/.test(file))
      .flatMap((file) => checkActionPins(file, repository.read(file))),
    ...checkLockfile(LOCKFILE, repository.read(LOCKFILE)),
    ...checkManifests(members),
    ...checkImportTable(IMPORT_TABLE, table),
    ...checkFolders(IMPORT_TABLE, table, repository.files.filter(isSource)),
    ...checkPackageGraph(members, table),
  ];
}

function isCode(file: string): boolean {
  return /^(packages|apps|tools)\//.test(file);
}

function checkSource(file: string, source: string): Problem[] {
  return [...checkProxyConnections(file, source), ...checkRealms(file, source)];
}

function checkTest(file: string, source: string): Problem[] {
  return [...checkTestSleeps(file, source), ...checkTestRejections(file, source)];
}

function readMembers({ files, read }: Repository): Member[] {
  return files.flatMap((file) => {
    const [folder = '', name = '', rest] = file.split('/', 3);
    if (!/^(packages|apps|tools)$/.test(folder) || rest !== 'package.json') return [];
    const hasReadme = files.includes(`${folder}/${name}/README.md`);
    return [{ folder, name, manifest: JSON.parse(read(file)) as Manifest, hasReadme }];
  });
}
