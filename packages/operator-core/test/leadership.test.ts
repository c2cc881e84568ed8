import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';

import { createKubernetesClient, KINDS, type KubernetesClient } from '@undermoon/kubernetes-client';
import { silentLogger, type Clock } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { until } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';

import { Leadership } from '../src/controller/leadership.ts';

const WAIT = { timeoutMs: 20_000, intervalMs: 5 };

/** A clock that moves only when it is told to. */
class ManualClock implements Clock {
  readonly timers = new Map<() => void, number>();
  #timeMs = 0;

  readonly now: Clock['now'] = () => systemClock.now();
  readonly monotonicMs = (): number => this.#timeMs;

  after(delayMs: number, callback: () => void): () => void {
    this.timers.set(callback, this.#timeMs + delayMs);
    return () => void this.timers.delete(callback);
  }

  /** Waits until a timer is set for `timeMs`, and fires it. */
  async reach(timeMs: number): Promise<void> {
    await until(
      `a timer is set for ${timeMs}`,
      () => [...this.timers.values()].includes(timeMs),
      WAIT,
    );
    this.#timeMs = timeMs;
    for (const [callback, at] of this.timers)
      if (at <= timeMs && this.timers.delete(callback)) callback();
  }
}

/** Starts a leader. Its API server never responds to the requests for which `hangs` returns true. */
async function startLeader(hangs: (requestNumber: number) => boolean) {
  const methods: string[] = [];
  let lease: unknown = null;
  const server = createServer((request, response) => {
    if (hangs(methods.push(request.method!))) return;
    const respond = (body: unknown): void =>
      void response.writeHead((lease = body) === null ? 404 : 200).end(JSON.stringify(body));
    if (request.method === 'GET') respond(lease);
    else void json(request).then(respond);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const kubernetes = createKubernetesClient(
    { server: url, token: null, ca: null },
    { timeoutMs: 60_000 },
  );
  const [clock, stop] = [new ManualClock(), new AbortController()];
  const names = { namespace: 'ns', name: 'lease', identity: 'me' };
  const terms: { signal: AbortSignal; client: KubernetesClient }[] = [];
  const running = new Leadership({ ...names, kubernetes, clock, logger: silentLogger }).run(
    stop.signal,
    async (signal, client) => void terms.push({ signal, client }),
  );
  onTestFinished(async () => {
    stop.abort();
    await kubernetes.close();
    await running;
    server.close();
  });
  const term = await until('it leads', () => terms[0], WAIT);
  const waitForRequest = (count: number) =>
    until(`request ${count}`, () => methods.length >= count, WAIT);
  return { ...term, clock, methods, waitForRequest };
}

test('steps down before its lease ends, although a renewal is in flight, and then writes nothing', async () => {
  const { signal, client, clock, waitForRequest } = await startLeader((number) => number > 2);
  await clock.reach(3000);
  await waitForRequest(3);
  await clock.reach(8000);
  await clock.reach(8500);
  await waitForRequest(4);
  expect(signal.aborted).toBe(false);
  await clock.reach(10_000);
  expect(signal.aborted).toBe(true);
  await expect(client.remove(KINDS.pod, 'pod', 'ns')).rejects.toMatchObject({ reason: 'Aborted' });
});

test('stays the leader if only one request hangs', async () => {
  const { signal, clock, methods, waitForRequest } = await startLeader((number) => number === 3);
  await clock.reach(3000);
  await waitForRequest(3);
  for (const timeMs of [8000, 8500, 11_500]) await clock.reach(timeMs);
  await waitForRequest(6);
  expect(methods).toEqual(['GET', 'POST', 'PUT', 'GET', 'PUT', 'PUT']);
  expect(signal.aborted).toBe(false);
});
