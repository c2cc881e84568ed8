// A broker whose leader, peers or storage fail. See etcd.test.ts for real elections.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { routePath, type ControlMember } from '@undermoon/broker-api';
import { toLinkTarget } from '@undermoon/cluster-meta';
import { expect, onTestFinished, test } from 'vitest';
import { memoryStorage, type SharedStorage, type Writer } from '../src/persistence/meta-storage.ts';
import { startBroker, TestClock } from './http-fixture.ts';
import { DEMO } from './store-fixture.ts';

async function startFollower(writer: Writer, recordedMembers?: ControlMember[]) {
  const storage: SharedStorage = {
    ...memoryStorage(),
    current: { state: null, version: null },
    compareAndSwap: () => Promise.reject(new Error('a follower must not write')),
    writer,
    recordedMembers,
    ignoresPushes: true,
    refresh: () => Promise.resolve(),
    writerChange: async (_known, signal) => void (await once(signal, 'abort')),
    onChange: () => undefined,
    announce: () => undefined,
  };
  const time = { ms: 0 };
  const clock = Object.assign(new TestClock(), { monotonicMs: () => time.ms });
  return { ...(await startBroker({ storage, clock })), storage, time };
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

test('reports a broker as down that the operator has recorded so, without any report', async () => {
  const recorded = [{ kind: 'broker', name: 'broker-0', host: 'no node', isUp: false } as const];
  const { client, time } = await startFollower({ kind: 'self' }, recorded);
  time.ms += 60_000;
  expect((await client.call('members')).controlPlane?.members).toEqual(recorded);
});

test('reports recorded pods that have failed as down, although the record stays', async () => {
  const recorded = (['broker', 'coordinator'] as const).flatMap((kind) =>
    [1, 10].map((n) => ({ kind, name: `${kind}-${n}`, host: `node-${n}`, isUp: true })),
  );
  const { client, time } = await startFollower({ kind: 'self' }, recorded);
  const listNames = async () =>
    (await client.call('members')).controlPlane?.members.flatMap(({ name, isUp }) =>
      isUp ? name : [],
    );
  const report = (name: string, unreachable: readonly string[]) => {
    const error = { kind: 'unreachable', message: 'timeout' } as const;
    const links = unreachable.map((pod) => ({
      ...toLinkTarget('broker', `${pod}.brokers.default.svc:7799`),
      error,
      failingForMs: 2000,
    }));
    const body = { report: { kind: 'coordinator', name, links }, clockOffsetMs: 0 } as const;
    return client.call('reportLinks', { body });
  };
  expect(await listNames()).toHaveLength(4);
  time.ms += 15_000;
  await report('coordinator-1', []);
  await report('coordinator-10', ['broker-1']);
  expect(await listNames()).toHaveLength(4);
  time.ms += 15_000;
  await report('coordinator-10', ['broker-1']);
  expect(await listNames()).toEqual(['broker-10', 'coordinator-10']);
});
