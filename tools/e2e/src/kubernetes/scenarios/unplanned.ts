import { KINDS, KubernetesError } from '@undermoon/kubernetes-client';
import { until } from '@undermoon/testkit';
import type { TestedCluster } from '../cluster.ts';
import { underLoad } from '../load.ts';
import type { Scenario, Scene } from '../scenario.ts';

const STEP_MS = 300_000;

const NEEDS: Scenario['needs'] = ['running pods', 'two nodes'];

const removePod = (
  { target }: Scene,
  { namespace }: TestedCluster,
  name: string,
  graceSeconds?: number,
): Promise<void> =>
  target.kubernetes.remove(
    KINDS.pod,
    name,
    namespace,
    graceSeconds === undefined ? {} : { graceSeconds },
  );

/** Unplanned failures. No acknowledged write may be lost. */
export const UNPLANNED: readonly Scenario[] = [
  {
    name: 'a deleted pod',
    needs: NEEDS,
    run: async (scene) => {
      const cluster = await scene.shared();
      const pod = await cluster.pod('shared-a-0');
      return underLoad(cluster, 'no errors', async () => {
        await removePod(scene, cluster, pod.name);
        await cluster.untilReplaced(pod, STEP_MS);
        await cluster.untilReady(STEP_MS);
      });
    },
  },
  {
    name: 'a force-deleted pod',
    needs: NEEDS,
    run: async (scene) => {
      const cluster = await scene.shared();
      const pod = await cluster.pod('shared-b-0');
      return underLoad(cluster, 'an outage', async () => {
        await removePod(scene, cluster, pod.name, 0);
        await cluster.untilReplaced(pod, STEP_MS);
        await cluster.untilReady(STEP_MS);
      });
    },
  },
  {
    name: 'an evicted pod blocks the eviction of its partner',
    needs: NEEDS,
    run: async (scene) => {
      const cluster = await scene.shared();
      return underLoad(cluster, 'no errors', () =>
        evictOneOfTwo(scene, cluster, 'shared-b-0', 'shared-a-0'),
      );
    },
  },
  {
    name: 'a master restarts empty and its replica is promoted',
    needs: NEEDS,
    run: async (scene) => {
      const cluster = scene.cluster('memory', { persistence: { enabled: false } });
      await cluster.apply();
      await cluster.untilReady(STEP_MS);
      try {
        return await underLoad(cluster, 'an outage', async () => {
          for (const port of scene.layout === 'chunks' ? [7001, 7002] : [7001])
            await cluster.killRedis('memory-a-0', port);
          const hasNone = async (): Promise<boolean> =>
            (await cluster.mastersIn('memory-a-0')) === 0;
          await until('the replica is promoted', hasNone, { timeoutMs: STEP_MS });
          await cluster.untilReady(STEP_MS);
        });
      } finally {
        await cluster.remove();
        await cluster.untilGone(STEP_MS);
      }
    },
  },
  {
    name: 'a deleted broker, then all brokers',
    needs: NEEDS,
    run: async (scene) => {
      const cluster = await scene.shared();
      return underLoad(cluster, 'no errors', async () => {
        for (const count of [1, 2]) {
          const brokers = (await cluster.pods('broker')).slice(0, count);
          for (const { name } of brokers) await removePod(scene, cluster, name, 0);
          for (const broker of brokers) await cluster.untilReplaced(broker, STEP_MS);
          await cluster.untilReady(STEP_MS);
        }
      });
    },
  },
  {
    name: 'a deleted coordinator, then a pod failure that requires a failover',
    needs: NEEDS,
    run: async (scene) => {
      const cluster = await scene.shared();
      return underLoad(cluster, 'an outage', async () => {
        const [coordinator] = await cluster.pods('coordinator');
        const pod = await cluster.pod('shared-a-0');
        await removePod(scene, cluster, coordinator?.name ?? '', 0);
        await removePod(scene, cluster, pod.name, 0);
        await cluster.untilReplaced(pod, STEP_MS);
        await cluster.untilReady(STEP_MS);
      });
    },
  },
  {
    name: 'a pod is lost during a slot migration',
    needs: NEEDS,
    run: async (scene) => {
      const cluster = await scene.shared();
      return underLoad(cluster, 'an outage', async () => {
        await cluster.apply({ [scene.sizeField]: 2 });
        await cluster.untilStatus('slot migration starts', STEP_MS, ({ message }) =>
          /slot migration in progress/.test(message),
        );
        await removePod(scene, cluster, 'shared-a-0', 0);
        await cluster.untilReady(STEP_MS);
      });
    },
  },
  {
    name: 'a deleted ConfigMap with the metadata, then all brokers',
    needs: NEEDS,
    run: async (scene) => {
      const cluster = await scene.shared();
      const { kubernetes } = scene.target;
      return underLoad(cluster, 'no errors', async () => {
        const { namespace } = cluster;
        await kubernetes.remove(KINDS.configMap, 'shared-metadata', namespace);
        const isBack = async (): Promise<boolean> => {
          const found = await kubernetes.get(KINDS.configMap, 'shared-metadata', namespace);
          return found?.['data'] !== undefined || found?.['binaryData'] !== undefined;
        };
        await until('the metadata is restored', isBack, { timeoutMs: STEP_MS });
        await kubernetes.remove(KINDS.configMap, 'shared-metadata', namespace);
        for (const { name } of await cluster.pods('broker')) {
          await removePod(scene, cluster, name, 0);
        }
        await cluster.untilStatus(
          'the cluster is degraded',
          STEP_MS,
          ({ phase }) => phase === 'Degraded',
        );
        await cluster.untilReady(STEP_MS);
      });
    },
  },
  {
    name: 'the operator restarts during a slot migration',
    needs: NEEDS,
    run: async (scene) => {
      const cluster = await scene.shared();
      return underLoad(cluster, 'no errors', async () => {
        await cluster.apply({ [scene.sizeField]: 2 });
        await cluster.untilStatus(
          'slot migration starts',
          STEP_MS,
          ({ phase }) => phase === 'Scaling',
        );
        await scene.operator.stop();
        await scene.operator.start();
        await cluster.untilReady(STEP_MS);
      });
    },
  },
  {
    name: 'no node has all brokers or all coordinators',
    needs: NEEDS,
    run: async (scene) => {
      const cluster = await scene.shared();
      for (const component of ['broker', 'coordinator']) {
        const nodes = new Set((await cluster.pods(component)).map(({ node }) => node));
        if (nodes.size < 2) throw new Error(`all ${component}s are on ${[...nodes].join()}`);
      }
    },
  },
  {
    name: 'a node fails and returns',
    needs: [...NEEDS, 'three nodes', 'node power control'],
    run: async (scene) => {
      const cluster = await scene.shared();
      const { node } = await cluster.pod('shared-a-0');
      const { nodeSwitch } = scene.target;
      if (node === null || nodeSwitch === null) throw new Error('the pod has no node');
      return underLoad(cluster, 'an outage', async () => {
        await nodeSwitch.off(node);
        await cluster.untilStatus(
          'the cluster is degraded',
          STEP_MS,
          ({ phase }) => phase === 'Degraded',
        );
        await nodeSwitch.on(node);
        await cluster.untilReady(STEP_MS);
      });
    },
  },
];

/** Evicts a pod, checks that its partner cannot be evicted too, and waits until the cluster has recovered. */
export async function evictOneOfTwo(
  scene: Scene,
  cluster: TestedCluster,
  name: string,
  partner: string,
): Promise<void> {
  const pod = await cluster.pod(name);
  await evict(scene, cluster, name);
  const rejection = await evict(scene, cluster, partner).catch((error: unknown) => error);
  if (!(rejection instanceof KubernetesError && rejection.status === 429)) {
    throw new Error(`both ${name} and ${partner} were evicted`);
  }
  await cluster.untilReplaced(pod, STEP_MS);
  await cluster.untilReady(STEP_MS);
}

export async function evict(
  { target }: Scene,
  { namespace }: TestedCluster,
  name: string,
): Promise<void> {
  const kind = { apiVersion: 'v1', kind: 'Eviction', plural: `pods/${name}/eviction` };
  const metadata = { name, namespace };
  await target.kubernetes.create(kind, { apiVersion: 'policy/v1', kind: 'Eviction', metadata });
}
