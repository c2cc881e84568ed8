// A follower whose leader or storage fails. See etcd.test.ts for real elections.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { routePath } from '@undermoon/broker-api';
import { expect, onTestFinished, test } from 'vitest';
import { memoryStorage, type SharedStorage, type Writer } from '../src/persistence/meta-storage.ts';
import { startBroker } from './http-fixture.ts';
import { DEMO } from './store-fixture.ts';

async function startFollower(writer: Writer) {
  const storage: SharedStorage = {
    ...memoryStorage(),
    current: { state: null, version: null },
    compareAndSwap: () => Promise.reject(new Error('a follower must not write')),
    writer,
    ignoresPushes: true,
    refresh: () => Promise.resolve(),
    writerChange: async (_known, signal) => void (await once(signal, 'abort')),
    onChange: () => undefined,
    announce: () => undefined,
  };
  return { ...(await startBroker({ storage })), storage };
}

/** Starts a leader without TLS that reads each request and then disconnects. */
async function startFailingLeader(): Promise<{ address: string; methods: string[] }> {
  const methods: string[] = [];
  const server = createServer(({ method = '', socket }) => {
    methods.push(method);
    socket.destroy();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, methods };
}

test('serves a read itself if the leader fails, but never repeats a change', async () => {
  const { address, methods } = await startFailingLeader();
  const { ask } = await startFollower({ kind: 'other', url: `http://${address}` });
  expect((await ask('GET', routePath('failures'))).json).toEqual({ addresses: [] });
  const { json } = await ask('DELETE', routePath('deleteCluster', { name: DEMO }));
  expect(json).toMatchObject({ error: 'EXTERNAL_TIMEOUT' });
  expect(methods).toEqual(['GET', 'DELETE']);
});

test('explains a TLS mismatch with the leader', async () => {
  const { address } = await startFailingLeader();
  const { ask } = await startFollower({ kind: 'other', url: `https://${address}` });
  const { json } = await ask('DELETE', routePath('deleteCluster', { name: DEMO }));
  expect(json).toMatchObject({
    error: 'EXTERNAL',
    message: expect.stringContaining('TLS') as string,
  });
});

test('serves failures without a leader, and problems while the storage hangs', async () => {
  const { ask, storage } = await startFollower({ kind: 'none' });
  expect((await ask('GET', routePath('failures'))).status).toBe(200);
  storage.refresh = () => new Promise(() => undefined);
  expect((await ask('GET', routePath('problems'))).status).toBe(200);
});
