import { PROCESS_METRICS } from '@undermoon/runtime/node';
import { checkMetricsReference } from '@undermoon/testkit';
import { Registry } from 'prom-client';
import { expect, test } from 'vitest';
import * as z from 'zod';
import { startBroker } from './http-fixture.ts';

const metricSchema = z
  .object({
    name: z.string(),
    help: z.string(),
    type: z.enum(['counter', 'gauge', 'histogram']),
    labelNames: z.array(z.string()),
  })
  .transform(({ labelNames, ...metric }) => ({ ...metric, labels: labelNames }));

test('the metrics reference is current', async () => {
  const registry = new Registry();
  await startBroker({ registry });
  expect(() =>
    checkMetricsReference('broker', z.array(metricSchema).parse(registry.getMetricsAsArray())),
  ).not.toThrow();
  expect(() => checkMetricsReference('process', PROCESS_METRICS)).not.toThrow();
});
