import { existsSync } from 'node:fs';
import { listValkeyPackages } from '../valkey/valkey-package.ts';
import { getTarballPath, type WorkspacePackage } from '../workspace.ts';

/** Runs npm for a particular registry and returns its stdout. Rejects with its stderr in the message. */
export type RunNpm = (args: readonly string[]) => Promise<string>;

/** Publishes tarballs in order. Skips versions that the registry has, so that an interrupted release can be run again. */
export async function publishTarballs(
  packages: readonly WorkspacePackage[],
  npm: RunNpm,
): Promise<void> {
  // Valkey comes first: npm silently skips an optional dependency that is not published yet.
  const all = [...listValkeyPackages(packages), ...packages];
  const missing = all.map(getTarballPath).find((file) => !existsSync(file));
  if (missing !== undefined) throw new Error(`${missing} does not exist. Run: pnpm release pack`);
  for (const pkg of all) {
    const spec = `${pkg.name}@${pkg.version}`;
    if (await isPublished(spec, npm)) {
      console.info(`${spec} is already published`);
    } else {
      await npm(['publish', getTarballPath(pkg), '--access', 'public']);
      console.info(`published ${spec}`);
    }
  }
}

async function isPublished(spec: string, npm: RunNpm): Promise<boolean> {
  try {
    return (await npm(['view', spec, 'version'])).trim() !== '';
  } catch (error) {
    if (String(error).includes('code E404')) return false;
    throw error;
  }
}
