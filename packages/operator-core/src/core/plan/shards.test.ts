import assert from 'node:assert/strict';
import {
  type MetaStore,
  type StandbyReport,
  type StoredCluster,
  type StoredProxy,
  type StoredShard,
} from '@undermoon/broker-api';
import { parseNodeAddress } from '@undermoon/cluster-meta';
import { describe, expect, test } from 'vitest';
import {
  createPod,
  createState,
  createStore,
  getStatus,
  planStepKinds,
  proxyAddress,
  SPEC,
  TWO,
} from '../../../test/state-fixture.ts';
import { ARCHIVER_TOKEN } from '../names.ts';
import { buildDesiredObjects } from '../objects/desired.ts';
import { parseUndermoon } from '../resource.ts';
import { planBackup } from './backup.ts';
import { findShrinkBlocker } from './capacity.ts';
import { findLayoutChange } from './layout-change.ts';
import type { ObservedPod, ObservedState } from './observed-state.ts';
import { planStandby } from './standby.ts';
import { computeSetSizes, planSteps } from './steps.ts';

type Shape = readonly [shards: number, replicas: number];

interface Options {
  readonly spec?: object;
  /** The pods that run and are registered. Defaults to those of the cluster. */
  readonly pods?: readonly string[];
  readonly outdated?: boolean;
  readonly drained?: string;
  /** The shape that the broker is working towards. */
  readonly planned?: Shape;
  /** The broker's setting. */
  readonly sharding?: boolean;
  readonly role?: StoredCluster['config']['role'];
  readonly superseded?: true;
}

const listShardPods = ([shards, replicas]: Shape): string[][] =>
  Array.from({ length: shards }, (_, n) =>
    ['a', 'b', 'c'].slice(0, replicas + 1).map((side) => `um-${side}-${n}`),
  );
const listPods = (shape: Shape): string[] => listShardPods(shape).flat();

function createShardStore(
  current: Shape,
  known: readonly string[],
  { planned, drained, sharding = true, role, superseded }: Options,
): MetaStore {
  const base = createStore({ chunks: 1, known: TWO });
  const [[cluster], [proxy]] = [[...base.clusters.values()], [...base.proxies.values()]];
  assert(cluster !== undefined && proxy !== undefined);
  const toAddress = (pod: string): StoredProxy['proxyAddress'] =>
    parseNodeAddress(proxyAddress(pod))!;
  const toShards = (shape: Shape): StoredShard[] =>
    listShardPods(shape).map((pods, n) => {
      const servers = pods.map((host) => ({
        address: toAddress(`redis-${host}`),
        proxy: toAddress(host),
        host,
      }));
      return { ...cluster.shards[0]!, id: n + 1, servers, master: servers[0]!.address };
    });
  const members = [...new Set([...listPods(current), ...listPods(planned ?? current)])];
  const shaped: StoredCluster = {
    ...cluster,
    config: {
      ...cluster.config,
      sharding,
      ...(role && { role }),
      ...(superseded && { superseded }),
    },
    layout: 'shards',
    replicas: (planned ?? current)[1],
    shards: toShards(current),
    proxies: members.map(toAddress),
    ...(planned && { plannedShards: toShards(planned) }),
  };
  const proxies = known.map((pod) => ({
    ...proxy,
    proxyAddress: toAddress(pod),
    index: 3 * Number(pod.slice(5)) + 'abc'.indexOf(pod[3]!),
    cluster: members.includes(pod) ? cluster.name : null,
    isDrained: pod === drained,
  }));
  return {
    ...base,
    clusters: new Map(current[0] === 0 ? [] : [[cluster.name, shaped]]),
    proxies: new Map(proxies.map((one) => [one.proxyAddress, one])),
  };
}

const parse = (spec: object): ReturnType<typeof parseUndermoon> =>
  parseUndermoon({
    apiVersion: '',
    kind: '',
    metadata: { name: 'um', namespace: 'ns' },
    spec: { ...SPEC, ...spec },
  });

