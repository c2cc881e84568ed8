import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { systemClock } from '@undermoon/runtime/node';
import { expect, onTestFinished, test } from 'vitest';
import { address } from '../../test/fixtures.ts';
import { checkClientPort } from './check-client-port.ts';

const NEVER_MS = 20_000;
const reply = (text: string) => (socket: Socket) =>
  void socket.once('data', () => socket.end(text));

test.each<[string, ((socket: Socket) => void) | null, boolean, string | null]>([
  ['replies with an error', reply('-NOAUTH Authentication required.\r\n'), false, null],
  ['is full', reply('-ERR max number of clients reached\r\n'), false, 'denied rejected'],
  ['is closed', null, false, 'closed refused'],
  ['closes connections', (socket) => void socket.destroy(), false, 'closed rejected'],
  [
    'closes connections during the handshake',
    (socket) => void socket.destroy(),
    true,
    'closed rejected',
  ],
  ['does not reply', (socket) => void socket.resume(), false, 'stalled rejected'],
  ['delays the handshake', (socket) => void socket.resume(), true, 'stalled rejected'],
])('classifies a port that %s', async (_, onConnection, hasTls, expected) => {
  const server = createServer((socket) => onConnection?.(socket.on('error', () => undefined)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  // Nothing listens on port 1.
  const failure = await checkClientPort(address(`127.0.0.1:${onConnection ? port : 1}`), {
    clock: systemClock,
    tls: hasTls ? {} : null,
    connectTimeoutMs: NEVER_MS,
    replyTimeoutMs: expected?.startsWith('stalled') ? 20 : NEVER_MS,
    signal: new AbortController().signal,
  });
  expect(failure && `${failure.symptom} ${failure.error.kind}`).toBe(expected);
});
