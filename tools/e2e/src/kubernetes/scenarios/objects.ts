import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { toClusterName } from '@undermoon/admin/internal';
import { HOST_PORTS } from '@undermoon/cluster-meta';
import {
  type Kind,
  KINDS,
  type KubernetesClient,
  KubernetesError,
  type KubernetesObject,
} from '@undermoon/kubernetes-client';
import { UNDERMOON, type UndermoonStatus } from '@undermoon/operator-core';
import { type KubernetesStub, startProgram, StubApiError, until } from '@undermoon/testkit';
import { programFile } from '../../programs.ts';
import type { TestedCluster } from '../cluster.ts';
import type { Scenario, Scene } from '../scenario.ts';

const STEP_MS = 60_000;
const QUIET_MS = 3000;
const CLUSTERS = 50;
const MANY_MS = 180_000;
/** The operator reconciles every cluster at least once in this time. */
const ROUND_MS = 31_000;
/**
 * The operator's anonymous memory swings between 45 and 75 MB with garbage collection, and must stay below the chart's
 * request of 96 MiB. The rest of its resident memory is mapped files, mostly the Node.js binary, whose size
 * depends on the Node.js release, and which the kernel can share and reclaim.
 */
const ANONYMOUS_MEGABYTES_MAX = 85;
/** Leaves a tenth of the chart's memory limit of 200 MiB free, even if the pod is charged for all of the binary. */
const PEAK_MEGABYTES_MAX = 180;
const STUB: Scenario['needs'] = ['the Kubernetes stub'];

/** The kinds of objects that a cluster owns. */
const KINDS_OF_CLUSTERS: readonly Kind[] = [
  KINDS.statefulSet,
  KINDS.deployment,
  KINDS.pod,
  KINDS.persistentVolumeClaim,
  KINDS.service,
  KINDS.secret,
  KINDS.configMap,
  KINDS.podDisruptionBudget,
  KINDS.networkPolicy,
];