/** Returns the state of a cluster with the shape `current` whose spec has the shape `desired`. */
function observe(
  current: Shape,
  [shards, replicasPerShard]: Shape,
  options: Options = {},
): ObservedState {
  const resource = parse({ chunkNumber: undefined, shards, replicasPerShard, ...options.spec });
  assert(typeof resource !== 'string');
  const { pods = listPods(current), outdated = false } = options;
  const state = createState({ resource, store: createShardStore(current, pods, options) });
  const toPod = (name: string): ObservedPod =>
    // A proxy outside the cluster is not ready.
    listPods(current).includes(name)
      ? createPod(name, { revision: outdated ? 'old' : 'new' })
      : createPod(name, { isReady: false });
  return {
    ...state,
    pods: pods.map(toPod),
    sets: [...state.sets, { ...state.sets[0]!, name: 'um-c' }],
  };
}

const NO_VOLUMES = { persistence: { enabled: false, size: '' } };

test('registers copy k of shard n with the index 3n + k, and then creates the cluster', () => {
  const state = observe([0, 0], [2, 1], { pods: listPods([2, 1]) });
  const store = createStore({ chunks: 0, known: [] });
  expect(planSteps({ ...state, store })).toMatchObject([0, 1, 3, 4].map((index) => ({ index })));
  expect(planSteps(state)).toEqual([{ kind: 'create-cluster', size: { shards: 2, replicas: 1 } }]);
});

test.each([0, 1, 2])('the loss of any pod is a failure, with %i replicas', (replicas) => {
  const state = observe([3, replicas], [3, replicas]);
  const resource = { ...state.resource, status: { phase: 'Ready' } };
  const phases = state.pods.map((lost) => {
    const pods = state.pods.map((pod) => (pod === lost ? { ...pod, isReady: false } : pod));
    return getStatus({ ...state, resource, pods }).phase;
  });
  expect(new Set(phases)).toEqual(new Set(['Degraded']));
});

