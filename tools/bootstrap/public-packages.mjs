import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';

const root = path.join(import.meta.dirname, '../..');

/** Returns pnpm's filters for the published packages. `pnpm pack` would include the private ones. */
export function listPublicFilters() {
  return ['packages', 'apps']
    .flatMap((parent) => readdirSync(path.join(root, parent)).map((name) => `${parent}/${name}`))
    .filter(
      (folder) =>
        !JSON.parse(readFileSync(path.join(root, folder, 'package.json'), 'utf8')).private,
    )
    .map((folder) => `--filter=./${folder}`);
}