/** Scenarios for the operator's handling of Kubernetes objects. They need no running pods. */
export const OBJECTS: readonly Scenario[] = [
  {
    name: 'invalid specs are rejected with a helpful message',
    needs: [],
    run: async (scene) => {
      for (const [spec, field] of [
        [{ [scene.sizeField]: 0 }, scene.sizeField],
        [{ replicasPerShard: 3 }, 'replicasPerShard'],
        [{ clusterName: 'not a name' }, 'clusterName'],
        [{ clusterName: 'n'.repeat(32) }, 'clusterName'],
        [{ durability: 'none' }, 'durability'],
      ] as const) {
        const outcome = await scene
          .cluster('refused', spec)
          .apply()
          .then(
            () => 'nothing',
            (error: unknown) => String(error),
          );
        if (!outcome.includes(field)) throw new Error(`${field}: ${outcome}`);
      }
      const fixed = scene.cluster('fixed', { paused: true });
      await fixed.apply();
      const outcome = await fixed.apply({ clusterName: 'other' }).catch(String);
      if (!String(outcome).includes('cannot be changed')) throw new Error(String(outcome));
      await fixed.remove();
    },
  },
  {
    name: 'objects of others are neither adopted nor deleted',
    needs: STUB,
    run: async (scene) => {
      const { namespace, target } = scene;
      const { kubernetes } = target;
      const create = (kind: Kind, name: string, labels = {}): Promise<KubernetesObject> => {
        const metadata = { name, namespace, labels };
        return kubernetes.create(kind, { apiVersion: kind.apiVersion, kind: kind.kind, metadata });
      };
      const claim = KINDS.persistentVolumeClaim;
      const backup = await create(claim, 'backup-taken-a-7', {
        'app.kubernetes.io/name': 'undermoon',
        'app.kubernetes.io/instance': 'taken',
        'app.kubernetes.io/managed-by': 'undermoon-operator',
      });
      const foreign = await create(claim, 'data-taken-b-0');
      const cluster = scene.cluster('taken', { deletionPolicy: 'Delete' });
      await cluster.apply();
      const isReported = async (): Promise<boolean> =>
        JSON.stringify(await cluster.object()).includes('data-taken-b-0 already exists');
      await until('the conflict is reported', isReported, { timeoutMs: STEP_MS });
      await cluster.remove();
      await cluster.untilGone(STEP_MS);
      for (const { metadata } of [backup, foreign]) {
        const found = await kubernetes.get(claim, metadata.name, namespace);
        assert.deepEqual(found?.metadata, metadata);
        await kubernetes.remove(claim, metadata.name, namespace);
      }
    },
  },
  {
    name: 'scale 1 → 3 → 2 → 5 → 1: no pod, volume or proxy is left over',
    needs: STUB,
    run: async (scene) => {
      const cluster = scene.cluster('scaled');
      await cluster.apply();
      await cluster.untilReady(STEP_MS);
      // `kubectl scale` writes the field `scale`.
      for (const [field, size] of [
        [scene.sizeField, 3],
        [scene.sizeField, 2],
        ['scale', 5],
        ['scale', 1],
      ] as const) {
        const object = await cluster.object();
        assert(object !== null);
        const spec = { ...(object['spec'] as object), [field]: size };
        await scene.target.kubernetes.replace(UNDERMOON, { ...object, spec });
        await cluster.untilReady(STEP_MS);
        await untilObjectsMatch(scene, cluster, size, 1);
        const synced = { ...spec, scale: size, [scene.sizeField]: size };
        assert.deepEqual((await cluster.object())?.['spec'], synced);
      }
      await removeAll(scene, cluster);
    },
  },
  {
    name: 'the other layout is refused for a running cluster and for its retained data',
    needs: STUB,
    run: async (scene) => {
      const { kubernetes } = scene.target;
      const cluster = scene.cluster('switched');
      await cluster.apply();
      await cluster.untilReady(STEP_MS);
      const other = {
        [scene.sizeField]: undefined,
        [scene.layout === 'chunks' ? 'shards' : 'chunkNumber']: 1,
      };
      const listSets = async (): Promise<unknown> => {
        const filter = {
          namespace: scene.namespace,
          labelSelector: 'app.kubernetes.io/instance=switched',
        };
        return (await kubernetes.list(KINDS.statefulSet, filter)).items.map(({ spec }) => spec);
      };
      const isRefused = async (): Promise<boolean> =>
        JSON.stringify(await cluster.object()).includes(`was created with ${scene.sizeField}`);
      const before = await listSets();
      // Unlike a real API server, the stub accepts this update.
      const object = await cluster.object();
      assert(object !== null);
      await kubernetes.replace(UNDERMOON, {
        ...object,
        spec: { ...(object['spec'] as object), ...other },
      });
      await until('the update is refused', isRefused, { timeoutMs: STEP_MS });
      assert.deepEqual(await listSets(), before);

      for (const spec of [other, {}]) {
        await cluster.remove();
        await cluster.untilGone(STEP_MS);
        await until(
          'the brokers are gone',
          async () => (await cluster.pods('broker')).length === 0,
          { timeoutMs: STEP_MS },
        );
        await scene.cluster(cluster.name, spec).apply();
        if (spec !== other) break;
        await until('the new resource is refused', isRefused, { timeoutMs: STEP_MS });
        assert.deepEqual(await listSets(), []);
      }
      await cluster.untilReady(STEP_MS);
      await removeAll(scene, cluster);
    },
  },
  {
    name: 'a size too small for the data is rejected until maxMemory is raised',
    needs: STUB,
    run: async (scene) => {
      // The stub reports 10 MB of data per master.
      const cluster = scene.cluster('full', { [scene.sizeField]: 3, maxMemory: 16 });
      await cluster.apply();
      await cluster.untilReady(STEP_MS);
      for (const change of [{ [scene.sizeField]: 1 }, { maxMemory: 8 }]) {
        await cluster.apply({ [scene.sizeField]: 3, maxMemory: 16, ...change });
        const isRefused = ({ phase, message }: UndermoonStatus): boolean =>
          phase === 'TooSmall' && message.includes(`increase ${scene.sizeField} or maxMemory`);
        await cluster.untilStatus('the change is rejected', STEP_MS, isRefused);
        if ((await cluster.pods('storage')).length !== 6)
          throw new Error('pods were removed although the change was rejected');
      }
      await cluster.apply({ [scene.sizeField]: 1, maxMemory: 64 });
      await cluster.untilReady(STEP_MS);
      await removeAll(scene, cluster);
    },
  },
  {
    name: 'a template change replaces the pods one at a time',
    needs: STUB,
    run: async (scene) => {
      const cluster = scene.cluster('upgraded');
      await cluster.apply();
      await cluster.untilReady(STEP_MS);
      const before = await cluster.pods('storage');
      await cluster.apply({ redisImage: 'undermoon.invalid/redis:none' });
      await cluster.untilStatus('the status names the pod', STEP_MS, ({ message }) =>
        message.includes('ErrImagePull'),
      );
      const left = (await cluster.pods('storage')).filter(({ uid }) =>
        before.some((pod) => pod.uid === uid),
      );
      if (left.length !== 1) throw new Error(`${left.length} pods of 2 are left`);
      await cluster.apply({ redisImage: 'redis:7' });
      await cluster.untilReady(STEP_MS);
      await removeAll(scene, cluster);
    },
  },
  {
    name: 'metadata is restored after its ConfigMap is deleted',
    needs: STUB,
    run: async (scene) => {
      const cluster = scene.cluster('forgotten');
      await cluster.apply();
      await cluster.untilReady(STEP_MS);
      const { kubernetes } = scene.target;
      const name = 'forgotten-metadata';
      await kubernetes.remove(KINDS.configMap, name, scene.namespace);
      const isBack = async (): Promise<boolean> => {
        const found = await kubernetes.get(KINDS.configMap, name, scene.namespace);
        return found?.['data'] !== undefined || found?.['binaryData'] !== undefined;
      };
      await until('the ConfigMap is restored', isBack, { timeoutMs: STEP_MS });
      await cluster.untilReady(STEP_MS);
      if ((await cluster.status())?.scale !== 1)
        throw new Error('the restored cluster has a different size');
      await removeAll(scene, cluster);
    },
  },
  {
    name: 'each failover becomes one event, and a deletion stops the brokers first',
    needs: STUB,
    run: checkFailoverEventsAndDeletion,
  },
  {
    name: 'brokers and coordinators start on a single node and are separated when a second joins',
    needs: STUB,
    run: async (scene) => {
      const cluster = scene.cluster('separated', { separateNodes: 'Preferred' });
      const untilRedundancyIs = (expected: string): Promise<void> =>
        cluster.untilStatus(
          `ControlPlaneRedundant is ${expected}`,
          STEP_MS,
          ({ phase, conditions }) =>
            phase === 'Ready' &&
            conditions.some(
              ({ type, status }) => type === 'ControlPlaneRedundant' && status === expected,
            ),
        );
      await addNode(scene, 'node1');
      await cluster.apply();
      await untilRedundancyIs('False');
      await untilLocated(cluster, 'node1', 'node1');
      const before = [...(await cluster.pods('broker')), ...(await cluster.pods('coordinator'))];
      await addNode(scene, 'node2');
      // The operator does not watch nodes. Any change saves the wait for its next periodic pass.
      await cluster.apply({ deletionPolicy: 'Delete' });
      await untilRedundancyIs('True');
      for (const component of ['broker', 'coordinator']) {
        const pods = await cluster.pods(component);
        const moved = pods.filter(({ uid }) => !before.some((old) => old.uid === uid));
        if (moved.length !== 1 || moved[0]?.node !== 'node2') {
          throw new Error(`expected one ${component} to move to node2: ${JSON.stringify(pods)}`);
        }
      }
      await scene.target.kubernetes.remove(KINDS.pod, 'separated-b-0', scene.namespace);
      await untilLocated(cluster, 'node1', 'node2');
      await removeAll(scene, cluster);
      for (const node of ['node1', 'node2']) await scene.target.kubernetes.remove(KINDS.node, node);
    },
  },
  {
    name: 'the API server fails every third write and drops watches',
    needs: STUB,
    run: async (scene) => {
      const { stub } = scene.target;
      if (stub === null) return;
      const apiErrors = [
        new StubApiError(409, 'Conflict', 'it was changed'),
        new StubApiError(429, 'TooManyRequests', 'slow down'),
        new StubApiError(500, 'InternalError', 'etcd is not there'),
      ];
      let requests = 0;
      stub.onRequest = (method) => {
        requests += 1;
        if (requests % 20 === 0) stub.dropWatches();
        const isFaulty = method !== 'GET' && requests % 3 === 0;
        return isFaulty ? (apiErrors[requests % apiErrors.length] ?? null) : null;
      };
      const cluster = scene.cluster('refusals');
      try {
        await until('the resource is applied', () => cluster.apply().then(() => true), {
          timeoutMs: STEP_MS,
        });
        await cluster.untilReady(STEP_MS);
      } finally {
        stub.onRequest = () => null;
      }
      await removeAll(scene, cluster);
    },
  },
  {
    name: 'the operator is restarted after each of its writes',
    needs: STUB,
    run: async (scene) => {
      const { stub } = scene.target;
      if (stub === null) return;
      const cluster = scene.cluster('interrupted');
      await scene.operator.stop();
      await cluster.apply();
      let starts = 0;
      const deadline = performance.now() + 5 * STEP_MS;
      for (let isReady = false; !isReady && performance.now() < deadline;) {
        starts += 1;
        const ended = new AbortController();
        await scene.operator.start((kubernetes) => endingAfterWrite(kubernetes, ended));
        while (!ended.signal.aborted && !isReady && performance.now() < deadline) {
          await wait(20);
          isReady = (await cluster.status())?.phase === 'Ready';
        }
        await scene.operator.stop();
      }
      await scene.operator.start();
      await cluster.untilReady(STEP_MS);
      await removeAll(scene, cluster);
      return `${starts} operators`;
    },
  },
  {
    name: 'deleting a resource in any phase leaves no objects behind',
    needs: STUB,
    run: async (scene) => {
      for (const [index, phase] of [null, 'Starting', 'Ready', 'Scaling'].entries()) {
        const cluster = scene.cluster(`deleted-${index}`);
        await cluster.apply();
        if (phase === 'Ready' || phase === 'Scaling') await cluster.untilReady(STEP_MS);
        if (phase === 'Scaling') await cluster.apply({ [scene.sizeField]: 2 });
        if (phase !== null) {
          await cluster.untilStatus(phase, STEP_MS, (status) => status.phase === phase);
        }
        await removeAll(scene, cluster);
      }
    },
  },
  {
    name: 'the operator makes no writes in steady state',
    needs: STUB,
    run: async (scene) => {
      const { stub } = scene.target;
      if (stub === null) return;
      const cluster = scene.cluster('quiet');
      await cluster.apply();
      await cluster.untilReady(STEP_MS);
      await untilQuiet(stub, QUIET_MS);
      await removeAll(scene, cluster);
    },
  },
  {
    name: `one operator manages ${CLUSTERS} clusters, one of which cannot start`,
    needs: STUB,
    run: async (scene) => {
      const { stub } = scene.target;
      if (stub === null) return;
      await scene.operator.stop();
      try {
        return await withManyClusters(scene, stub);
      } finally {
        await scene.operator.start();
      }
    },
  },
];

