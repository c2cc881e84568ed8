// Commands that are forwarded to a proxy that sends nothing. The tests mostly wait, so they run concurrently.
import { type RawClient, startFaultRelay } from '@undermoon/testkit';
import { test } from 'vitest';
import { ALL_SLOTS, setCluster, startFixture } from './fixture.ts';
import { formatReply, query } from './use-replicated.ts';

/** Starts a proxy that forwards all slots but one through a relay. */
async function start(failureTimeoutMs: number) {
  const owner = await startFixture([ALL_SLOTS]);
  const links = { count: 0, deadCount: 0 };
  const relay = await startFaultRelay({
    target: { port: Number(owner.proxy.address.split(':')[1]) },
    isProxy: true,
    intercept: () => {
      const index = links.count++;
      return (bytes) => ({ bytes: index < links.deadCount ? Buffer.alloc(0) : bytes });
    },
  });
  const options = { activeRedirection: true, backendTimeoutMs: 300, failureTimeoutMs };
  const front = await startFixture(['0-0'], options, [[relay.address, '1-16383']]);
  const connect = async (): Promise<RawClient> => {
    const client = await front.connect();
    await query(client, 'GET count');
    return client;
  };
  const stop = async (): Promise<void> => {
    await Promise.all([front.stop(), owner.stop(), relay.close()]);
  };
  return { owner, front, relay, links, connect, [Symbol.asyncDispose]: stop };
}

test.concurrent('replaces a dead connection, and resends its read', async ({ expect }) => {
  await using site = await start(300);
  await using client = await site.connect();
  await query(client, 'INCR count');
  site.links.deadCount = site.links.count;
  expect(await query(client, 'GET count')).toBe('1');
});

test.concurrent('keeps a connection whose write is paused', async ({ expect }) => {
  await using site = await start(300);
  await using client = await site.connect();
  await using admin = await site.owner.connect();
  await query(admin, 'CLIENT PAUSE 2500 WRITE');
  expect(await query(client, 'INCR count')).toBe('1');
});

test.concurrent("holds commands for as long as the coordinators' timeout demands", async ({
  expect,
}) => {
  await using site = await start(300);
  await using client = await site.connect();
  await query(client, 'UMCTL HEARTBEAT TIMEOUT 5000');
  await query(client, 'UMCTL HEARTBEAT TIMEOUT 20');
  site.relay.delay(2500, ['up']);
  expect(await query(client, 'INCR count')).toBe('1');
});

test.concurrent('after a failover, fails only the write that had been sent', async ({ expect }) => {
  await using site = await start(1000);
  const { front, links, relay } = site;
  await using writer = await site.connect();
  await using reader = await site.connect();
  const { count } = links;
  relay.freeze();
  await reader.send('EXISTS other\r\n');
  await writer.send('INCR count\r\n');
  // Each probe that times out is followed by one on a new connection.
  await expect.poll(() => links.count).toBeGreaterThan(count);
  await writer.send('INCR count\r\n');
  await expect.poll(() => links.count).toBeGreaterThan(count + 1);
  await setCluster(front.proxy, [[front.redis[0]!.address, ALL_SLOTS]], { epoch: 2 });
  expect(formatReply(await writer.reply())).toMatch(/may have been executed/);
  expect(formatReply(await writer.reply())).toBe('1');
  expect(formatReply(await reader.reply())).toBe('0');
});
