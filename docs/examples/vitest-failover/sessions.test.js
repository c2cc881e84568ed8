import { startCluster } from '@undermoon/local-cluster';
import { afterAll, beforeAll, expect, test } from 'vitest';

import { createSessionStore } from './sessions.js';

let cluster;
let sessions;

beforeAll(async () => {
  cluster = await startCluster();
  sessions = createSessionStore(cluster.seeds);
}, 60_000);

afterAll(async () => {
  sessions?.close();
  await cluster?.stop();
});

test('a session can be read during a failover', { timeout: 60_000 }, async () => {
  await sessions.save('ada', { cart: ['book'] });

  const failover = cluster.killHost({ key: 'session:ada' });
  // Continue as soon as the host is dead, without waiting for the failover.
  await Promise.race([failover, ...cluster.proxies.map((proxy) => proxy.exited)]);
  expect(await sessions.load('ada')).toEqual({ cart: ['book'] });

  await failover;
  expect(await sessions.save('ada', { cart: [] })).toBe('OK');
});
