import { createBroker } from '@undermoon/broker-core';
import { fastify } from 'fastify';
import { createSqliteStorage } from './sqlite-storage.js';

export async function createApp({ file, token, webhookUrl, logger = false }) {
  const app = fastify({ logger });
  const storage = createSqliteStorage(file);
  const broker = createBroker({ basePath: '/redis', token, storage, logger: app.log });

  // The broker logs a listener that rejects, and carries on.
  for (const kind of ['failover', 'failover-blocked']) {
    broker.on(kind, async (event) => {
      const response = await fetch(webhookUrl, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(event),
        signal: AbortSignal.timeout(10_000),
      });
      await response.body?.cancel();
      if (!response.ok) throw new Error(`the webhook responded with ${response.status}`);
    });
  }

  // Hand the request over in `onRequest`, before Fastify reads its body.
  app.all('/redis/*', {
    onRequest: async (request, reply) => broker.handler(request.raw, reply.hijack().raw),
    handler: () => {},
  });
  // Fastify waits for open requests before `onClose`, and the coordinators always have one.
  app.addHook('preClose', () => broker.close());

  app.get('/clusters', () => broker.client.clusterNames());

  await broker.start();
  return app;
}
