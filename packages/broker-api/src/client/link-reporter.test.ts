import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { systemClock } from '@undermoon/runtime/node';
import { expect, it, onTestFinished } from 'vitest';
import { LinkReporter } from './link-reporter.ts';

const POLL = { timeout: 10_000 };

it('reports a broker that accepts no new connection, over the one that it has', async () => {
  let reported = '';
  const server = createServer((request, response) => {
    request.on('data', (chunk: Buffer) => (reported = chunk.toString()));
    request.on('end', () => response.end(JSON.stringify({ time: Date.now(), is_leader: true })));
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  server.maxConnections = 1;
  const broker = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const reporter = new LinkReporter({
    clock: {
      now: () => systemClock.now(),
      monotonicMs: () => 50 * systemClock.monotonicMs(),
      after: (delayMs, callback) => systemClock.after(delayMs / 50, callback),
    },
    client: {},
    getSource: () => ({ kind: 'coordinator', name: 'one' }),
    listBrokers: () => [broker],
  });
  onTestFinished(() => {
    reporter.stop();
    server.close();
  });
  void reporter.run();
  await expect.poll(() => reported, POLL).toContain(broker);
  server.maxConnections = 10;
  await expect.poll(() => reported, POLL).toContain('"links":[]');
  // It repeats that report too.
  reported = '';
  await expect.poll(() => reported, POLL).toContain('"links":[]');
});
