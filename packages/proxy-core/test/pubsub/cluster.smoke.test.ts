import { RawClient } from '@undermoon/testkit';
import { stringKeySlot } from '@undermoon/slots';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { query, next, type Proxies, startProxies, textOf } from './pubsub-fixture.ts';

const PASSWORD = 'secret of the clients';

/** Returns a channel whose slot belongs to proxy `index` of `count`. */
function channelAt(index: number, count: number): string {
  const size = Math.floor(16_384 / count);
  for (let i = 0; ; i++) {
    const name = `channel:${i}`;
    if (Math.min(Math.floor(stringKeySlot(name) / size), count - 1) === index) return name;
  }
}

describe('three proxies', () => {
  let group: Proxies;

  beforeAll(async () => {
    group = await startProxies(3, { password: PASSWORD });
  });

  afterAll(() => group.stop());

  test('delivers each message once to subscribers on every proxy, in publisher order', async () => {
    const indexes = [0, 1, 2];
    const subscribers = await Promise.all(indexes.map((i) => group.connect(i, i === 1 ? 3 : 2)));
    for (const subscriber of subscribers) {
      expect(await query(subscriber, 'SUBSCRIBE news')).toBe('subscribe news 1');
      expect(await query(subscriber, 'PSUBSCRIBE n?ws')).toBe('psubscribe n?ws 2');
    }
    const publishers = await Promise.all(indexes.map((i) => group.connect(i)));
    const sent = await Promise.all(
      publishers.flatMap((publisher, from) =>
        Array.from({ length: 50 }, (_, i) => query(publisher, `PUBLISH news ${from}:${i}`)),
      ),
    );
    // PUBLISH counts only the local proxy's subscribers: one for the channel, one for the pattern.
    expect(new Set(sent)).toEqual(new Set(['2']));
    for (const subscriber of subscribers) {
      const heard = await next(subscriber, 300);
      for (const prefix of ['message news', 'pmessage n?ws news']) {
        for (const from of indexes) {
          const own = heard.filter((text) => text.startsWith(`${prefix} ${from}:`));
          expect(own).toEqual(Array.from({ length: 50 }, (_, i) => `${prefix} ${from}:${i}`));
        }
      }
      expect(await query(subscriber, 'PING end')).toBe(
        subscriber === subscribers[1] ? 'end' : 'pong end',
      );
    }
    await closeAll([...subscribers, ...publishers]);
  });

  test('supports binary channel names', async () => {
    const name = Buffer.from([0, 255, 13, 10, 128]);
    const subscriber = await group.connect(0);
    const publisher = await group.connect(1);
    const confirmed = await subscriber.command('SUBSCRIBE', name);
    expect(confirmed).toMatchObject({ items: [{}, { value: name }, { value: 1 }] });
    await publisher.command('PUBLISH', name, name);
    expect(await subscriber.reply()).toMatchObject({
      items: [{}, { value: name }, { value: name }],
    });
    await closeAll([subscriber, publisher]);
  });

  test('publishes from transactions and scripts to the whole cluster', async () => {
    const subscriber = await group.connect(0);
    await query(subscriber, 'SUBSCRIBE from-script from-multi');
    await subscriber.reply();
    const publisher = await group.connect(2);
    const key = channelAt(2, 3);
    await publisher.command(
      'EVAL',
      "return redis.call('PUBLISH', 'from-script', ARGV[1])",
      '1',
      key,
      'x',
    );
    expect(await next(subscriber, 1)).toEqual(['message from-script x']);
    for (const line of ['MULTI', `SET ${key} 1`, 'PUBLISH from-multi y'])
      await query(publisher, line);
    expect(await query(publisher, 'EXEC')).toBe('OK 0');
    expect(await next(subscriber, 1)).toEqual(['message from-multi y']);
    await query(publisher, 'MULTI');
    expect(await query(publisher, 'SUBSCRIBE x')).toMatch(
      /^ERR 'SUBSCRIBE in MULTI' is not available .*; send it before MULTI or after EXEC$/,
    );
    expect(await query(publisher, 'EXEC')).toContain('EXECABORT');
    await closeAll([subscriber, publisher]);
  });

  test('does not expose the internal messages of WAIT to subscribers', async () => {
    const subscriber = await group.connect(0);
    await query(subscriber, 'PSUBSCRIBE *');
    const other = await group.connect(0);
    expect(await query(other, 'WAIT 0 0')).toBe('0');
    await query(other, 'PUBLISH after x');
    expect(await next(subscriber, 1)).toEqual(['pmessage * after x']);
    await closeAll([subscriber, other]);
  });

  test('delivers keyspace events of local servers, or of all servers on the standalone port', async () => {
    for (const server of group.servers) {
      await using direct = await RawClient.connect(server.address);
      await direct.command('CONFIG', 'SET', 'notify-keyspace-events', 'KEA');
    }
    const node = await group.connect(0);
    const standalone = await group.connectStandalone(0);
    for (const subscriber of [node, standalone]) {
      await query(subscriber, 'PSUBSCRIBE *');
      await query(subscriber, 'SUBSCRIBE __keyevent@0__:set');
    }
    const keys = [0, 1, 2].map((i) => channelAt(i, 3));
    const writer = await group.connectStandalone(0);
    for (const key of keys) await query(writer, `SET ${key} 1`);
    await query(writer, 'PUBLISH end x');
    const events = (key: string): string[] => [
      `message __keyevent@0__:set ${key}`,
      `pmessage * __keyevent@0__:set ${key}`,
      `pmessage * __keyspace@0__:${key} set`,
    ];
    // The events come from several servers, so their order is undefined.
    for (const [client, expected] of [
      [node, [...events(keys[0]!), 'pmessage * end x']],
      [standalone, [...keys.flatMap(events), 'pmessage * end x']],
    ] as const) {
      expect((await next(client, expected.length)).toSorted()).toEqual(expected.toSorted());
      expect(await query(client, 'PING')).toBe('pong ');
    }
    for (const server of group.servers) {
      await using direct = await RawClient.connect(server.address);
      await direct.command('CONFIG', 'SET', 'notify-keyspace-events', '');
    }
    await closeAll([node, standalone, writer]);
  });

  test('routes shard channels to the owner of their slot', async () => {
    const channel = channelAt(1, 3);
    const slot = stringKeySlot(channel);
    const moved = `MOVED ${slot} ${group.proxies[1]!.address}`;
    const elsewhere = await group.connect(0);
    for (const line of [
      `SSUBSCRIBE ${channel}`,
      `SPUBLISH ${channel} x`,
      `SUNSUBSCRIBE ${channel}`,
    ]) {
      expect(await query(elsewhere, line)).toBe(moved);
    }
    const owner = await group.connect(1, 3);
    const standalone = await group.connectStandalone(2);
    const other = channelAt(0, 3);
    expect(await query(owner, `SSUBSCRIBE ${channel}`)).toBe(`ssubscribe ${channel} 1`);
    expect(await query(standalone, `SSUBSCRIBE ${channel} ${other}`)).toBe(
      `ssubscribe ${channel} 1`,
    );
    expect(await next(standalone, 1)).toEqual([`ssubscribe ${other} 2`]);
    const publisher = await group.connectStandalone(0);
    expect(await query(publisher, `SPUBLISH ${channel} one`)).toBe('2');
    expect(await query(publisher, `PUBLISH ${channel} not-this`)).toBe('0');
    expect(await query(publisher, `SPUBLISH ${other} two`)).toBe('1');
    expect(await next(owner, 1)).toEqual([`smessage ${channel} one`]);
    const heard = await next(standalone, 2);
    expect(heard.toSorted()).toEqual(
      [`smessage ${channel} one`, `smessage ${other} two`].toSorted(),
    );
    await closeAll([elsewhere, owner, standalone, publisher]);
  });

  test('reports subscribers in CLIENT and INFO', async () => {
    const subscriber = await group.connect(0);
    const admin = await group.connect(0);
    await query(subscriber, 'CLIENT SETNAME the-subscriber');
    await query(subscriber, 'SUBSCRIBE a');
    await query(subscriber, 'PSUBSCRIBE b* c*');
    await subscriber.reply();
    await query(subscriber, `SSUBSCRIBE ${channelAt(0, 3)}`);
    const list = await query(admin, 'CLIENT LIST TYPE pubsub');
    const line = list.split('\n').find((text) => text.includes('name=the-subscriber'));
    expect(line).toContain(' flags=P ');
    expect(line).toContain(' sub=1 psub=2 ssub=1 ');
    expect(await query(admin, 'CLIENT LIST TYPE normal')).not.toContain('the-subscriber');
    const info = await query(admin, 'INFO');
    for (const field of [
      'pubsub_channels:1',
      'pubsub_patterns:2',
      'pubsubshard_channels:1',
      'pubsub_clients:1',
      'pubsub_links:3',
      'pubsub_links_up:3',
    ]) {
      expect(info).toContain(`\r\n${field}\r\n`);
    }
    await query(admin, 'CLIENT KILL TYPE pubsub');
    await subscriber.closed;
    expect(await query(admin, 'INFO stats')).toContain('pubsub_channels:0');
    expect(await query(admin, 'PUBLISH a x')).toBe('0');
    await admin.close();
  });

  test('requires the password for a Pub/Sub link from another proxy', async () => {
    await using anonymous = await RawClient.connect(group.proxies[0]!.address);
    const reply = textOf(await anonymous.command('UMCTL', 'PUBSUB', 'LINK'));
    expect(reply).toContain('NOAUTH');
  });

  test('lets a RESP3 subscriber run any command and never puts a push inside a reply', async () => {
    const subscriber = await group.connect(0, 3);
    const publisher = await group.connect(1);
    const key = channelAt(0, 3);
    await subscriber.command('SET', key, 'x'.repeat(3_000_000));
    await query(subscriber, 'SUBSCRIBE big');
    const published = Array.from({ length: 200 }, (_, i) => query(publisher, `PUBLISH big ${i}`));
    const got = Array.from({ length: 30 }, () => subscriber.command('GET', key));
    await Promise.all(published);
    const values = await Promise.all(got);
    const rest = await subscriber.replies(200);
    const all = [...values, ...rest];
    expect(
      all.filter((value) => value.type === 'bulk' && value.value.length === 3_000_000),
    ).toHaveLength(30);
    const pushed = all.filter((value) => value.type === 'push').map(textOf);
    expect(pushed).toEqual(Array.from({ length: 200 }, (_, i) => `message big ${i}`));
    await closeAll([subscriber, publisher]);
  });

  test('delivers messages to a blocked RESP3 client', async () => {
    const subscriber = await group.connect(0, 3);
    const publisher = await group.connect(0);
    const key = channelAt(0, 3);
    await query(publisher, `DEL ${key}`);
    await query(subscriber, 'SUBSCRIBE meanwhile');
    await subscriber.send(`*3\r\n$5\r\nBLPOP\r\n$${key.length}\r\n${key}\r\n$1\r\n0\r\n`);
    await query(publisher, 'PUBLISH meanwhile x');
    expect(await next(subscriber, 1)).toEqual(['message meanwhile x']);
    await query(publisher, `RPUSH ${key} v`);
    expect(await next(subscriber, 1)).toEqual([`${key} v`]);
    await closeAll([subscriber, publisher]);
  });

  test('delivers messages while replies are off, like Redis', async () => {
    const subscriber = await group.connect(0, 3);
    await subscriber.send('CLIENT REPLY OFF\r\nPING\r\nSUBSCRIBE quiet\r\n');
    expect(await next(subscriber, 1)).toEqual(['subscribe quiet 1']);
    const publisher = await group.connect(1);
    await query(publisher, 'PUBLISH quiet x');
    expect(await next(subscriber, 1)).toEqual(['message quiet x']);
    await subscriber.send('UNSUBSCRIBE quiet\r\n');
    expect(await next(subscriber, 1)).toEqual(['unsubscribe quiet 0']);
    await closeAll([subscriber, publisher]);
  });
});

async function closeAll(clients: readonly RawClient[]): Promise<void> {
  await Promise.all(clients.map((client) => client.close()));
}
