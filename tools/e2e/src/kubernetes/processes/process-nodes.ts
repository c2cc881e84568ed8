import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import {
  createKubernetesClient,
  type Kind,
  KINDS,
  type KubernetesClient,
  KubernetesError,
  type KubernetesObject,
} from '@undermoon/kubernetes-client';
import { type ControlPlane, startControlPlane } from '@undermoon/testkit';
import { z } from 'zod';
import { installPrograms } from '../../compose/lab-project.ts';
import { Network } from '../../chaos/network.ts';
import { startNameServer } from '../../compose/name-server.ts';
import { realTarget, type Target } from '../target.ts';
import { ProcessPod } from './process-pod.ts';

const NODES = ['node1', 'node2', 'node3'];
const HEARTBEAT_MS = 10_000;
const ACCOUNT_FOLDER = '/run/secrets/kubernetes.io/serviceaccount';
const VOLUME: Kind = { apiVersion: 'v1', kind: 'PersistentVolume', plural: 'persistentvolumes' };
const KUBELET = { fieldManager: 'kubelet' };

const specSchema = z.object({ nodeName: z.string().optional(), subdomain: z.string().optional() });
const claimSpecSchema = z.object({
  resources: z.object({ requests: z.unknown() }),
  storageClassName: z.string().optional(),
});

/**
 * Starts a real control plane with three simulated nodes, whose pods are processes. Must be called inside the lab,
 * which ends whatever is left.
 */
export async function startProcessTarget(): Promise<Target> {
  const network = new Network();
  process.env['PATH'] = installPrograms();
  const plane = await startControlPlane({ hasScheduler: true });
  await exposeApiServer(plane, network.client.ip);
  const { server, token, ca } = plane;
  const nodes = new ProcessNodes(
    createKubernetesClient({ server, token: () => token, ca }),
    network,
  );
  await startNameServer(network.client.ip, { get: (name) => nodes.resolve(name) }, false);
  await nodes.start();
  const target = await realTarget(plane.kubeconfig, {
    nodeSwitch: nodes,
    otherImage: 'localhost/undermoon:next',
  });
  const close = async (): Promise<void> => {
    await nodes.stop();
    await target.close();
    await plane[Symbol.asyncDispose]();
  };
  return { ...target, name: 'a real control plane, with processes as pods', close };
}

/** Lets pods use the API server, all as its administrator. */
async function exposeApiServer({ server, token, ca }: ControlPlane, ip: string): Promise<void> {
  mkdirSync(ACCOUNT_FOLDER, { recursive: true });
  writeFileSync(`${ACCOUNT_FOLDER}/token`, token);
  writeFileSync(`${ACCOUNT_FOLDER}/ca.crt`, ca);
  const port = Number(new URL(server).port);
  const relay = createServer((socket) =>
    pipeline(socket, connect(port, '127.0.0.1'), socket, () => undefined),
  );
  await once(relay.listen(443, ip), 'listening');
}

/** Takes the place of the kubelets, the volume provisioner and the cluster's DNS. */
class ProcessNodes {
  readonly #kubernetes: KubernetesClient;
  readonly #network: Network;
  readonly #stopped = new AbortController();
  readonly #poweredOn = new Set(NODES);
  /** By UID. */
  readonly #pods = new Map<string | undefined, ProcessPod>();
  #heartbeat: NodeJS.Timeout | undefined;

  constructor(kubernetes: KubernetesClient, network: Network) {
    this.#kubernetes = kubernetes;
    this.#network = network;
  }

  async start(): Promise<void> {
    await this.#reportNodes();
    this.#heartbeat = setInterval(() => void this.#reportNodes(), HEARTBEAT_MS);
    void this.#follow(KINDS.pod, (pod, isGone) => this.#onPod(pod, isGone));
    void this.#follow(KINDS.persistentVolumeClaim, (claim) => this.#provision(claim));
  }

