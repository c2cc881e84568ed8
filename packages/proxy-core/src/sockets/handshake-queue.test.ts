import { expect, test } from 'vitest';
import { HandshakeQueue, RUNNING_HANDSHAKES_MAX } from './handshake-queue.ts';

const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test('limits handshakes per iteration and in total, and evicts only stalled ones', async () => {
  let now = 0;
  const queue = new HandshakeQueue(() => now);
  const begun: number[] = [];
  const evicted: number[] = [];
  const handshakes = Array.from({ length: RUNNING_HANDSHAKES_MAX + 3 }, (_, i) => ({
    host: 'a',
    begin: () => void begun.push(i),
    evict: () => void evicted.push(i),
  }));
  for (const handshake of handshakes) queue.add(handshake);
  await nextTurn();
  expect(begun).toEqual([0, 1]);
  for (const _ of handshakes) await nextTurn();
  expect(begun).toHaveLength(RUNNING_HANDSHAKES_MAX);

  queue.delete(handshakes[0]!);
  queue.delete(handshakes.at(-1)!);
  await nextTurn();
  expect([begun.length, evicted]).toEqual([RUNNING_HANDSHAKES_MAX + 1, []]);

  now = 3000;
  queue.tick();
  await nextTurn();
  expect([begun.length, evicted]).toEqual([RUNNING_HANDSHAKES_MAX + 2, [1]]);
});

test('lets another address go first, even when one has stalled in all places', async () => {
  const queue = new HandshakeQueue(() => 0);
  const begun: string[] = [];
  const add = (host: string): void =>
    queue.add({ host, begin: () => void begun.push(host), evict: () => undefined });
  for (let i = 0; i < 3 * RUNNING_HANDSHAKES_MAX; i++) add('stranger');
  add('coordinator');
  await nextTurn();
  expect(begun).toEqual(['stranger', 'coordinator']);

  while (begun.length < RUNNING_HANDSHAKES_MAX) await nextTurn();
  add('broker');
  await nextTurn();
  expect(begun.slice(RUNNING_HANDSHAKES_MAX)).toEqual(['broker']);
});
