import { describe, expect, it } from 'vitest';
import { checkManifests, type Manifest, type Member } from './manifests.ts';
import {
  checkFolders,
  checkImportTable,
  checkPackageGraph,
  type ImportTable,
} from './package-graph.ts';
import { renderProblem } from './problem.ts';

function member(folder: string, name: string, manifest: Manifest = {}): Member {
  return {
    folder,
    name,
    hasReadme: true,
    manifest: {
      name: folder === 'apps' ? name : `@undermoon/${name}`,
      version: '0.1.0',
      description: 'A package.',
      license: 'Apache-2.0',
      type: 'module',
      engines: { node: '>=26' },
      files: ['dist', 'src'],
      publishConfig: { access: 'public' },
      ...manifest,
    },
  };
}

describe('checkManifests', () => {
  it('accepts complete manifests', () => {
    const tool = member('tools', 'bench', { private: true, version: '0.0.0' });
    expect(checkManifests([member('packages', 'resp'), member('apps', 'undermoon'), tool])).toEqual(
      [],
    );
  });

  it.each<[string, Manifest]>([
    ['name must be @undermoon/resp', { name: 'resp' }],
    ['description is missing', { description: '' }],
    ['license must be Apache-2.0', { license: 'MIT' }],
    ['types must be ./a.d.ts', { exports: { '.': { types: './a.d.ts' } } }],
    ['typesVersions must map a to ./a.d.ts', { exports: { './a': { types: './a.d.ts' } } }],
    ['type must be module', { type: 'commonjs' }],
    ['engines.node must be >=26', { engines: { node: '>=22' } }],
    ['files must include dist', { files: ['src'] }],
    ['repository must not be set: the release script adds it', { repository: 'a/b' }],
    ['publishConfig.access must be public', { publishConfig: {} }],
    ['undici is "^7.0.0": use "catalog:" or "workspace:*"', { dependencies: { undici: '^7.0.0' } }],
  ])('finds: %s', (message, manifest) => {
    expect(checkManifests([member('packages', 'resp', manifest)]).map(renderProblem)).toEqual([
      `packages/resp/package.json: ${message}`,
    ]);
  });

  it('finds a dependency on a private package', () => {
    const user = member('packages', 'resp', {
      dependencies: { '@undermoon/settings': 'workspace:*' },
    });
    const problems = checkManifests([user, member('packages', 'settings', { private: true })]);
    expect(problems.map(renderProblem).join()).toContain('which is not published');
  });

  it('finds a missing README, a second version and a tool that could be published', () => {
    expect(checkManifests([{ ...member('packages', 'resp'), hasReadme: false }])).toHaveLength(1);
    expect(
      checkManifests([
        member('packages', 'resp'),
        member('packages', 'slots', { version: '0.2.0' }),
      ]),
    ).toHaveLength(1);
    expect(checkManifests([member('tools', 'bench')])).toHaveLength(1);
  });
});

const table: ImportTable = {
  packages: {
    resp: { level: 0, imports: [] },
    slots: { level: 0, imports: [] },
    'broker-api': { level: 1, imports: ['slots'] },
    'proxy-core': { level: 2, imports: ['resp', 'slots'] },
  },
  apps: {
    'undermoon-proxy': { imports: ['proxy-core'] },
    undermoon: { imports: ['broker-api/client'], starts: ['undermoon-proxy'] },
  },
  tools: { testkit: { imports: ['resp'] }, bench: { imports: ['*'] } },
};

const all = [
  member('packages', 'resp'),
  member('packages', 'slots'),
  member('packages', 'broker-api'),
  member('packages', 'proxy-core'),
  member('apps', 'undermoon-proxy'),
  member('apps', 'undermoon'),
  member('tools', 'testkit'),
  member('tools', 'bench'),
];

/** Checks a graph in which only this member has dependencies. */
function graphWith(folder: string, name: string, manifest: Manifest): string[] {
  const members = all.map((each) =>
    each.folder === folder && each.name === name ? member(folder, name, manifest) : each,
  );
  return checkPackageGraph(members, table).map(renderProblem);
}

