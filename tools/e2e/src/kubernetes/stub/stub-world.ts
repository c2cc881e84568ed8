import {
  createKubernetesClient,
  type Kind,
  KINDS,
  type KubernetesClient,
  type KubernetesObject,
} from '@undermoon/kubernetes-client';
import { UNDERMOON } from '@undermoon/operator-core';
import { type KubernetesStub, type ObjectRef, startKubernetesStub } from '@undermoon/testkit';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { z } from 'zod';
import type { Target } from '../target.ts';
import { schedulePod } from './scheduler.ts';
import { mountSecretVolumes } from './secret-volumes.ts';
import { SimulatedCluster } from './simulated-cluster.ts';
import { type Workload, expandWorkload } from './workloads.ts';

const BROKER_TOKEN = 'broker';
const parsePod = once(
  z.object({
    spec: z.object({
      containers: z.array(z.object({ name: z.string(), image: z.string() })),
      initContainers: z.array(z.object({ name: z.string(), image: z.string() })).default([]),
    }),
    status: z.looseObject({ podIP: z.string().optional() }).default({}),
  }),
);

const parseObject = once(
  z.looseObject({
    apiVersion: z.string(),
    kind: z.string(),
    metadata: z.looseObject({
      name: z.string(),
      namespace: z.string().optional(),
      uid: z.string().optional(),
      generation: z.number().optional(),
      deletionTimestamp: z.string().optional(),
      labels: z.record(z.string(), z.string()).optional(),
      ownerReferences: z
        .array(
          z.object({ apiVersion: z.string(), kind: z.string(), name: z.string(), uid: z.string() }),
        )
        .optional(),
    }),
  }),
);

const READY = [
  { type: 'PodScheduled', status: 'True' },
  { type: 'Ready', status: 'True' },
];

/** Debounce interval. Each reconcile pass reads all objects. */
const DEBOUNCE_MS = 50;

/** Kinds that are deleted with their owners. */
const OWNED: readonly Kind[] = [
  KINDS.statefulSet,
  KINDS.deployment,
  KINDS.pod,
  KINDS.service,
  KINDS.serviceAccount,
  KINDS.role,
  KINDS.roleBinding,
  KINDS.podDisruptionBudget,
  KINDS.networkPolicy,
];

/** Memoizes parsing by object identity, which is safe because every change creates a new object. */
function once<T>(schema: z.ZodType<T>): (object: object) => T {
  const cache = new WeakMap<object, T>();
  return (object) => {
    const parsed = cache.get(object) ?? schema.parse(object);
    cache.set(object, parsed);
    return parsed;
  };
}

/**
 * Simulates the Kubernetes controllers and kubelets. Pods are created and report ready, but only brokers actually
 * run.
 */
class StubWorld {
  readonly stub: KubernetesStub;
  readonly #brokers = new Map<string, SimulatedCluster>();
  /** Holds the volumes of the brokers. */
  readonly #directory = mkdtempSync(path.join(tmpdir(), 'undermoon-pods-'));
  readonly #stopListening: () => void;
  #isWaiting = false;
  #timer: NodeJS.Timeout | null = null;
  #addresses = 0;
  #turn: Promise<void> = Promise.resolve();

  constructor(stub: KubernetesStub) {
    this.stub = stub;
    this.#stopListening = stub.store.listen(() => this.#onChange());
  }

  async close(): Promise<void> {
    this.#stopListening();
    clearTimeout(this.#timer ?? undefined);
    await this.#turn;
    await Promise.all([...this.#brokers.values()].map((broker) => broker.stop()));
    rmSync(this.#directory, { recursive: true });
  }

  /** Schedules one reconcile pass for a burst of changes. */
  #onChange(): void {
    if (this.#isWaiting) return;
    this.#isWaiting = true;
    this.#timer = setTimeout(() => {
      this.#turn = this.#turn.then(() => {
        this.#isWaiting = false;
        return this.#reconcile();
      });
    }, DEBOUNCE_MS);
  }

