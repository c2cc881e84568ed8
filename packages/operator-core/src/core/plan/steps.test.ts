import type { KubernetesObject } from '@undermoon/kubernetes-client';
import { describe, expect, test } from 'vitest';
import {
  createPod,
  createResource,
  createState,
  createStore,
  FOUR,
  getStatus,
  NOW,
  planStepKinds,
  proxyAddress,
  TWO,
} from '../../../test/state-fixture.ts';
import { buildControlObjects } from '../objects/control.ts';
import { buildStorageObjects } from '../objects/storage.ts';
import type { Undermoon } from '../resource.ts';
import { planBackup } from './backup.ts';
import { isShrinking, findShrinkBlocker } from './capacity.ts';
import { findCreationFailure } from './creation-failure.ts';
import { type ObservedPod, parsePod, parseWorkload, type ObservedState } from './observed-state.ts';
import { parseAvailableNode } from './separation.ts';
import { computeInvalidStatus } from './status.ts';
import { planSteps, computeSetSizes } from './steps.ts';

describe('cluster creation', () => {
  test('creates the cluster once all proxies are registered', () => {
    expect(planStepKinds(createState({ store: null }))).toEqual([]);
    const first = createStore({ chunks: 0, known: [] });
    expect(planSteps(createState({ store: first }))).toEqual([
      { kind: 'register', address: proxyAddress('um-a-0'), index: 0 },
      { kind: 'register', address: proxyAddress('um-b-0'), index: 1 },
    ]);
    const second = createStore({ chunks: 0, known: TWO });
    expect(planSteps(createState({ store: second }))).toEqual([
      { kind: 'create-cluster', size: { nodeNumber: 4 } },
    ]);
    expect(planSteps(createState({}))).toEqual([]);
  });

  test('locks the Redis parameters that the resource sets', () => {
    const resource = createResource(1);
    const spec = { ...resource.spec, redisArgs: ['--lua-time-limit', '2'] };
    const names =
      'appendonly busy-reply-threshold maxmemory-policy=noeviction maxmemory=256mb save';
    expect(planSteps(createState({ resource: { ...resource, spec } }))).toEqual([
      { kind: 'configure', changes: { redis_locked: names } },
    ]);
  });

  test('applies failoverMaxLoss', () => {
    const resource = createResource(1);
    const spec = { ...resource.spec, failoverMaxLoss: 0 };
    expect(planSteps(createState({ resource: { ...resource, spec } }))).toEqual([
      { kind: 'configure', changes: { failover_max_loss: '0' } },
    ]);
  });

  test('does not recreate a cluster whose metadata was lost', () => {
    const resource = createResource(1, { created: true });
    const store = createStore({ chunks: 0, known: TWO });
    expect(planStepKinds(createState({ resource, store }))).toEqual([]);
  });
});

describe('scaling', () => {
  test('scales out by adding pods, then chunks, then slots', () => {
    const resource = createResource(2);
    expect(computeSetSizes(createState({ resource }))).toEqual([2, 2]);
    expect(planStepKinds(createState({ resource }))).toEqual([]);
    const pods = FOUR.map((name) => createPod(name));
    const failed = createStore({ chunks: 1, known: FOUR, failed: ['um-a-1'] });
    expect(planStepKinds(createState({ resource, pods, store: failed }))).toEqual(['register']);
    const known = createStore({ chunks: 1, known: FOUR });
    expect(planStepKinds(createState({ resource, pods, store: known }))).toEqual(['scale']);
    const empty = createStore({ chunks: 2, known: FOUR, free: 1 });
    expect(planStepKinds(createState({ resource, pods, store: empty }))).toEqual(['scale']);
  });

  test('keeps pods during scale-in until their chunk is empty and removed', () => {
    const pods = FOUR.map((name) => createPod(name));
    const full = createState({ pods, store: createStore({ chunks: 2, known: FOUR }) });
    expect([computeSetSizes(full), planStepKinds(full)]).toEqual([[2, 2], ['scale']]);
    const empty = createState({ pods, store: createStore({ chunks: 2, known: FOUR, free: 1 }) });
    expect([computeSetSizes(empty), planStepKinds(empty)]).toEqual([[2, 2], ['remove-free']]);
    const out = createState({ pods, store: createStore({ chunks: 1, known: FOUR }) });
    expect([computeSetSizes(out), planStepKinds(out)]).toEqual([[1, 1], []]);
    const claim = { name: 'data-um-a-1', uid: 'c', pod: 'um-a-1' };
    const gone = createState({ claims: [claim], store: createStore({ chunks: 1, known: FOUR }) });
    expect(planStepKinds(gone)).toEqual(['unregister', 'unregister', 'delete-claim']);
  });

  test('keeps all pods while the location of the data is unknown', () => {
    const sets = createState({}).sets.map((set) => ({ ...set, replicas: 3 }));
    expect(computeSetSizes(createState({ sets, store: null }))).toEqual([3, 3]);
    const resource = createResource(1, { created: true });
    const store = createStore({ chunks: 0, known: [] });
    expect(computeSetSizes(createState({ resource, sets, store }))).toEqual([3, 3]);
  });
});