describe('a change of shape', () => {
  const change = [{ kind: 'change-shape', shape: { shards: 2, replicas: 2 } }];

  test('is requested once all new pods are registered, and only once', () => {
    const waiting = observe([3, 1], [2, 2]);
    expect([computeSetSizes(waiting), planSteps(waiting)]).toEqual([[3, 3, 2], []]);
    const pods = [...listPods([3, 1]), 'um-c-0', 'um-c-1'];
    expect(planSteps(observe([3, 1], [2, 2], { pods }))).toEqual(change);
    expect(planSteps(observe([3, 1], [2, 2], { pods, planned: [3, 1] }))).toEqual(change);
    const planned = observe([3, 1], [2, 2], { pods, planned: [2, 2] });
    expect([planSteps(planned), getStatus(planned).phase]).toEqual([[], 'Scaling']);
  });

  test('undrains a pod that is needed again after its preStop hook has run', () => {
    const state = observe([1, 0], [1, 1], { pods: TWO, drained: 'um-b-0' });
    expect(planSteps(state)).toEqual([{ kind: 'undrain', address: proxyAddress('um-b-0') }]);
  });

  test('keeps pods and volumes until the broker has freed them', () => {
    const pods = listPods([2, 1]);
    const claims = pods.map((pod) => ({ name: `data-${pod}`, uid: pod, pod }));
    const leaving = { ...observe([2, 1], [1, 0], { planned: [1, 0] }), claims };
    expect([computeSetSizes(leaving), planSteps(leaving)]).toEqual([[2, 2, 0], []]);
    // The spec was reverted before the broker used the new pods.
    expect(computeSetSizes(observe([1, 0], [1, 0], { pods, planned: [2, 1] }))).toEqual([2, 2, 0]);
    const freed = { ...observe([1, 0], [1, 0], { pods }), claims };
    expect([computeSetSizes(freed), planSteps(freed)]).toEqual([[1, 0, 0], []]);
    const steps = planSteps({ ...freed, pods: [createPod('um-a-0')] });
    expect(steps).toMatchObject([
      ...pods.slice(1).map((pod) => ({ kind: 'unregister', address: proxyAddress(pod) })),
      ...pods.slice(1).map((uid) => ({ kind: 'delete-claim', uid })),
    ]);
  });

  test('keeps the shards that the data needs, but changes the replicas', () => {
    const memory = { usedBytes: 500 * 2 ** 20, maxBytes: null, isEvicting: false };
    const blocker = findShrinkBlocker({ ...observe([3, 1], [2, 2]), memory });
    expect(blocker?.message).toContain('shards 2 provides only 512 MiB');
    expect(blocker?.resource.spec).toMatchObject({ shards: 3, replicasPerShard: 2 });
  });

  test('turns sharding off after a scale-in, and on before a scale-out', () => {
    const spec = { sharding: false };
    expect(planStepKinds(observe([2, 1], [1, 1], { spec }))).toEqual(['change-shape']);
    expect(planSteps(observe([1, 1], [1, 1], { spec }))).toEqual([
      { kind: 'configure', changes: { sharding: 'false' } },
    ]);
    expect(planSteps(observe([1, 1], [2, 1], { sharding: false }))).toEqual([
      { kind: 'configure', changes: { sharding: 'true' } },
    ]);
  });

  test('switches to replicated_strict only after the first replicas have synced', () => {
    const options = { pods: TWO, spec: { durability: 'replicated_strict' } };
    expect(planStepKinds(observe([1, 0], [1, 1], options))).toEqual(['change-shape']);
    expect(planStepKinds(observe([1, 1], [1, 1], { ...options, planned: [1, 1] }))).toEqual([]);
    expect(planStepKinds(observe([1, 1], [1, 1], options))).toEqual(['configure']);
  });
});

describe('a rolling upgrade', () => {
  const outdated = true;

  test('drains pods with two replicas, but not while the shape changes', () => {
    expect(planSteps(observe([1, 2], [1, 2], { outdated }))).toEqual([
      { kind: 'drain', address: proxyAddress('um-c-0') },
    ]);
    expect(planSteps(observe([1, 2], [1, 1], { outdated, planned: [1, 1] }))).toEqual([]);
  });

  test('restarts pods without replicas one at a time', () => {
    const state = observe([2, 0], [2, 0], { outdated });
    expect(planSteps(state)).toMatchObject([{ kind: 'restart-pod', name: 'um-a-1' }]);
    expect(planSteps({ ...state, pods: state.pods.slice(0, 1) })).toEqual([]);
  });

  test('leaves a pod that has neither a replica nor a volume, and says so', () => {
    const state = observe([1, 0], [1, 0], { outdated, spec: NO_VOLUMES });
    expect(planSteps(state)).toEqual([]);
    expect(getStatus(state).message).toMatch(/um-a-0 .* only copy .* delete the pod/);
  });

  test('runs while there are replicas, if they are added or removed at the same time', () => {
    expect(planSteps(observe([1, 0], [1, 1], { outdated }))).toEqual([]);
    const pods = [...TWO, 'um-a-1'];
    expect(planStepKinds(observe([1, 1], [2, 0], { outdated, pods }))).toEqual(['drain']);
  });

  test('keeps a failing replica without a volume unless its master is ready', () => {
    const state = observe([1, 2], [1, 2], { outdated, spec: NO_VOLUMES });
    const [a, b, c] = state.pods as [ObservedPod, ObservedPod, ObservedPod];
    const failing = { ...c, isReady: false, problem: 'redis-1: OOMKilled' };
    expect(planStepKinds({ ...state, pods: [a, { ...b, isReady: false }, failing] })).toEqual([
      'delete-pod',
    ]);
    expect(planSteps({ ...state, pods: [{ ...a, isReady: false }, b, failing] })).toEqual([]);
  });
});

