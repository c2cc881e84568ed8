import { once } from 'node:events';
import net from 'node:net';
import { systemClock } from '@undermoon/runtime/node';
import { expect, it, onTestFinished } from 'vitest';
import { ServerLink } from './server-link.ts';
import { DEFAULT_TRANSFER_LIMITS } from '../transfer-types.ts';

const VALUE_BYTES = 64 * 1024;
const REPLY = Buffer.from(`$${VALUE_BYTES}\r\n${'x'.repeat(VALUE_BYTES)}\r\n`);
const REPLIES = 512;
const REPLIES_AHEAD = 32;

async function connect(): Promise<{ link: ServerLink; socket: net.Socket }> {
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
  return { link, socket };
}

it('yields to the event loop while replies keep arriving', async () => {
  const { link, socket } = await connect();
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

it.each([
  [3, 2],
  [50, 12],
])(
  'keeps %i replies intact until their release, in at most %i buffers',
  async (count, buffersMax) => {
    const { link, socket } = await connect();
    const buffers = new Set<Buffer>();
    const kept = new Map<Buffer, Buffer>();
    for (let index = 0; index < 150; index++) {
      const reply = Buffer.from(REPLY).fill(index, 10, VALUE_BYTES);
      await new Promise<void>((resolve) => {
        link.send(Buffer.from('GET key\r\n'), (bytes, start, end) => {
          link.keepBytes();
          buffers.add(bytes);
          kept.set(reply, bytes.subarray(start, end));
          resolve();
        });
        socket.write(reply);
      });
      if (kept.size < count) continue;
      expect([...kept].every(([sent, received]) => sent.equals(received))).toBe(true);
      kept.clear();
      link.releaseBytes();
    }
    expect(buffers.size).toBeLessThanOrEqual(buffersMax);
  },
);

it('passes the skipped replies with their positions, and still reports an error among them', async () => {
  const { link, socket } = await connect();
  const seen: string[] = [];
  const ended = new Promise((resolve) => {
    link.send(Buffer.from('PING\r\n'.repeat(4)), () => resolve('no error'), {
      skipped: 3,
      onSkipped: (bytes, start, index) =>
        seen.push(`${index}${bytes.toString('latin1', start, start + 2)}`),
      expected: { pattern: /^NOPERM/, onError: (_, index) => resolve(index) },
    });
  });
  socket.write(':7\r\n-NOPERM no\r\n:8\r\n:9\r\n');
  expect(await ended).toBe(1);
  expect(seen).toEqual(['0:7', '2:8']);
});
