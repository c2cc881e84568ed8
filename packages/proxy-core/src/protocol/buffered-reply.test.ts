import { Buffer } from 'node:buffer';
import { expect, test } from 'vitest';
import { BufferedReply, ReplyBudget } from './buffered-reply.ts';

const bytes = Buffer.from('0123456789');

test('copies and concatenates the parts of a reply', () => {
  const reply = new BufferedReply(new ReplyBudget(10, { spareOutputBytes: 0 }));
  const given = Buffer.from(bytes);
  reply.add(given, 0, 4);
  reply.add(given, 4, 10);
  given.fill(0);
  expect(reply.toBuffer()?.toString()).toBe('0123456789');
});

test('fails all replies that share a budget once it is exceeded by one byte', () => {
  const room = new ReplyBudget(10, { spareOutputBytes: 0 });
  const [first, second] = [new BufferedReply(room), new BufferedReply(room)];
  first.add(bytes, 0, 6);
  expect(first.toBuffer()?.length).toBe(6);
  second.add(bytes, 0, 5);
  expect([first.toBuffer(), second.toBuffer()]).toEqual([null, null]);
});

test('releases the budget of a discarded reply', () => {
  const reply = new BufferedReply(new ReplyBudget(10, { spareOutputBytes: 0 }));
  reply.add(bytes, 0, 10);
  reply.add(bytes, 0, 10);
  expect(reply.toBuffer()).toBe(null);
  reply.discard();
  reply.add(bytes, 2, 10);
  expect(reply.toBuffer()?.toString()).toBe('23456789');
});

test('borrows from the shared budget beyond its own, and returns it', () => {
  const shared = { spareOutputBytes: 12 };
  const [one, other] = [new ReplyBudget(10, shared), new ReplyBudget(10, shared)];
  const [first, second] = [new BufferedReply(one), new BufferedReply(other)];
  first.add(bytes, 0, 10);
  first.add(bytes, 0, 10);
  expect(shared.spareOutputBytes).toBe(2);
  second.add(bytes, 0, 10);
  second.add(bytes, 0, 3);
  expect([first.toBuffer()?.length, second.toBuffer()]).toEqual([20, null]);
  one.end();
  other.end();
  expect(shared.spareOutputBytes).toBe(12);
});

test('returns no truncated reply after another one has freed the budget', () => {
  const budget = new ReplyBudget(10, { spareOutputBytes: 0 });
  const [retried, truncated] = [new BufferedReply(budget), new BufferedReply(budget)];
  const bytes = Buffer.from('$2\r\nab\r\n');
  retried.add(bytes, 0, 8);
  truncated.add(bytes, 0, 4);
  retried.discard();
  truncated.add(bytes, 4, 8);
  expect(truncated.toBuffer()).toBeNull();
});
