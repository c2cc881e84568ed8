import { once } from 'node:events';
import net from 'node:net';
import { systemClock } from '@undermoon/runtime/node';
import { expect, it, onTestFinished } from 'vitest';
import { ServerLink } from './server-link.ts';
import { DEFAULT_TRANSFER_LIMITS } from './transfer-types.ts';

const VALUE_BYTES = 64 * 1024;
const REPLY = Buffer.from(`$${VALUE_BYTES}\r\n${'x'.repeat(VALUE_BYTES)}\r\n`);
const REPLIES = 512;
const REPLIES_AHEAD = 32;

it('yields to the event loop while replies keep arriving', async () => {
  const server = net.createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const link = new ServerLink({
    ...DEFAULT_TRANSFER_LIMITS,
    server: { address: `127.0.0.1:${(server.address() as net.AddressInfo).port}` },
    name: 'test',
    clock: systemClock,
    onDown: () => undefined,
  });
  onTestFinished(() => link.destroy());
  const [socket] = (await once(server, 'connection')) as [net.Socket];
  socket.on('error', () => undefined).resume();

  let repliesInTurn = 0;
  let repliesInTurnMax = 0;
  const calls = Array.from({ length: REPLIES }, async (_, index) => {
    await link.call(['GET', 'key']);
    if (index + REPLIES_AHEAD < REPLIES) socket.write(REPLY);
    if (repliesInTurn === 0) setImmediate(() => (repliesInTurn = 0));
    repliesInTurnMax = Math.max(repliesInTurnMax, ++repliesInTurn);
  });
  for (let count = 0; count < REPLIES_AHEAD; count++) socket.write(REPLY);
  await Promise.all(calls);
  expect(repliesInTurnMax).toBeLessThanOrEqual(REPLIES_AHEAD);
});
