import { execFile, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { connect, Server } from 'node:net';
import path from 'node:path';
import { promisify } from 'node:util';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished, vi } from 'vitest';
import { runReadmeExample } from '../../../tools/repo-checks/src/readme-example.ts';

const packageDir = path.dirname(import.meta.dirname);

/** Runs the server of the README on a free port. */
async function startServer(): Promise<number> {
  vi.stubEnv('PORT', '0');
  using listen = vi.spyOn(Server.prototype, 'listen');
  await runReadmeExample(packageDir);
  vi.unstubAllEnvs();
  const [server] = listen.mock.contexts;
  if (!(server instanceof Server)) throw new Error('the example started no server');
  onTestFinished(() => void server.close());
  if (!server.listening) await once(server, 'listening');
  const address = server.address();
  return typeof address === 'object' ? (address?.port ?? 0) : 0;
}

it('serves ioredis and inline commands with the server of the README', async () => {
  const port = await startServer();
  const redis = new Redis(port, '127.0.0.1');
  onTestFinished(() => redis.disconnect());
  expect(await redis.set('name', 'Ada')).toBe('OK');
  expect(await redis.get('missing')).toBe(null);
  await expect(redis.lpop('name')).rejects.toThrow("ERR unknown command 'LPOP'");

  const socket = connect(port, '127.0.0.1');
  socket.write('GET name\r\n*x');
  expect((await socket.toArray()).join('')).toBe(
    '$3\r\nAda\r\n-ERR Protocol error: invalid multibulk length\r\n',
  );
});

it.skipIf(spawnSync('redis-cli', ['--version']).error !== undefined)(
  'serves redis-cli',
  async () => {
    const args = ['-p', `${await startServer()}`, 'set', 'name', 'Ada'];
    expect(await promisify(execFile)('redis-cli', args)).toMatchObject({ stdout: 'OK\n' });
  },
);

it('runs the low-level example of the README', async () => {
  await expect(runReadmeExample(packageDir, 1)).resolves.toBe(undefined);
});
