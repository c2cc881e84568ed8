import { execFile, execFileSync, spawnSync } from 'node:child_process';
import { existsSync, renameSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { findKubernetes, onProcessExit, startControlPlane } from '@undermoon/testkit';
import { buildImage } from '@undermoon/release/image/build-image';
import type { NodeSwitch } from '../target.ts';

const NODES_PROGRAM = fileURLToPath(new URL('nodes.sh', import.meta.url));
const ROOT = fileURLToPath(new URL('../../../../..', import.meta.url));
const FETCHED = path.join(ROOT, '.tools', 'kubernetes');
const PACKAGES = [
  'kubernetes-server>=1.34',
  'kubernetes-node>=1.34',
  'kubernetes-client>=1.34',
  'coredns',
  'etcd',
];
/** Programs that must be installed. Debian packages all of them. */
const PROGRAMS = ['containerd', 'runc', 'nft', 'ip', 'nsenter', 'podman'];
const NODES = [1, 2, 3];

/** A real multi-node Kubernetes cluster on this machine. */
export interface RealKubernetes {
  readonly kubeconfig: string;
  readonly nodeSwitch: NodeSwitch;
  /** A second undermoon image, for upgrade scenarios. */
  readonly otherImage: string;
  close(): Promise<void>;
}

const UNDERMOON = 'localhost/undermoon';
/** The operator's default Redis image. */
const REDIS_IMAGE = 'docker.io/valkey/valkey:8';
/** The tag that the tested operator uses, and a second tag for the same image. The charts use the exact version. */
const TAGS = ['0.1', 'next'];

/** Returns the reason why `startRealKubernetes` cannot run on this machine, or `null` if it can. */
export function findNodesBlocker(): string | null {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'requires root on Linux';
  const missing = PROGRAMS.filter((name) => spawnSync('which', [name]).status !== 0);
  return missing.length === 0 ? null : `these programs are missing: ${missing.join(', ')}`;
}

/**
 * Starts a control plane and three nodes, preloaded with UNDERMOON_IMAGE or an image of this checkout. The Kubernetes binaries come
 * from KUBEBUILDER_ASSETS or are fetched from conda-forge.
 */
export async function startRealKubernetes(): Promise<RealKubernetes> {
  findPrograms();
  const images = makeImages();
  const plane = await startControlPlane({ hasScheduler: true });
  const folder = await mkdtemp(path.join(tmpdir(), 'undermoon-nodes-'));
  const env = { ...process.env, KUBECONFIG: plane.kubeconfig, NODES_DIR: folder };
  // Must not block: the relay between the API server and etcd runs in this process.
  const nodes = async (...args: readonly string[]): Promise<void> => {
    await promisify(execFile)(NODES_PROGRAM, args, { env });
  };
  // Otherwise the nodes would outlive this process.
  const forget = onProcessExit(() => void spawnSync(NODES_PROGRAM, ['down'], { env }));
  const close = async (): Promise<void> => {
    await nodes('down');
    forget();
    await rm(folder, { recursive: true, force: true });
    await plane[Symbol.asyncDispose]();
  };
  try {
    for (const node of NODES) await nodes('up', `${node}`);
    await nodes('load', ...images);
  } catch (error) {
    await close();
    throw error;
  }
  const getNodeNumber = (node: string): string => /\d+$/.exec(node)?.[0] ?? node;
  const nodeSwitch = {
    off: (node: string) => nodes('crash', getNodeNumber(node)),
    on: (node: string) => nodes('up', getNodeNumber(node)),
  };
  return { kubeconfig: plane.kubeconfig, nodeSwitch, otherImage: `${UNDERMOON}:next`, close };
}

/** Sets KUBEBUILDER_ASSETS, after fetching Kubernetes if it is not installed. */
export function findPrograms(): void {
  const found = findKubernetes();
  if (found !== null) {
    process.env['KUBEBUILDER_ASSETS'] = found;
    return;
  }
  if (!existsSync(FETCHED)) {
    console.info('fetching Kubernetes from conda-forge');
    const partial = `${FETCHED}.partial-${process.pid}`;
    const args = ['create', '--yes', '--quiet', '--prefix', partial, '--override-channels'];
    execFileSync('micromamba', [...args, '--channel', 'conda-forge', ...PACKAGES], {
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    renameSync(partial, FETCHED);
  }
  process.env['KUBEBUILDER_ASSETS'] = path.join(FETCHED, 'bin');
  process.env['UNDERMOON_ETCD'] ??= path.join(FETCHED, 'bin', 'etcd');
}

function makeImages(): readonly string[] {
  const podman = (...args: readonly string[]): void => {
    execFileSync('podman', args, { stdio: ['ignore', 'ignore', 'inherit'] });
  };
  const built = process.env['UNDERMOON_IMAGE'] ?? buildImage('podman');
  const images = [...TAGS, built.slice(built.lastIndexOf(':') + 1)].map(
    (tag) => `${UNDERMOON}:${tag}`,
  );
  for (const image of images) podman('tag', built, image);
  if (spawnSync('podman', ['image', 'exists', REDIS_IMAGE]).status !== 0) {
    podman('pull', REDIS_IMAGE);
  }
  // The pause image for pod sandboxes.
  execFileSync('podman', ['build', '--quiet', '--tag', 'localhost/pause', '-'], {
    input: `FROM ${built}\nENTRYPOINT ["sleep", "infinity"]\n`,
    stdio: ['pipe', 'ignore', 'inherit'],
  });
  return [...images, REDIS_IMAGE];
}