  async #reconcile(): Promise<void> {
    this.#collect();
    const pods = new Map<string, KubernetesObject[]>();
    for (const pod of this.#list(KINDS.pod)) {
      const owner = pod.metadata.ownerReferences?.[0]?.uid ?? '';
      pods.set(owner, [...(pods.get(owner) ?? []), pod]);
    }
    for (const kind of [KINDS.statefulSet, KINDS.deployment]) {
      for (const object of this.#list(kind)) {
        this.#fill(kind, object, pods.get(object.metadata.uid ?? '') ?? []);
      }
    }
    await Promise.all(this.#list(KINDS.pod).map((pod) => this.#run(pod)));
  }

  #list({ plural }: Kind): readonly KubernetesObject[] {
    return this.stub.store.list(plural).map(parseObject);
  }

  /** Garbage-collects objects whose owners were deleted. */
  #collect(): void {
    const present = new Set(
      [...OWNED, UNDERMOON].flatMap((kind) => this.#list(kind).map(({ metadata }) => metadata.uid)),
    );
    for (const kind of OWNED) {
      for (const object of this.#list(kind)) {
        const owners = object.metadata.ownerReferences ?? [];
        const isLeft = owners.length > 0 && owners.every(({ uid }) => !present.has(uid));
        if (isLeft && object.metadata.deletionTimestamp === undefined) this.#remove(kind, object);
      }
    }
  }

  /** Creates and deletes pods to match a StatefulSet or Deployment. */
  #fill(kind: Kind, object: KubernetesObject, all: readonly KubernetesObject[]): void {
    const workload = expandWorkload(object);
    for (const claim of workload.claims) this.#make(KINDS.persistentVolumeClaim, claim);
    for (const pod of workload.pods) this.#makePod(pod);
    const desired = new Set(workload.pods.map(({ metadata }) => metadata.name));
    for (const pod of all) {
      const isOld = workload.isReplacing && getRevision(pod) !== workload.revision;
      const isEnding = pod.metadata.deletionTimestamp !== undefined;
      if ((!desired.has(pod.metadata.name) || isOld) && !isEnding) this.#remove(KINDS.pod, pod);
    }
    this.#setStatus(kind, object, buildStatus(object, workload, all));
  }

  /** Simulates the kubelet for one pod. */
  async #run(pod: KubernetesObject): Promise<void> {
    const { name, namespace = '', deletionTimestamp, labels = {} } = pod.metadata;
    const key = `${namespace}/${name}`;
    if (deletionTimestamp !== undefined) {
      await this.#brokers.get(key)?.stop();
      this.#brokers.delete(key);
      this.stub.store.remove(toRef(KINDS.pod, pod), { graceSeconds: 0 });
      return;
    }
    const { spec, status } = parsePod(pod);
    if (status['containerStatuses'] !== undefined) return;
    const missing = [...spec.initContainers, ...spec.containers].find(({ image }) =>
      image.includes('.invalid/'),
    );
    if (missing !== undefined) {
      const waiting = { reason: 'ErrImagePull', message: `no such image: ${missing.image}` };
      const containerStatuses = [{ name: missing.name, started: false, state: { waiting } }];
      this.#setStatus(KINDS.pod, pod, {
        phase: 'Pending',
        conditions: [{ type: 'Ready', status: 'False' }],
        containerStatuses,
      });
      return;
    }
    this.#addresses += 1;
    const podIP = `127.${Math.floor(this.#addresses / 250) + 10}.0.${(this.#addresses % 250) + 1}`;
    const isBroker = labels['app.kubernetes.io/component'] === 'broker';
    if (isBroker && !(await this.#startBroker(pod, podIP))) return;
    const containerStatuses = spec.containers.map((container) => ({
      name: container.name,
      started: true,
      state: { running: {} },
    }));
    this.#setStatus(KINDS.pod, pod, {
      phase: 'Running',
      podIP,
      conditions: READY,
      containerStatuses,
    });
  }

  /** Returns false if a Secret is missing or the broker fails to start. */
  async #startBroker(pod: KubernetesObject, ip: string): Promise<boolean> {
    const { name, namespace = '', labels = {} } = pod.metadata;
    const cluster = labels['app.kubernetes.io/instance'] ?? '';
    const env = mountSecretVolumes(
      this.stub.store,
      pod,
      path.join(this.#directory, namespace, name),
    );
    if (env === null) return false;
    const broker = new SimulatedCluster({
      address: `${ip}:7799`,
      token: { file: env.get('UNDERMOON_TOKEN_FILE') ?? '' },
      tls: {
        certFile: env.get('UNDERMOON_TLS_CERT_FILE'),
        keyFile: env.get('UNDERMOON_TLS_KEY_FILE'),
        caFile: env.get('UNDERMOON_TLS_CA_FILE'),
        serverName: `${cluster}-broker.${namespace}.svc.cluster.local`,
      },
      configMap: `${cluster}-metadata`,
      namespace,
      connection: { server: this.stub.server, token: () => BROKER_TOKEN, ca: null },
    });
    try {
      await broker.start();
    } catch (error) {
      console.error(`${name} failed to start:`, error);
      await broker.stop();
      // Retry, as the kubelet restarts a container that exits.
      this.#onChange();
      return false;
    }
    this.#brokers.set(`${namespace}/${name}`, broker);
    return true;
  }

  #makePod(pod: KubernetesObject): void {
    if (this.stub.store.get(toRef(KINDS.pod, pod)) !== null) return;
    this.#make(KINDS.pod, schedulePod(pod, this.#list(KINDS.node), this.#list(KINDS.pod)));
  }

  #make(kind: Kind, object: KubernetesObject): void {
    const ref = toRef(kind, object);
    if (this.stub.store.get(ref) === null) this.stub.store.create(ref, object);
  }

  #remove(kind: Kind, object: KubernetesObject): void {
    this.stub.store.remove(toRef(kind, object), {});
  }

  #setStatus(
    kind: Kind,
    object: KubernetesObject,
    status: Readonly<Record<string, unknown>>,
  ): void {
    const ref = toRef(kind, object);
    const found = this.stub.store.get(ref);
    if (found === null || isDeepStrictEqual(found['status'], status)) return;
    this.stub.store.patch(ref, { fields: { status }, isStatus: true });
  }
}

