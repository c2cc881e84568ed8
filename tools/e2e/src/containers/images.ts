// A lab has no outside network, so podman prepares its images beforehand. They are kept in .tools, where a stand-in cannot
// be mistaken for the official image of the same name.
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { VALKEY_IMAGE, VALKEY_VERSION } from '@undermoon/cluster-meta';
import { fetchNode } from '@undermoon/release/archives/node-runtime';
import { buildImage } from '@undermoon/release/image/build-image';
import { readVersion, runIn } from '../previous-release/checkout.ts';

const ROOT = path.resolve(import.meta.dirname, '../../../..');
export const TOOLS: string = path.join(ROOT, '.tools');
const STORE = path.join(TOOLS, 'podman');
/** Has every image that compose.yaml, the charts and the nodes need. */
export const IMAGE_ARCHIVE: string = path.join(STORE, 'images.tar');
/** Another name of the undermoon image, for upgrades. */
export const NEXT_IMAGE = 'localhost/undermoon:next';
const PAUSE_IMAGE = 'localhost/pause';
const DEBIAN_IMAGE = 'localhost/debian';
const STAND_IN_LABEL = 'io.undermoon.stand-in';
/** Debian has another release of Valkey, so this copies the one that the tests use. The build fails if that is outdated. */
const VALKEY_STAND_IN = `COPY bin /opt/valkey/bin
COPY lib /opt/valkey/lib
RUN ln -s /opt/valkey/bin/valkey-* /usr/local/bin/ && valkey-server --version | grep -F v=${VALKEY_VERSION}.
RUN install -d -o 999 -g 999 /data
WORKDIR /data
VOLUME /data`;

/** Builds the undermoon image, writes `IMAGE_ARCHIVE` and returns the image's name. Prints which base images are stand-ins. */
export function saveImages(previous?: string): string {
  configurePodman();
  const node = readDefault('Dockerfile', /NODE_IMAGE=(\S+)/);
  const etcd = readDefault('compose.yaml', /ETCD_IMAGE:-([^}]+)/);
  provide(node, 'COPY bin/node /usr/local/bin/\nRUN useradd --uid 1000 --create-home node');
  provide(VALKEY_IMAGE, VALKEY_STAND_IN, path.join(TOOLS, 'valkey'));
  provide(etcd, '');
  const image = buildImage('podman');
  podman('tag', image, NEXT_IMAGE);
  if (!exists(PAUSE_IMAGE)) build(PAUSE_IMAGE, `FROM ${node}\nENTRYPOINT ["sleep", "infinity"]`);
  const names = [image, image.replace(/\.\d+$/, ''), NEXT_IMAGE, PAUSE_IMAGE, VALKEY_IMAGE, etcd];
  if (previous !== undefined) {
    // Its `npm run image` would prefer Docker.
    const script =
      "(await import('./tools/release/src/image/build-image.ts')).buildImage('podman')";
    runIn(previous, 'node', ...process.execArgv, '--input-type=module', '--eval', script);
    names.push(`localhost/undermoon:${readVersion(previous)}`);
  }
  rmSync(IMAGE_ARCHIVE, { force: true });
  podman('save', '--quiet', '--multi-image-archive', '--output', IMAGE_ARCHIVE, ...names);
  return image;
}

function configurePodman(): void {
  mkdirSync(STORE, { recursive: true });
  // Root in a sandbox may not raise its limits to podman's defaults.
  process.env['CONTAINERS_CONF'] = write(
    'containers.conf',
    '[containers]\ndefault_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]\n[engine]\nruntime = "runc"\n',
  );
  const images = path.join(realpathSync(STORE), 'images');
  process.env['CONTAINERS_STORAGE_CONF'] = write(
    'storage.conf',
    `[storage]\ndriver = "overlay"\ngraphroot = "${images}"\nrunroot = "/run/undermoon-podman"\n`,
  );
  // Builds then use the machine's network, and add no bridge or firewall rule.
  process.env['BUILDAH_ISOLATION'] = 'chroot';
}

function write(name: string, text: string): string {
  writeFileSync(path.join(STORE, name), text);
  return path.join(STORE, name);
}

function readDefault(file: string, pattern: RegExp): string {
  const name = pattern.exec(readFileSync(path.join(ROOT, file), 'utf8'))?.[1];
  if (name === undefined) throw new Error(`${file} does not match ${pattern}`);
  return name;
}

/** Pulls a base image, or else builds a stand-in from Debian with these Dockerfile instructions. `context` defaults to Node.js. */
function provide(image: string, instructions: string, context?: string): void {
  if (!exists(image) && spawnSync('podman', ['pull', image]).status !== 0) {
    if (!exists(DEBIAN_IMAGE)) {
      const base = 'FROM scratch\nCOPY . /\nENV PATH=/usr/local/bin:/usr/sbin:/usr/bin';
      build(DEBIAN_IMAGE, `${base}\nLABEL ${STAND_IN_LABEL}=true`, path.join(TOOLS, 'stand-in'));
    }
    build(
      image,
      `FROM ${DEBIAN_IMAGE}\n${instructions}`,
      context ?? fetchNode(process.arch, TOOLS),
    );
  }
  const isStandIn = podman('image', 'inspect', image).includes(STAND_IN_LABEL);
  console.info(`${image}: ${isStandIn ? 'a stand-in, because it cannot be pulled' : 'official'}`);
}

function exists(image: string): boolean {
  return spawnSync('podman', ['image', 'exists', image]).status === 0;
}

function build(image: string, text: string, context: string = import.meta.dirname): void {
  const flags = ['--quiet', '--layers=false', '--format', 'docker', '--tag', image];
  podman('build', ...flags, '--file', write('Dockerfile', text), context);
}

function podman(...args: readonly string[]): string {
  return execFileSync('podman', args, { encoding: 'utf8' });
}