describe('shrinking below the size of the data', () => {
  const memoryOf = (usedMb: number, maxMb: number): ObservedState['memory'] => ({
    usedBytes: usedMb * 1024 * 1024,
    maxBytes: maxMb * 1024 * 1024,
    isEvicting: false,
  });
  const two = (more: Partial<ObservedState> = {}): ObservedState =>
    createState({
      pods: FOUR.map((name) => createPod(name)),
      store: createStore({ chunks: 2, known: FOUR }),
      ...more,
    });

  test('keeps the current size and applies the rest of the spec', () => {
    const blocker = findShrinkBlocker(two({ memory: memoryOf(500, 1024) }));
    expect(blocker?.message).toContain('500 MiB, but chunkNumber 1 provides only 512 MiB');
    expect(blocker?.resource.spec).toEqual({ ...createResource(2).spec });
    expect(findShrinkBlocker(two({ memory: memoryOf(400, 1024) }))).toBeNull();
    expect(findShrinkBlocker(two())?.message).toContain('until all masters report');
  });

  test('also blocks a reduction of maxMemory', () => {
    const smaller = (spec: Partial<Undermoon['spec']>): ObservedState => {
      const { spec: rest, ...resource } = createResource(1);
      return createState({
        memory: memoryOf(400, 512),
        resource: { ...resource, spec: { ...rest, ...spec } },
      });
    };
    expect(findShrinkBlocker(smaller({ maxMemory: 200 }))?.resource.spec.maxMemory).toBe(256);
    expect(findShrinkBlocker(smaller({ maxMemory: 240 }))).toBeNull();
    const memory = { ...memoryOf(400, 512)!, largestBytes: 250 * 2 ** 20 };
    expect(findShrinkBlocker({ ...smaller({ maxMemory: 240 }), memory })?.message).toContain(
      'the largest shard uses about 250 MiB',
    );
    expect(
      findShrinkBlocker(smaller({ maxMemory: 200, maxMemoryPolicy: 'allkeys-lru' })),
    ).toBeNull();
    expect(findShrinkBlocker(smaller({ maxMemory: 128, chunkNumber: 4 }))).toBeNull();
  });

  test('reads the maxMemory that a StatefulSet was built for', () => {
    const sets = buildStorageObjects(createResource(1), [1, 1]).filter(
      ({ kind }) => kind === 'StatefulSet',
    );
    expect(sets.map((set) => parseWorkload(set).maxMemory)).toEqual([256, 256]);
  });

  test('needs memory usage only while the cluster is shrinking', () => {
    expect(isShrinking(two())).toBe(true);
    expect(isShrinking(two({ store: createStore({ chunks: 2, known: FOUR, free: 1 }) }))).toBe(
      false,
    );
    expect(isShrinking(two({ resource: createResource(2) }))).toBe(false);
  });

  test('applies a higher maxMemory before migrating slots', () => {
    const resource = createResource(1);
    const more = { ...resource, spec: { ...resource.spec, maxMemory: 512 } };
    const memory = memoryOf(700, 1024);
    const old = FOUR.map((name) => createPod(name, { revision: 'old' }));
    expect(planStepKinds(two({ resource: more, pods: old, memory }))).toEqual(['drain']);
    const sets = two().sets.map((set) => ({ ...set, maxMemory: 512 }));
    expect(planStepKinds(two({ resource: more, sets, memory }))).toEqual(['configure']);
    expect(planStepKinds(two({ resource: more, memory: memoryOf(700, 2048) }))).toEqual(['scale']);
  });
});

