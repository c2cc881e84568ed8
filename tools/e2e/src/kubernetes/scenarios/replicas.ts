import assert from 'node:assert/strict';
import { KINDS } from '@undermoon/kubernetes-client';
import type { TestedCluster } from '../cluster.ts';
import { underLoad } from '../load.ts';
import type { Scenario, Scene } from '../scenario.ts';
import { removeAll, untilObjectsMatch } from './objects.ts';
import { evict, evictOneOfTwo } from './unplanned.ts';

const STEP_MS = 300_000;

const NEEDS: Scenario['needs'] = ['shards', 'running pods', 'three nodes'];

/** Applies each shape, and checks that exactly its objects exist. */
async function changeShapes(
  scene: Scene,
  cluster: TestedCluster,
  shapes: readonly (readonly [shards: number, replicasPerShard: number])[],
): Promise<void> {
  for (const [shards, replicasPerShard] of shapes) {
    await cluster.apply({ shards, replicasPerShard });
    await cluster.untilReady(STEP_MS);
    const status = await cluster.status();
    assert.deepEqual([status?.shards, status?.replicasPerShard], [shards, replicasPerShard]);
    await untilObjectsMatch(scene, cluster, shards, replicasPerShard);
  }
}

const listUids = async (cluster: TestedCluster): Promise<string[]> =>
  (await cluster.pods('storage')).map(({ uid }) => uid);

/** Applies a change, and checks that it replaces every storage pod. */
async function rollOut(
  cluster: TestedCluster,
  change: Readonly<Record<string, unknown>>,
): Promise<void> {
  const before = await listUids(cluster);
  await cluster.apply(change);
  await cluster.untilReady(STEP_MS);
  assert.deepEqual(
    (await listUids(cluster)).filter((uid) => before.includes(uid)),
    [],
  );
}

/** Scenarios for the shapes that chunks cannot have. */
export const REPLICAS: readonly Scenario[] = [
  {
    name: 'shards and replicas change together, and no pod, volume or proxy is left over',
    needs: ['shards', 'the Kubernetes stub'],
    run: async (scene) => {
      const cluster = scene.cluster('shaped');
      await changeShapes(scene, cluster, [
        [2, 0],
        [3, 2],
        [4, 1],
        [1, 2],
        [2, 0],
      ]);
      await rollOut(cluster, {
        maxMemory: 80,
        resources: { redis: { requests: { cpu: '100m', memory: '80Mi' } } },
      });
      await rollOut(cluster, {
        maxMemory: 96,
        resources: { redis: { requests: { cpu: '100m', memory: '96Mi' } } },
        replicasPerShard: 1,
        durability: 'replicated_strict',
      });
      await rollOut(cluster, {
        maxMemory: 99,
        resources: { redis: { requests: { cpu: '100m', memory: '99Mi' } } },
        replicasPerShard: 0,
        durability: 'async',
        shards: 3,
      });
      await removeAll(scene, cluster);
    },
  },
  {
    name: 'three shards get a second replica, lose both, and get one again',
    needs: NEEDS,
    run: async (scene) => {
      const cluster = await scene.shared();
      return underLoad(cluster, 'no errors', () =>
        changeShapes(scene, cluster, [
          [3, 1],
          [3, 2],
          [3, 0],
          [2, 1],
        ]),
      );
    },
  },
  {
    name: 'two replicas are on separate nodes, are upgraded online, and are evicted one at a time',
    needs: NEEDS,
    run: async (scene) => {
      const cluster = await scene.shared({ replicasPerShard: 2 });
      assert.equal(new Set((await cluster.pods('storage')).map(({ node }) => node)).size, 3);
      return underLoad(cluster, 'no errors', async () => {
        await rollOut(cluster, {
          maxMemory: 88,
          resources: { redis: { requests: { cpu: '100m', memory: '88Mi' } } },
        });
        await evictOneOfTwo(scene, cluster, 'shared-a-0', 'shared-c-0');
      });
    },
  },
  {
    name: 'two of three pods are force-deleted',
    needs: NEEDS,
    run: async (scene) => {
      const cluster = await scene.shared({ replicasPerShard: 2 });
      const pods = (await cluster.pods('storage')).slice(0, 2);
      return underLoad(cluster, 'an outage', async () => {
        for (const { name } of pods)
          await scene.target.kubernetes.remove(KINDS.pod, name, cluster.namespace, {
            graceSeconds: 0,
          });
        for (const pod of pods) await cluster.untilReplaced(pod, STEP_MS);
        await cluster.untilReady(STEP_MS);
      });
    },
  },
  {
    name: 'without replicas, an upgrade and an eviction are outages that keep the data',
    needs: NEEDS,
    run: async (scene) => {
      const cluster = await scene.shared({ shards: 2, replicasPerShard: 0 });
      return underLoad(cluster, 'an outage', async () => {
        await rollOut(cluster, {
          maxMemory: 96,
          resources: { redis: { requests: { cpu: '100m', memory: '96Mi' } } },
        });
        const pod = await cluster.pod('shared-a-0');
        await evict(scene, cluster, pod.name);
        // The preStop hook must not wait for a replica.
        await cluster.untilReplaced(pod, 60_000);
        await cluster.untilReady(STEP_MS);
      });
    },
  },
];
