// Tests every rule in .dependency-cruiser.cjs on a generated workspace in which each member imports all others. The
// violations must be exactly the imports that import-table.json forbids.
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { ImportTable } from '../src/package-graph.ts';

const repository = path.join(import.meta.dirname, '../../..');
const table = JSON.parse(
  readFileSync(path.join(repository, 'tools/repo-checks/src/import-table.json'), 'utf8'),
) as ImportTable & { external: Record<string, string[]> };

interface Violation {
  readonly from: string;
  readonly to: string;
  readonly rule: { readonly name: string };
}

let root: string;
let violations: Violation[];

function write(file: string, text: string): void {
  mkdirSync(path.dirname(path.join(root, file)), { recursive: true });
  writeFileSync(path.join(root, file), text);
}

function addPackage(name: string, directory: string, exports: unknown): void {
  write(
    `${directory}/package.json`,
    JSON.stringify({ name, version: '0.1.0', type: 'module', exports }),
  );
  const link = path.join(root, 'node_modules', name);
  mkdirSync(path.dirname(link), { recursive: true });
  symlinkSync(path.join(root, directory), link);
}

const folders = ['packages', 'apps', 'tools'] as const;
const members = folders.flatMap((folder) =>
  Object.keys(table[folder]).map((name) => `${folder}/${name}`),
);
const toSpecifier = (member: string): string => `@undermoon/${member.split('/')[1]}`;
const layered = Object.entries(table.packages).flatMap(([name, row]) =>
  row.folders === undefined ? [] : [{ name, places: row.folders }],
);
const externals = Object.keys(table.external);
const imports = (specifiers: readonly string[]): string =>
  specifiers.map((specifier) => `import '${specifier}';\n`).join('');

/** Returns a file path for a layer, which is either a file or a folder. */
function fileIn(name: string, place: string): string {
  return `packages/${name}/src/${place.endsWith('.ts') ? place : `${place}/all-folders.ts`}`;
}

/** Writes a file that imports a type from all other layers into each layer. */
function writeLayers({ name, places }: (typeof layered)[number]): void {
  for (const place of places) {
    const file = fileIn(name, place);
    const others = places.filter((other) => other !== place);
    const lines = others.map((other, i) => {
      const specifier = path.relative(path.dirname(file), fileIn(name, other));
      return `import type { Some as Some${i} } from './${specifier}';\n`;
    });
    write(file, `${lines.join('')}export type Some = string;\n`);
  }
}

beforeAll(() => {
  root = mkdtempSync(path.join(import.meta.dirname, '.import-rules-'));
  write('tsconfig.base.json', readFileSync(path.join(repository, 'tsconfig.base.json'), 'utf8'));
  for (const member of members) {
    addPackage(toSpecifier(member), member, {
      '.': { '@undermoon/source': './src/index.ts', default: './dist/index.js' },
      './client': {
        '@undermoon/source': './src/client/index.ts',
        default: './dist/client/index.js',
      },
    });
    write(`${member}/src/index.ts`, 'export {};\n');
    write(`${member}/src/client/index.ts`, 'export {};\n');
  }
  for (const name of [...externals, 'left-pad']) {
    write(
      `node_modules/${name}/package.json`,
      JSON.stringify({ name, version: '1.0.0', main: 'index.js' }),
    );
    write(`node_modules/${name}/index.js`, '');
  }
  for (const member of members) {
    const others = members.filter((other) => other !== member);
    write(`${member}/src/all.ts`, imports([...others.map(toSpecifier), ...externals, 'left-pad']));
    write(
      `${member}/src/client-only.ts`,
      imports(others.map((other) => `${toSpecifier(other)}/client`)),
    );
    write(`${member}/src/all.test.ts`, imports(others.map(toSpecifier)));
  }
  layered.forEach(writeLayers);
  write('packages/local-cluster/src/smoke-test.ts', imports(['ioredis']));
  write(
    'packages/slots/src/core/a.ts',
    imports(['../shell/b.ts', '../missing.ts', '../../../resp/src/index.ts']),
  );
  write('packages/slots/src/shell/b.ts', imports(['../all.test.ts']));

  const run = spawnSync(
    path.join(repository, 'node_modules/.bin/depcruise'),
    [
      '--config',
      path.join(repository, '.dependency-cruiser.cjs'),
      '--output-type',
      'json',
      'packages',
      'apps',
      'tools',
    ],
    { cwd: root, encoding: 'utf8', maxBuffer: 1 << 28 },
  );
  const output = JSON.parse(run.stdout) as { summary: { violations: Violation[] } };
  ({ violations } = output.summary);
});

