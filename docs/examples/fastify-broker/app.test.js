import assert from 'node:assert/strict';
import { on, once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { test } from 'node:test';
import { createBrokerClient } from '@undermoon/broker-api/client';
import { createApp } from './app.js';

const token = 'test-token';

test('calls the webhook on a failover, and keeps the new roles across a restart', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'fastify-broker-'));
  t.after(() => rm(directory, { recursive: true }));
  const receiver = createServer().listen(0, '127.0.0.1');
  t.after(() => receiver.close().closeAllConnections());
  await once(receiver, 'listening');
  const calls = on(receiver, 'request');
  const receiveWebhook = async () => {
    const [request, response] = (await calls.next()).value;
    const event = await json(request);
    response.end();
    return event;
  };
  const start = async () => {
    const webhookUrl = `http://127.0.0.1:${receiver.address().port}`;
    const app = await createApp({ file: join(directory, 'broker.db'), token, webhookUrl });
    const url = await app.listen({ host: '127.0.0.1', port: 0 });
    const client = createBrokerClient({ brokers: [`${url}/redis`], token, timeoutMs: 30_000 });
    t.after(() => client.close().then(() => app.close()));
    return { app, url, client };
  };

  // Nothing listens on these ports, so both proxies are down.
  const { app, client } = await start();
  await client.addProxy({ proxyAddress: '127.0.0.1:1', nodes: ['a:7001', 'a:7002'], host: 'a' });
  await client.addProxy({ proxyAddress: '127.0.0.1:2', nodes: ['b:7001', 'b:7002'], host: 'b' });
  await client.createCluster('demo', { nodeNumber: 4 });

  // The broker cannot check the replica, so it promotes it only when forced.
  const node = 'a:7001';
  await client.reportFailure('127.0.0.1:1', 'coordinator');
  await assert.rejects(client.failover('127.0.0.1:1', { node }), { code: 'FAILOVER_BLOCKED' });
  const blocked = await receiveWebhook();
  assert.deepEqual([blocked.kind, blocked.reason], ['failover-blocked', 'PARTNER_DOWN']);
  await client.failover('127.0.0.1:1', { node, isForced: true });
  const { kind, cluster, master, replica } = await receiveWebhook();
  assert.deepEqual([kind, cluster, master, replica], ['failover', 'demo', node, 'b:7002']);

  const before = await client.cluster('demo');
  await app.close();
  const restarted = await start();
  assert.deepEqual(await restarted.client.cluster('demo'), before);
  assert.deepEqual(await (await fetch(`${restarted.url}/clusters`)).json(), ['demo']);
  assert.equal((await fetch(`${restarted.url}/redis/api/v3/metadata`)).status, 401);
});
