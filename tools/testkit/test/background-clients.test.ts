import { EventEmitter, once } from 'node:events';
import { expect, it, onTestFinished, vi } from 'vitest';
import { BackgroundClients, type BackgroundClientsOptions } from '../src/background-clients.ts';
import { RawClient } from '../src/raw-client.ts';
import { startRedis, type RedisServer } from '../src/redis-server.ts';

/** Starts the clients on a Redis server in place of a proxy, and waits until one of them has blocked. */
async function start(
  options: BackgroundClientsOptions = {},
  exited: Promise<{ code: number; signal: null }> = new Promise(() => undefined),
): Promise<{ server: RedisServer; admin: RawClient; clients: BackgroundClients }> {
  const log = vi.spyOn(console, 'error').mockImplementation(() => undefined);
  const server = await startRedis({ args: ['--enable-debug-command', 'yes'] });
  const admin = await RawClient.connect(server.address);
  const { pid, address } = server;
  const proxies = [{ pid, exited, address, standaloneAddress: null }];
  const clients = new BackgroundClients(() => proxies, options);
  onTestFinished(async () => {
    await server.stop();
    await clients.stop().catch(() => undefined);
    log.mockRestore();
  });
  const listClients = async (): Promise<string> => {
    admin.forgetReceived();
    await admin.command('CLIENT', 'LIST');
    return admin.receivedBytes.toString();
  };
  await expect.poll(listClients).toContain('cmd=blpop');
  return { server, admin, clients };
}

it('fails if a running process stops answering', async () => {
  const { admin, clients } = await start({ silenceMsMax: 1000 });
  await admin.send('DEBUG SLEEP 60\r\n');
  await expect.poll(() => vi.mocked(console.error).mock.calls).toHaveLength(1);
  await expect(clients.stop()).rejects.toThrow('has not answered PING for 1000 ms');
});

it('fails if a process crashes', async () => {
  const program = new EventEmitter();
  const { clients } = await start(
    {},
    once(program, 'exit').then(() => ({ code: 1, signal: null })),
  );
  program.emit('exit');
  await expect(clients.stop()).rejects.toThrow('crashed (1)');
});

it.each(['SIGSTOP', 'SIGKILL'] as const)('accepts a process that got %s', async (signal) => {
  const { server, clients } = await start();
  await server.kill(signal);
  await expect(clients.stop()).resolves.toBeUndefined();
});
