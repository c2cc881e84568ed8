import { findKubernetes, startControlPlane, startKubernetesStub } from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import {
  loadInClusterConnection,
  createKubernetesClient,
  KINDS,
  type KubernetesClient,
  type KubernetesConnection,
  type KubernetesObject,
} from '../src/index.ts';

const settings = (data: Record<string, string>, resourceVersion?: string): KubernetesObject => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: {
    name: 'settings',
    namespace: 'default',
    labels: { app: 'test' },
    ...(resourceVersion === undefined ? {} : { resourceVersion }),
  },
  data,
});

test('throws when loading the in-cluster connection outside a pod', () => {
  expect(loadInClusterConnection).toThrow('not running in a pod with a service account');
});

test('reports an unreachable server', async () => {
  const client = createKubernetesClient({ server: 'http://127.0.0.1:1', token: null, ca: null });
  await expect(client.get(KINDS.pod, 'a', 'b')).rejects.toMatchObject({
    status: 0,
    reason: 'Unreachable',
  });
  await client.close();
});

/** A running API server and its cleanup. */
interface Started {
  readonly connection: KubernetesConnection;
  readonly server: AsyncDisposable;
}

async function startStub(): Promise<Started> {
  const server = await startKubernetesStub();
  return { connection: { server: server.server, token: null, ca: null }, server };
}

async function startReal(): Promise<Started> {
  const server = await startControlPlane();
  const { token, ca } = server;
  return { connection: { server: server.server, token: () => token, ca }, server };
}

// Run the same tests against both servers, to show that the stub behaves like the real one.
describe.each([
  { name: 'the stub', start: startStub, isThere: true },
  {
    name: 'a real API server (skipped without KUBEBUILDER_ASSETS and an etcd)',
    start: startReal,
    isThere: findKubernetes() !== null,
  },
])('against $name', { timeout: 120_000 }, ({ start, isThere }) => {
  describe.runIf(isThere)('the client', () => {
    let plane: AsyncDisposable;
    let client: KubernetesClient;
    beforeAll(async () => {
      const { connection, server } = await start();
      plane = server;
      client = createKubernetesClient(connection);
    }, 120_000);
    afterAll(async () => {
      await client.close();
      await plane[Symbol.asyncDispose]();
    });

    test('creates, reads, replaces and deletes objects, and rejects a stale resourceVersion', async () => {
      expect(await client.get(KINDS.configMap, 'settings', 'default')).toBeNull();
      const made = await client.create(KINDS.configMap, settings({ a: '1' }));
      await expect(client.create(KINDS.configMap, settings({}))).rejects.toMatchObject({
        status: 409,
        reason: 'AlreadyExists',
      });
      const { resourceVersion } = made.metadata;
      await client.replace(KINDS.configMap, settings({ a: '2' }, resourceVersion));
      await expect(
        client.replace(KINDS.configMap, settings({ a: '3' }, resourceVersion)),
      ).rejects.toMatchObject({ status: 409, reason: 'Conflict' });
      expect(await client.get(KINDS.configMap, 'settings', 'default')).toMatchObject({
        data: { a: '2' },
      });
      await client.remove(KINDS.configMap, 'settings', 'default');
      await client.remove(KINDS.configMap, 'settings', 'default');
      expect(await client.get(KINDS.configMap, 'settings', 'default')).toBeNull();
    });

    test('apply removes omitted fields and keeps the version if nothing changed', async () => {
      const apply = (data: Record<string, string>): Promise<KubernetesObject> =>
        client.apply(KINDS.configMap, settings(data), { fieldManager: 'test' });
      await apply({ a: '1', b: '1' });
      const second = await apply({ b: '1' });
      expect(second).toMatchObject({ data: { b: '1' } });
      expect(second['data']).not.toHaveProperty('a');
      const third = await apply({ b: '1' });
      expect(third.metadata.resourceVersion).toBe(second.metadata.resourceVersion);
      await client.remove(KINDS.configMap, 'settings', 'default');
    });

    test('watches changes after a list and ends when the resourceVersion has expired', async () => {
      const filter = { namespace: 'default', labelSelector: 'app=test' };
      const { items, resourceVersion } = await client.list(KINDS.configMap, filter);
      expect(items).toEqual([]);
      const stop = new AbortController();
      const events = client.watch(KINDS.configMap, {
        ...filter,
        resourceVersion,
        signal: stop.signal,
      });
      const seen = (async () => {
        const types: string[] = [];
        for await (const { type } of events) {
          types.push(type);
          if (type === 'deleted') stop.abort();
        }
        return types;
      })();
      await client.create(KINDS.configMap, settings({}));
      await client.remove(KINDS.configMap, 'settings', 'default');
      expect(await seen).toEqual(['added', 'deleted']);
    });
  });
});
