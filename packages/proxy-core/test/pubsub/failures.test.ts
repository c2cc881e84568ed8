import { createServer } from 'node:net';
import { encodeCommand } from '@undermoon/resp';
import { RawClient, listenAsProxy } from '@undermoon/testkit';
import { stringKeySlot } from '@undermoon/slots';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { createProxyServer } from '../program-proxy.ts';
import { ALL_SLOTS, setCluster, SHORT_HOLD, startFixture } from '../fixture.ts';
import { freeze } from '../use-replicated.ts';
import { query, next, type Proxies, startProxies } from './pubsub-fixture.ts';

/** Returns a numeric INFO field of a proxy. */
async function fetchInfo(client: RawClient, field: string): Promise<number> {
  const text = await query(client, 'INFO');
  return Number(new RegExp(`^${field}:(\\d+)\r$`, 'm').exec(text)?.[1]);
}

/** Publishes consecutive numbers until `stop` is called, which returns them. */
function publishNumbers(client: RawClient, channel: string): { stop(): Promise<string[]> } {
  const numbers: string[] = [];
  const stop = new AbortController();
  const run = async (): Promise<string[]> => {
    for (let i = 0; !stop.signal.aborted; i++) {
      const reply = await query(client, `PUBLISH ${channel} ${i}`);
      if (!/^\d+$/.test(reply)) throw new Error(reply);
      numbers.push(String(i));
    }
    return numbers;
  };
  const running = run();
  return {
    stop() {
      stop.abort();
      return running;
    },
  };
}

