import { once } from 'node:events';
import { createServer, type Server, type Socket } from 'node:net';

import { getAddressPort } from '@undermoon/cluster-meta';
import { listenAsProxy } from '@undermoon/testkit';
import { afterEach, expect, it } from 'vitest';

import { address } from '../test/snapshots.ts';
import { NodeProbe, withProbe, type Credentials } from './node-probe.ts';

const servers: Server[] = [];
const probes: NodeProbe[] = [];
afterEach(() => {
  for (const probe of probes.splice(0)) probe.close();
  for (const server of servers.splice(0)) server.close();
});

/** Creates a probe for a fake server that calls `onData` whenever a socket receives data. */
async function createProbe(
  onData: (socket: Socket, text: string) => void,
  credentials: Credentials | null = null,
): Promise<NodeProbe> {
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.on('data', (bytes) => onData(socket, String(bytes)));
  }).listen(0, '127.0.0.1');
  servers.push(server);
  await once(server, 'listening');
  const bound = server.address();
  const port = typeof bound === 'object' && bound !== null ? bound.port : 0;
  const probe = new NodeProbe(address(`127.0.0.1:${port}`), { credentials, tls: null });
  probes.push(probe);
  return probe;
}

it('parses text, integer and INFO replies', async () => {
  const replies = [
    '+PONG\r\n',
    ':7\r\n',
    '$22\r\nrole:master\r\nlag:a:b\r\n\r\n',
    '-ERR no\r\n',
    ':8\r\n',
  ];
  const probe = await createProbe((socket) => socket.write(replies.shift() ?? ''));
  expect(await probe.queryText('PING')).toBe('PONG');
  expect(await probe.queryInteger('UMCTL', 'GETEPOCH')).toBe(7);
  expect(await probe.queryFields('INFO')).toEqual(
    new Map([
      ['role', 'master'],
      ['lag', 'a:b'],
    ]),
  );
  expect(await probe.queryFields('INFO')).toBeNull();
  expect(await probe.queryFields('INFO')).toEqual(new Map());
});

it('returns null on a closed connection or malformed reply, and reconnects', async () => {
  const acts = [
    (socket: Socket) => socket.destroy(),
    // After a disconnect, the probe checks whether the server requires TLS.
    (socket: Socket) => socket.destroy(),
    (socket: Socket) => socket.write('?\r\n'),
    (socket: Socket) => socket.write(':1\r\n'),
  ];
  const probe = await createProbe((socket) => acts.shift()?.(socket));
  expect(await probe.queryInteger('A')).toBeNull();
  expect(await probe.queryInteger('B')).toBeNull();
  expect(await probe.queryInteger('C')).toBe(1);
});

it('authenticates first and reports authentication errors', async () => {
  const refusing = await createProbe((socket) =>
    socket.write('-NOAUTH Authentication required.\r\n'),
  );
  expect(refusing.requiresAuth).toBe(false);
  expect(await refusing.queryFields('INFO')).toBeNull();
  expect(refusing.requiresAuth).toBe(true);
  expect(await refusing.isReachable()).toBe(true);

  const heard: string[] = [];
  const credentials = { username: 'me', password: 'secret' };
  const probe = await createProbe((socket, text) => {
    heard.push(text);
    socket.write(text.endsWith('PING\r\n') ? '+PONG\r\n' : '-ERR no password is set\r\n');
  }, credentials);
  expect(await probe.queryText('PING')).toBe('PONG');
  expect(probe.requiresAuth).toBe(false);
  expect(heard.join('')).toContain('AUTH\r\n$2\r\nme\r\n$6\r\nsecret\r\n');
});

it('times out all pending commands on an unresponsive server', async () => {
  const probe = await createProbe(() => undefined);
  const first = probe.queryText('PING');
  const second = probe.queryText('PING');
  expect(await Promise.all([first, second])).toEqual([null, null]);
});

it('returns null if the connection is refused', async () => {
  const probe = await createProbe(() => undefined);
  const [server] = servers.splice(0);
  server?.close();
  expect(await probe.queryText('PING')).toBeNull();
});

it("prefers a proxy's control port, and without a password falls back to the only port of undermoon 0.6", async () => {
  const [control, cluster] = ['control', 'cluster'].map((name) =>
    createServer((socket) => socket.on('data', () => socket.write(`+${name}\r\n`))),
  ) as [Server, Server];
  servers.push(control, cluster);
  const at = address(await listenAsProxy(control));
  await once(cluster.listen(getAddressPort(at), '127.0.0.1'), 'listening');
  const ask = (credentials: Credentials | null): Promise<string | null> =>
    withProbe(at, { credentials, tls: null, usesControlPort: true }, (probe) =>
      probe.queryText('PING'),
    );
  expect(await ask(null)).toBe('control');
  control.close();
  expect(await ask(null)).toBe('cluster');
  expect(await ask({ username: 'undermoon', password: 'secret' })).toBeNull();
});

it('asks the relay if connecting times out, as behind a firewall', async () => {
  // It never completes the TLS handshake.
  const silent = createServer((socket) => socket.on('error', () => undefined).resume());
  servers.push(silent);
  const relay = async () => ({ type: 'integer', value: 7 }) as const;
  const access = { credentials: null, tls: {}, usesControlPort: true, relay };
  const probe = new NodeProbe(address(await listenAsProxy(silent)), access);
  probes.push(probe);
  expect(await probe.queryInteger('UMCTL', 'GETEPOCH')).toBe(7);
  expect(probe.failure).toBeNull();
});
