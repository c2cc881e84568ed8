import assert from 'node:assert/strict';
import { createKubernetesClient, KINDS } from '@undermoon/kubernetes-client';
import { buildCrd, UNDERMOON } from '@undermoon/operator-core';
import { freePort, startKubernetesStub, startProgram, until } from '@undermoon/testkit';
import { programFile } from '../programs.ts';

/** Scrapes a metrics port once. */
export async function fetchMetrics(address: string | null): Promise<string> {
  const response = await fetch(`http://${address}/metrics`);
  assert.equal(response.status, 200);
  return response.text();
}

/** Runs the operator against the Kubernetes stub, and returns its metrics once they cover a resource. */
export async function fetchOperatorMetrics(): Promise<string> {
  await using stub = await startKubernetesStub();
  const kubernetes = createKubernetesClient({ server: stub.server, token: null, ca: null });
  try {
    await kubernetes.create(KINDS.customResourceDefinition, buildCrd());
    const { apiVersion, kind } = UNDERMOON;
    const metadata = { name: 'demo', namespace: 'default' };
    await kubernetes.create(UNDERMOON, {
      apiVersion,
      kind,
      metadata,
      spec: { clusterName: 'demo' },
    });
  } finally {
    await kubernetes.close();
  }
  const address = `127.0.0.1:${await freePort()}`;
  await using operator = startProgram(programFile('undermoon-operator'), [
    '--address=127.0.0.1:0',
    `--metrics-address=${address}`,
    `--kubernetes-server=${stub.server}`,
  ]);
  await operator.firstLine;
  const scrape = async (): Promise<string | false> => {
    const text = await fetchMetrics(address);
    return text.includes('undermoon_operator_resource_ready{') && text;
  };
  return await until('the operator reports the resource', scrape, { timeoutMs: 60_000 });
}