describe('three proxies', () => {
  let group: Proxies;

  beforeAll(async () => {
    group = await startProxies(3, SHORT_HOLD);
  });

  afterAll(() => group.stop());

  test('delivers each message once and in order while a proxy loses its slots', async () => {
    const subscribers = await Promise.all([
      group.connect(0),
      group.connect(1, 3),
      group.connectStandalone(0),
    ]);
    for (const subscriber of subscribers) {
      await query(subscriber, 'SUBSCRIBE numbers');
      await query(subscriber, 'PSUBSCRIBE num*');
    }
    const publisher = await group.connect(1);
    const publishing = publishNumbers(publisher, 'numbers');
    const admin = await group.connect(0);
    const received = async (count: number): Promise<void> => {
      const before = await fetchInfo(admin, 'total_net_output_bytes');
      await expect
        .poll(async () => (await fetchInfo(admin, 'total_net_output_bytes')) - before)
        .toBeGreaterThan(count * 50);
    };
    await received(100);
    // The slots of the publisher's proxy change too.
    await group.route(2, ['0-8000', '8001-16383', '']);
    await received(100);
    await group.route(3, ['0-9000', '9001-16383', '']);
    await received(100);
    const sent = await publishing.stop();
    for (const subscriber of subscribers) {
      const got = await next(subscriber, 2 * sent.length);
      for (const prefix of ['message numbers ', 'pmessage num* numbers ']) {
        const numbers = got
          .filter((text) => text.startsWith(prefix))
          .map((text) => text.slice(prefix.length));
        expect(numbers).toEqual(sent);
      }
    }
    await closeAll([...subscribers, publisher, admin]);
    await using last = await group.connect(2);
    await expect.poll(() => fetchInfo(last, 'pubsub_channels')).toBe(0);
    await group.route(4);
  });

  test('disconnects the subscribers of every proxy after a server has restarted', async () => {
    const subscriber = await group.connect(0);
    const admin = await group.connect(0);
    const elsewhere = await group.connect(1);
    const remote = await group.connect(1);
    await query(remote, 'SUBSCRIBE remote');
    const shard = shardChannel(0, group.ranges[0]!);
    await query(subscriber, 'SUBSCRIBE back');
    await query(subscriber, `SSUBSCRIBE ${shard}`);
    const lost = await fetchInfo(admin, 'pubsub_links_lost');
    await group.servers[0]!.kill();
    await expect.poll(() => fetchInfo(admin, 'pubsub_links_lost')).toBe(lost + 1);
    expect(await query(admin, 'PUBLISH back x')).toContain('CLUSTERDOWN');
    // Meanwhile, messages from other servers arrive and new subscriptions are confirmed.
    await query(elsewhere, 'PUBLISH back meanwhile');
    expect(await next(subscriber, 1)).toEqual(['message back meanwhile']);
    expect(await query(subscriber, 'SUBSCRIBE later')).toBe('subscribe later 2');
    await group.servers[0]!.restart();
    await Promise.all([subscriber.closed, remote.closed]);
    await expect.poll(() => query(admin, 'PUBLISH nobody x')).toBe('0');
    const again = await group.connect(0);
    await query(again, 'SUBSCRIBE back');
    await query(admin, 'PUBLISH back 1');
    expect(await next(again, 1)).toEqual(['message back 1']);
    await closeAll([again, admin, elsewhere]);
  });

  test('ends shard subscriptions when their slot migrates, and closes those of the standalone port', async () => {
    const channel = shardChannel(0, '5000-5461');
    const clients = [await group.connect(0, 2), await group.connect(0, 3)];
    const standalone = await group.connectStandalone(2);
    for (const client of [...clients, standalone]) await query(client, `SSUBSCRIBE ${channel}`);
    await query(clients[1]!, 'SUBSCRIBE other');
    await group.route(10, ['0-4999', '5000-10921', '10922-16383']);
    for (const client of clients)
      expect(await next(client, 1)).toEqual([`sunsubscribe ${channel} 0`]);
    // The client has left subscriber mode.
    expect(await query(clients[0]!, 'PING')).toBe('PONG');
    const moved = `MOVED ${stringKeySlot(channel)} ${group.proxies[1]!.address}`;
    expect(await query(clients[0]!, `SSUBSCRIBE ${channel}`)).toBe(moved);
    const publisher = await group.connect(1);
    await standalone.closed;
    const again = await group.connectStandalone(2);
    await query(again, `SSUBSCRIBE ${channel}`);
    await query(publisher, `SPUBLISH ${channel} x`);
    expect(await next(again, 1)).toEqual([`smessage ${channel} x`]);
    await closeAll([...clients, again, publisher]);
    await group.route(11);
  });

  test('disconnects a subscriber whose slot migrates before its server has confirmed', async () => {
    const channel = shardChannel(2, '10922-11400');
    await using client = await group.connectStandalone(2);
    const thaw = freeze(group.servers[2]!);
    await client.send(encodeCommand(['SSUBSCRIBE', channel]));
    await client.timeOut(100);
    // This proxy gets the table last, so the new owner accepts the channel.
    await group.route(12, ['0-5461', '5462-11400', '11401-16383']);
    thaw();
    // The new owner may not have the subscription yet.
    expect(await next(client, 1)).toEqual([`ssubscribe ${channel} 1`]);
    await client.closed;
    await group.route(13);
  });

  test('publishes through other proxies when there is no local server', async () => {
    await group.route(20, ['0-8000', '8001-16383', '']);
    const subscribers = [await group.connect(0), await group.connect(2)];
    for (const subscriber of subscribers) await query(subscriber, 'SUBSCRIBE a b c d');
    for (const subscriber of subscribers) await subscriber.replies(3);
    const publisher = await group.connect(2);
    for (const channel of ['a', 'b', 'c', 'd']) {
      expect(await query(publisher, `PUBLISH ${channel} x`)).toBe('1');
    }
    for (const subscriber of subscribers) {
      expect((await next(subscriber, 4)).toSorted()).toEqual(
        ['a', 'b', 'c', 'd'].map((channel) => `message ${channel} x`),
      );
    }
    await closeAll([...subscribers, publisher]);
    await group.route(21);
  });

  test('does not delay a subscription for a proxy that is down', async () => {
    group.proxies[2]!.destroy();
    const subscriber = await group.connect(0);
    expect(await query(subscriber, 'SUBSCRIBE x')).toBe('subscribe x 1');
    const publisher = await group.connect(1);
    await query(publisher, 'PUBLISH x y');
    expect(await next(subscriber, 1)).toEqual(['message x y']);
    await closeAll([subscriber, publisher]);
  });
});