/** Runs the operator as a separate process, so that its memory use can be measured. */
async function withManyClusters(scene: Scene, stub: KubernetesStub): Promise<string> {
  const flags = {
    address: '127.0.0.1:0',
    'kubernetes-server': stub.server,
    namespace: scene.namespace,
    'lease-namespace': scene.namespace,
  };
  const args = Object.entries(flags).flatMap(([flag, value]) => [`--${flag}`, value]);
  await using operator = startProgram(programFile('undermoon-operator'), args);
  const stuck = scene.cluster('stuck', { image: 'undermoon.invalid/undermoon:none' });
  const clusters = Array.from({ length: CLUSTERS - 1 }, (_, n) =>
    scene.cluster(`many-${n}`, { brokers: 1 }),
  );
  const startedAt = performance.now();
  await Promise.all([stuck, ...clusters].map((cluster) => cluster.apply()));
  await Promise.all(clusters.map((cluster) => cluster.untilReady(MANY_MS)));
  const seconds = Math.round((performance.now() - startedAt) / 1000);
  const status = await stuck.status();
  if (status?.message.includes('ErrImagePull') !== true) throw new Error(status?.message);
  await untilQuiet(stub, ROUND_MS);
  const anonymous = readMemoryMegabytes(operator.pid, 'RssAnon');
  const mapped = readMemoryMegabytes(operator.pid, 'RssFile');
  const peak = readMemoryMegabytes(operator.pid, 'VmHWM');
  const usage = `the operator uses ${anonymous} MB and ${mapped} MB of mapped files, peak total ${peak} MB`;
  assert(anonymous <= ANONYMOUS_MEGABYTES_MAX && peak <= PEAK_MEGABYTES_MAX, usage);
  await removeAll(scene, stuck, ...clusters);
  return `ready after ${seconds} s, ${usage}`;
}

