// What the fake machines replace.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, realpathSync } from 'node:fs';
import { rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname } from 'node:path';
import { isConnectFailure } from '@undermoon/admin';
import { toLinkError, toLinkTarget } from '@undermoon/cluster-meta';
import { RedisControlClient } from '@undermoon/resp/node';
import { findEngine, freePort, startRedis } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';

import { findRelease } from '../src/find-release.ts';
import { Host } from '../src/host.ts';
import { installRelease } from '../src/release.ts';
import { localSystem } from '../src/system.ts';

const isLinux = process.platform === 'linux';

function createDirectory(files: Record<string, string> = {}): string {
  const directory = realpathSync(mkdtempSync(`${tmpdir()}/undermoon-system-`));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(`${directory}/${name}`), { recursive: true });
    writeFileSync(`${directory}/${name}`, text);
  }
  return directory;
}

it.runIf(isLinux)('gives a lock to one holder at a time', async () => {
  const file = `${createDirectory()}/lock`;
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

it('copies a release with its dependencies, and names it after its code', async () => {
  const manifest = (name: string, version: string, ...needs: string[]): string =>
    JSON.stringify({ name, version, dependencies: Object.fromEntries(needs.map((n) => [n, '*'])) });
  const root = createDirectory({
    node: '',
    'node_modules/undermoon/package.json': manifest('undermoon', '1.2.3', 'a', 'b', 'absent'),
    'node_modules/undermoon/dist/cli.js': '1',
    'node_modules/undermoon/dist/cli.js.map': '',
    'node_modules/a/package.json': manifest('a', '1.0.0', 'b'),
    'node_modules/a/node_modules/b/package.json': manifest('b', '1.0.0'),
    'node_modules/b/package.json': manifest('b', '2.0.0', 'a'),
  });
  const release = findRelease(root)!;
  const system = { ...localSystem, rootDirectory: root, run: async () => undefined };
  await installRelease(new Host({ system }), { ...release, node: `${root}/node` });
  const copy = `${root}${release.directory}/undermoon`;
  const read = (path: string): string => readFileSync(`${copy}/${path}/package.json`, 'utf8');
  expect(read('node_modules/b')).toContain('2.0.0');
  expect(read('node_modules/b/node_modules/a/node_modules/b')).toContain('1.0.0');
  expect(['cli.js', 'cli.js.map'].map((name) => existsSync(`${copy}/dist/${name}`))).toEqual([
    true,
    false,
  ]);

  expect(release.directory).toMatch(/^\/opt\/undermoon\/1\.2\.3-[\da-f]{8}$/);
  expect(findRelease(root)?.directory).toBe(release.directory);
  writeFileSync(`${root}/node_modules/undermoon/dist/cli.js`, '2');
  expect(findRelease(root)?.directory).not.toBe(release.directory);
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