describe('rolling upgrade', () => {
  const old = (name: string, more: Partial<ObservedPod> = {}): ObservedPod =>
    createPod(name, { revision: 'old', ...more });

  test('drains each pod before replacing it, one pod at a time', () => {
    const pods = TWO.map((name) => old(name));
    const [address, partner] = [proxyAddress('um-b-0'), proxyAddress('um-a-0')];
    expect(planSteps(createState({ pods }))).toEqual([{ kind: 'drain', address }]);
    const store = createStore({
      chunks: 1,
      known: TWO,
      roles: 'FirstChunkMaster',
      drained: ['um-b-0'],
    });
    expect(planSteps(createState({ pods, store }))).toMatchObject([
      { kind: 'delete-pod', name: 'um-b-0' },
    ]);
    const away = [old('um-a-0'), createPod('um-b-0', { isReady: false })];
    expect(planStepKinds(createState({ pods: away, store }))).toEqual([]);
    const back = [old('um-a-0'), createPod('um-b-0')];
    expect(planSteps(createState({ pods: back, store }))).toEqual([{ kind: 'undrain', address }]);
    const used = createStore({ chunks: 1, known: TWO });
    expect(planSteps(createState({ pods: back, store: used }))).toEqual([
      { kind: 'drain', address: partner },
    ]);
  });

  test('waits for a replaced pod that is ready, but not in sync', () => {
    const pods = [old('um-a-0'), createPod('um-b-0')];
    for (const drained of [['um-b-0'], []]) {
      const store = createStore({ chunks: 1, known: TWO, roles: 'FirstChunkMaster', drained });
      expect(planSteps(createState({ pods, store }))).toHaveLength(1);
      for (const shard of [...store.clusters.values()].flatMap(({ shards }) => shards))
        Object.assign(shard, { sync: { ...shard.sync, isTracked: true, inSync: [] } });
      expect(planSteps(createState({ pods, store }))).toEqual([]);
    }
  });

  test('waits for a new sidecar, but not for an old one', () => {
    const stuck = { isReady: false, isWaitingForSidecar: true };
    for (const problem of [null, 'exporter: CrashLoopBackOff']) {
      const pods = TWO.map((name) => old(name, { ...stuck, problem }));
      expect(planStepKinds(createState({ pods }))).toEqual(['drain']);
    }
    const pods = [old('um-a-0'), createPod('um-b-0', stuck)];
    expect(planStepKinds(createState({ pods }))).toEqual([]);
  });

  test('waits for the brokers to be upgraded first', () => {
    const sets = createState({}).sets.map((set) => ({
      ...set,
      isSettled: set.name !== 'um-broker',
    }));
    expect(planStepKinds(createState({ sets, pods: TWO.map((name) => old(name)) }))).toEqual([]);
  });

  test('replaces an unready pod immediately unless it hosts masters', () => {
    const pods = [old('um-a-0'), old('um-b-0', { isReady: false })];
    const served = createStore({ chunks: 1, known: TWO, roles: 'FirstChunkMaster' });
    expect(planSteps(createState({ pods, store: served }))).toMatchObject([
      { kind: 'delete-pod', name: 'um-b-0' },
    ]);
    expect(planStepKinds(createState({ pods }))).toEqual([]);
  });
});

