import dns from 'node:dns';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { freePort, type RedisServer } from '@undermoon/testkit';
import { onTestFinished, vi } from 'vitest';

/** Listens like a virtual IP: each connection stays with the server that `pick` returned for it. Returns the port. */
export async function useEndpoint(
  pick: () => RedisServer,
  host = '127.0.0.1',
  given?: number,
): Promise<number> {
  const port = given ?? (await freePort());
  const sockets: Socket[] = [];
  const listener = createServer({ noDelay: true }, (client) => {
    const server = connect({ host: '127.0.0.1', port: pick().port, noDelay: true });
    sockets.push(client, server);
    client.on('error', () => server.destroy()).pipe(server);
    server.on('error', () => client.destroy()).pipe(client);
  });
  onTestFinished(() => {
    listener.close();
    for (const socket of sockets) socket.destroy();
  });
  await once(listener.listen(port, host), 'listening');
  return port;
}

/** Makes `localhost` resolve, on this thread, to the servers whose indexes are in `records`. */
export async function useName(first: RedisServer, second: RedisServer) {
  const port = await useEndpoint(() => first);
  await useEndpoint(() => second, '127.0.0.2', port);
  const name = {
    address: `localhost:${port}`,
    records: [0],
    lookups: 0,
    /** Unless `null`, only lookups for a connection succeed, and this counts the others. */
    failedListings: null as number | null,
  };
  const { lookup } = dns;
  const spy = vi.spyOn(dns, 'lookup').mockImplementation((...args: unknown[]) => {
    const [host, options, callback] = args;
    if (host !== 'localhost' || typeof callback !== 'function')
      return void Reflect.apply(lookup, dns, args);
    name.lookups++;
    if (name.failedListings !== null && !Object.hasOwn(options as object, 'hints')) {
      name.failedListings++;
      return process.nextTick(callback, new Error('getaddrinfo EAI_AGAIN'));
    }
    const all = name.records.map((index) => ({ address: `127.0.0.${index + 1}`, family: 4 }));
    process.nextTick(callback, all.length === 0 ? new Error('getaddrinfo EAI_AGAIN') : null, all);
  });
  onTestFinished(() => spy.mockRestore());
  return name;
}
