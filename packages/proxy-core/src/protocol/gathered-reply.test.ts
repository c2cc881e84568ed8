import { Buffer } from 'node:buffer';
import { expect, test } from 'vitest';
import { GatheredReply, GatheringRoom } from './gathered-reply.ts';

const bytes = Buffer.from('0123456789');

test('pieces are put together, and are copies', () => {
  const reply = new GatheredReply(new GatheringRoom(10, { spareOutputBytes: 0 }));
  const given = Buffer.from(bytes);
  reply.add(given, 0, 4);
  reply.add(given, 4, 10);
  given.fill(0);
  expect(reply.whole()?.toString()).toBe('0123456789');
});

test('one byte too many is too much, for all that share the room', () => {
  const room = new GatheringRoom(10, { spareOutputBytes: 0 });
  const [first, second] = [new GatheredReply(room), new GatheredReply(room)];
  first.add(bytes, 0, 6);
  expect(first.whole()?.length).toBe(6);
  second.add(bytes, 0, 5);
  expect([first.whole(), second.whole()]).toEqual([null, null]);
});

test('what is forgotten makes room again', () => {
  const reply = new GatheredReply(new GatheringRoom(10, { spareOutputBytes: 0 }));
  reply.add(bytes, 0, 10);
  reply.add(bytes, 0, 10);
  expect(reply.whole()).toBe(null);
  reply.forget();
  reply.add(bytes, 2, 10);
  expect(reply.whole()?.toString()).toBe('23456789');
});

test('beyond the own room, the shared one is used and given back', () => {
  const shared = { spareOutputBytes: 12 };
  const [one, other] = [new GatheringRoom(10, shared), new GatheringRoom(10, shared)];
  const [first, second] = [new GatheredReply(one), new GatheredReply(other)];
  first.add(bytes, 0, 10);
  first.add(bytes, 0, 10);
  expect(shared.spareOutputBytes).toBe(2);
  second.add(bytes, 0, 10);
  second.add(bytes, 0, 3);
  expect([first.whole()?.length, second.whole()]).toEqual([20, null]);
  one.end();
  other.end();
  expect(shared.spareOutputBytes).toBe(12);
});
