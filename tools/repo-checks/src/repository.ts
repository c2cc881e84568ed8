import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';

const SKIPPED = new Set([
  'node_modules',
  'dist',
  'coverage',
  '.git',
  '.nx',
  '.release',
  '.tools',
  '.undermoon',
]);

/** The repository's files, excluding installed, built and generated ones. */
export interface Repository {
  /** Sorted POSIX paths relative to the root. */
  readonly files: readonly string[];
  readonly read: (file: string) => string;
}

export function openRepository(root: string): Repository {
  const files: string[] = [];
  const visit = (directory: string): void => {
    for (const entry of readdirSync(path.join(root, directory), { withFileTypes: true })) {
      if (SKIPPED.has(entry.name)) continue;
      const relative = directory === '' ? entry.name : `${directory}/${entry.name}`;
      if (/^docs\/(?:api|cli|packages)$/.test(relative)) continue;
      if (entry.isDirectory()) visit(relative);
      else if (entry.isFile()) files.push(relative);
    }
  };
  visit('');
  return { files: files.toSorted(), read: (file) => readFileSync(path.join(root, file), 'utf8') };
}

/** Returns `true` for TypeScript sources of packages, apps and tools, excluding tests and generated files. */
export function isSource(file: string): boolean {
  return (
    /^(packages|apps|tools)\/[^/]+\/src\/.*\.ts$/.test(file) &&
    !/\.(test|generated)\.ts$|\/test\//.test(file)
  );
}
