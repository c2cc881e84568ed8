import assert from 'node:assert/strict';
import { metaStoreSchema, type MetaStore } from '@undermoon/broker-api';
import { planBackup } from '../src/core/plan/backup.ts';
import type { ObservedPod, ObservedState } from '../src/core/plan/observed-state.ts';
import { planStandby } from '../src/core/plan/standby.ts';
import { computeStatus, type UndermoonStatus } from '../src/core/plan/status.ts';
import { planSteps } from '../src/core/plan/steps.ts';
import { parseUndermoon, type Undermoon } from '../src/core/resource.ts';

export const NOW = 1_000_000_000;
export const SPEC = {
  clusterName: 'demo',
  chunkNumber: 1,
  maxMemory: 256,
  maxMemoryPolicy: 'noeviction',
  durability: 'replicated',
  port: 5299,
  image: 'undermoon',
  redisImage: 'valkey',
  imagePullPolicy: 'IfNotPresent',
  brokers: 2,
  coordinators: 3,
  persistence: { enabled: true, size: '8Gi' },
  deletionPolicy: 'Retain',
  separateNodes: 'Required',
  clusterDomain: 'cluster.local',
  paused: false,
};

export function createResource(
  chunkNumber: number,
  status: Record<string, unknown> = {},
): Undermoon {
  const resource = parseUndermoon({
    apiVersion: 'undermoon.io/v1alpha1',
    kind: 'Undermoon',
    metadata: { name: 'um', namespace: 'ns', uid: 'u' },
    spec: { ...SPEC, chunkNumber },
    status,
  });
  assert(typeof resource !== 'string');
  return resource;
}

export const proxyAddress = (pod: string): string => `${pod}.um-storage.ns.svc.cluster.local:5299`;
const backendAddresses = (pod: string): string[] =>
  [7001, 7002].map((port) => `${pod}.um-storage.ns.svc.cluster.local:${port}`);

interface StoreOptions {
  /** Number of chunks, or 0 if the cluster does not exist. */
  readonly chunks: number;
  /** Pods that are registered with the broker. */
  readonly known: readonly string[];
  readonly roles?: 'Normal' | 'FirstChunkMaster' | 'SecondChunkMaster';
  readonly drained?: readonly string[];
  readonly failed?: readonly string[];
  /** Number of trailing chunks without slots. */
  readonly free?: number;
}

export function createStore({
  chunks,
  known,
  roles,
  drained,
  failed,
  free = 0,
}: StoreOptions): MetaStore {
  const pairs = Array.from({ length: chunks }, (_, n) => [`um-a-${n}`, `um-b-${n}`]);
  const slots = { range_list: [[0, 100]], tag: 'None' };
  const cluster = {
    epoch: 3,
    name: 'demo',
    config: {
      durability: 'replicated',
      redis_locked: 'appendonly maxmemory-policy=noeviction maxmemory=256mb save',
      compression_strategy: 'disabled',
      migration_config: {
        max_migration_time: 10_800,
        max_blocking_time: 10_000,
        scan_interval: 500,
        scan_count: 16,
      },
    },
    chunks: pairs.map((pods, index) => ({
      role_position: roles ?? 'Normal',
      stable_slots: index >= chunks - free ? [null, null] : [slots, slots],
      migrating_slots: [[], []],
      proxy_addresses: pods.map(proxyAddress),
      hosts: pods,
      node_addresses: pods.flatMap(backendAddresses),
    })),
  };
  const proxies = known.map((pod): [string, unknown] => [
    proxyAddress(pod),
    {
      proxy_address: proxyAddress(pod),
      node_addresses: backendAddresses(pod),
      host: pod,
      index: 2 * Number(pod.slice(5)) + (pod.includes('-b-') ? 1 : 0),
      cluster: pairs.flat().includes(pod) ? 'demo' : null,
      ...(drained?.includes(pod) === true ? { drained: true } : {}),
    },
  ]);
  return metaStoreSchema.parse({
    version: 'mem-broker-0.2',
    global_epoch: 3,
    clusters: chunks === 0 ? {} : { demo: cluster },
    all_proxies: Object.fromEntries(proxies),
    failed_proxies: (failed ?? []).map(proxyAddress),
    failures: {},
    enable_ordered_proxy: true,
  });
}

export function createPod(name: string, more: Partial<ObservedPod> = {}): ObservedPod {
  return {
    name,
    uid: name,
    component: 'storage',
    ordinal: Number(name.slice(5)),
    node: 'node1',
    ip: '10.0.0.1',
    createdAt: NOW - 60_000,
    isRunning: true,
    isReady: true,
    deletionDeadline: null,
    revision: 'new',
    problem: null,
    hasStarted: true,
    hasMemoryLimit: false,
    oomKilled: [],
    isWaitingForSidecar: false,
    ...more,
  };
}

export const FOUR = ['um-a-0', 'um-b-0', 'um-a-1', 'um-b-1'];
export const TWO = FOUR.slice(0, 2);

export function createState(more: Partial<ObservedState>): ObservedState {
  const set = (name: string): ObservedState['sets'][number] => ({
    name,
    replicas: 1,
    isUpdated: true,
    isSettled: true,
    revision: 'new',
    image: SPEC.image,
    maxMemory: name === 'um-broker' ? null : SPEC.maxMemory,
  });
  return {
    resource: createResource(1),
    now: NOW,
    pods: TWO.map((name) => createPod(name)),
    sets: [set('um-a'), set('um-b'), set('um-broker')],
    claims: [],
    nodes: new Map([['node1', true]]),
    availableNodes: [],
    secretProblem: null,
    creationFailure: null,
    memory: null,
    standby: null,
    imageSupport: 'supported',
    problems: [],
    store: createStore({ chunks: 1, known: TWO }),
    ...more,
  };
}

export const planStepKinds = (state: ObservedState): string[] =>
  planSteps(state).map(({ kind }) => kind);

export function getStatus(state: ObservedState): UndermoonStatus {
  const users = { reason: 'Synced', message: '', managed: [] } as const;
  const actions = { stepError: null, rejection: null, hasChanged: false, tooSmall: null, users };
  return computeStatus(
    state,
    {
      ...actions,
      volumes: null,
      backup: planBackup(state, [], new Map()),
      standby: planStandby(state, [], new Map()),
    },
    'now',
  );
}