describe('pods that are killed for their memory limit', () => {
  const KILLED = { terminated: { reason: 'OOMKilled' } };
  function killed(
    name: string,
    state: object = { waiting: { reason: 'CrashLoopBackOff' } },
  ): ObservedPod {
    const labels = { 'controller-revision-hash': 'old', 'app.kubernetes.io/component': 'storage' };
    const initContainerStatuses = [{ name: 'redis-1', restartCount: 3, state, lastState: KILLED }];
    const status = { phase: 'Running', initContainerStatuses };
    return parsePod(
      { apiVersion: 'v1', kind: 'Pod', metadata: { name, labels }, spec: {}, status },
      Date.parse,
    );
  }
  const listDeleted = (more: Partial<ObservedState>): string[] =>
    planSteps(createState(more)).flatMap((step) => (step.kind === 'delete-pod' ? [step.name] : []));

  test('are replaced one at a time, although they host masters', () => {
    const [a, b] = [killed('um-a-0'), killed('um-b-0', KILLED)];
    expect(listDeleted({ pods: [a, b] })).toEqual(['um-a-0']);
    expect(listDeleted({ pods: [{ ...a, deletionDeadline: NOW }, b] })).toEqual([]);
    expect(listDeleted({ pods: [b] })).toEqual([]);
    expect(listDeleted({ pods: [createPod('um-a-0', { isRunning: false }), b] })).toEqual([]);
    expect(listDeleted({ pods: [{ ...a, revision: 'new' }, b] })).toEqual([]);
    // The new pod cannot become ready while its partner is down.
    expect(listDeleted({ pods: [createPod('um-a-0', { isReady: false }), b] })).toEqual(['um-b-0']);
  });

  test('are replaced before the cluster is scaled', () => {
    const pods = [killed('um-a-0'), ...FOUR.slice(1).map((name) => createPod(name))];
    expect(listDeleted({ pods, store: createStore({ chunks: 2, known: FOUR }) })).toEqual([
      'um-a-0',
    ]);
  });

  test('are kept without a volume while they may hold the only copy', () => {
    const { spec, ...rest } = createResource(1);
    const resource = { ...rest, spec: { ...spec, persistence: { enabled: false, size: '' } } };
    const pods = TWO.map((name) => killed(name));
    expect(listDeleted({ resource, pods })).toEqual([]);
    expect(getStatus(createState({ resource, pods })).message).toMatch(/OOMKilled.*only copy/);
    const store = createStore({ chunks: 1, known: TWO, roles: 'FirstChunkMaster' });
    expect(listDeleted({ resource, store, pods })).toEqual([]);
    const served = [createPod('um-a-0'), killed('um-b-0')];
    expect(listDeleted({ resource, store, pods: served })).toEqual(['um-b-0']);
  });

  test('are reported even when they are running again', () => {
    const pods = [createPod('um-a-0'), killed('um-b-0', { running: {} })];
    expect(listDeleted({ pods })).toEqual([]);
    expect(getStatus(createState({ pods })).conditions).toContainEqual(
      expect.objectContaining({ type: 'MemorySufficient', status: 'False', reason: 'OOMKilled' }),
    );
  });
});

test('reports why the pods of a workload are rejected, until they are accepted', () => {
  const object = { apiVersion: 'apps/v1', metadata: { name: 'um-a', uid: 'a' } };
  const set = { ...object, kind: 'StatefulSet', spec: { replicas: 2 } };
  const message = 'exceeded quota';
  const find = (pods: readonly string[], time: number, uid = 'a'): string | null => {
    const event = {
      ...object,
      kind: 'Event',
      reason: 'FailedCreate',
      message,
      lastTimestamp: `${time}`,
      involvedObject: { uid },
    };
    return findCreationFailure(
      set,
      pods.map((name) => createPod(name)),
      [event],
      Number,
    );
  };
  expect(find(TWO, NOW)).toBe(message);
  expect([find(FOUR, NOW), find(TWO, 0), find(TWO, NOW, 'other')]).toEqual([null, null, null]);
  const status = { conditions: [{ type: 'ReplicaFailure', status: 'True', message }] };
  expect(findCreationFailure({ ...set, kind: 'Deployment', status }, [], [], Number)).toBe(message);
  const [ready] = getStatus(createState({ creationFailure: message })).conditions;
  expect(ready).toMatchObject({ type: 'Ready', status: 'False', message });
});

test('an invalid resource is no longer Ready', () => {
  const before = getStatus(createState({}));
  expect(computeInvalidStatus({ ...before }, 2, 'name taken', 'later')['conditions']).toEqual([
    expect.objectContaining({ type: 'Ready', status: 'False', lastTransitionTime: 'later' }),
    ...before.conditions.slice(1),
  ]);
});

test('force-deletes a pod on a lost node only after its partner has taken over', () => {
  const lost = createPod('um-b-0', {
    deletionDeadline: NOW - 60_000,
    node: 'node2',
    isReady: false,
  });
  const pods = [createPod('um-a-0'), lost];
  const nodes = new Map([['node2', false]]);
  const served = createStore({ chunks: 1, known: TWO, roles: 'FirstChunkMaster' });
  expect(planSteps(createState({ pods, nodes, store: served }))).toMatchObject([
    { kind: 'delete-pod', name: 'um-b-0', graceSeconds: 0 },
  ]);
  expect(planStepKinds(createState({ pods, nodes }))).toEqual([]);
  expect(planStepKinds(createState({ pods, nodes, store: null }))).toEqual([]);
  const answers = new Map([['node2', true]]);
  expect(planStepKinds(createState({ pods, nodes: answers, store: served }))).toEqual([]);
});

