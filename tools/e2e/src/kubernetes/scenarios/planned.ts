import assert from 'node:assert/strict';
import { VALKEY_IMAGE } from '@undermoon/cluster-meta';
import { UNDERMOON } from '@undermoon/operator-core';
import { RawClient, until } from '@undermoon/testkit';
import { z } from 'zod';
import { underLoad } from '../load.ts';
import type { Scenario } from '../scenario.ts';

const STEP_MS = 300_000;
const READY_MS = 60_000;
/** The pods of a deleted cluster terminate without waiting for a drain. */
const GONE_MS = 60_000;

const NEEDS: Scenario['needs'] = ['running pods', 'two nodes'];

/** Planned changes. Unless the cluster is deleted, clients must see no errors. */
export const PLANNED: readonly Scenario[] = [
  {
    name: 'a cluster is ready within 60 s',
    needs: NEEDS,
    run: async (scene) => {
      const startedAt = performance.now();
      const cluster = await scene.shared();
      const tookMs = performance.now() - startedAt;
      if (tookMs > READY_MS) throw new Error(`it took ${Math.round(tookMs / 1000)} s`);
      const [one, other] = await cluster.pods('storage');
      if (one?.node === other?.node) throw new Error('a master and its replica share a node');
    },
  },
  {
    name: 'scale 1 → 3 → 1',
    needs: NEEDS,
    run: async (scene) => {
      const cluster = await scene.shared();
      return underLoad(cluster, 'no errors', async () => {
        for (const size of [3, 1]) {
          await cluster.apply({ [scene.sizeField]: size });
          await cluster.untilReady(STEP_MS);
        }
        const pods = await cluster.pods('storage');
        if (pods.length !== 2) throw new Error(`${pods.length} pods are left`);
      });
    },
  },
  {
    name: 'a rolling upgrade of Redis needs no full sync, and maxMemory replaces no pod that has a memory request',
    needs: NEEDS,
    run: async (scene) => {
      const cluster = await scene.shared();
      return underLoad(cluster, 'no errors', async () => {
        await cluster.apply({
          maxMemory: 80,
          resources: { redis: { requests: { memory: '80Mi' } } },
        });
        await cluster.untilReady(STEP_MS);
        const pods = await cluster.pods('storage');
        await cluster.apply({ maxMemory: 96 });
        await cluster.untilReady(STEP_MS);
        assert.deepEqual(await cluster.pods('storage'), pods);
        for (const pod of pods) {
          const isRaised = async (): Promise<boolean> =>
            (await cluster.readRedisInfo(pod)).includes('maxmemory_human:96.00M');
          await until(`${pod.name} has the new maxmemory`, isRaised, { timeoutMs: READY_MS });
          assert.match(await cluster.readRedisInfo(pod), /^sync_full:0/m);
        }
        // Coordinators rebalance the masters once the replicas have been in sync for a while.
        for (const pod of scene.layout === 'chunks'
          ? ['shared-a-0', 'shared-b-0']
          : ['shared-a-0']) {
          const hasOne = async (): Promise<boolean> => (await cluster.mastersIn(pod)) === 1;
          await until(`${pod} has one master`, hasOne, { timeoutMs: STEP_MS, intervalMs: 500 });
        }
      });
    },
  },
  {
    name: 'rolling upgrade of proxies, brokers and coordinators',
    needs: NEEDS,
    run: async (scene) => {
      const cluster = await scene.shared();
      const settings = { log_level: 'debug' };
      return underLoad(cluster, 'no errors', async () => {
        await cluster.apply({
          settings: { proxy: settings, broker: settings, coordinator: settings },
        });
        await cluster.untilReady(STEP_MS);
      });
    },
  },
  {
    name: 'rolling upgrade to another image',
    needs: [...NEEDS, 'another image'],
    run: async (scene) => {
      const cluster = await scene.shared();
      const before = await cluster.pods('storage');
      return underLoad(cluster, 'no errors', async () => {
        await cluster.apply({ image: scene.target.otherImage });
        await cluster.untilReady(STEP_MS);
        const now = await cluster.pods('storage');
        const isNew = now.every(({ uid }) => before.every((pod) => pod.uid !== uid));
        if (!isNew) throw new Error('a pod was not replaced');
      });
    },
  },
  {
    name: 'an upgrade and a scale-in are requested during a slot migration',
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
        await cluster.apply({
          maxMemory: 72,
          resources: { redis: { requests: { cpu: '100m', memory: '72Mi' } } },
          [scene.sizeField]: 1,
        });
        await cluster.untilReady(STEP_MS);
        const pods = await cluster.pods('storage');
        if (pods.length !== 2) throw new Error(`${pods.length} pods are left`);
      });
    },
  },
  {
    name: 'a rollout of a nonexistent image stops before the storage pods and can be reverted',
    needs: NEEDS,
    run: async (scene) => {
      const cluster = await scene.shared();
      const object = await cluster.object();
      const { spec } = z.object({ spec: z.object({ image: z.string().optional() }) }).parse(object);
      const before = await cluster.pods('storage');
      return underLoad(cluster, 'no errors', async () => {
        await cluster.apply({ image: 'undermoon.invalid/undermoon:none' });
        await cluster.untilStatus('the status names the pod', STEP_MS, ({ message }) =>
          /^pod shared-(broker|coordinator).*Image/.test(message),
        );
        const now = await cluster.pods('storage');
        const isSame = now.every(({ uid }) => before.some((pod) => pod.uid === uid));
        if (!isSame) throw new Error('a pod with data was replaced');
        await cluster.apply({ image: spec.image });
        await cluster.untilReady(STEP_MS);
      });
    },
  },
  {
    name: 'a rollout of a nonexistent Redis image stops at one pod and can be reverted',
    needs: NEEDS,
    run: async (scene) => {
      const cluster = await scene.shared();
      const object = await cluster.object();
      const { spec } = z.object({ spec: z.object({ redisImage: z.string() }) }).parse(object);
      return underLoad(cluster, 'no errors', async () => {
        await cluster.apply({ redisImage: 'undermoon.invalid/redis:none' });
        await cluster.untilStatus('the status names the pod', STEP_MS, ({ message }) =>
          /^pod shared-[ab]-0.*Image/.test(message),
        );
        await cluster.apply({ redisImage: spec.redisImage });
        await cluster.untilReady(STEP_MS);
      });
    },
  },
  {
    name: 'a sidecar that is never ready is removed, and CONFIG SET cannot override the resource',
    needs: NEEDS,
    run: async (scene) => {
      const sidecar = {
        name: 'exporter',
        image: VALKEY_IMAGE,
        command: ['sh', '-c', 'trap exit TERM; sleep infinity & wait'],
        readinessProbe: { tcpSocket: { port: 1 } },
      };
      const cluster = scene.cluster('sidecar', { persistence: { enabled: false } });
      await cluster.apply({ sidecars: [sidecar] });
      try {
        await cluster.untilStatus('the status names the sidecar', STEP_MS, ({ message }) =>
          message.includes('a sidecar of'),
        );
        await cluster.apply({ sidecars: [] });
        await cluster.untilReady(STEP_MS);
        await using client = await RawClient.connect(cluster.service);
        await client.command('AUTH', await cluster.readCredential('password'));
        const reply = await client.command('CONFIG', 'SET', 'maxmemory', '1gb');
        assert.match(JSON.stringify(reply), /maxmemory is locked/);
      } finally {
        await cluster.remove();
        await cluster.untilGone(STEP_MS);
      }
    },
  },
  {
    name: 'a deleted and recreated resource keeps its data',
    needs: NEEDS,
    run: async (scene) => {
      const cluster = await scene.shared();
      return underLoad(cluster, 'an outage', async () => {
        await scene.target.kubernetes.remove(UNDERMOON, cluster.name, cluster.namespace);
        await cluster.untilGone(GONE_MS);
        await cluster.apply();
        await cluster.untilReady(STEP_MS);
      });
    },
  },
];