test('delivers no duplicates when a replica is prematurely treated as a master', async () => {
  // Without SETREPL, the proxies do not promote the replica.
  const group = await startProxies(2, {}, { roles: false });
  const [master, replica] = group.servers;
  await using direct = await RawClient.connect(replica!.address);
  await direct.command('REPLICAOF', '127.0.0.1', String(master!.port));
  await expect.poll(() => query(direct, 'INFO replication')).toContain('master_link_status:up');
  // The first proxy has the master and the second has its replica.
  const subscriber = await group.connect(1);
  await query(subscriber, 'SUBSCRIBE a');
  const publisher = await group.connect(0);
  for (const message of ['1', '2', '3']) await query(publisher, `PUBLISH a ${message}`);
  expect(await next(subscriber, 3)).toEqual(['1', '2', '3'].map((i) => `message a ${i}`));
  await direct.command('REPLICAOF', 'NO', 'ONE');
  await expect(subscriber.reply()).rejects.toThrow();
  await publisher.close();
  await group.stop();
});

describe('a subscription that a server rejects', () => {
  /** Starts two proxies. `setRules` changes the rules of the user with which the second one logs in to its server. */
  async function start() {
    const group = await startProxies(2);
    onTestFinished(() => group.stop());
    const setRules = async (rules: string): Promise<void> => {
      await using direct = await RawClient.connect(group.servers[1]!.address);
      expect(await query(direct, `ACL SETUSER default ${rules}`)).toBe('OK');
    };
    return { group, setRules };
  }

  test.each([0, 1])('fails on proxy %i, and can be repeated once it is allowed', async (index) => {
    const { group, setRules } = await start();
    await setRules('resetchannels &open');
    await using client = await group.connectStandalone(index);
    // The slot of `a` is on the second server.
    for (const line of ['SUBSCRIBE open a', 'PSUBSCRIBE a*', 'SSUBSCRIBE a'])
      expect(await query(client, line), line).toMatch(/^NOPERM /);
    expect(await query(client, 'SUBSCRIBE open')).toBe('subscribe open 1');
    await setRules('allchannels');
    expect(await query(client, 'SUBSCRIBE a')).toBe('subscribe a 2');
    await using publisher = await group.connect(1);
    await query(publisher, 'PUBLISH a x');
    expect(await next(client, 1)).toEqual(['message a x']);
  });

  test('disconnects the clients that already have it', async () => {
    const { group, setRules } = await start();
    const clients = await Promise.all([0, 1].map((index) => group.connect(index)));
    for (const client of clients) await query(client, 'SUBSCRIBE a');
    await setRules('resetchannels &open');
    await Promise.all(clients.map((client) => client.closed));
    await using other = await group.connect(1);
    expect(await query(other, 'SUBSCRIBE open')).toBe('subscribe open 1');
  });
});

test('rejects PUBLISH but accepts SUBSCRIBE without a cluster', async () => {
  const proxy = createProxyServer({ address: '127.0.0.1:0' });
  await proxy.listen();
  await using client = await RawClient.connect(proxy.address);
  expect(await query(client, 'PUBLISH a b')).toBe('CLUSTERDOWN Hash slot not served');
  expect(await query(client, 'SUBSCRIBE a')).toBe('subscribe a 1');
  proxy.destroy();
});

test('delays a subscription by at most the backend timeout when a proxy hangs', async () => {
  const sockets: { destroy(): void }[] = [];
  const hanging = createServer((socket) => sockets.push(socket));
  const address = await listenAsProxy(hanging);
  const options = { backendTimeoutMs: 300, failureTimeoutMs: 300 };
  const fixture = await startFixture(['0-8000'], options, [[address, '8001-16383']]);
  await using subscriber = await fixture.connect();
  expect(await query(subscriber, 'SUBSCRIBE a')).toBe('subscribe a 1');
  // The proxy is now marked unresponsive, so later subscriptions do not wait for it.
  expect(await query(subscriber, 'SUBSCRIBE b')).toBe('subscribe b 2');
  await using publisher = await fixture.connect();
  await query(publisher, 'PUBLISH a x');
  expect(await next(subscriber, 1)).toEqual(['message a x']);
  await fixture.stop();
  for (const socket of sockets) socket.destroy();
  hanging.close();
});

