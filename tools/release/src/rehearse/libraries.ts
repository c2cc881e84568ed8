import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { compileExamples, readExamples, runExamples } from '@undermoon/testkit';
import type { WorkspacePackage } from '../workspace.ts';
import { startCluster } from './commands.ts';
import { type InstallSize, measureInstall } from './install-size.ts';
import type { Sandbox } from './sandbox.ts';

/** Lists the other packages that a library's examples import, and `undermoon` if they need a running cluster. */
export async function listExamplePackages(library: WorkspacePackage): Promise<string[]> {
  const code = (await readExamples(library.path)).map(({ source }) => source).join('');
  const names = new Set(code.match(/(?<= from ')(?!node:)(@[\w-]+\/)?[\w-]+/g));
  if (code.includes('UNDERMOON_BROKER')) names.add('undermoon');
  names.delete(library.name);
  return [...names];
}

/** Lists the import specifiers of an installed library. */
export async function listEntryPoints(
  { name }: WorkspacePackage,
  { cwd }: Sandbox,
): Promise<string[]> {
  const manifest = await readFile(path.join(cwd, 'node_modules', name, 'package.json'), 'utf8');
  return Object.keys((JSON.parse(manifest) as { exports: object }).exports)
    .filter((entry) => entry !== './package.json')
    .map((entry) => path.posix.join(name, entry));
}

/** Installs a library and runs the examples of its README. Returns the size of the library's own installation. */
export async function checkLibrary(
  library: WorkspacePackage,
  sandbox: Sandbox,
): Promise<InstallSize> {
  await sandbox.run('npm', ['install', library.name]);
  const size = measureInstall(sandbox.cwd);
  const installed = path.join(sandbox.cwd, 'node_modules', library.name);

  // Load every entry point now, because the examples' packages could hide an undeclared dependency.
  const imports = (await listEntryPoints(library, sandbox)).map((entry) => `import '${entry}';`);
  await sandbox.run('node', ['--input-type=module', '--eval', imports.join('')]);

  const others = await listExamplePackages(library);
  if (others.length > 0) await sandbox.run('npm', ['install', ...others]);
  const examples = await readExamples(installed);
  await compileExamples(sandbox.cwd, examples);
  await using cluster = others.includes('undermoon') ? await startCluster(sandbox) : null;
  await runExamples(
    sandbox.cwd,
    examples,
    cluster === null ? {} : { UNDERMOON_BROKER: cluster.broker },
  );
  return size;
}
