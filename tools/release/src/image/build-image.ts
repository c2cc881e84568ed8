import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, realpathSync, rmSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import { APPS, collectPackages, writeFiles } from '../archives/package-files.ts';
import { readManifest } from '../archives/package-tree.ts';
import { type ContainerEngine, run } from './engine.ts';

const ROOT = path.join(import.meta.dirname, '../../../..');
const CONTEXT = path.join(ROOT, '.release/image');
/** Lets backups use an IAM role. */
const AWS_PACKAGE = path.join(ROOT, 'tools/release/node_modules/@aws-sdk/credential-provider-node');
/** The binary names in the images of undermoon 0.6.2. */
const ALIASES = {
  server_proxy: 'undermoon-proxy',
  mem_broker: 'undermoon-broker',
  coordinator: 'undermoon-coordinator',
};

/** Packs the built commands and their dependencies into the archive that the Dockerfile adds. */
export function packImageContext(): void {
  const commands = readdirSync(APPS);
  const tree = path.join(CONTEXT, 'undermoon');
  const roots = [...commands.map((name) => path.join(APPS, name)), realpathSync(AWS_PACKAGE)];
  rmSync(CONTEXT, { recursive: true, force: true });
  writeFiles(collectPackages(...roots), tree, /\/dist\/cli\.js$/);
  const bin = path.join(tree, 'node_modules/.bin');
  mkdirSync(bin);
  for (const name of commands) symlinkSync(`../${name}/dist/cli.js`, path.join(bin, name));
  for (const [alias, name] of Object.entries(ALIASES)) symlinkSync(name, path.join(bin, alias));
  // The files must not depend on the builder's umask, or belong to the image's user by chance.
  run(['chmod', '-R', 'u=rwX,go=rX', tree], { cwd: CONTEXT });
  const owner =
    process.platform === 'darwin'
      ? ['--uid=0', '--gid=0', '--no-xattrs']
      : ['--owner=0', '--group=0'];
  run(['tar', ...owner, '-cf', 'undermoon.tar', 'undermoon'], { cwd: CONTEXT });
  rmSync(tree, { recursive: true });
}

/** Builds the commands and their image. Returns the image name. */
export function buildImage(engine: ContainerEngine): string {
  run(['pnpm', 'exec', 'nx', 'run-many', '-t', 'build', '-p', 'tag:type:app'], { cwd: ROOT });
  packImageContext();
  const { version } = readManifest(path.join(APPS, 'undermoon'));
  const revision = execFileSync('git', ['rev-parse', 'HEAD'], {
    cwd: ROOT,
    encoding: 'utf8',
  });
  const image = `localhost/undermoon:${version}`;
  // The charts use the exact version, and compose.yaml uses major.minor.
  const tags = ['--tag', image, '--tag', image.replace(/\.\d+$/, '')];
  const buildArgs = [`VERSION=${version}`, `REVISION=${revision.trim()}`];
  const flags = buildArgs.flatMap((buildArg) => ['--build-arg', buildArg]);
  // Podman's default OCI format does not support HEALTHCHECK.
  const format = engine === 'podman' ? ['--format', 'docker'] : [];
  run([engine, 'build', ...format, ...flags, ...tags, '.'], { cwd: ROOT });
  return image;
}