test('lets one pod of each shard be evicted, and does not replace pods for a new shape', () => {
  const build = (shape: Shape, kind: string, sizes?: number[]): unknown[] =>
    buildDesiredObjects(observe(shape, shape).resource, sizes)
      .filter(
        (one) =>
          one.kind === kind && one.metadata.labels?.['app.kubernetes.io/component'] === 'storage',
      )
      .map(({ spec }) => spec);
  expect(build([3, 0], 'PodDisruptionBudget', [3, 2, 1])).toMatchObject([
    { minAvailable: 2 },
    { minAvailable: 1 },
  ]);
  const sets = build([3, 0], 'StatefulSet');
  const template = { spec: { initContainers: [{ name: 'redis-1' }] } };
  expect(sets).toMatchObject([3, 0, 0].map((replicas) => ({ replicas, template })));
  expect(build([5, 2], 'StatefulSet', [3, 0, 0])).toEqual(sets);
});

test('refuses a spec with both layouts, or with another one than its data', () => {
  for (const spec of [{ shards: 2 }, { replicasPerShard: 1 }])
    expect(parse(spec)).toContain('set either');
  const state = observe([1, 1], [1, 1]);
  expect(findLayoutChange(state, [])).toBeNull();
  const { resource } = createState({});
  const retained = buildDesiredObjects(resource);
  const recorded = { ...state.resource, status: { layout: 'chunks' } };
  for (const problem of [
    findLayoutChange({ ...state, store: createState({}).store }, []),
    findLayoutChange({ ...state, store: null }, retained),
    findLayoutChange({ ...state, store: null, resource: recorded }, []),
  ]) {
    expect(problem).toContain('was created with chunkNumber');
  }
});

