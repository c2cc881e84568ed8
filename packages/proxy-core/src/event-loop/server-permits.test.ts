import { parseNodeAddress } from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import { readUptimeMs, ServerPermits } from './server-permits.ts';

const toAddress = (host: string) => parseNodeAddress(`${host}:7001`)!;
const [MASTER, A, B, C] = [toAddress('master'), toAddress('a'), toAddress('b'), toAddress('c')];
const progress = new Map([
  [A, { runId: 'run-a', reachedAtMs: 30 }],
  [B, { runId: 'run-b', reachedAtMs: 20 }],
]);

/** Returns the writer, and the view of another thread. */
function share() {
  const permits = new ServerPermits();
  return { permits, view: new ServerPermits(permits.memory).watch(MASTER) };
}

test('lists the needed replicas with their processes, in a new array only after a change', () => {
  const { permits, view } = share();
  expect(view.needed).toEqual([]);
  permits.set(MASTER, { until: 1, neededReplicas: [A, C], progress });
  const { needed } = view;
  expect(needed).toEqual([
    { address: A, runId: 'run-a' },
    { address: C, runId: null },
  ]);
  permits.set(MASTER, { until: 2, neededReplicas: [A, C], progress });
  expect(view.needed).toBe(needed);
  permits.set(MASTER, { until: 2, neededReplicas: [B], progress });
  expect(view.needed).toEqual([{ address: B, runId: 'run-b' }]);
  permits.delete(MASTER);
  permits.set(A, { until: 2, neededReplicas: [B], progress });
  expect(view.needed).toEqual([]);
});

test('needs replicas but lists none if they do not fit', () => {
  const { permits, view } = share();
  const neededReplicas = Array.from({ length: 100 }, (_, i) => toAddress(`host-${i}`));
  permits.set(MASTER, { until: Infinity, neededReplicas });
  expect([view.neededCount, view.needed]).toEqual([100, []]);
});

test.each([
  ['the slowest needed replica', [A, B], 20],
  ['only the needed replicas', [A], 30],
  ['nothing if one has had no lease', [A, C], -Infinity],
  ['nothing if none is needed', [], -Infinity],
])('the leases confirm %s', (_, neededReplicas, expected) => {
  const { permits, view } = share();
  permits.set(MASTER, { until: Infinity, neededReplicas, progress });
  expect(view.replicatedAtMs).toBe(expected);
});

test('passes a request to hurry back to the writer, until it expires', () => {
  const { permits, view } = share();
  permits.set(MASTER, { until: Infinity, neededReplicas: [A] });
  expect(permits.isHurried(MASTER)).toBe(false);
  view.hurryUntil(readUptimeMs() + 3_600_000);
  expect([permits.isHurried(MASTER), permits.isHurried(A)]).toEqual([true, false]);
  view.hurryUntil(readUptimeMs());
  expect(permits.isHurried(MASTER)).toBe(false);
});