describe('checkPackageGraph', () => {
  it.each<[string, string, Manifest]>([
    [
      'packages',
      'proxy-core',
      { dependencies: { '@undermoon/resp': 'workspace:*', undici: 'catalog:' } },
    ],
    ['packages', 'proxy-core', { devDependencies: { '@undermoon/testkit': 'workspace:*' } }],
    [
      'apps',
      'undermoon',
      {
        dependencies: { 'undermoon-proxy': 'workspace:*', '@undermoon/broker-api': 'workspace:*' },
      },
    ],
    ['tools', 'bench', { dependencies: { '@undermoon/proxy-core': 'workspace:*' } }],
  ])('accepts what the table allows: %s/%s', (folder, name, manifest) => {
    expect(graphWith(folder, name, manifest)).toEqual([]);
  });

  it.each<[string, string, string, Manifest]>([
    ['a sibling', 'packages', 'resp', { dependencies: { '@undermoon/slots': 'workspace:*' } }],
    [
      'a package above',
      'packages',
      'slots',
      { devDependencies: { '@undermoon/proxy-core': 'workspace:*' } },
    ],
    ['an app', 'packages', 'proxy-core', { dependencies: { undermoon: 'workspace:*' } }],
    [
      'a program that it does not start',
      'apps',
      'undermoon-proxy',
      { dependencies: { undermoon: 'workspace:*' } },
    ],
    [
      'a tool at run time',
      'packages',
      'proxy-core',
      { dependencies: { '@undermoon/testkit': 'workspace:*' } },
    ],
    [
      'a tool that uses it',
      'packages',
      'resp',
      { devDependencies: { '@undermoon/testkit': 'workspace:*' } },
    ],
    ['another tool', 'tools', 'bench', { dependencies: { '@undermoon/testkit': 'workspace:*' } }],
  ])('rejects %s', (_what, folder, name, manifest) => {
    if (folder === 'tools') {
      // Any member's tests may use testkit, so only a runtime dependency on it is rejected.
      expect(graphWith(folder, name, { devDependencies: manifest.dependencies ?? {} })).toEqual([]);
    }
    expect(graphWith(folder, name, manifest)).toHaveLength(1);
  });

  it('finds a member without a row', () => {
    const problems = checkPackageGraph([member('packages', 'new')], table).map(renderProblem);
    expect(problems).toEqual([
      'packages/new/package.json: has no row in tools/repo-checks/src/import-table.json',
    ]);
  });
});

describe('checkImportTable', () => {
  it('rejects an import of the same or a higher level', () => {
    const packages = { ...table.packages, slots: { level: 0, imports: ['resp'] } };
    expect(checkImportTable('t.json', { ...table, packages }).map(renderProblem)).toEqual([
      't.json: slots imports resp, which is not on a lower level',
    ]);
    expect(checkImportTable('t.json', table)).toEqual([]);
  });
});

describe('checkFolders', () => {
  it('finds an unlisted folder and a listed folder that does not exist', () => {
    const slots = { level: 0, imports: [], folders: ['index.ts', 'core/math', 'core'] };
    const packages = { ...table.packages, slots };
    const check = (...files: string[]): string[] =>
      checkFolders(
        't.json',
        { ...table, packages },
        files.map((file) => `packages/${file}`),
      ).map(renderProblem);
    const whole = ['slots/src/index.ts', 'slots/src/core/a.ts', 'slots/src/core/math/b.ts'];
    expect(check(...whole, 'resp/src/new/a.ts')).toEqual([]);
    expect(check(...whole, 'slots/src/new/a.ts')).toEqual([
      't.json: the folder list of slots is missing new',
    ]);
    expect(check(...whole.slice(0, 2))).toEqual([
      't.json: the folder list of slots includes core/math, which has no sources',
    ]);
  });
});