/** Waits until the broker has the storage pods on these nodes, and the brokers and coordinators on the same ones. */
async function untilLocated(cluster: TestedCluster, ...nodes: string[]): Promise<void> {
  const client = await cluster.connectToBroker();
  const isLocated = async (): Promise<boolean> => {
    const { proxies } = await client.topology();
    const members = (await client.call('members')).controlPlane?.members ?? [];
    const stored = [...proxies.values()].map(({ host, zone }) => `${host} ${zone}`);
    const control = new Set(members.map(({ kind, host }) => `${kind} ${host}`));
    return (
      stored.toSorted().join() === nodes.map((node) => `${node} zone-${node}`).join() &&
      nodes.every((node) => control.has(`broker ${node}`) && control.has(`coordinator ${node}`))
    );
  };
  await until(`the broker has the pods on ${nodes.join(' and ')}`, isLocated, {
    timeoutMs: STEP_MS,
  });
  await client.close();
}

/** Adds a ready node in a zone of its own. */
async function addNode({ target }: Scene, name: string): Promise<void> {
  // Timestamps have a resolution of one second. Round up, so that the node is newer than every existing pod.
  const lastTransitionTime = new Date(Date.now() + 1000).toISOString();
  const labels = { 'topology.kubernetes.io/zone': `zone-${name}` };
  const node = { apiVersion: 'v1', kind: 'Node', metadata: { name, labels } };
  const status = { conditions: [{ type: 'Ready', status: 'True', lastTransitionTime }] };
  await target.kubernetes.create(KINDS.node, node);
  await target.kubernetes.apply(
    KINDS.node,
    { ...node, status },
    { fieldManager: 'kubelet', subresource: 'status' },
  );
}

