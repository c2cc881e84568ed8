// Runs the operator against a real API server without nodes, so objects are created but no pod runs.
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import {
  createKubernetesClient,
  KINDS,
  type KubernetesClient,
  type KubernetesObject,
} from '@undermoon/kubernetes-client';
import { silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { findKubernetes, startControlPlane, type ControlPlane } from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { createOperator, type Operator, UNDERMOON, buildCrd } from '../src/index.ts';

const NAMESPACE = 'default';
const FIELDS = { fieldManager: 'test' };

describe.skipIf(findKubernetes() === null)(
  'the operator (skipped without KUBEBUILDER_ASSETS and an etcd)',
  { timeout: 120_000 },
  () => {
    let plane: ControlPlane;
    let kubernetes: KubernetesClient;
    let operator: Operator;

    const apply = (name: string, spec: Record<string, unknown>): Promise<unknown> =>
      kubernetes.apply(
        UNDERMOON,
        {
          apiVersion: UNDERMOON.apiVersion,
          kind: UNDERMOON.kind,
          metadata: { name, namespace: NAMESPACE },
          spec,
        },
        FIELDS,
      );

    beforeAll(async () => {
      plane = await startControlPlane();
      const { server, token, ca } = plane;
      const connection = { server, token: () => token, ca };
      kubernetes = createKubernetesClient(connection);
      await kubernetes.apply(KINDS.customResourceDefinition, buildCrd(), FIELDS);
      await vi.waitFor(() => kubernetes.list(UNDERMOON), { timeout: 30_000 });
      operator = createOperator({
        address: '127.0.0.1:0',
        kubernetes: createKubernetesClient(connection),
        image: 'localhost/undermoon:0.3',
        namespaces: [NAMESPACE],
        leaseNamespace: NAMESPACE,
        identity: 'test',
        clock: systemClock,
        logger: silentLogger,
      });
      await operator.listen();
    }, 120_000);
    afterAll(async () => {
      await operator.close();
      await kubernetes.close();
      await plane[Symbol.asyncDispose]();
    });

    test.each([
      [{ clusterName: 'demo', chunkNumber: 0 }, 'chunkNumber'],
      [{ clusterName: 'demo', chunkNumber: 1, shards: 2 }, 'set either'],
      [{ clusterName: 'demo', replicasPerShard: 1 }, 'set either'],
      [
        { clusterName: 'demo', shards: 1, replicasPerShard: 0, durability: 'replicated_strict' },
        'at least one replica',
      ],
      [{ clusterName: 'not a name' }, 'clusterName'],
      [{ clusterName: 'demo', port: 7001 }, 'used by the pods themselves'],
      [{ clusterName: 'demo', redisArgs: ['--appendonly', 'no'] }, 'use maxMemory'],
      [{}, 'clusterName'],
    ])('the API server rejects %o', async (spec, message) => {
      await expect(apply('refused', spec)).rejects.toThrow(message);
    });

    test('rejects overlong names and changes to immutable fields', async () => {
      await expect(apply('n'.repeat(41), { clusterName: 'demo' })).rejects.toThrow('40 characters');
      await apply('fixed', { clusterName: 'one', paused: true });
      await expect(apply('fixed', { clusterName: 'two' })).rejects.toThrow('cannot be changed');
      await expect(
        apply('fixed', { clusterName: 'one', persistence: { enabled: false } }),
      ).rejects.toThrow('cannot be changed');
    });

    test.each([
      ['chunkNumber', 'shards'],
      ['shards', 'chunkNumber'],
    ])('kubectl scale changes %s, which cannot be replaced with %s', async (field, other) => {
      const name = field.toLowerCase();
      const getObject = (): Promise<KubernetesObject | null> =>
        kubernetes.get(UNDERMOON, name, NAMESPACE);
      await apply(name, { clusterName: 'demo', paused: true, [field]: 2 });
      await expect
        .poll(getObject)
        .toMatchObject({ spec: { scale: 2 }, status: { phase: 'Paused' } });
      await promisify(execFile)(`${findKubernetes()}/kubectl`, [
        `--kubeconfig=${plane.kubeconfig}`,
        'scale',
        `undermoon/${name}`,
        '--replicas=3',
      ]);
      await expect
        .poll(getObject)
        .toMatchObject({ spec: { [field]: 3 }, status: { observedGeneration: 4 } });
      const object = await getObject();
      const spec = { clusterName: 'demo', [other]: 3 };
      await expect(kubernetes.replace(UNDERMOON, { ...object!, spec })).rejects.toThrow(
        'cannot switch',
      );
    });

    test('creates and repairs objects, and writes nothing in the steady state', async () => {
      await apply('demo', { clusterName: 'demo' });
      const getObject = (
        kind: keyof typeof KINDS,
        name: string,
      ): ReturnType<typeof kubernetes.get> => kubernetes.get(KINDS[kind], name, NAMESPACE);
      await expect.poll(() => getObject('networkPolicy', 'demo-coordinator')).not.toBeNull();
      // BestEffort pods would starve on a busy node.
      await expect
        .poll(() => getObject('pod', 'demo-b-0'))
        .toMatchObject({ status: { qosClass: 'Burstable' } });
      const phase = async (): Promise<unknown> =>
        (await kubernetes.get(UNDERMOON, 'demo', NAMESPACE))?.['status'];
      // Without nodes the pods cannot be scheduled, so the cluster stays in Starting.
      await expect.poll(phase).toMatchObject({ phase: 'Starting', created: false });

      // A reconcile pass must not bump any resourceVersion, or it would trigger itself forever.
      const versions = async (): Promise<unknown[]> => {
        const lists = await Promise.all(
          [UNDERMOON, KINDS.statefulSet, KINDS.service, KINDS.configMap, KINDS.secret].map((kind) =>
            kubernetes.list(kind, { namespace: NAMESPACE }),
          ),
        );
        return lists.flatMap(({ items }) => items.map(({ metadata }) => metadata.resourceVersion));
      };
      let before: unknown[] = [];
      await expect
        .poll(
          async () => {
            const now = await versions();
            const isSame = JSON.stringify(now) === JSON.stringify(before);
            before = now;
            return isSame;
          },
          { interval: 5000 },
        )
        .toBe(true);

      await kubernetes.remove(KINDS.service, 'demo', NAMESPACE);
      await expect.poll(() => getObject('service', 'demo')).not.toBeNull();
    });

    test('neither overwrites nor deletes an object that it does not own', async () => {
      const metadata = { name: 'taken-metadata', namespace: NAMESPACE };
      const foreign = await kubernetes.create(KINDS.configMap, {
        apiVersion: 'v1',
        kind: 'ConfigMap',
        metadata,
      });
      const getResource = (): Promise<unknown> => kubernetes.get(UNDERMOON, 'taken', NAMESPACE);
      await apply('taken', { clusterName: 'taken', deletionPolicy: 'Delete' });
      const message = expect.stringContaining('ConfigMap taken-metadata') as unknown;
      await expect.poll(getResource).toMatchObject({ status: { phase: 'Invalid', message } });
      await kubernetes.remove(UNDERMOON, 'taken', NAMESPACE);
      await expect.poll(getResource).toBeNull();
      expect(await kubernetes.get(KINDS.configMap, metadata.name, NAMESPACE)).toEqual(foreign);
    });

    test('retains or deletes metadata and passwords according to deletionPolicy', async () => {
      for (const [name, deletionPolicy] of [
        ['kept', 'Retain'],
        ['removed', 'Delete'],
      ] as const) {
        await apply(name, { clusterName: 'demo', deletionPolicy });
        await expect.poll(() => kubernetes.get(KINDS.pod, `${name}-b-0`, NAMESPACE)).not.toBeNull();
        await kubernetes.remove(UNDERMOON, name, NAMESPACE);
        await expect.poll(() => kubernetes.get(UNDERMOON, name, NAMESPACE)).toBeNull();
      }
      expect(await kubernetes.get(KINDS.secret, 'kept-passwords', NAMESPACE)).not.toBeNull();
      expect(await kubernetes.get(KINDS.configMap, 'kept-metadata', NAMESPACE)).not.toBeNull();
      expect(await kubernetes.get(KINDS.secret, 'removed-passwords', NAMESPACE)).toBeNull();
      expect(await kubernetes.get(KINDS.configMap, 'removed-metadata', NAMESPACE)).toBeNull();
    });
  },
);