test('closes a slow subscriber at the hard limit without affecting another', async () => {
  const options = { outputBytesMax: 2_000_000, internalLimits: { outputPauseBytes: 65_536 } };
  const fixture = await startFixture([ALL_SLOTS], options);
  const slow = await fixture.connect();
  const quick = await fixture.connect();
  await query(slow, 'SUBSCRIBE a');
  await query(quick, 'SUBSCRIBE a');
  slow.pause();
  const publisher = await fixture.connect();
  const message = 'x'.repeat(100_000);
  const replies: string[] = [];
  // Kernel buffers add to the limit.
  while (replies.at(-1) !== '1' && replies.length < 1000) {
    replies.push(await query(publisher, `PUBLISH a ${message}`));
  }
  expect(replies.at(-1)).toBe('1');
  expect(replies.length).toBeGreaterThan(20);
  const got = await next(quick, replies.length);
  expect(new Set(got)).toEqual(new Set([`message a ${message}`]));
  expect(await fetchInfo(publisher, 'client_output_buffer_limit_disconnections')).toBe(1);
  slow.resume();
  await slow.closed;
  await closeAll([quick, publisher]);
  await fixture.stop();
});

test('sends the queued messages of a slow subscriber before it switches the protocol', async () => {
  const fixture = await startFixture([ALL_SLOTS], {
    threads: 1,
    internalLimits: { outputPauseBytes: 20_000_000 },
  });
  const [slow, quick] = [await fixture.connect(), await fixture.connect()];
  for (const client of [slow, quick]) {
    await query(client, 'HELLO 3');
    await query(client, 'SUBSCRIBE a');
  }
  slow.pause();
  const publisher = await fixture.connect();
  // More than the kernel buffers hold.
  for (let i = 0; i < 12; i++) await query(publisher, `PUBLISH a ${'x'.repeat(1_000_000)}`);
  await quick.replies(12);
  await slow.send('HELLO 2\r\n');
  const poll = { timeout: 20_000, interval: 10 };
  await expect.poll(() => query(publisher, 'CLIENT LIST TYPE pubsub'), poll).toContain('resp=2');
  slow.resume();
  expect((await slow.replies(13)).findIndex(({ type }) => type !== 'push')).toBe(12);
  await closeAll([slow, quick, publisher]);
  await fixture.stop();
});

test('closes a slow subscriber that stays above the soft limit', async () => {
  const options = {
    outputSoftBytes: 100_000,
    internalLimits: { outputPauseBytes: 65_536 },
    outputSoftMs: 300,
  };
  const fixture = await startFixture([ALL_SLOTS], options);
  const slow = await fixture.connect();
  await query(slow, 'SUBSCRIBE a');
  slow.pause();
  const publisher = await fixture.connect();
  const line = `PUBLISH a ${'x'.repeat(1_000_000)}`;
  for (let i = 0; i < 10; i++) await query(publisher, line);
  await expect.poll(() => query(publisher, 'PUBSUB NUMSUB a')).toBe('a 0');
  await publisher.close();
  slow.resume();
  await slow.closed;
  await fixture.stop();
});

test('limits subscriptions per client and in total', async () => {
  const options = { subscriptionsPerClientMax: 3, subscriptionsMax: 5 };
  const fixture = await startFixture([ALL_SLOTS], options);
  const first = await fixture.connect();
  const second = await fixture.connect();
  const ofClient = 'ERR max number of subscriptions per client reached';
  expect(await query(first, 'SUBSCRIBE a b c d')).toBe(ofClient);
  await query(first, 'SUBSCRIBE a b');
  await first.reply();
  expect(await query(first, 'SUBSCRIBE a b a')).toBe('subscribe a 2');
  await first.replies(2);
  expect(await query(first, 'PSUBSCRIBE c')).toBe('psubscribe c 3');
  expect(await query(first, 'SSUBSCRIBE d')).toBe(ofClient);
  expect(await query(second, 'SUBSCRIBE a b c')).toBe('ERR max number of subscriptions reached');
  await query(second, 'SUBSCRIBE a b');
  await second.reply();
  expect(await query(second, 'SUBSCRIBE c')).toBe('ERR max number of subscriptions reached');
  await query(first, 'UNSUBSCRIBE a');
  expect(await query(second, 'SUBSCRIBE c')).toBe('subscribe c 3');
  await closeAll([first, second]);
  await fixture.stop();
});

test('counts an oversized message, and disconnects its subscriber', async () => {
  const fixture = await startFixture([ALL_SLOTS], { pubsubMessageBytesMax: 200_000 });
  const subscriber = await fixture.connect();
  await query(subscriber, 'SUBSCRIBE a');
  const publisher = await fixture.connect();
  for (const size of [150_000, 300_000, 10])
    await query(publisher, `PUBLISH a ${'x'.repeat(size)}`);
  expect((await next(subscriber, 1))[0]).toHaveLength('message a '.length + 150_000);
  await expect(subscriber.reply()).rejects.toThrow();
  expect(await fetchInfo(publisher, 'pubsub_messages_dropped')).toBe(1);
  await closeAll([subscriber, publisher]);
  await fixture.stop();
});

