import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo } from 'node:net';

import { expect, it } from 'vitest';

import { runCommand, type CommandEnd } from './in-process.ts';

/**
 * Runs `undermoon proxy drain` against a broker that rejects the first two requests because a replica is not in
 * sync.
 */
async function drain(...flags: readonly string[]): Promise<CommandEnd & { requests: number }> {
  let requests = 0;
  const broker = createServer((request, response) => {
    request.resume();
    if (!request.url?.includes('drain')) return void response.writeHead(404).end();
    requests += 1;
    response.statusCode = requests <= 2 ? 409 : 200;
    response.end(requests <= 2 ? '{"error":"PROXY_NOT_SYNC"}' : '');
  });
  await once(broker.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(broker.address() as AddressInfo).port}`;
  const args = ['proxy', 'drain', '127.1.0.1:6001', ...flags, '--broker', url];
  const end = await runCommand(args);
  broker.close();
  return { ...end, requests };
}

// The operator's pods run this command before they stop.
it('retries until the replicas are in sync only with --wait', async () => {
  expect(await drain('--wait', '100')).toMatchObject({ code: 0, requests: 3, stderr: '' });
  expect(await drain()).toMatchObject({ code: 1, requests: 1 });
});
