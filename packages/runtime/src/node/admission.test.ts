import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import {
  ConnectionLimit,
  createPublicServer,
  UNAUTHENTICATED_CONNECTIONS_MAX,
} from './admission.ts';

/** Starts the server, and returns a function that opens a connection and resolves with both of its ends. */
async function listen(server: Server): Promise<() => Promise<{ near: Socket; far: Socket }>> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const bound = server.address();
  return async () => {
    const near = connect(typeof bound === 'object' ? (bound?.port ?? 0) : 0, '127.0.0.1');
    onTestFinished(() => void near.destroy());
    near.on('error', () => undefined);
    return { near, far: await new Promise((resolve) => server.once('connection', resolve)) };
  };
}

test('makes room by closing connections without a login first, and never protected ones', async () => {
  const server = createServer();
  const limit = new ConnectionLimit(3).watch(server);
  const open = await listen(server);
  const [control, user, stranger] = [await open(), await open(), await open()];
  limit.protect(control.far);
  limit.authenticate(user.far);
  const listClosed = (): boolean[] => [control, user, stranger].map(({ far }) => far.destroyed);

  limit.protect((await open()).far);
  expect(listClosed()).toEqual([false, false, true]);
  limit.protect((await open()).far);
  expect(listClosed()).toEqual([false, true, true]);
  expect((await open()).far.destroyed).toBe(true);
  expect(control.far.destroyed).toBe(false);
});

test('limits connections without a login long before the server is full', async () => {
  const server = createServer();
  new ConnectionLimit(Infinity).watch(server);
  const open = await listen(server);
  const [first, second] = [await open(), await open()];
  for (let count = 2; count <= UNAUTHENTICATED_CONNECTIONS_MAX; count++) await open();
  expect([first.far.destroyed, second.far.destroyed]).toEqual([true, false]);
});

test('handles a pipelined request only after the previous response has been written', async () => {
  const finishers: (() => void)[] = [];
  const server = createPublicServer(({ url }, response) => {
    if (url === '/slow') finishers.push(() => response.end(url));
    else response.end(url);
  });
  let requestCount = 0;
  server.on('request', () => requestCount++);
  const { near } = await (await listen(server))();
  let text = '';
  near.on('data', (bytes) => (text += String(bytes)));
  const paths = ['/slow', '/a', '/b', '/slow'];
  near.write(paths.map((path) => `GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`).join(''));

  await expect.poll(() => requestCount).toBe(paths.length);
  expect(finishers).toHaveLength(1);
  finishers[0]?.();
  await expect.poll(() => finishers).toHaveLength(2);
  finishers[1]?.();
  await expect.poll(() => text.match(/(?<=\r\n\r\n)\/[a-z]+/g)).toEqual(paths);
});

test('counts pipelined requests that never reach the handler', async () => {
  const { near, far } = await (await listen(createPublicServer(() => undefined)))();
  const request = 'GET / HTTP/1.1\r\nHost: localhost\r\n';
  near.write(`${request}\r\n${`${request}Expect: x\r\n\r\n`.repeat(17)}`);
  await expect.poll(() => far.destroyed).toBe(true);
});
