// Installs from a git URL and from a tarball. No registry may have this project's packages yet.
import assert from 'node:assert/strict';
import { cpSync, existsSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { compileExamples, readExamples, runExamples } from '@undermoon/testkit';
import { capture, listPublicPackages, ROOT } from '../workspace.ts';
import { checkCluster } from './commands.ts';
import type { Sandbox } from './sandbox.ts';

const PROXY = path.join(ROOT, 'packages/proxy-core');
const EMBEDDED_CLUSTER = path.join(ROOT, 'docs/examples/embedded-cluster');

/** Installs the working tree from a git URL in `directory`, with npx and with npm, and then upgrades it. */
export async function checkGitInstall(
  directory: string,
  createSandbox: () => Sandbox,
): Promise<void> {
  const repository = copyWorkingTree(directory);
  const url = `git+file://${repository}`;
  await checkCluster(createSandbox(), url);

  const project = createSandbox();
  await assert.rejects(project.run('npm', ['install', '--global', url]), /npm run tarballs/);
  await project.run('npm', ['install', url]);
  const commit = commitAll(repository);
  await project.run('npm', ['install', url]);
  assert.match(readFileSync(path.join(project.cwd, 'package-lock.json'), 'utf8'), RegExp(commit));

  const imports: string[] = [];
  for (const { name, version } of listPublicPackages()) {
    if (name.startsWith('@')) imports.push(`import '${name}';`);
    else
      assert.ok(
        (await project.run(`node_modules/.bin/${name}`, ['-v'])).includes(`${name}/${version}`),
      );
  }
  await project.run('node', ['--input-type=module', '--eval', imports.join('')]);
  await checkEmbeddedProxy(project);
  cpSync(EMBEDDED_CLUSTER, path.join(project.cwd, 'example'), { recursive: true });
  await project.run('node', ['--test', 'example/main.test.js']);
}

/** Installs one library from the files of `npm run tarballs`, with npm and with pnpm. */
export async function checkTarballInstall(
  directory: string,
  createSandbox: () => Sandbox,
): Promise<void> {
  const packages = listPublicPackages(['@undermoon/proxy-core']);
  for (const manager of ['npm', 'pnpm']) {
    const folder = mkdtempSync(path.join(directory, 'tarballs-'));
    const variable = `UNDERMOON_TARBALL_FOLDER=${manager === 'npm' ? '.' : folder}`;
    const filters = packages.map(({ name }) => `--filter=${name}`);
    capture('env', [variable, 'pnpm', ...filters, 'pack', '--pack-destination', folder]);
    const project = createSandbox();
    writeFileSync(path.join(project.cwd, 'package.json'), '{}');
    await project.run('sh', ['-c', `${manager} add "$0"/undermoon-proxy-core-*.tgz`, folder]);
    await checkEmbeddedProxy(project, manager);
  }
}

/** Compiles and runs the examples in the proxy's README. */
async function checkEmbeddedProxy(project: Sandbox, manager: string = 'npm'): Promise<void> {
  await project.run(manager, ['add', 'ioredis']);
  const examples = await readExamples(PROXY);
  await compileExamples(project.cwd, examples);
  await runExamples(project.cwd, examples);
}

function copyWorkingTree(directory: string): string {
  const repository = mkdtempSync(path.join(directory, 'git-'));
  const files = capture('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard']);
  for (const file of files.split('\0'))
    if (file !== '' && existsSync(path.join(ROOT, file)))
      cpSync(path.join(ROOT, file), path.join(repository, file));
  capture('git', ['init', '--quiet'], repository);
  commitAll(repository);
  return repository;
}

/** Returns the hash of the new commit. */
function commitAll(repository: string): string {
  const settings = [
    'user.name=rehearsal',
    'user.email=rehearsal@localhost',
    'commit.gpgsign=false',
  ];
  const git = (...args: string[]): string =>
    capture('git', [...settings.flatMap((setting) => ['-c', setting]), ...args], repository);
  git('add', '--all', '--force');
  git('commit', '--quiet', '--allow-empty', '--no-verify', '--message=rehearsal');
  return git('rev-parse', 'HEAD').trim();
}
