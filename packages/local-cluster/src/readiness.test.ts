import { expect, it } from 'vitest';

import { Deadline } from './deadline.ts';
import { waitUntilReady } from './readiness.ts';

const createDeadline = (timeoutMs: number, signal = new AbortController().signal): Deadline =>
  new Deadline({ timeoutMs, signal, readCpuWaitsMs: () => new Map() });

it('waits until no problems remain', async () => {
  const left = [['a', 'b'], ['b'], []];
  await waitUntilReady({
    check: () => Promise.resolve(left.shift() ?? ['too late']),
    deadline: createDeadline(10_000),
    intervalMs: 1,
  });
  expect(left).toEqual([]);
});

it('lists the remaining problems at the deadline', async () => {
  const missing = Array.from({ length: 12 }, (_, index) => `proxy ${index} does not answer`);
  const wait = waitUntilReady({
    check: () => Promise.resolve(missing),
    deadline: createDeadline(0),
  });
  await expect(wait).rejects.toMatchObject({ code: 'NOT_READY' });
  await expect(wait).rejects.toThrow(
    /^not ready after 0 s:\n {2}proxy 0 does not answer\n[^]*\n {2}proxy 9 does not answer\n {2}and 2 more$/,
  );
});

it('rejects when it is aborted', async () => {
  const wait = waitUntilReady({
    check: () => Promise.resolve(['something']),
    deadline: createDeadline(60_000, AbortSignal.abort()),
  });
  await expect(wait).rejects.toMatchObject({ code: 'INTERRUPTED' });
});
