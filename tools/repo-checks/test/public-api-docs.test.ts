import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import ts from 'typescript';
import { expect, it } from 'vitest';

interface Manifest {
  readonly name: string;
  readonly description: string;
  readonly exports: Record<string, { '@undermoon/source': string; types?: string }>;
}

const ROOT = path.join(import.meta.dirname, '../../..');
const read = (...parts: string[]): string => readFileSync(path.join(ROOT, ...parts), 'utf8');

/** Lists the names that an entry point exports. Those of types start with `type `. */
function listExports(source: string): string[] {
  const file = ts.createSourceFile('entry.ts', source, ts.ScriptTarget.Latest);
  return file.statements.flatMap((statement) => {
    if (!ts.isExportDeclaration(statement)) {
      const [, keyword, name] =
        /^export (?:async )?(\w+) (\w+)/.exec(statement.getText(file)) ?? [];
      if (name === undefined) return [];
      return keyword === 'interface' || keyword === 'type' ? `type ${name}` : name;
    }
    const clause = statement.exportClause;
    if (!clause || !ts.isNamedExports(clause))
      throw new Error('name each export instead of using *');
    return clause.elements.map(
      ({ name, isTypeOnly }) => `${isTypeOnly || statement.isTypeOnly ? 'type ' : ''}${name.text}`,
    );
  });
}

const entries = readdirSync(path.join(ROOT, 'packages')).flatMap((folder) => {
  const manifest = JSON.parse(read('packages', folder, 'package.json')) as Manifest;
  if (manifest.description.startsWith('Internal')) return [];
  return Object.entries(manifest.exports)
    .filter(([subpath, { types }]) => types !== undefined && !subpath.startsWith('./internal'))
    .map(([subpath, target]) => ({
      specifier: manifest.name + subpath.slice(1),
      readme: read('packages', folder, 'README.md'),
      stability: /This entry point is (stable|experimental):/.exec(
        read('packages', folder, target['@undermoon/source']),
      )?.[1],
      names: listExports(read('packages', folder, target['@undermoon/source'])).toSorted(),
    }));
});

it('has the recorded public API', async () => {
  const sections = entries.map(
    ({ specifier, stability, names }) =>
      `${[`${specifier} (${stability})`, ...names].join('\n  ')}\n`,
  );
  await expect(sections.join('\n')).toMatchFileSnapshot('public-api.txt');
});

it.each(entries)(
  '$specifier has the same stability in its doc comment, its README and the overview',
  ({ specifier, stability, readme }) => {
    expect(readme).toContain(`\`${specifier}\` is ${stability}.`);
    const row = read('docs/libraries/overview.md')
      .split('\n')
      .find((line) => line.toLowerCase().startsWith(`| ${stability} `));
    expect(row).toContain(`\`${specifier.replace('@undermoon/', '')}\``);
  },
);