/** Waits until a cluster has exactly the storage objects and proxies for `size` shards or chunks. */
export async function untilObjectsMatch(
  { target, namespace }: Scene,
  cluster: TestedCluster,
  size: number,
  replicas: number,
): Promise<void> {
  const labelSelector = `app.kubernetes.io/instance=${cluster.name},app.kubernetes.io/component=storage`;
  const pods = size * (replicas + 1);
  await using broker = await cluster.connectToBroker();
  const count = async (kind: Kind): Promise<number> =>
    (await target.kubernetes.list(kind, { namespace, labelSelector })).items.length;
  const matches = async (): Promise<boolean> => {
    const { proxies } = await broker.store();
    for (const [address, { replicaAddress }] of proxies)
      assert.equal(replicaAddress, address.replace(/\d+$/, `${HOST_PORTS.replica}`));
    const found = {
      pods: await count(KINDS.pod),
      claims: await count(KINDS.persistentVolumeClaim),
      proxies: proxies.size,
      budgets: await count(KINDS.podDisruptionBudget),
    };
    assert.deepEqual(found, {
      pods,
      claims: pods,
      proxies: pods,
      budgets: replicas > 0 ? size : 0,
    });
    return true;
  };
  await until('no object is missing or left over', matches, {
    timeoutMs: STEP_MS,
    intervalMs: 250,
  });
}

/** Deletes clusters with their data, and waits until all their objects are gone. */
export async function removeAll(
  scene: Scene,
  ...clusters: readonly TestedCluster[]
): Promise<void> {
  await Promise.all(
    clusters.map(async (cluster) => {
      await cluster.apply({ deletionPolicy: 'Delete' });
      await cluster.remove();
      await cluster.untilGone(STEP_MS);
    }),
  );
  const names = new Set(clusters.map(({ name }) => name));
  const isOwned = ({ metadata }: KubernetesObject): boolean =>
    names.has(metadata.labels?.['app.kubernetes.io/instance'] ?? '');
  const isClean = async (): Promise<boolean> => {
    const lists = await Promise.all(
      KINDS_OF_CLUSTERS.map((kind) =>
        scene.target.kubernetes.list(kind, { namespace: scene.namespace }),
      ),
    );
    const left = lists.flatMap(({ items }) =>
      items.filter(isOwned).map(({ kind, metadata }) => `${kind} ${metadata.name}`),
    );
    if (left.length > 0) throw new Error(`left: ${left.join(', ')}`);
    return true;
  };
  await until('nothing is left', isClean, { timeoutMs: STEP_MS });
}

