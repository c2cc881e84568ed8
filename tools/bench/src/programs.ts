import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

/** The repository root. */
export const REPOSITORY: string = fileURLToPath(new URL('../../..', import.meta.url));

/** Builds undermoon-proxy in a checkout and returns the file to run. */
export function buildProxy(checkout: string): string {
  return buildApp(checkout, 'undermoon-proxy');
}

/** Like `buildProxy`. For a cluster, it also builds the broker and the coordinator. */
export function buildPrograms(checkout: string, hasCluster: boolean): string {
  if (hasCluster)
    for (const name of ['undermoon-broker', 'undermoon-coordinator']) buildApp(checkout, name);
  return buildProxy(checkout);
}

/** Builds an app in a checkout and returns the file to run. */
export function buildApp(checkout: string, name: string): string {
  const app = path.join(checkout, 'apps', name);
  // The app bundles the sources of all packages, so nothing else needs building.
  execFileSync('pnpm', ['run', 'build'], { cwd: app, stdio: ['ignore', 'ignore', 'inherit'] });
  return appFile(checkout, name);
}

/** Returns the path of the undermoon-proxy build in a checkout. */
export function proxyFile(checkout: string): string {
  return appFile(checkout, 'undermoon-proxy');
}

/** Returns the path of an app's build. Throws if it has not been built. */
export function appFile(checkout: string, name: string): string {
  const file = path.join(checkout, 'apps', name, 'dist', 'cli.js');
  if (!existsSync(file)) throw new Error(`${file} does not exist: run \`pnpm build\` first`);
  return file;
}

/** Builds the programs of a local cluster in this checkout. */
export function buildCluster(): void {
  for (const name of ['undermoon', 'undermoon-broker', 'undermoon-coordinator', 'undermoon-proxy'])
    buildApp(REPOSITORY, name);
}
