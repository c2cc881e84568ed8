import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import path from 'node:path';
import { type ContainerEngine, run } from './engine.ts';

const ROOT = path.join(import.meta.dirname, '../../../..');

const COMMANDS = [
  'undermoon',
  'undermoon-proxy',
  'undermoon-broker',
  'undermoon-coordinator',
  'undermoon-operator',
];

/** Packs the commands as for publishing and builds the image from the tarballs. Returns the image name. */
export function buildImage(engine: ContainerEngine): string {
  const tarballs = path.join(ROOT, '.release/image');
  rmSync(tarballs, { recursive: true, force: true });
  mkdirSync(tarballs, { recursive: true });
  const manifests = COMMANDS.map((name) => path.join(ROOT, 'apps', name, 'package.json'));
  for (const manifest of manifests) {
    const cwd = path.dirname(manifest);
    run(['pnpm', '--silent', 'build'], { cwd });
    run(['pnpm', '--silent', 'pack', '--pack-destination', tarballs], { cwd });
  }
  const version = readVersion(manifests[0] ?? '');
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

function readVersion(manifestFile: string): string {
  const manifest: unknown = JSON.parse(readFileSync(manifestFile, 'utf8'));
  const isVersioned = typeof manifest === 'object' && manifest !== null && 'version' in manifest;
  if (isVersioned && typeof manifest.version === 'string') return manifest.version;
  throw new Error(`${manifestFile} has no version`);
}
