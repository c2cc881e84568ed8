import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { EtcdClient } from '../src/persistence/etcd/etcd-client.ts';

test('a probe that reconnects notices a member that accepts no more connections', async () => {
  const server = createServer((_, response) => response.end('{"header":{"member_id":"1"}}'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const client = new EtcdClient({ endpoints: [url], timeoutMs: 50_000 });
  onTestFinished(async () => {
    await client.close();
    server.close();
  });
  expect(await client.probe(url, 'key')).toBe('1');
  expect(await client.probe(url, 'key', true)).toBe('1');
  server.on('connection', (socket) => socket.destroy());
  expect(await client.probe(url, 'key', true)).toBeNull();
});
