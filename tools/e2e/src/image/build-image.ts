import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { type ContainerEngine, run } from './engine.ts';

/** Where the Dockerfile is. */
const IMAGE_DIR: string = import.meta.dirname;

const COMMANDS = [
  'undermoon',
  'undermoon-proxy',
  'undermoon-broker',
  'undermoon-coordinator',
  'undermoon-operator',
];
const require = createRequire(import.meta.url);

/** Packs the commands as they would be published, and builds the image from that. Returns its name. */
export function buildImage(engine: ContainerEngine): string {
  const tarballs = path.join(IMAGE_DIR, 'tarballs');
  rmSync(tarballs, { recursive: true, force: true });
  mkdirSync(tarballs);
  const manifests = COMMANDS.map((name) => require.resolve(`${name}/package.json`));
  for (const manifest of manifests) {
    const cwd = path.dirname(manifest);
    run(['pnpm', '--silent', 'build'], { cwd });
    run(['pnpm', '--silent', 'pack', '--pack-destination', tarballs], { cwd });
  }
  const version = versionOf(manifests[0] ?? '');
  const revision = execFileSync('git', ['rev-parse', 'HEAD'], {
    cwd: IMAGE_DIR,
    encoding: 'utf8',
  });
  const image = `undermoon/undermoon:${version.replace(/\.\d+$/, '')}`;
  const facts = [`VERSION=${version}`, `REVISION=${revision.trim()}`];
  const flags = facts.flatMap((fact) => ['--build-arg', fact]);
  // Podman's own format has no health checks.
  const format = engine === 'podman' ? ['--format', 'docker'] : [];
  run([engine, 'build', ...format, ...flags, '--tag', image, '.'], { cwd: IMAGE_DIR });
  return image;
}

function versionOf(manifestFile: string): string {
  const manifest: unknown = JSON.parse(readFileSync(manifestFile, 'utf8'));
  const isVersioned = typeof manifest === 'object' && manifest !== null && 'version' in manifest;
  if (isVersioned && typeof manifest.version === 'string') return manifest.version;
  throw new Error(`${manifestFile} has no version`);
}
