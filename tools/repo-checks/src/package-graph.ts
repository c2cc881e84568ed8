import { manifestPath, type Member } from './manifests.ts';
import { problem, type Problem } from './problem.ts';

/** A row of import-table.json. Entries: "slots", "broker-api/client", "tools/testkit", "*" for every package. */
export interface ImportRow {
  /** Packages only. A package may import only packages on lower levels. */
  readonly level?: number;
  readonly imports: readonly string[];
  /** Packages that only its tests may import. */
  readonly testImports?: readonly string[];
  /** Apps that it depends on but only runs as child processes. */
  readonly starts?: readonly string[];
  /** Packages only. The folders and top-level files of `src/`, highest layer first. Each may import only later ones. */
  readonly folders?: readonly string[];
}

export interface ImportTable {
  readonly packages: Readonly<Record<string, ImportRow>>;
  readonly apps: Readonly<Record<string, ImportRow>>;
  readonly tools: Readonly<Record<string, ImportRow>>;
}

/** Checks that the table allows only imports of lower levels. */
export function checkImportTable(path: string, { packages }: ImportTable): Problem[] {
  return Object.entries(packages).flatMap(([name, row]) =>
    row.imports
      .filter((other) => (packages[stripSubpath(other)]?.level ?? Infinity) >= (row.level ?? 0))
      .map((other) => problem(path, `${name} imports ${other}, which is not on a lower level`)),
  );
}

/** Checks that each package's `folders` list matches the folders that contain sources. */
export function checkFolders(
  path: string,
  { packages }: ImportTable,
  sources: readonly string[],
): Problem[] {
  return Object.entries(packages).flatMap(([name, { folders }]) => {
    if (folders === undefined) return [];
    const root = `packages/${name}/src/`;
    const found = new Set(
      sources.flatMap((file) => {
        if (!file.startsWith(root)) return [];
        const inside = file.slice(root.length);
        return inside.includes('/') ? inside.slice(0, inside.lastIndexOf('/')) : inside;
      }),
    );
    return [
      ...[...found]
        .filter((folder) => !folders.includes(folder))
        .map((folder) => problem(path, `the folder list of ${name} is missing ${folder}`)),
      ...folders
        .filter((folder) => !found.has(folder))
        .map((folder) =>
          problem(path, `the folder list of ${name} includes ${folder}, which has no sources`),
        ),
    ];
  });
}

/** Checks the workspace dependencies in the manifests against the table. */
export function checkPackageGraph(members: readonly Member[], table: ImportTable): Problem[] {
  const byPackageName = new Map(members.map((member) => [member.manifest.name, member]));
  return members.flatMap((member) => {
    const row = table[member.folder as keyof ImportTable][member.name];
    if (row === undefined) {
      return [
        problem(manifestPath(member), 'has no row in tools/repo-checks/src/import-table.json'),
      ];
    }
    const { dependencies = {}, devDependencies = {} } = member.manifest;
    const resolveMembers = (names: Readonly<Record<string, string>>): Member[] =>
      Object.keys(names).flatMap((name) => byPackageName.get(name) ?? []);
    return [
      ...resolveMembers(dependencies).flatMap((target) =>
        checkEdge(member, target, allowedBy(row)),
      ),
      ...resolveMembers(devDependencies).flatMap((target) =>
        checkEdge(member, target, [
          ...allowedBy(row),
          ...(row.testImports ?? []),
          ...toolsForTests(member, table),
        ]),
      ),
    ];
  });
}

function checkEdge(from: Member, to: Member, allowed: readonly string[]): Problem[] {
  if (to.folder === 'packages' && allowed.includes('*')) return [];
  const entry = to.folder === 'packages' ? to.name : `${to.folder}/${to.name}`;
  if (allowed.includes(entry)) return [];
  const reason =
    to.folder === 'tools' && from.folder !== 'tools'
      ? 'a published package must not depend on a tool, and its tests must not use a tool that depends on it'
      : 'the import table does not allow it';
  return [problem(manifestPath(from), `depends on ${to.manifest.name ?? entry}: ${reason}`)];
}

function allowedBy({ imports, starts = [] }: ImportRow): string[] {
  return [...imports.map(stripSubpath), ...starts.map((name) => `apps/${name}`)];
}

/** Tests may use testkit, unless testkit depends on their package, which would create a cycle. */
function toolsForTests({ folder, name }: Member, { tools }: ImportTable): string[] {
  if (folder === 'packages' && tools['testkit']?.imports.includes(name)) return [];
  return ['tools/testkit'];
}

/** Strips the subpath from an entry: "broker-api/client" becomes "broker-api". Tool entries are unchanged. */
function stripSubpath(entry: string): string {
  return entry.startsWith('tools/') ? entry : (entry.split('/')[0] ?? entry);
}