afterAll(() => rmSync(root, { recursive: true }));

/** Returns the members whose import by `from` violates `rule`. */
function findViolations(rule: string, from: string): string[] {
  return violations
    .filter((violation) => violation.rule.name === rule && violation.from === from)
    .map(({ to }) => to.split('/').slice(0, 2).join('/'))
    .toSorted();
}

function getRow(member: string) {
  const [folder = '', name = ''] = member.split('/');
  return table[folder as (typeof folders)[number]][name];
}

function allowedFor(member: string, isClientOnly: boolean): Set<string> {
  const row = getRow(member);
  const allowed = new Set<string>();
  for (const entry of row?.imports ?? []) {
    if (entry === '*')
      members
        .filter((other) => other.startsWith('packages/'))
        .forEach((other) => allowed.add(other));
    else if (entry.startsWith('tools/')) allowed.add(entry);
    else if (!entry.includes('/')) allowed.add(`packages/${entry}`);
    else if (isClientOnly && entry.endsWith('/client'))
      allowed.add(`packages/${entry.split('/')[0]}`);
  }
  return allowed;
}

describe.each(members)('%s', (member) => {
  const others = members.filter((other) => other !== member);

  it('may import exactly what its row lists', () => {
    const expected = (isClientOnly: boolean): string[] =>
      others.filter((other) => !allowedFor(member, isClientOnly).has(other)).toSorted();
    expect(findViolations(member, `${member}/src/all.ts`)).toEqual(expected(false));
    expect(findViolations(member, `${member}/src/client-only.ts`)).toEqual(expected(true));
  });

  it('may use testkit in its tests, unless testkit uses it', () => {
    const allowed = allowedFor(member, false);
    const isUnderTestkit = table.tools['testkit']?.imports.some(
      (name) => `packages/${name}` === member,
    );
    if (!isUnderTestkit) allowed.add('tools/testkit');
    for (const name of getRow(member)?.testImports ?? [])
      allowed.add(name.startsWith('tools/') ? name : `packages/${name}`);
    expect(findViolations(`${member} tests`, `${member}/src/all.test.ts`)).toEqual(
      others.filter((other) => !allowed.has(other)).toSorted(),
    );
  });
});

describe.each(layered)('folders of $name', ({ name, places }) => {
  it.each(places.slice(1))('%s may import only lower layers', (place) => {
    const found = violations
      .filter(({ rule }) => rule.name.startsWith(`folders of ${name}: `))
      .filter(({ from }) => from === fileIn(name, place))
      .map(({ to }) => to);
    const above = places.slice(0, places.indexOf(place)).map((other) => fileIn(name, other));
    expect(found.toSorted()).toEqual(above.toSorted());
  });
});

describe.each(externals)('external package %s', (name) => {
  it('may be imported only where the table allows', () => {
    const expected = members
      .map((member) => `${member}/src/all.ts`)
      .filter((file) => !table.external[name]?.some((importer) => new RegExp(importer).test(file)));
    const found = violations
      .filter(({ rule }) => rule.name === `external ${name}`)
      .map(({ from }) => from);
    expect(found.toSorted()).toEqual(expected.toSorted());
  });
});

describe('global rules', () => {
  it.each([
    ['external unlisted', 'packages/resp/src/all.ts', 'node_modules/left-pad/index.js'],
    ['no-relative-cross-package', 'packages/slots/src/core/a.ts', 'packages/resp/src/index.ts'],
    ['core-only-core', 'packages/slots/src/core/a.ts', 'packages/slots/src/shell/b.ts'],
    ['control-planes', fileIn('proxy-core', 'member'), fileIn('proxy-core', 'upstream')],
    ['src-not-test', 'packages/slots/src/shell/b.ts', 'packages/slots/src/all.test.ts'],
    ['not-to-unresolvable', 'packages/slots/src/core/a.ts', '../missing.ts'],
  ])('%s', (rule, from, to) => {
    expect(violations.filter((violation) => violation.rule.name === rule)).toContainEqual(
      expect.objectContaining({ from, to }),
    );
  });

  it('exercises every rule', () => {
    const printed = execFileSync(
      process.execPath,
      [
        '-p',
        `JSON.stringify(require('./.dependency-cruiser.cjs').forbidden.map(({ name }) => name))`,
      ],
      { cwd: repository, encoding: 'utf8' },
    );
    const failed = new Set(violations.map(({ rule }) => rule.name));
    expect((JSON.parse(printed) as string[]).filter((name) => !failed.has(name))).toEqual([]);
  });
});
