import { execFile } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';
import { startControlPlane } from '@undermoon/testkit';
import { IMAGE_ARCHIVE, NEXT_IMAGE, TOOLS } from '../../containers/images.ts';
import { realTarget, type Target } from '../target.ts';

const NODES_PROGRAM = path.join(import.meta.dirname, 'nodes.sh');
const NODES = ['node1', 'node2', 'node3'];

/** Starts a control plane and three nodes that have all images. They run until the lab in `directory` ends. */
export async function startRealKubernetes(directory: string): Promise<Target> {
  const programs = path.join(TOOLS, 'kubernetes/bin');
  Object.assign(process.env, {
    PATH: `${programs}:${process.env['PATH']}`,
    KUBEBUILDER_ASSETS: programs,
    UNDERMOON_ETCD: path.join(programs, 'etcd'),
    TMPDIR: directory,
  });
  const { kubeconfig } = await startControlPlane({ hasScheduler: true });
  const variables = { KUBECONFIG: kubeconfig, NODES_DIR: directory, NODE_IMAGES: IMAGE_ARCHIVE };
  const env = { ...process.env, ...variables };
  // Must not block: the relay between the API server and etcd runs in this process.
  const call = async (action: string, node: string): Promise<void> => {
    await promisify(execFile)(NODES_PROGRAM, [action, node.replace('node', '')], { env });
  };
  const nodeSwitch = {
    off: (node: string) => call('crash', node),
    on: (node: string) => call('up', node),
  };
  await Promise.all(NODES.map((node) => nodeSwitch.on(node)));
  return realTarget(kubeconfig, { nodeSwitch, otherImage: NEXT_IMAGE });
}