describe('a standby', () => {
  const spec = { standby: { location: 's3://backups/demo', keySecret: 'key' } };

  /** Its primary has one shard, and none of its pods is ready. */
  function observeStandby(
    change: Partial<StandbyReport> = {},
    options: Options = {},
  ): ObservedState {
    const pods = listPods([2, 1]);
    const state = observe([1, 1], [2, 1], { spec, pods, role: 'standby', ...options });
    const progress = { phase: 'following', pointTime: 1, missingReplicas: 0, error: null } as const;
    const report = {
      runner: 'r',
      isFinal: false,
      hasPromotionFailed: false,
      ...progress,
      ...change,
    };
    const rest = { archiveId: 'a', location: '', promotion: null, promotionError: null };
    const cluster = [...state.store!.clusters.keys()][0]!;
    return {
      ...state,
      pods: state.pods.map((pod) => ({ ...pod, isReady: false })),
      standby: {
        cluster,
        role: 'standby',
        isSuperseded: false,
        isRunning: true,
        lagMs: 400,
        report,
        ...rest,
      },
    };
  }

  test('is not created by the operator, and never in place of lost metadata', () => {
    const state = observe([0, 0], [1, 1], { spec, pods: listPods([1, 1]) });
    expect(planSteps(state)).toEqual([]);
    expect(planStandby(state, [], new Map()).hasRunner).toBe(true);
    const resource = { ...state.resource, status: { created: true } };
    expect(planStandby({ ...state, resource }, [], new Map()).hasRunner).toBe(false);
  });

  test('needs an image that can run it', () => {
    const state = observe([0, 0], [1, 1], { spec, pods: listPods([1, 1]) });
    const old = { ...state, imageSupport: 'too-old' } as const;
    expect(planStandby(old, [], new Map()).hasRunner).toBe(false);
    expect(getStatus(old).message).toContain('undermoon 0.2 or later');
  });

  test('keeps the shape of its primary, and is ready but not available', () => {
    const state = observeStandby();
    expect(planSteps(state)).toEqual([]);
    const { conditions, ...status } = getStatus(state);
    expect(status).toMatchObject({ phase: 'Standby', standbyLag: '1s', readyPods: '4/4' });
    expect(conditions.slice(0, 2)).toMatchObject([
      { type: 'Ready', status: 'True' },
      { type: 'Available', status: 'False' },
    ]);
    expect(getStatus(observeStandby({ error: 'no store' })).message).toBe('no store');
  });

  test('has its pods replaced one at a time, while every shard has its replicas', () => {
    expect(planStepKinds(observeStandby({}, { outdated: true }))).toEqual(['drain']);
    const drained = { outdated: true, drained: 'um-b-0' };
    expect(planSteps(observeStandby({}, drained))).toMatchObject([{ name: 'um-b-0' }]);
    expect(planSteps(observeStandby({ missingReplicas: 1 }, drained))).toEqual([]);
  });

  test('has a pod that it does not use replaced without a drain', () => {
    const state = observeStandby();
    const pods = state.pods.map((pod) => ({ ...pod, revision: pod.ordinal === 1 ? 'old' : 'new' }));
    expect(planSteps({ ...state, pods })).toMatchObject([{ kind: 'delete-pod', name: 'um-a-1' }]);
  });

  test('is reachable through the network policies, and does not block evictions', () => {
    const state = observeStandby();
    const plan = planStandby(state, [], new Map());
    const objects = buildDesiredObjects(state.resource, [2, 2, 0], plan);
    const list = (kind: string, text = ''): string[] =>
      objects
        .filter((one) => one.kind === kind && JSON.stringify(one['spec']).includes(text))
        .map(({ metadata }) => metadata.name);
    expect(list('NetworkPolicy', '"standby"')).toEqual(['um-storage', 'um-broker', 'um-standby']);
    expect(list('PodDisruptionBudget')).toEqual(['um-broker', 'um-coordinator']);
  });

  test('keeps its pod while no broker responds', () => {
    const state = observeStandby();
    const resource = { ...state.resource, status: { ...getStatus(state) } };
    const blind = { ...state, resource, store: null, standby: null };
    expect(planStandby(blind, [], new Map()).hasRunner).toBe(true);
  });

  test.each([
    [undefined, false],
    ['fenced', false],
    ['demoted', true],
  ] as const)('replaces a cluster with the role %s: %s', (role, hasRunner) => {
    const state = observe([1, 1], [1, 1], { spec, role });
    expect(planStandby(state, [], new Map())).toMatchObject({ hasRunner, discards: false });
  });
});

describe('a former primary', () => {
  /** None of its pods is ready. */
  function observeClosed(options: Options): ObservedState {
    const state = observe([1, 1], [1, 1], { role: 'demoted', ...options });
    return { ...state, pods: state.pods.map((pod) => ({ ...pod, isReady: false })) };
  }

  test('needs only running pods once it is superseded, because it closes its ready ports', () => {
    const state = observeClosed({ superseded: true });
    expect(getStatus(state).readyPods).toBe('2/2');
    expect(getStatus(observeClosed({})).readyPods).toBe('0/2');
    const pods = state.pods.map((pod, i) => ({ ...pod, isRunning: i > 0 }));
    expect(getStatus({ ...state, pods }).readyPods).toBe('1/2');
  });

  test('has its pods drained one at a time once it is superseded', () => {
    expect(planStepKinds(observeClosed({ superseded: true, outdated: true }))).toEqual(['drain']);
  });

  test.each([
    [undefined, [{ kind: 'end-backup' }]],
    ['fenced', []],
    ['demoted', []],
  ] as const)('ends a removed backup only if the broker allows it: %s', (role, steps) => {
    const state = observe([1, 1], [1, 1], { role });
    const tokens = new Map([[ARCHIVER_TOKEN, {}]]) as unknown as MetaStore['tokens'];
    const store = { ...state.store!, tokens };
    expect(planBackup({ ...state, store }, [], new Map()).steps).toEqual(steps);
  });
});
