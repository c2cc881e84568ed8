// Tests brokers against a real Kubernetes API server. Skipped if its binaries are missing.
import { createBrokerClient, type BrokerClient } from '@undermoon/broker-api/client';
import { createKubernetesClient, KINDS, type KubernetesClient } from '@undermoon/kubernetes-client';
import { findKubernetes, startControlPlane, type ControlPlane } from '@undermoon/testkit';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { createBroker, type Broker } from '../src/index.ts';
import { address } from './store-fixture.ts';

const NAMESPACE = 'default';

describe.skipIf(findKubernetes() === null)(
  'brokers on a ConfigMap (skipped without KUBEBUILDER_ASSETS and an etcd)',
  { timeout: 120_000 },
  () => {
    let plane: ControlPlane;
    let kubernetes: KubernetesClient;
    const brokers: Broker[] = [];
    const clients: BrokerClient[] = [];

    beforeAll(async () => {
      plane = await startControlPlane();
      kubernetes = createKubernetesClient(connection());
    }, 120_000);
    afterEach(async () => {
      for (const client of clients.splice(0)) await client.close();
      await Promise.all(brokers.splice(0).map((broker) => broker.close({ drainTimeoutMs: 0 })));
    });
    afterAll(async () => {
      await kubernetes.close();
      await plane[Symbol.asyncDispose]();
    });

    const connection = () => ({ server: plane.server, token: () => plane.token, ca: plane.ca });

    async function start(name: string): Promise<BrokerClient> {
      const storage = {
        kind: 'kubernetes',
        namespace: NAMESPACE,
        name,
        connection: connection(),
      } as const;
      const broker = createBroker({ address: '127.0.0.1:0', storage });
      await broker.listen();
      brokers.push(broker);
      const client = createBrokerClient({ brokers: [broker.address], timeoutMs: 20_000 });
      clients.push(client);
      return client;
    }

    const add = (client: BrokerClient, n: number): Promise<void> =>
      client.addProxy({
        proxyAddress: `127.0.0.1:${n}`,
        nodes: [address(`127.0.0.1:${100 + n}`), address(`127.0.0.1:${200 + n}`)],
        host: `host-${n}`,
      });

    test('fill an existing ConfigMap and preserve its labels', async () => {
      const labels = { app: 'somebody' };
      const metadata = { name: 'empty', namespace: NAMESPACE, labels };
      await kubernetes.create(KINDS.configMap, { apiVersion: 'v1', kind: 'ConfigMap', metadata });
      await add(await start('empty'), 1);
      const found = await kubernetes.get(KINDS.configMap, 'empty', NAMESPACE);
      expect(found?.metadata.labels).toEqual(labels);
      expect(await (await start('empty')).proxyAddresses()).toHaveLength(1);
    });

    test('list the members that the operator has recorded', async () => {
      const member = { kind: 'broker', name: 'um-broker-0', host: 'node1' };
      const annotations = { 'undermoon.io/members': JSON.stringify([{ ...member, is_up: true }]) };
      const metadata = { name: 'members', namespace: NAMESPACE, annotations };
      await kubernetes.create(KINDS.configMap, { apiVersion: 'v1', kind: 'ConfigMap', metadata });
      const { controlPlane } = await (await start('members')).call('members');
      expect(controlPlane?.members).toEqual([{ ...member, isUp: true }]);
    });

    test('restore a deleted ConfigMap', async () => {
      const client = await start('deleted');
      await add(client, 1);
      await kubernetes.remove(KINDS.configMap, 'deleted', NAMESPACE);
      await add(client, 2);
      expect(await (await start('deleted')).proxyAddresses()).toHaveLength(2);
    });
  },
);
