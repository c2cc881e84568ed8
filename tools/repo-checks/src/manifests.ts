import { problem, type Problem } from './problem.ts';

/** The versions in which `require()` can load an ES module. */
const NODE_VERSIONS = '>=26';

/** The package.json fields that the checks read. */
export interface Manifest {
  readonly name?: string;
  readonly version?: string;
  readonly description?: string;
  readonly license?: string;
  readonly private?: boolean;
  readonly type?: string;
  readonly engines?: { readonly node?: string };
  readonly files?: readonly string[];
  readonly exports?: Readonly<Record<string, string | { readonly types?: string }>>;
  readonly types?: string;
  readonly typesVersions?: { readonly '*'?: Readonly<Record<string, readonly string[]>> };
  readonly repository?: unknown;
  readonly publishConfig?: { readonly access?: string };
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
  readonly peerDependencies?: Readonly<Record<string, string>>;
}

/** A workspace member. `folder` is "packages", "apps" or "tools", and `name` is its directory there. */
export interface Member {
  readonly folder: string;
  readonly name: string;
  readonly manifest: Manifest;
  readonly hasReadme: boolean;
}

export function manifestPath({ folder, name }: Member): string {
  return `${folder}/${name}/package.json`;
}

/** Checks the fields that every published package needs, and that all of them share one version. */
export function checkManifests(members: readonly Member[]): Problem[] {
  const published = members.filter(
    ({ folder, manifest }) => folder !== 'tools' && !manifest.private,
  );
  const versions = new Set(published.map(({ manifest }) => manifest.version));
  const problems = published.flatMap(checkPublished);
  const privateNames = members.flatMap(({ manifest }) =>
    manifest.private ? (manifest.name ?? []) : [],
  );
  for (const member of published) {
    for (const name of privateNames.filter((each) => member.manifest.dependencies?.[each]))
      problems.push(problem(manifestPath(member), `depends on ${name}, which is not published`));
  }
  if (versions.size > 1) {
    problems.push(
      problem('package.json', `packages have different versions: ${[...versions].join(', ')}`),
    );
  }
  for (const member of members) {
    if (member.folder === 'tools' && member.manifest.private !== true) {
      problems.push(problem(manifestPath(member), 'a tool must be private'));
    }
    problems.push(...checkDependencyRanges(member));
  }
  return problems;
}

function checkPublished(member: Member): Problem[] {
  const { folder, name, manifest, hasReadme } = member;
  const messages = checkTypeFallbacks(manifest);
  const expectedName = folder === 'packages' ? `@undermoon/${name}` : name;
  if (manifest.name !== expectedName) messages.push(`name must be ${expectedName}`);
  if (!manifest.description) messages.push('description is missing');
  if (manifest.license !== 'Apache-2.0') messages.push('license must be Apache-2.0');
  if (manifest.type !== 'module') messages.push('type must be module');
  if (manifest.engines?.node !== NODE_VERSIONS)
    messages.push(`engines.node must be ${NODE_VERSIONS}`);
  if (!manifest.files?.includes('dist')) messages.push('files must include dist');
  if (manifest.repository !== undefined) {
    messages.push('repository must not be set: the release script adds it');
  }
  if (manifest.publishConfig?.access !== 'public')
    messages.push('publishConfig.access must be public');
  if (!hasReadme) messages.push('README.md is missing');
  return messages.map((message) => problem(manifestPath(member), message));
}

/** With `module: commonjs`, TypeScript 5 ignores `exports`, and finds declarations only through these fields. */
function checkTypeFallbacks({ exports = {}, types, typesVersions }: Manifest): string[] {
  return Object.entries(exports).flatMap(([subpath, target]) => {
    if (typeof target === 'string' || target.types === undefined) return [];
    if (subpath === '.') return types === target.types ? [] : `types must be ${target.types}`;
    const name = subpath.slice(2);
    return typesVersions?.['*']?.[name]?.[0] === target.types
      ? []
      : `typesVersions must map ${name} to ${target.types}`;
  });
}

/** Dependency versions belong in the catalog in pnpm-workspace.yaml. */
function checkDependencyRanges(member: Member): Problem[] {
  const { dependencies, devDependencies, peerDependencies } = member.manifest;
  return Object.entries({ ...dependencies, ...devDependencies, ...peerDependencies })
    .filter(([, range]) => range !== 'catalog:' && range !== 'workspace:*')
    .map(([name, range]) =>
      problem(manifestPath(member), `${name} is "${range}": use "catalog:" or "workspace:*"`),
    );
}
