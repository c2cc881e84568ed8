import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { expect, it, onTestFinished } from 'vitest';
import { planPackageTree } from './package-tree.ts';

it('hoists the required dependencies, and nests conflicting versions', () => {
  const root = realpathSync(mkdtempSync(`${tmpdir()}/undermoon-tree-`));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const add = (directory: string, manifest: object): string => {
    mkdirSync(directory, { recursive: true });
    writeFileSync(`${directory}/package.json`, JSON.stringify(manifest));
    return directory;
  };
  add(root, { name: 'app', dependencies: { a: '1', b: '2' }, devDependencies: { dev: '1' } });
  const a = add(`${root}/node_modules/a`, { dependencies: { b: '1', '@s/c': '1' } });
  const expected = {
    'node_modules/app': root,
    'node_modules/a': a,
    'node_modules/a/node_modules/b': add(`${a}/node_modules/b`, { dependencies: { a: '1' } }),
    'node_modules/@s/c': add(`${a}/node_modules/@s/c`, {}),
    'node_modules/b': add(`${root}/node_modules/b`, {
      peerDependencies: { peer: '1', extra: '1' },
      peerDependenciesMeta: { extra: { optional: true } },
    }),
  };
  expect(() => planPackageTree(root)).toThrow('lacks peer');
  const peer = add(`${root}/node_modules/peer`, {});
  expect(Object.fromEntries(planPackageTree(root))).toEqual({
    ...expected,
    'node_modules/peer': peer,
  });
});
