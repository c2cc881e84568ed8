// One rule per row of the import table (tools/repo-checks/src/import-table.json, explained in
// docs/architecture.md), and the rules that hold for all rows. oxlint finds import cycles, much faster.
const table = require('./tools/repo-checks/src/import-table.json');

const WORKSPACE = '^(packages|apps|tools)/';
const toTestPatterns = (member) => [`^${member}/(test|bench)/`, `^${member}/src/.*[.]test[.]ts$`];
const TEST = toTestPatterns('[^/]+/[^/]+');
// The only file that other packages may import by relative path: the README example runner, for their tests.
const README_EXAMPLE = '^tools/repo-checks/src/readme-example\\.ts$';

/** Returns the path pattern for a table entry such as "slots", "broker-api/client", "tools/testkit", "*". */
function toSourcePattern(entry) {
  if (entry === '*') return '^packages/';
  const [first, ...rest] = entry.split('/');
  if (first === 'tools') return `^tools/${rest[0]}/`;
  // The entry point "internal/http" is the file internal-http.ts.
  const file = rest.join('-');
  return file === '' ? `^packages/${first}/` : `^packages/${first}/src/${file}[/.]`;
}

function createRule(folder, name, imports) {
  return {
    name: `${folder}/${name}`,
    comment: `${folder}/${name} may import: ${imports.join(', ') || 'no other package'}`,
    severity: 'error',
    from: { path: `^${folder}/${name}/`, pathNot: TEST },
    to: { path: WORKSPACE, pathNot: [`^${folder}/${name}/`, ...imports.map(toSourcePattern)] },
  };
}

/** Tests may also import the row's `testImports`, and testkit unless it depends on their package. */
function createTestRule(folder, name, imports) {
  const isUnderTestkit = folder === 'packages' && table.tools.testkit.imports.includes(name);
  const allowed = isUnderTestkit ? imports : [...imports, 'tools/testkit'];
  return {
    ...createRule(folder, name, allowed),
    name: `${folder}/${name} tests`,
    comment: `tests of ${folder}/${name} may import: ${allowed.join(', ') || 'no other package'}`,
    from: { path: toTestPatterns(`${folder}/${name}`) },
    to: {
      path: WORKSPACE,
      pathNot: [`^${folder}/${name}/`, ...allowed.map(toSourcePattern), README_EXAMPLE],
    },
  };
}

const rows = ['packages', 'apps', 'tools'].flatMap((folder) =>
  Object.entries(table[folder]).flatMap(([name, { imports, testImports = [] }]) => [
    createRule(folder, name, imports),
    createTestRule(folder, name, [...imports, ...testImports]),
  ]),
);

/** Returns the path pattern for a folder (excluding its subfolders) or a file in a package's src/. */
function folderPath(name, folder) {
  const isFile = folder.endsWith('.ts');
  return `^packages/${name}/src/${folder.replace('.', '[.]')}${isFile ? '$' : '/[^/]+$'}`;
}

/** The table lists a package's folders from the highest layer to the lowest. */
const folders = Object.entries(table.packages).flatMap(([name, row]) =>
  (row.folders ?? []).slice(1).map((folder, index) => ({
    name: `folders of ${name}: ${folder}`,
    comment: `a folder may import only folders listed after it in the import table`,
    severity: 'error',
    from: { path: folderPath(name, folder), pathNot: TEST },
    to: { path: row.folders.slice(0, index + 1).map((above) => folderPath(name, above)) },
  })),
);

const externals = Object.entries(table.external).map(([name, importers]) => ({
  name: `external ${name}`,
  comment: `${name} may be imported by: ${importers.join(', ')}`,
  severity: 'error',
  from: { path: WORKSPACE, pathNot: [...importers, ...TEST] },
  to: { path: `(^|/)node_modules/${name}/` },
}));

const known = Object.keys(table.external).map((name) => `(^|/)node_modules/${name}/`);

module.exports = {
  forbidden: [
    ...rows,
    ...folders,
    ...externals,
    {
      name: 'external unlisted',
      comment: 'external packages must be listed in the import table',
      severity: 'error',
      from: { path: '^(packages|apps)/[^/]+/src/', pathNot: TEST },
      to: { path: '(^|/)node_modules/', pathNot: known },
    },
    {
      name: 'no-relative-cross-package',
      comment: 'import other packages by name, through their published entry points',
      severity: 'error',
      // The builds of the broker and the proxy also build the console's page, with a script that is not published.
      from: {
        path: '^(packages|apps|tools)/([^/]+)/',
        pathNot: '^apps/undermoon-(broker|proxy)/tsup\\.config\\.ts$',
      },
      to: {
        path: WORKSPACE,
        // The bootstrap runs before anything is installed, so it is not a package.
        pathNot: ['^$1/$2/', README_EXAMPLE, '^tools/bootstrap/'],
        dependencyTypes: ['local'],
      },
    },
    {
      name: 'core-only-core',
      comment: 'core/ must stay pure: it may import only core/ and nothing that does I/O',
      severity: 'error',
      from: { path: '^packages/([^/]+)/src/core/', pathNot: TEST },
      to: {
        path: ['^packages/$1/src/', '^packages/[^/]+/src/(shell|node|client)/'],
        pathNot: '^packages/$1/src/core/',
      },
    },
    {
      name: 'control-planes',
      comment:
        'only the proxy server chooses between the two control planes, member/ and upstream/',
      severity: 'error',
      from: {
        path: '^packages/proxy-core/src/([^/]+)',
        pathNot: [
          '^packages/proxy-core/src/(proxy-server|load-control-plane|member-entry)\\.ts$',
          ...TEST,
        ],
      },
      to: {
        path: '^packages/proxy-core/src/(member|upstream)/',
        pathNot: '^packages/proxy-core/src/$1/',
      },
    },
    {
      name: 'src-not-test',
      severity: 'error',
      from: { path: '/src/', pathNot: TEST },
      to: { path: TEST },
    },
    {
      name: 'not-to-unresolvable',
      severity: 'error',
      from: { path: WORKSPACE },
      to: { couldNotResolve: true },
    },
  ],
  options: {
    doNotFollow: { path: 'node_modules' },
    exclude: { path: '(^|/)dist/|/frameworks/checks/|/conformance/src/sentinel/clients/' },
    tsConfig: { fileName: 'tsconfig.base.json' },
    tsPreCompilationDeps: true,
    skipAnalysisNotInRules: true,
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['@undermoon/source', 'import', 'node', 'default', 'types'],
      extensions: ['.ts', '.mjs', '.js', '.json'],
    },
  },
};