  async stop(): Promise<void> {
    clearInterval(this.#heartbeat);
    this.#stopped.abort();
    for (const node of NODES) await this.off(node);
  }

  async off(node: string): Promise<void> {
    this.#poweredOn.delete(node);
    const lost = [...this.#pods].filter(
      ([, { object }]) => specSchema.parse(object['spec']).nodeName === node,
    );
    for (const [uid] of lost) this.#pods.delete(uid);
    await Promise.all(lost.map(([, pod]) => pod.kill()));
  }

  async on(node: string): Promise<void> {
    this.#poweredOn.add(node);
    await this.#reportNodes();
    for (const pod of (await this.#kubernetes.list(KINDS.pod)).items) await this.#onPod(pod, false);
  }

  /** Resolves the name of a pod, or that of a Service to one of its ready pods. */
  resolve(host: string): string | undefined {
    if (host === 'kubernetes.default.svc') return this.#network.client.ip;
    const hasName = ({ object, isReady }: ProcessPod): boolean => {
      const { name, namespace, labels = {}, deletionTimestamp } = object.metadata;
      const { subdomain } = specSchema.parse(object['spec']);
      const clients = labels['undermoonName'];
      const services = isReady && deletionTimestamp === undefined ? [subdomain, clients] : [];
      return [`${name}.${subdomain}`, ...services].some(
        (one) => host === `${one}.${namespace}.svc.cluster.local`,
      );
    };
    return [...this.#pods.values()].find(hasName)?.ip;
  }

  async #reportNodes(): Promise<void> {
    for (const name of this.#poweredOn) {
      const metadata = { name, labels: { 'kubernetes.io/hostname': name } };
      const node = { apiVersion: 'v1', kind: 'Node', metadata };
      const capacity = { cpu: '8', memory: '32Gi', pods: '110' };
      const conditions = [
        { type: 'Ready', status: 'True', lastHeartbeatTime: new Date().toISOString() },
      ];
      const status = { capacity, allocatable: capacity, conditions };
      await this.#kubernetes.apply(KINDS.node, node, KUBELET);
      await this.#kubernetes.apply(
        KINDS.node,
        { ...node, status },
        { ...KUBELET, subresource: 'status' },
      );
    }
  }

  async #follow(
    kind: Kind,
    onObject: (object: KubernetesObject, isGone: boolean) => Promise<void>,
  ): Promise<void> {
    const { signal } = this.#stopped;
    while (!signal.aborted) {
      const { items, resourceVersion } = await this.#kubernetes.list(kind);
      for (const item of items) await onObject(item, false);
      for await (const { type, object } of this.#kubernetes.watch(kind, {
        resourceVersion,
        signal,
      })) {
        if (object !== null && type !== 'bookmark') await onObject(object, type === 'deleted');
      }
    }
  }

  async #onPod(object: KubernetesObject, isGone: boolean): Promise<void> {
    const { uid } = object.metadata;
    const running = this.#pods.get(uid);
    if (isGone) {
      this.#pods.delete(uid);
      await running?.kill();
    } else if (running !== undefined) {
      running.object = object;
    } else if (this.#poweredOn.has(specSchema.parse(object['spec']).nodeName ?? '')) {
      const pod = new ProcessPod(this.#kubernetes, this.#network, object);
      this.#pods.set(uid, pod);
      pod.run().catch((error: unknown) => {
        // The pod was force-deleted, and another one may have its name.
        const isDeleted =
          error instanceof KubernetesError && [404, 409, 422].includes(error.status);
        if (!isDeleted && !this.#stopped.signal.aborted) throw error;
      });
    }
  }

  async #provision(claim: KubernetesObject): Promise<void> {
    const { name, namespace, uid } = claim.metadata;
    const { resources, storageClassName } = claimSpecSchema.parse(claim['spec']);
    const spec = {
      capacity: resources.requests,
      storageClassName,
      accessModes: ['ReadWriteOnce'],
      hostPath: { path: '/unused' },
      claimRef: { name, namespace, uid },
    };
    const { apiVersion, kind } = VOLUME;
    await this.#kubernetes.apply(
      VOLUME,
      { apiVersion, kind, metadata: { name: `pv-${uid}` }, spec },
      KUBELET,
    );
  }
}
