import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

import { expect, it, onTestFinished } from 'vitest';

import { createKubernetesClient, KINDS } from '../src/index.ts';

const OBJECT = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'a', namespace: 'b' } };

/** Responds with each status and `Retry-After` in turn, and then with 200. */
async function serve(responses: [status: number, retryAfter?: string][], timeoutMs = 10_000) {
  const times: number[] = [];
  const server = createServer((_, response) => {
    const [status, retryAfter] = responses[times.push(performance.now()) - 1] ?? [200];
    response.writeHead(status, retryAfter === undefined ? {} : { 'retry-after': retryAfter });
    response.end(JSON.stringify(OBJECT));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const client = createKubernetesClient({ server: url, token: null, ca: null }, { timeoutMs });
  onTestFinished(() => client.close().then(() => void server.close()));
  return { client, times };
}

it('waits for as long as Retry-After says, and repeats a write', async () => {
  const { client, times } = await serve([
    [429, '1'],
    [503, '0'],
  ]);
  expect(await client.replace(KINDS.configMap, OBJECT)).toEqual(OBJECT);
  expect(times).toHaveLength(3);
  expect(times[1]! - times[0]!).toBeGreaterThan(990);
});

it('repeats the start of a watch', async () => {
  const { client, times } = await serve([[429, '0'], [403]]);
  const options = { resourceVersion: '1', signal: new AbortController().signal };
  await expect(client.watch(KINDS.pod, options).next()).rejects.toMatchObject({ status: 403 });
  expect(times).toHaveLength(2);
});

it.each<[string, Parameters<typeof serve>[0], number, number]>([
  ['without the header', [[429]], 429, 1],
  ['for a mistake of the client', [[403, '0']], 403, 1],
  ['after ten retries', Array.from({ length: 20 }, () => [429, '0']), 429, 11],
  ['at its timeout', [[429, '3600']], 429, 1],
  ['without claiming that nothing was written', [[504, '0'], [409]], 504, 2],
  ['with a conflict if nothing was written', [[429, '0'], [409]], 409, 2],
])('fails %s', async (_, responses, status, requestCount) => {
  const { client, times } = await serve(
    responses,
    status === 429 && requestCount === 1 ? 2000 : 10_000,
  );
  await expect(client.replace(KINDS.configMap, OBJECT)).rejects.toMatchObject({ status });
  expect(times).toHaveLength(requestCount);
});

it('sends nothing once its signal is aborted', async () => {
  const { client, times } = await serve([]);
  const write = client.withSignal(AbortSignal.abort()).create(KINDS.configMap, OBJECT);
  await expect(write).rejects.toMatchObject({ status: 0, reason: 'Aborted' });
  expect(times).toEqual([]);
});
