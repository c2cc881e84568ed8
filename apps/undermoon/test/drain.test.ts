import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo } from 'node:net';

import { createBroker } from '@undermoon/broker-core';
import { expect, it } from 'vitest';

import { runCommand, type CommandEnd } from './in-process.ts';

const PROXY = '127.1.0.1:6001';

/**
 * Runs `undermoon proxy drain` against a broker that is unavailable for the first `outages` lookups of the proxy, and
 * rejects the first two drains because a replica is not in sync.
 */
async function drain(
  outages: number,
  ...flags: readonly string[]
): Promise<CommandEnd & { requests: number }> {
  await using real = await createBroker({ address: '127.0.0.1:0' }).listen();
  await real.client.addProxy({ proxyAddress: PROXY, nodes: ['127.1.0.1:7001'] });
  const proxy = await (await fetch(`${real.url}/api/v3/proxies/meta/${PROXY}`)).text();
  let [lookups, requests] = [0, 0];
  const broker = createServer((request, response) => {
    request.resume();
    if (request.url?.includes('proxies/meta'))
      return void response.writeHead(lookups++ < outages ? 503 : 200).end(proxy);
    if (!request.url?.includes('drain'))
      return void response.writeHead(404).end('{"error":"ROUTE_NOT_FOUND"}');
    if (request.method === 'GET') return void response.end('{"blocker":null}');
    requests += 1;
    response.statusCode = requests <= 2 ? 409 : 200;
    response.end(requests <= 2 ? '{"error":"PROXY_NOT_SYNC"}' : '');
  });
  await once(broker.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(broker.address() as AddressInfo).port}`;
  const args = ['proxy', 'drain', PROXY, ...flags, '--broker', url];
  const end = await runCommand(args);
  broker.close();
  return { ...end, requests };
}

// The operator's pods run this command before they stop.
it('retries until the replicas are in sync only with --wait', async () => {
  expect(await drain(2, '--wait', '100')).toMatchObject({ code: 0, requests: 3, stderr: '' });
  expect(await drain(0)).toMatchObject({ code: 1, requests: 1 });
});
