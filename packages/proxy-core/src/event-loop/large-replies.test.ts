import { DEFAULT_RESP_LIMITS } from '@undermoon/resp';
import { systemClock } from '@undermoon/runtime/node';
import { expect, test } from 'vitest';
import { DataLoop } from './data-loop.ts';
import { LargeReply, type LargeReplyTarget, REPLY_PART_BYTES } from './large-replies.ts';

const TURN_BYTES = 4 * REPLY_PART_BYTES;

/** A client whose socket accepts writes either immediately or later. */
class FakeClient implements LargeReplyTarget {
  readonly isBacklogged = false;
  isClosed = false;
  isFull = false;
  receivedBytes = 0;
  sentCount = 0;
  largestPart = 0;
  readonly #log: FakeClient[];

  constructor(log: FakeClient[]) {
    this.#log = log;
  }

  send(bytes: Uint8Array): boolean {
    this.largestPart = Math.max(this.largestPart, bytes.length);
    this.receivedBytes += bytes.length;
    return !this.isFull;
  }

  onLargeReplySent(): void {
    this.sentCount++;
    this.#log.push(this);
  }
}

function start(count: number, bytes: Buffer) {
  const loop = new DataLoop({ limits: DEFAULT_RESP_LIMITS, clock: systemClock });
  const sent: FakeClient[] = [];
  const clients = Array.from({ length: count }, () => new FakeClient(sent));
  const replies = clients.map((client) => new LargeReply(loop.largeReplies, client, bytes));
  for (const reply of replies) reply.resume();
  return { takers: clients, replies, sent };
}

/** Resolves at the end of the next event loop iteration. */
function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

const sumBytes = (clients: readonly FakeClient[]): number =>
  clients.reduce((sum, { receivedBytes }) => sum + receivedBytes, 0);

test('writes a bounded number of bytes per iteration, however many clients wait', async () => {
  const bytes = Buffer.alloc(10 * REPLY_PART_BYTES + 1);
  const { takers: clients, sent } = start(200, bytes);
  let turns = 0;
  for (let before = 0; sent.length < clients.length; before = sumBytes(clients)) {
    await nextTurn();
    turns += 1;
    expect(sumBytes(clients) - before).toBeLessThanOrEqual(TURN_BYTES);
  }
  expect(sumBytes(clients)).toBe(200 * bytes.length);
  expect(Math.max(...clients.map((client) => client.largestPart))).toBe(REPLY_PART_BYTES);
  expect(turns).toBeGreaterThanOrEqual((200 * bytes.length) / TURN_BYTES);
  // Each reply completes once, in request order.
  expect(sent).toEqual(clients);
});

test('skips a client whose socket is full and resumes it on drain', async () => {
  const bytes = Buffer.alloc(5 * REPLY_PART_BYTES);
  const { takers: clients, replies, sent } = start(3, bytes);
  const [full, ...others] = clients;
  full!.isFull = true;
  while (sent.length < others.length) await nextTurn();
  expect(sent).toEqual(others);
  expect(full!.receivedBytes).toBe(REPLY_PART_BYTES);
  full!.isFull = false;
  // A socket may report drain more than once.
  replies[0]!.resume();
  replies[0]!.resume();
  while (sent.length < 3) await nextTurn();
  expect(full!.receivedBytes).toBe(bytes.length);
  expect(full!.sentCount).toBe(1);
});

test('sends nothing to a closed client', async () => {
  const { takers: clients, sent } = start(3, Buffer.alloc(6 * REPLY_PART_BYTES));
  await nextTurn();
  clients[0]!.isClosed = true;
  clients[1]!.isClosed = true;
  while (sent.length === 0) await nextTurn();
  expect(sent).toEqual([clients[2]]);
  expect(clients[1]!.receivedBytes).toBe(0);
});
