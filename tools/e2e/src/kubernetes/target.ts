import { readFileSync } from 'node:fs';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import {
  createKubernetesClient,
  type KubernetesClient,
  type KubernetesConnection,
  KINDS,
} from '@undermoon/kubernetes-client';
import type { KubernetesStub } from '@undermoon/testkit';
import { parse } from 'yaml';
import { z } from 'zod';

/** Powers Kubernetes nodes off and on. */
export interface NodeSwitch {
  off(node: string): Promise<void>;
  on(node: string): Promise<void>;
}

/** A real or stub Kubernetes cluster that scenarios run against. */
export interface Target {
  readonly name: string;
  readonly kubernetes: KubernetesClient;
  /** Creates a new client. The caller must close it. */
  connect(): KubernetesClient;
  /** Names of the ready nodes. Without nodes, no pods run. */
  readonly nodes: readonly string[];
  readonly nodeSwitch: NodeSwitch | null;
  /** A second undermoon image for upgrade scenarios, or `null` if there is none. */
  readonly otherImage: string | null;
  /** Path of the kubeconfig file for `helm`, or `null` for the stub. */
  readonly kubeconfig: string | null;
  /** The stub, or `null` for a real cluster. */
  readonly stub: KubernetesStub | null;
  close(): Promise<void>;
}

const clusterSchema = z.object({
  cluster: z.object({
    server: z.string(),
    'certificate-authority': z.string().optional(),
    'certificate-authority-data': z.string().optional(),
  }),
});
const userSchema = z.object({ user: z.object({ token: z.string() }) });
const kubeconfigSchema = z.object({
  clusters: z.tuple([clusterSchema], clusterSchema),
  users: z.tuple([userSchema], userSchema),
});

/** Connects to the cluster in a kubeconfig file. Only token authentication is supported. */
export async function realTarget(
  kubeconfig: string,
  { nodeSwitch, otherImage }: Pick<Target, 'nodeSwitch' | 'otherImage'>,
): Promise<Target> {
  const connection = connectionIn(kubeconfig);
  const connect = (): KubernetesClient => createKubernetesClient(connection);
  const kubernetes = connect();
  const { items } = await kubernetes.list(KINDS.node);
  const nodeSchema = z.object({
    status: z.object({ conditions: z.array(z.object({ type: z.string(), status: z.string() })) }),
  });
  const nodes = items.filter((item) =>
    nodeSchema
      .parse(item)
      .status.conditions.some(({ type, status }) => type === 'Ready' && status === 'True'),
  );
  return {
    name: connection.server,
    kubernetes,
    connect,
    nodes: nodes.map(({ metadata }) => metadata.name),
    nodeSwitch,
    otherImage,
    kubeconfig,
    stub: null,
    close: () => kubernetes.close(),
  };
}

function connectionIn(file: string): KubernetesConnection {
  const parsed = kubeconfigSchema.safeParse(parse(readFileSync(file, 'utf8')));
  if (!parsed.success) throw new Error(`${file} must contain a server and a user with a token`);
  const [{ cluster }] = parsed.data.clusters;
  const [{ user }] = parsed.data.users;
  const data = cluster['certificate-authority-data'];
  const caFile = cluster['certificate-authority'];
  const ca =
    data === undefined
      ? caFile === undefined
        ? null
        : readFileSync(caFile, 'utf8')
      : Buffer.from(data, 'base64').toString();
  return { server: cluster.server, token: () => user.token, ca };
}

/**
 * Uses the program in KUBERNETES_TEST_NODES to stop and start nodes by the number in their names: `crash 2`, `up
 * 2`.
 */
export function namedSwitch(): NodeSwitch | null {
  const program = process.env['KUBERNETES_TEST_NODES'] ?? '';
  if (program === '') return null;
  const call = async (action: string, node: string): Promise<void> => {
    await promisify(execFile)(program, [action, /\d+$/.exec(node)?.[0] ?? node]);
  };
  return { off: (node) => call('crash', node), on: (node) => call('up', node) };
}