describe('separation of the control plane', () => {
  const NEW_NODE = { name: 'node2', readySince: NOW - 1000 };
  const OLD_NODE = { name: 'node2', readySince: 0 };
  const planWith = (more: Partial<ObservedPod>, nodes = [NEW_NODE]): readonly unknown[] => {
    const pods = [
      ...TWO.map((name) => createPod(name)),
      createPod('um-broker-0', { component: 'broker', createdAt: 0 }),
      createPod('um-broker-1', { component: 'broker', ...more }),
    ];
    const availableNodes = [{ name: 'node1', readySince: NOW }, ...nodes];
    return planSteps(createState({ pods, availableNodes }));
  };

  test('moves the newer of two brokers on one node when another node becomes ready', () => {
    expect(planWith({})).toMatchObject([{ kind: 'delete-pod', name: 'um-broker-1' }]);
    expect(planWith({}, [])).toEqual([]);
    expect(planWith({ node: 'node3' })).toEqual([]);
  });

  test('waits ten minutes if the scheduler has already passed over the other node', () => {
    expect(planWith({}, [OLD_NODE])).toEqual([]);
    expect(planWith({ createdAt: NOW - 600_000 }, [OLD_NODE])).toHaveLength(1);
  });

  test('moves nothing while a pod is starting or terminating', () => {
    expect(planWith({ isReady: false })).toEqual([]);
    expect(planWith({ deletionDeadline: NOW })).toEqual([]);
  });

  const taint = { key: 'dedicated', value: 'redis', effect: 'NoSchedule' };
  test.each([
    [{}, {}, true],
    [{ unschedulable: true }, {}, false],
    [{ taints: [taint] }, {}, false],
    [{ taints: [taint] }, { tolerations: [{ key: 'dedicated', value: 'other' }] }, false],
    [{ taints: [taint] }, { tolerations: [{ key: 'dedicated', value: 'redis' }] }, true],
    [{ taints: [taint] }, { tolerations: [{ operator: 'Exists' }] }, true],
    [{}, { nodeSelector: { disk: 'ssd' } }, false],
  ])('a ready node with %j is available to a cluster with %j: %s', (spec, more, isAvailable) => {
    const status = { conditions: [{ type: 'Ready', status: 'True' }] };
    const node = { apiVersion: 'v1', kind: 'Node', metadata: { name: 'node2' }, spec, status };
    const found = parseAvailableNode(node, { ...createResource(1).spec, ...more }, Date.parse);
    expect(found).toEqual(isAvailable ? OLD_NODE : null);
  });

  test('forbids all replicas on one node, unless separate nodes are only preferred', () => {
    const resource = createResource(1);
    const listSkews = (separateNodes: 'Required' | 'Preferred'): unknown =>
      JSON.stringify(
        buildControlObjects({ ...resource, spec: { ...resource.spec, separateNodes } }),
      ).match(/(?<="maxSkew":)\d+/g);
    expect(listSkews('Required')).toEqual(['1', '2']);
    expect(listSkews('Preferred')).toBeNull();
  });
});

const ARCHIVE = { location: 's3://bucket/demo', keySecret: 'key', keep: '7d' };

function planArchives(
  objects: KubernetesObject[],
  more: Partial<ObservedState> = {},
  fields: object = { backup: ARCHIVE, restore: ARCHIVE },
): ReturnType<typeof planBackup> {
  const { resource, ...state } = createState({
    resource: createResource(1, { created: true }),
    ...more,
  });
  const spec = { ...resource.spec, ...fields };
  const secrets = new Map([['key', new Map([['key', 'secret']])]]);
  return planBackup({ ...state, resource: { ...resource, spec } }, objects, secrets);
}

function createRestoreObject(kind: string, status: object, annotations = {}): KubernetesObject {
  const name = kind === 'ConfigMap' ? 'um-metadata' : 'um-restore';
  const labels = { 'app.kubernetes.io/component': 'restore' };
  return { apiVersion: 'v1', kind, metadata: { name, labels, annotations }, spec: {}, status };
}

const recordStage = (stage?: string): KubernetesObject =>
  createRestoreObject('ConfigMap', {}, { 'undermoon.io/restore': stage });
const createJob = (type: string, revision = 'u/0'): KubernetesObject =>
  createRestoreObject(
    'Job',
    { conditions: [{ type, status: 'True' }] },
    { 'undermoon.io/revision': revision },
  );

