import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { formatReply } from './use-replicated.ts';
import { keysIn, Shards } from './shards.ts';

const COUNT = 1_100_000;
const [AT_PEER = ''] = keysIn('8192-16383', 1);

let shards: Shards;
beforeAll(async () => {
  shards = await Shards.start(2);
  await shards.sendMetadata([
    ['0-8191', 0, 0],
    ['8192-16383', 1, 1],
  ]);
});
afterEach(() => shards.closeClients());
afterAll(() => shards.stop());

test('forwards a command with more than 1,048,576 arguments through two proxies', async () => {
  const { client } = await shards.connect();
  const head = `*${COUNT + 2}\r\n$5\r\nRPUSH\r\n$${AT_PEER.length}\r\n${AT_PEER}\r\n`;
  await client.send(Buffer.from(head + '$1\r\nx\r\n'.repeat(COUNT)));
  expect(formatReply(await client.reply())).toBe(String(COUNT));
}, 60_000);

test('rejects more arguments than query_buffer_bytes_max allows for', async () => {
  const { client } = await shards.connect();
  await client.send(Buffer.from('*4194305\r\n'));
  await client.closed;
  expect(String(client.receivedBytes)).toBe('-ERR Protocol error: invalid multibulk length\r\n');
});
