import { readdir, readFile } from 'node:fs/promises';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const PACKAGES: string = path.join(ROOT, 'packages');
/** The checkout whose examples are tested. `pnpm e2e previous-release` sets it to that release's. */
export const DOCUMENTED: string = process.env['UNDERMOON_EXAMPLES_FROM'] ?? ROOT;
export const EXAMPLES: string = path.join(DOCUMENTED, 'docs/examples');

interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly private?: boolean;
  readonly dependencies?: Record<string, string>;
  readonly devDependencies?: Record<string, string>;
}

/** The folder names of the published libraries. */
export const names: string[] = [];
for (const name of await readdir(PACKAGES))
  if (!(await readManifest(path.join(PACKAGES, name))).private) names.push(name);

/** The paths of the packages that an application may install. */
export const folders: string[] = [
  ...names.map((name) => path.join(PACKAGES, name)),
  // @undermoon/local-cluster depends on the server commands.
  ...['broker', 'coordinator', 'proxy'].map((name) => path.join(ROOT, `apps/undermoon-${name}`)),
];

export async function readManifest(folder: string): Promise<Manifest> {
  return JSON.parse(await readFile(path.join(folder, 'package.json'), 'utf8')) as Manifest;
}
