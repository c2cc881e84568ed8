// What the fake machines replace.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { isConnectFailure } from '@undermoon/admin/internal';
import { toLinkError, toLinkTarget } from '@undermoon/cluster-meta';
import { RedisControlClient } from '@undermoon/resp/node';
import { findEngine, freePort, startRedis } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';

import { localSystem } from '../src/system.ts';

const isLinux = process.platform === 'linux';

it.runIf(isLinux)('gives a lock to one holder at a time', async () => {
  const directory = mkdtempSync(`${tmpdir()}/undermoon-system-`);
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = `${directory}/lock`;
  const unlock = await localSystem.tryLock(file);
  expect(await localSystem.tryLock(file)).toBeNull();
  await unlock!();
  const again = await localSystem.tryLock(file);
  expect(again).not.toBeNull();
  await again!();
});

it('reports the error output of a program, and what a service cannot run', async () => {
  const failing = localSystem.run('/bin/sh', ['-c', 'echo "$A$B" >&2; exit 1'], { A: 'x', B: 'y' });
  await expect(failing).rejects.toThrow('xy');
  expect(localSystem.runAsService('/bin/sh', ['-c', 'id -u'])).toMatch(/^[1-9]/);
  expect(localSystem.runAsService('/tmp/../bin/sh', ['-c', ':'])).toBeNull();
  expect(localSystem.runAsService('/missing', [])).toBeNull();
});

it('finds a Redis server, and fails a command with an error reply', async () => {
  const redis = await startRedis();
  onTestFinished(() => redis.stop());
  const target = { address: redis.address };
  await localSystem.sendCommand(target, ['PING']);
  await expect(localSystem.sendCommand(target, ['GET'])).rejects.toThrow('wrong number');
  expect(await localSystem.isPortFree('127.0.0.1', redis.port)).toBe(false);
  expect(await localSystem.isPortFree('127.0.0.1', 0)).toBe(true);
  const { path: file } = findEngine();
  expect(await localSystem.findEngine(file)).toMatchObject({ file });
});

it("reads etcd's members from its peer port, and never takes an error for an empty list", async () => {
  const members = ['10.0.0.1', '10.0.0.12'];
  const bodies = [
    JSON.stringify(members.map((each) => ({ id: 1, peerURLs: [`https://${each}:2380`] }))),
    '404 page not found',
  ];
  await using server = createServer((_, response) => response.end(bodies.shift()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  expect(await localSystem.fetchEtcdPeers(url, {})).toEqual(members);
  await expect(localSystem.fetchEtcdPeers(url, {})).rejects.toThrow('it lists no members');
});

it('fails a health check with an error status', async () => {
  const statuses = [200, 503];
  await using server = createServer(({ url }, response) =>
    response.writeHead(statuses.shift()!).end(url),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  await localSystem.checkHealth(address);
  await expect(localSystem.checkHealth(address)).rejects.toThrow(`${address}: /health`);
});

it('listens so that a check of links finds the port open, with and without TLS', async () => {
  const address = `127.0.0.1:${await freePort()}`;
  const check = async (tls: object | null): Promise<boolean> => {
    const timeouts = { connectTimeoutMs: 10_000, commandTimeoutMs: 10_000 };
    const client = new RedisControlClient({ address, tls, ...timeouts });
    const reply = await client.call(['QUIT']);
    client.destroy();
    assert(!reply.ok);
    const target = toLinkTarget('redis', address);
    return isConnectFailure({ ...target, error: toLinkError(reply), failingForMs: 0 });
  };
  const close = await localSystem.listen([address]);
  onTestFinished(close);
  await expect(localSystem.listen([address])).rejects.toThrow('EADDRINUSE');
  expect([await check(null), await check({})]).toEqual([false, false]);
  expect(await localSystem.tryConnect(address)).toBeNull();
  close();
  expect([await check(null), await check({})]).toEqual([true, true]);
  expect(await localSystem.tryConnect(address)).toContain('ECONNREFUSED');
});
