// `pnpm e2e kubernetes` runs many more scenarios, also against a real Kubernetes cluster.
import { expect, test } from 'vitest';
import { OBJECTS } from '../src/kubernetes/scenarios/objects.ts';
import { SECURITY } from '../src/kubernetes/scenarios/security.ts';
import { stubTarget } from '../src/kubernetes/stub/stub-world.ts';
import { runScenarios } from '../src/kubernetes/suite.ts';

const SHORT = [
  'invalid specs are rejected',
  'objects of others',
  'metadata is restored',
  'each failover becomes one event',
  'brokers and coordinators start',
  'users are reconciled',
];

test('the operator creates and repairs a cluster on a Kubernetes stub', async () => {
  const target = await stubTarget();
  const scenarios = [...OBJECTS, ...SECURITY].filter(({ name }) =>
    SHORT.some((start) => name.startsWith(start)),
  );
  expect(scenarios).toHaveLength(SHORT.length);
  expect(await runScenarios(target, 'shards', scenarios)).toEqual(SHORT.map(() => 'passed'));
  await target.close();
}, 120_000);