test('exempts subscribers from the idle timeout', async () => {
  const fixture = await startFixture([ALL_SLOTS], { sessionTimeoutMs: 200 });
  const subscriber = await fixture.connect();
  await query(subscriber, 'SUBSCRIBE a');
  const idle = await fixture.connect();
  await idle.closed;
  expect(await query(subscriber, 'PING')).toBe('pong ');
  await subscriber.close();
  await fixture.stop();
});

/** Returns a shard channel whose slot is in `range` ("first-last"). */
function shardChannel(from: number, range: string): string {
  const [first = 0, last = 0] = range.split('-').map(Number);
  for (let i = from; ; i++) {
    const name = `shard:${i}`;
    const slot = stringKeySlot(name);
    if (slot >= first && slot <= last) return name;
  }
}

async function closeAll(clients: readonly RawClient[]): Promise<void> {
  await Promise.all(clients.map((client) => client.close()));
}

test('disconnects a subscriber that was confirmed before a stalled server had subscribed', async () => {
  const group = await startProxies(2);
  onTestFinished(() => group.stop());
  await using old = await group.connect(0);
  await using late = await group.connect(0);
  await query(old, 'SUBSCRIBE a');
  const thaw = freeze(group.servers[0]!);
  expect(await query(late, 'SUBSCRIBE b')).toBe('subscribe b 1');
  thaw();
  await late.closed;
  expect(await query(old, 'PING')).toBe('pong ');
});

test('keeps publishing on the same server when another one is added before it', async () => {
  const fixture = await startFixture(['0-99', '100-16383']);
  // The routing table orders local servers by address.
  const [added = '', original = ''] = fixture.redis.map(({ address }) => address).toSorted();
  await setCluster(fixture.proxy, [[original, ALL_SLOTS]], { epoch: 2 });
  await setCluster(
    fixture.proxy,
    [
      [added, '0-99'],
      [original, '100-16383'],
    ],
    { epoch: 3 },
  );
  const [publisher, direct] = [await fixture.connect(), await RawClient.connect(original)];
  expect(await query(publisher, 'PUBLISH news 1')).toBe('0');
  expect(await query(direct, 'INFO commandstats')).toContain('cmdstat_publish:calls=1,');
  await Promise.all([publisher.close(), direct.close()]);
  await fixture.stop();
});

test.concurrent.for(['script', 'pause'])(
  'keeps a subscription during a stall by a %s',
  async (cause, context) => {
    const group = await startProxies(2, { backendTimeoutMs: 300, failureTimeoutMs: 1200 });
    context.onTestFinished(() => group.stop());
    await using subscriber = await group.connect(0);
    await using direct = await RawClient.connect(group.servers[1]!.address);
    await using runner = await group.connect(1);
    const poll = (line: string) => context.expect.poll(() => query(direct, line));
    await query(subscriber, 'SUBSCRIBE a');
    await poll('PUBSUB NUMSUB a').toBe('a 1');
    await query(direct, 'CONFIG SET lua-time-limit 10');
    if (cause === 'script') {
      const script = `local function now() local t = redis.call('TIME') return t[1] + t[2] / 1e6 end
        local start = now() while now() < start + 1.2 do end`;
      // The links are checked with PING meanwhile.
      await runner.command('EVAL', script, '1', 'a');
      await runner.send('EVAL "while true do end" 1 a\r\n');
      await poll('PING').toMatch(/^BUSY/);
    } else await query(direct, 'CLIENT PAUSE 2500');
    await using late = await group.connect(0);
    await query(late, 'SUBSCRIBE b');
    await query(direct, 'SCRIPT KILL');
    await poll('PUBSUB NUMSUB a').toBe('a 1');
    await direct.command('PUBLISH', 'a', 'after');
    expect(await next(subscriber, 1)).toEqual(['message a after']);
    for (const index of [0, 1]) {
      await using admin = await group.connect(index);
      expect(await fetchInfo(admin, 'pubsub_links_lost')).toBe(0);
    }
  },
);
