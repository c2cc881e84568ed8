import { existsSync, readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';
import { ROOT } from '../workspace.ts';

interface Manifest {
  readonly name: string;
  readonly private?: boolean;
  readonly bin: Record<string, string>;
  readonly scripts: Record<string, string>;
  readonly dependencies: Record<string, string>;
  readonly peerDependencies?: Record<string, string>;
  readonly bundleDependencies?: readonly string[];
  readonly devDependencies: Record<string, string>;
}

const read = (...folder: string[]): Manifest =>
  JSON.parse(readFileSync(path.join(ROOT, ...folder, 'package.json'), 'utf8')) as Manifest;
const list = (folder: string): Manifest[] =>
  readdirSync(path.join(ROOT, folder))
    .filter((name) => existsSync(path.join(ROOT, folder, name, 'package.json')))
    .map((name) => read(folder, name));
const listPublic = (folder: string): Manifest[] => list(folder).filter((each) => !each.private);

it('provides every command and library to an installation from git', () => {
  const { bin, dependencies } = read();
  for (const { name } of listPublic('apps')) expect(bin).toHaveProperty(name);
  const link = Object.keys(bin).find((name) => bin[name] === 'dist/node_modules');
  const links = listPublic('packages').map(({ name }) => [name, `file:../.bin/${link}/${name}`]);
  expect(dependencies).toEqual(Object.fromEntries(links));
});

it('lets npm fetch none of the development tools', () => {
  expect(new Set(Object.values(read().devDependencies))).toEqual(new Set(['file:catalog']));
});

// knip cannot check this, because it does not know `file:catalog`.
it('uses every entry of the catalog', () => {
  const workspace = readFileSync(path.join(ROOT, 'pnpm-workspace.yaml'), 'utf8');
  const catalog = /^catalog:\n(.*?)\n\n/ms.exec(workspace)![1]!;
  const used = [read(), ...['apps', 'packages', 'tools'].flatMap(list)].flatMap((manifest) =>
    Object.keys({
      ...manifest.dependencies,
      ...manifest.devDependencies,
      ...manifest.peerDependencies,
    }),
  );
  expect(
    catalog.match(/(?<=^ {2}'?)[@\w][^':]*/gm)!.filter((name) => !used.includes(name)),
  ).toEqual([]);
});

it('refuses to pack a package that is not built, as pnpm would for #path:', () => {
  for (const manifest of [...listPublic('apps'), ...listPublic('packages')]) {
    expect(manifest.scripts['prepack']).toContain('refuse-install.mjs');
    // See .pnpmfile.cjs.
    expect(manifest.bundleDependencies ?? []).toEqual(Object.keys({ ...manifest.dependencies }));
  }
});
