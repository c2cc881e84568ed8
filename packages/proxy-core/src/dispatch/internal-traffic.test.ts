import { expect, test } from 'vitest';
import type { Client } from '../request/context.ts';
import { CLIENTS_RECEIVED } from '../stats/loop-counters.ts';
import { countSilentClients } from './internal-traffic.ts';

test.each([
  { ageMs: 2000, hasTls: false, count: 1 },
  { ageMs: 2000, hasTls: true, count: 0 },
  { ageMs: 6000, hasTls: true, count: 1 },
])('a connection that has been silent for $ageMs ms (TLS: $hasTls) counts $count times', (each) => {
  const counters = new Float64Array(CLIENTS_RECEIVED + 1);
  const session = { createdMs: 0, isCounted: false, isInternal: false };
  const client = { session, context: { counters } } as unknown as Client;
  countSilentClients([client], each.ageMs, each.hasTls);
  expect(counters[CLIENTS_RECEIVED]).toBe(each.count);
});
