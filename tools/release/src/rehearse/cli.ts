// The rehearsal first installs the working tree from a local git URL in an empty folder, upgrades it, and runs a
// cluster and an embedded proxy (`--only git`). It also installs one library from the tarballs, with npm and pnpm
// (`--only tarball`).
//
// Then it publishes to a Verdaccio on loopback, which never looks up this project's names elsewhere. From an empty
// directory and cache, it starts each command with `npx`, and compiles and runs each library's README examples. (The
// operator only prints its settings, and the example of `machine` is only compiled.) It fails if an installation
// exceeds its limit of packages or megabytes.
//
// One step uses the libraries with other tools: Jest, TypeScript 5 in a CommonJS project, winston, Nest's logger and
// node-redis 6. Jest runs a second time with `/proc` hidden, if `unshare` can create a mount namespace. With `--only`,
// this step runs if you select `proxy-core`.
//
// It also runs `undermoon up --tour` and `startCluster()` with no server in `PATH`. If you start it as root, these run
// as `nobody`.
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { exitWithUsage, onProcessExit, parseToolArguments } from '@undermoon/testkit';
import { packTarballs } from '../pack/pack.ts';
import { publishTarballs, type RunNpm } from '../publish/publish.ts';
import { listPublicPackages, reportFailure, type WorkspacePackage } from '../workspace.ts';
import { BUNDLED_SERVER_CHECKS } from './bundled-server.ts';
import { COMMAND_CHECKS } from './commands.ts';
import { checkInstallSize, type InstallSize, measureInstall } from './install-size.ts';
import { checkIntegrations } from './integrations.ts';
import { checkLibrary, listExamplePackages } from './libraries.ts';
import { startRegistry } from './registry.ts';
import { Sandbox } from './sandbox.ts';
import { checkGitInstall, checkTarballInstall } from './without-registry.ts';

const USAGE = `usage: pnpm release rehearse [--only FOLDER,...] [--packed]

Installs from a local git URL and from a tarball. Publishes the last build to a
Verdaccio on loopback. Then installs each package with an empty cache, runs the
command or the README's examples, and checks the installed size.

  --only    The packages to try, such as undermoon-proxy,resp, or git or tarball.
            Default: all.
  --packed  Use the tarballs in .release/npm/ instead of packing them again.`;

const { values } = parseToolArguments(USAGE, (args) =>
  parseArgs({ args, options: { only: { type: 'string' }, packed: { type: 'boolean' } } }),
);

const SOURCE_CHECKS = { git: checkGitInstall, tarball: checkTarballInstall };
const only = values.only?.split(',');

await reportFailure('the rehearsal', () => rehearse(selectPackages()));
// Also stops the processes that a failed check has left.
process.exit();

function selectPackages(): WorkspacePackage[] {
  const all = new Map(listPublicPackages().map((pkg) => [path.basename(pkg.path), pkg]));
  const known = [...all.keys()];
  return (only?.filter((name) => !(name in SOURCE_CHECKS)) ?? known).map(
    (name) =>
      all.get(name) ?? exitWithUsage(USAGE, `--only: "${name}" is not one of ${known.join(', ')}`),
  );
}

async function rehearse(selected: readonly WorkspacePackage[]): Promise<void> {
  const libraries = selected.filter(({ name }) => !(name in COMMAND_CHECKS));
  const others = await Promise.all(libraries.map(listExamplePackages));
  const names = selected.map(({ name }) => name);
  const hasIntegrations = names.includes('@undermoon/proxy-core');
  const packages = listPublicPackages(hasIntegrations ? undefined : [...names, ...others.flat()]);
  if (!values.packed && packages.length > 0) packTarballs(packages);

  const directory = mkdtempSync(path.join(tmpdir(), 'undermoon-release-'));
  // Lets another user reach a sandbox.
  chmodSync(directory, 0o711);
  onProcessExit(() => rmSync(directory, { recursive: true, force: true, maxRetries: 3 }));
  await using registry = await startRegistry(directory);
  for (const [source, check] of Object.entries(SOURCE_CHECKS)) {
    if (only?.includes(source) === false) continue;
    await reportFailure(`the installation from ${source}`, async () => {
      await check(directory, () => new Sandbox(directory, registry.url));
      console.info(`The installation from ${source} works.`);
    });
  }
  if (packages.length === 0) return await registry.checkUplinkRequests();

  const publisher = new Sandbox(directory, registry.url);
  // Unlike the environment, the flag also overrides a manifest's `publishConfig`.
  const npm: RunNpm = (args) => publisher.run('npm', [...args, '--registry', registry.url]);
  // Like a release that is interrupted and run again.
  await publishTarballs(packages.slice(0, 1), npm);
  await publishTarballs(packages, npm);

  if (hasIntegrations) {
    const all = packages.filter(({ name }) => !(name in COMMAND_CHECKS));
    await checkIntegrations(all, new Sandbox(directory, registry.url));
  }

  printRow('', 'packages', 'MB', 'seconds');
  for (const pkg of selected) {
    await reportFailure(pkg.name, async () => {
      const startedAt = performance.now();
      const size = await checkPackage(pkg, new Sandbox(directory, registry.url));
      const seconds = (performance.now() - startedAt) / 1000;
      printRow(pkg.name, `${size.packages}`, size.megabytes.toFixed(1), seconds.toFixed(0));
      checkInstallSize(pkg.name, size);
    });
    const checkBundledServer = BUNDLED_SERVER_CHECKS[pkg.name];
    if (checkBundledServer === undefined) continue;
    await reportFailure(`${pkg.name} with the bundled server`, async () => {
      const sandbox = new Sandbox(directory, registry.url);
      sandbox.keepOnlyNode();
      await checkBundledServer(sandbox);
      console.info('  also works with nothing but Node.js');
    });
  }
  await registry.checkUplinkRequests();
}

async function checkPackage(pkg: WorkspacePackage, sandbox: Sandbox): Promise<InstallSize> {
  const checkCommand = COMMAND_CHECKS[pkg.name];
  if (checkCommand === undefined) return checkLibrary(pkg, sandbox);
  await checkCommand(sandbox);
  return measureInstall(sandbox.findNpxProject());
}

function printRow(name: string, ...cells: string[]): void {
  console.info(name.padEnd(30) + cells.map((cell) => cell.padStart(9)).join(''));
}