const toRef = ({ plural }: Kind, { metadata }: KubernetesObject): ObjectRef => ({
  plural,
  namespace: metadata.namespace ?? '',
  name: metadata.name,
});

const getRevision = ({ metadata }: KubernetesObject): string | undefined =>
  metadata.labels?.['controller-revision-hash'];

function buildStatus(
  { metadata }: KubernetesObject,
  { revision }: Workload,
  pods: readonly KubernetesObject[],
): Readonly<Record<string, unknown>> {
  const ready = pods.filter((pod) => parsePod(pod).status.podIP !== undefined);
  const updated = pods.filter((pod) => getRevision(pod) === revision);
  return {
    observedGeneration: metadata.generation,
    replicas: pods.length,
    readyReplicas: ready.length,
    updatedReplicas: updated.length,
    currentRevision: updated.length === pods.length ? revision : 'an older one',
    updateRevision: revision,
  };
}

/** Starts an in-process Kubernetes stub. */
export async function stubTarget(): Promise<Target> {
  const stub = await startKubernetesStub();
  // As in the brokers' Role. Only the operator creates the metadata ConfigMap, with its labels.
  stub.cannotCreate.add(BROKER_TOKEN);
  const world = new StubWorld(stub);
  const connect = (): KubernetesClient =>
    createKubernetesClient({ server: stub.server, token: null, ca: null });
  const kubernetes = connect();
  return {
    name: 'in-process stub',
    stub,
    kubernetes,
    connect,
    nodes: [],
    nodeSwitch: null,
    otherImage: null,
    kubeconfig: null,
    close: async () => {
      await kubernetes.close();
      await world.close();
      await stub[Symbol.asyncDispose]();
    },
  };
}
