import { EventEmitter, once } from 'node:events';
import net from 'node:net';
import { expect, test } from 'vitest';
import { POOL_BYTES } from '../protocol/block-pool.ts';
import { tryRawTransports } from './raw-transports.ts';
import { Arena, BACKEND_READ_BYTES, SLAB_BYTES, type Slab } from './slab.ts';

test('appends bytes of any length from the read buffer and from other memory', () => {
  const arena = new Arena();
  const slab = arena.acquire();
  const parts = [3, 48, 49, 5000].map((length, i) => Buffer.alloc(length, `${i}`));
  const expected: Buffer[] = [];
  for (const part of parts) {
    part.copy(arena.readBuffer, 7);
    slab.append(arena.memory, 7, 7 + part.length);
    slab.append(part, 1, part.length);
    expected.push(part, part.subarray(1));
  }
  expect(slab.view()).toEqual(Buffer.concat(expected));
  expect(slab.view().buffer).toBe(arena.memory.buffer);
});

test('never lets slabs overlap, including those allocated outside the arena', () => {
  const arena = new Arena();
  const slabs = Array.from({ length: 40 }, () => arena.acquire());
  const full = slabs.map((_, i) => Buffer.alloc(SLAB_BYTES, i));
  slabs.forEach((slab, i) => slab.append(full[i]!, 0, SLAB_BYTES));
  expect(slabs.every((slab, i) => slab.view().equals(full[i]!))).toBe(true);
  const outside = slabs.filter((slab) => slab.view().buffer !== arena.memory.buffer);
  expect(outside.length).toBe(
    40 - (arena.memory.length - BACKEND_READ_BYTES - POOL_BYTES) / SLAB_BYTES,
  );
});

test('empties a released slab before reusing it', () => {
  const arena = new Arena();
  const slab = arena.acquire();
  slab.append(Buffer.from('abc'), 0, 3);
  arena.release(slab);
  expect(arena.acquire()).toBe(slab);
  expect(slab.length).toBe(0);
});

test('reuses arena slabs first, regardless of the release order', () => {
  const arena = new Arena();
  const isInside = (slab: Slab): boolean => slab.isIn(arena.memory);
  const insideCount = (arena.memory.length - BACKEND_READ_BYTES - POOL_BYTES) / SLAB_BYTES;
  const slabs = Array.from({ length: 3 * insideCount }, () => arena.acquire());
  // Release the standalone slabs first, so that they fill the free list before the arena's do.
  for (const slab of slabs.toReversed()) arena.release(slab);
  const again = slabs.map(() => arena.acquire());
  expect(again.map(isInside)).toEqual(slabs.map((_, i) => i < insideCount));
  // The same number of standalone slabs is reused; the rest are newly allocated.
  expect(new Set([...slabs, ...again]).size).toBe(slabs.length + insideCount);
});

test('releases a slab only after the socket has written it', async () => {
  const arena = new Arena();
  const transports = await tryRawTransports(arena);
  const server = net.createServer({ pauseOnConnect: true });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as net.AddressInfo;
  const accepted = once(server, 'connection');
  const events = new EventEmitter();
  const drained = once(events, 'drain');
  const connected = once(events, 'connect');
  const transport = transports!.connect(
    { address: { host: '127.0.0.1', port }, timeoutMs: 2000 },
    {
      onConnect: () => events.emit('connect'),
      onBytes: () => undefined,
      onDrain: () => events.emit('drain'),
      onEnd: () => undefined,
      onClose: () => undefined,
    },
  );
  await connected;
  const piece = Buffer.alloc(SLAB_BYTES, 'x');
  let slab = arena.acquire();
  let written = 0;
  for (;;) {
    slab.append(piece, 0, SLAB_BYTES);
    written += SLAB_BYTES;
    if (!transport.write(slab.view(), slab)) break;
    arena.release(slab);
    slab = arena.acquire();
  }
  const other = arena.acquire();
  expect(other).not.toBe(slab);
  const [peer] = (await accepted) as [net.Socket];
  let received = 0;
  peer.on('data', (bytes) => {
    received += bytes.length;
  });
  peer.resume();
  await drained;
  expect(arena.acquire()).toBe(slab);
  transport.end();
  await once(peer, 'end');
  expect(received).toBe(written);
  peer.destroy();
  server.close();
});
