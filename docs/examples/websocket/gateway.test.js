import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, before, test } from 'node:test';
import { WebSocket } from 'ws';
import { startGateway } from './gateway.js';

const ORIGIN = 'https://app.example';
const sessions = new Map([
  ['token-a', 'alice'],
  ['token-b', 'bob'],
]);
let gateway;

before(async () => {
  gateway = await startGateway({
    port: 0,
    upstream: process.env.REDIS_URL ?? 'redis://127.0.0.1:6379',
    origin: ORIGIN,
    findUser: (token) => sessions.get(token),
  });
});
after(() => gateway.close());

/** Returns a function that sends a command and resolves once the output matches a pattern. */
async function connect(token, origin = ORIGIN) {
  const socket = new WebSocket(gateway.url, { origin, headers: { cookie: `session=${token}` } });
  let output = '';
  socket.on('message', (bytes) => (output += bytes));
  await once(socket, 'open');
  return async (command, pattern) => {
    socket.send(`${command}\r\n`);
    const signal = AbortSignal.timeout(20_000);
    while (!pattern.test(output)) {
      await once(socket, 'message', { signal }).catch(() => assert.match(output, pattern));
    }
    output = output.replace(pattern, '');
  };
}

test('rejects other origins and unknown sessions', async () => {
  await assert.rejects(connect('token-a', 'https://evil.example'), /403/);
  await assert.rejects(connect('guess'), /401/);
});

test('gives each user their own keys and only the listed commands', async () => {
  const [alice, bob] = await Promise.all([connect('token-a'), connect('token-b')]);
  await alice('SET color red', /^\+OK\r\n/);
  await alice('GET color', /^\$3\r\nred\r\n/);
  await bob('GET color', /^\$-1\r\n/);
  await alice('KEYS *', /^-NOPERM .*\r\n/);
});

test('delivers messages to a subscriber', async () => {
  const [reader, writer] = await Promise.all([connect('token-a'), connect('token-a')]);
  await reader('SUBSCRIBE news', /^.*:1\r\n/s);
  await writer('PUBLISH news hello', /^:1\r\n/);
  await reader('PING', /news\r\n\$5\r\nhello\r\n/);
});