describe('restore', () => {
  const pending = recordStage('Pending');
  const running = createRestoreObject('Pod', { phase: 'Running' });

  test('applies only to a cluster without any trace of data', () => {
    const fresh = { resource: createResource(1), pods: [], store: null };
    expect(planArchives([], fresh)).toMatchObject({ stage: 'Pending', createsJob: false });
    for (const plan of [
      planArchives([recordStage()], fresh),
      planArchives([createRestoreObject('PersistentVolumeClaim', {})], fresh),
      planArchives([], { ...fresh, pods: [createPod('um-a-0')] }),
      planArchives([], { pods: [] }),
    ]) {
      expect(plan).toMatchObject({ stage: 'None', isRestoring: false, createsJob: false });
    }
  });

  test('admits clients and the archiver only after its completion is recorded', () => {
    const closed = { isRestoring: true, hasArchiver: false };
    expect(planArchives([pending])).toMatchObject({ ...closed, createsJob: true });
    expect(planArchives([pending, createJob('Complete')])).toMatchObject({
      ...closed,
      stage: 'Completed',
    });
    const open = { isRestoring: false, hasArchiver: true, createsJob: false };
    expect(planArchives([recordStage('Completed')])).toMatchObject(open);
  });

  test('keeps the cluster from being ready, even if the ConfigMap is lost', () => {
    const resource = createResource(1, { created: true, restore: 'Pending' });
    const { phase, conditions } = getStatus(
      createState({ resource: { ...resource, spec: { ...resource.spec, restore: ARCHIVE } } }),
    );
    expect(phase).toBe('Restoring');
    expect(conditions.slice(0, 2)).toMatchObject([{ status: 'False' }, { status: 'False' }]);
  });

  test('replaces the Job of another spec, but never runs two pods', () => {
    const waiting = { stage: 'Pending', createsJob: false };
    expect(planArchives([pending, createJob('Complete', 'other/0')])).toMatchObject({
      ...waiting,
      steps: [{ kind: 'delete-job' }],
    });
    expect(planArchives([pending, running])).toMatchObject(waiting);
  });

  test('is cancelled only once its pod has stopped', () => {
    expect(planArchives([pending, running], {}, {}).stage).toBe('Pending');
    expect(planArchives([pending], {}, {}).stage).toBe('None');
  });

  test.each([
    [3, 'left out some data'],
    [4, 'differs from its plan'],
  ])('explains exit code %i, and stays closed without another attempt', (code, outcome) => {
    const message = `Container restore for pod ns/um-restore-x failed with exit code ${code} matching FailJob rule at index 1`;
    const status = { conditions: [{ type: 'Failed', status: 'True', message }] };
    const plan = planArchives([pending, { ...createJob('Failed'), status }]);
    expect(plan).toMatchObject({ isRestoring: true, createsJob: false, steps: [] });
    expect(plan.conditions[0]?.message).toMatch(new RegExp(`${outcome}.*remove spec.restore`));
  });

  test('reports the error of the command', () => {
    const containerStatuses = [
      { name: 'restore', state: { terminated: { message: 'wrong key\n' } } },
    ];
    const pod = createRestoreObject('Pod', { phase: 'Failed', containerStatuses });
    const [restored] = planArchives([pending, createJob('Failed'), pod]).conditions;
    expect(restored?.message).toMatch(/delete the Job um-restore; restore: wrong key$/);
  });
});

test('does not count a ready pod whose proxy the broker has given up', () => {
  const store = createStore({ chunks: 1, known: TWO, failed: ['um-b-0'] });
  const status = getStatus(createState({ resource: createResource(1, { phase: 'Ready' }), store }));
  expect(status).toMatchObject({
    phase: 'Degraded',
    readyPods: '1/2',
    message: 'um-b-0 is reported as down',
  });
});

test('is not Ready while the broker finds a shard unavailable, although all pods are up', () => {
  const resource = createResource(1, { phase: 'Ready', created: true });
  const problems = [{ code: 'SHARD_UNAVAILABLE', subject: '1', message: 'shard 1 is busy' }];
  const state = createState({ resource, store: createStore({ chunks: 1, known: TWO }) });
  const isAvailable = (status: ReturnType<typeof getStatus>): unknown =>
    status.conditions.find(({ type }) => type === 'Available')?.status;
  expect(isAvailable(getStatus(state))).toBe('True');
  expect(isAvailable(getStatus({ ...state, problems }))).toBe('False');
  expect(getStatus({ ...state, problems })).toMatchObject({
    phase: 'Degraded',
    message: 'shard 1 is busy',
  });
});
