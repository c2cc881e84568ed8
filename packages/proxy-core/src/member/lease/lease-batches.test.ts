import type { NodeAddress } from '@undermoon/cluster-meta';
import { getReplyItems, getReplyText, ValueDecoder } from '@undermoon/resp';
import { RedisControlClient } from '@undermoon/resp/node';
import { systemClock } from '@undermoon/runtime/node';
import { expect, onTestFinished, test } from 'vitest';
import { collectLeaseReplies, LeaseClient, parseLeaseRequests } from './lease-batches.ts';
import type { LeaseGrant, LeaseReply } from './shard-state.ts';
import { ShardTimer } from './shard-timer.ts';

const PROXY = 'b:5299' as NodeAddress;
const GRANT: LeaseGrant = { leaseMs: 1000, runId: 'run', position: { history: 'h', offset: 7 } };

/** Connects a client to a proxy whose replicas `b:1`, `b:2` and so on reply like this. */
function connect(replies: readonly (LeaseReply | Promise<LeaseReply>)[]) {
  const messages: number[][] = [];
  const handle = (chunk: Buffer): Promise<Buffer> => {
    const decoder = new ValueDecoder();
    decoder.push(chunk);
    const args = getReplyItems(decoder.next()).map((item) => getReplyText(item)!);
    const requests = parseLeaseRequests(args.slice(2))!;
    messages.push(requests.map(({ replica }) => Number(replica.slice(2))));
    return collectLeaseReplies(
      systemClock,
      requests,
      async ({ replica }) => replies[Number(replica.slice(2)) - 1] ?? null,
    );
  };
  const client = new LeaseClient(systemClock, {
    createClient: ({ address, connectTimeoutMs, commandTimeoutMs }) =>
      new RedisControlClient({
        address,
        connectTimeoutMs,
        commandTimeoutMs,
        serve: (stream) =>
          stream.on(
            'data',
            (chunk: Buffer) => void handle(chunk).then((reply) => stream.write(reply)),
          ),
      }),
  });
  onTestFinished(() => client.retain([]));
  const request = (port: number, leaseMs = 60_000): Promise<LeaseReply> => {
    const [master, replica] = [`a:${port}` as NodeAddress, `b:${port}` as NodeAddress];
    return client.request(PROXY, { master, replica, leaseMs, term: null });
  };
  return { client, messages, request };
}

test('shards that are due together share one message, and each gets its own reply', async () => {
  const { messages, request } = connect([GRANT, 'resync', 'unavailable']);
  const timer = new ShardTimer(systemClock, () => performance.now());
  const at = performance.now() + 5;
  const replies = [1, 2, 3].map(
    (port) => new Promise((resolve) => timer.set(() => resolve(request(port)), at)),
  );
  expect(await Promise.all(replies)).toEqual([GRANT, 'resync', 'unavailable']);
  expect(messages).toEqual([[1, 2, 3]]);
});

test('a slow server holds up neither its batch nor later requests', async () => {
  let resume!: (reply: LeaseReply) => void;
  const { messages, request } = connect([new Promise((resolve) => (resume = resolve)), GRANT]);
  const slow = request(1);
  expect(await request(2)).toEqual(GRANT);
  await expect.poll(() => messages).toHaveLength(2);
  expect(await request(2)).toEqual(GRANT);
  resume('resync');
  expect(await slow).toBe('resync');
  expect(messages).toEqual([[1, 2], [1], [2]]);
});

test('a proxy says that its server has stalled before the request times out', async () => {
  const { request } = connect([new Promise(() => undefined)]);
  expect(await request(1, 1000)).toBe('unavailable');
});

test('a proxy that is no longer a partner gets no message', async () => {
  const { client, messages, request } = connect([GRANT]);
  const reply = request(1);
  client.retain([]);
  expect(await reply).toBeNull();
  expect(messages).toEqual([]);
});

test('a message is limited to one request per server of a proxy', () => {
  const args = Array.from({ length: 65 }, () => ['a:1', 'b:1', '1000', '7']).flat();
  expect(parseLeaseRequests(args.slice(4))).toHaveLength(64);
  expect(parseLeaseRequests(args)).toBeNull();
  expect(parseLeaseRequests(args.slice(0, 3))).toBeNull();
});
