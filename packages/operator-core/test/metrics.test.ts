import { createKubernetesClient } from '@undermoon/kubernetes-client';
import { silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { startKubernetesStub } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { createOperator, UNDERMOON } from '../src/index.ts';

test('serves its leadership, its reconciles and the readiness of each resource', async () => {
  const stub = await startKubernetesStub();
  const kubernetes = createKubernetesClient({ server: stub.server, token: null, ca: null });
  const operator = createOperator({
    address: '127.0.0.1:0',
    metricsAddress: '127.0.0.1:0',
    kubernetes,
    image: 'localhost/undermoon:0.3',
    namespaces: ['default'],
    leaseNamespace: 'default',
    identity: 'test',
    clock: systemClock,
    logger: silentLogger,
  });
  onTestFinished(async () => {
    await operator.close();
    await kubernetes.close();
    await stub[Symbol.asyncDispose]();
  });
  const { apiVersion, kind } = UNDERMOON;
  const metadata = { name: 'demo', namespace: 'default' };
  await kubernetes.create(UNDERMOON, {
    apiVersion,
    kind,
    metadata,
    spec: { clusterName: 'demo', paused: true },
  });
  expect(operator.stats().isLeader).toBe(false);
  await operator.listen();
  await expect.poll(() => operator.stats().reconciles.ok, { timeout: 20_000 }).toBeGreaterThan(0);
  const text = await (await fetch(`http://${operator.metricsAddress}/metrics`)).text();
  expect(text).toContain('undermoon_operator_is_leader 1\n');
  expect(text).toContain('_resource_ready{resource_namespace="default",resource="demo"} 0\n');
  expect(text).toMatch(/^undermoon_operator_reconcile_duration_seconds_count [1-9]/m);
});