/** Waits until there has been no write to the API server for `quietMs`. */
async function untilQuiet(stub: KubernetesStub, quietMs: number): Promise<void> {
  const isQuiet = async (): Promise<boolean> => {
    const before = stub.writes;
    await wait(quietMs);
    return stub.writes === before;
  };
  await until('nothing is written', isQuiet, { timeoutMs: STEP_MS + 2 * quietMs });
}

/** Reads the anonymous (RssAnon), file-backed (RssFile) or peak total (VmHWM) resident memory of a process. */
function readMemoryMegabytes(pid: number, name: 'RssAnon' | 'RssFile' | 'VmHWM'): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8');
  const kilobytes = new RegExp(String.raw`${name}:\s+(\d+)`).exec(status)?.[1];
  return Math.round(Number(kilobytes) / 1024);
}

/** Wraps a client to simulate a crash: after one write it aborts `ended` and rejects further writes. */
function endingAfterWrite(kubernetes: KubernetesClient, ended: AbortController): KubernetesClient {
  const once = async <T>(kind: Kind, write: () => Promise<T>): Promise<T> => {
    if (kind === KINDS.lease) return write();
    if (ended.signal.aborted)
      throw new KubernetesError(0, 'Unreachable', 'the operator has stopped');
    const result = await write();
    if (kind !== KINDS.customResourceDefinition) ended.abort();
    return result;
  };
  return {
    get: (kind, name, namespace) => kubernetes.get(kind, name, namespace),
    list: (kind, options) => kubernetes.list(kind, options),
    watch: (kind, options) => kubernetes.watch(kind, options),
    withSignal: (signal) => endingAfterWrite(kubernetes.withSignal(signal), ended),
    close: () => kubernetes.close(),
    [Symbol.asyncDispose]: () => kubernetes.close(),
    create: (kind, object) => once(kind, () => kubernetes.create(kind, object)),
    replace: (kind, object) => once(kind, () => kubernetes.replace(kind, object)),
    apply: (kind, object, options) => once(kind, () => kubernetes.apply(kind, object, options)),
    remove: (kind, name, namespace, options) =>
      once(kind, () => kubernetes.remove(kind, name, namespace, options)),
  };
}

async function checkFailoverEventsAndDeletion(scene: Scene): Promise<void> {
  const cluster = scene.cluster('failing', { deletionPolicy: 'Delete', [scene.sizeField]: 2 });
  await cluster.apply();
  await cluster.untilReady(STEP_MS);
  await using broker = await cluster.connectToBroker();
  const failOver = async (ordinal: number): Promise<void> => {
    const name = toClusterName(cluster.name);
    const masters = (await broker.cluster(name))?.nodes.filter(({ role }) => role === 'master');
    const master = masters?.find(({ address }) => address.includes(`-${ordinal}.`));
    await broker.failover(master?.proxyAddress ?? '', { isForced: true });
  };
  const untilEvents = (count: number): Promise<unknown> =>
    until(
      `there are ${count} events`,
      async () => (await cluster.listEvents('Failover')).length === count,
      { timeoutMs: STEP_MS },
    );
  await failOver(0);
  await untilEvents(1);
  await scene.operator.stop();
  await failOver(1);
  await scene.operator.start();
  await untilEvents(2);
  const [first = '', second = ''] = await cluster.listEvents('Failover');
  assert.match(first, /^Shard \d: .* replica failing-.-0\S+ replaced master failing-.-0/);
  assert.match(second, /^Shard \d: .* replica failing-.-1\S+ replaced master failing-.-1/);

  const { store } = scene.target.stub ?? assert.fail();
  const find = (name: string): string =>
    JSON.stringify(store.get({ plural: 'pods', namespace: scene.namespace, name }));
  const seen = new Set<string>();
  const stopListening = store.listen(() => {
    const pod = find('failing-a-0');
    if (pod.includes('deletionTimestamp'))
      seen.add(`${pod.includes('"undermoon.io/skip-drain":')} ${find('failing-broker-0')}`);
  });
  await removeAll(scene, cluster).finally(stopListening);
  assert.deepEqual([...seen], ['true null'], 'the pod must skip its drain, after the brokers');
}
