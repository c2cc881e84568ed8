// Notifications, tracking and scripts in databases other than 0. Each scenario must give the same result as on Redis.
import { RawClient, startRedis } from '@undermoon/testkit';
import type { RespValue } from '@undermoon/resp';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { replyToString, type StandalonePair, startStandalonePair } from './standalone-fixture.ts';

const EVENTS = ['--notify-keyspace-events', 'KE$'];
let pair: StandalonePair;
let redis: Awaited<ReturnType<typeof startRedis>>;

beforeAll(async () => {
  [pair, redis] = await Promise.all([
    startStandalonePair({}, EVENTS),
    startRedis({ args: EVENTS }),
  ]);
});

afterAll(() => Promise.all([pair.stop(), redis.stop()]));

function format(reply: RespValue): string {
  if ('items' in reply) return `[${reply.items.map(format).join(' ')}]`;
  return reply.type === 'null' ? 'null' : replyToString(reply);
}

/** Sends commands, which are separated by commas, one at a time. */
async function run(client: RawClient, commands: string): Promise<string[]> {
  const replies: string[] = [];
  for (const line of commands.split(', '))
    replies.push(format(await client.command(...line.split(' '))));
  return replies;
}

// Database 1 is on the server of one proxy, and the other proxy forwards to it. Database 5 and the tag {1} are there too.
describe.each([0, 1])('through proxy %i', (index) => {
  /** Returns the results of the proxy and of Redis. */
  async function runOnBoth(
    scenario: (client: RawClient, writer: RawClient) => Promise<unknown>,
  ): Promise<unknown[]> {
    const results: unknown[] = [];
    for (const connect of [() => pair.connect(index), () => RawClient.connect(redis.address)]) {
      await using client = await connect();
      await using writer = await connect();
      await run(writer, 'FLUSHALL, SELECT 1');
      results.push(await scenario(client, writer));
    }
    return results;
  }

  test('pipelines commands across SELECT', async () => {
    await using client = await pair.connect(index);
    await using other = await pair.connect(index);
    await run(other, 'FLUSHALL, SELECT 5, SELECT 1');
    const countReads = async (): Promise<number> => {
      let sum = 0;
      for (const { address } of pair.redis) {
        await using server = await RawClient.connect(address);
        sum += Number(
          /total_reads_processed:(\d+)/.exec(String(await run(server, 'INFO stats')))?.[1],
        );
      }
      return sum;
    };
    const before = await countReads();
    await client.send('SELECT 1\r\nINCR a\r\nSELECT 5\r\nDECR a\r\n'.repeat(500));
    const expected = Array.from({ length: 500 }, (_, i) => ['OK', `${i + 1}`, 'OK', `${-i - 1}`]);
    expect((await client.replies(2000)).map(format)).toEqual(expected.flat());
    expect((await countReads()) - before).toBeLessThan(250);
  });

  test.each(['FLUSHALL', 'COPY a a DB 1 REPLACE'])(
    'keeps the place of %s among the commands for two databases',
    async (command) => {
      const [actual, expected] = await runOnBoth(async (client) => {
        const lines = [
          'SELECT 5',
          'INCR a',
          'SELECT 1',
          'DECR a',
          'SELECT 5',
          command,
          'SELECT 1',
          'GET a',
        ];
        await client.send(`${lines.join('\r\n')}\r\n`.repeat(10));
        return (await client.replies(80)).map(format);
      });
      expect(actual).toEqual(expected);
    },
  );

  test.each([
    'SUBSCRIBE __keyevent@1__:set',
    'SUBSCRIBE __keyevent@0__:set',
    'SUBSCRIBE __keyspace@1__:{1}a',
    'PSUBSCRIBE __keyspace@5__:{1}*',
    'PSUBSCRIBE __keyspace@*__:{1}a',
    'PSUBSCRIBE __keyevent@1__:*',
    'PSUBSCRIBE __key*@[15]__:*',
    'PSUBSCRIBE __key*@0__:*',
    'PSUBSCRIBE *:set',
    'PSUBSCRIBE *undermoon*',
    'PSUBSCRIBE *',
  ])('delivers the events of %s', async (subscribe) => {
    const [actual, expected] = await runOnBoth(async (client, writer) => {
      const received = await run(client, `${subscribe}, SUBSCRIBE __keyspace@1__:end`);
      await run(writer, 'SET {1}a 1, APPEND b 1, SELECT 5, SET {1}a 1, SELECT 0, SET {1}a 1');
      await run(writer, 'SELECT 1, SET end 1');
      do received.push(format(await client.reply()));
      while (received.at(-1) !== '[message __keyspace@1__:end set]');
      return received;
    });
    expect(actual).toEqual(expected);
  });

  test.each([
    'SELECT 1, CLIENT TRACKING ON, GET user',
    'CLIENT TRACKING ON, SELECT 1, GET user, SELECT 2',
    'CLIENT TRACKING ON OPTIN, SELECT 1, GET other, CLIENT CACHING YES, MULTI, GET user, EXEC',
    'SELECT 1, CLIENT TRACKING ON OPTOUT, CLIENT CACHING NO, GET other, GET user',
    'SELECT 1, CLIENT TRACKING ON BCAST',
    'SELECT 1, CLIENT TRACKING ON BCAST NOLOOP PREFIX us, SET usual 1',
    'CLIENT TRACKING ON BCAST PREFIX us',
    'CLIENT TRACKING ON BCAST PREFIX a, CLIENT TRACKING ON BCAST PREFIX u',
  ])('invalidates keys after %s', async (commands) => {
    const [actual, expected] = await runOnBoth(async (client, writer) => {
      await run(client, 'HELLO 3');
      const replies = await run(client, commands);
      await run(writer, 'SET other 1, SET user 1');
      return [replies, format(await client.reply())];
    });
    expect(actual).toEqual(expected);
  });

  test('redirects invalidations', async () => {
    const [actual, expected] = await runOnBoth(async (client, writer) => {
      const [id] = await run(client, 'CLIENT ID, SUBSCRIBE __redis__:invalidate');
      await run(writer, `CLIENT TRACKING ON REDIRECT ${id}, GET a, SET a 1`);
      return format(await client.reply());
    });
    expect(actual).toEqual(expected);
  });

  test.each(['ON', 'ON NOLOOP'])(
    'invalidates all keys on FLUSHDB after CLIENT TRACKING %s',
    async (mode) => {
      await using client = await pair.connect(index);
      await run(client, `HELLO 3, SELECT 1, SET a 1, CLIENT TRACKING ${mode}, GET a`);
      await client.send('FLUSHDB\r\n');
      expect((await client.replies(2)).map(format)).toContain('[invalidate null]');
    },
  );

  test('reports database 15 under its own number, and not the bookkeeping database', async () => {
    await using client = await pair.connect(index);
    await using writer = await pair.connect(index);
    await run(client, 'SUBSCRIBE __keyspace@15__:a, PSUBSCRIBE __keyevent@*__:set');
    for (const { address } of pair.redis) {
      await using server = await RawClient.connect(address);
      await run(server, 'SELECT 15, APPEND a 1, SET b 1');
    }
    await run(writer, 'SELECT 15, SET a 1');
    expect((await client.replies(2)).map(format)).toEqual([
      '[message __keyspace@15__:a set]',
      '[pmessage __keyevent@*__:set __keyevent@15__:set a]',
    ]);
  });

  test('limits commands in a transaction to the database', async () => {
    const [actual, expected] = await runOnBoth(async (client, writer) => [
      await run(client, 'SET {1}kept 1'),
      await run(writer, 'MULTI, SET a 1, DBSIZE, RANDOMKEY, FLUSHDB x, FLUSHDB, RANDOMKEY, EXEC'),
      await run(client, 'DBSIZE'),
    ]);
    expect(actual).toEqual(expected);
  });

  test.each([
    'RPUSH l 1 2, MSET w1 9 w2 3, SORT l BY w* GET # GET w* STORE by, SORT_RO by BY store, KEYS b*',
    'RPUSH l 1 2 3, LMPOP 2 no l LEFT, LMPOP 1 no LEFT, NOSUCHCOMMAND a',
    'ZADD z 1 a 2 b, ZINTERCARD 1 z, ZMPOP 1 z MIN, SCAN 0 COUNT 1000',
    'RPUSH l 1 2, ZADD z 1 a, BLPOP no l 1, BLMPOP 1 1 l LEFT, BZPOPMIN z 1',
    'XADD x 1 f v, XREAD STREAMS y x 0 0, XGROUP CREATE x streams 0, XREADGROUP GROUP streams db STREAMS x >',
    'GEOADD g 1 1 store, GEORADIUS g 1 1 1 km STORE a, GEORADIUSBYMEMBER g store 1 km STOREDIST b, EXISTS a b',
  ])('runs %s in scripts', async (commands) => {
    const [actual, expected] = await runOnBoth(async (client, writer) => {
      const calls = commands.replaceAll(/^|, /g, '$&EVAL return(redis.pcall(unpack(ARGV))) 0 ');
      return [await run(writer, calls), await run(client, 'DBSIZE')];
    });
    expect(actual).toEqual(expected);
  });
});

test('ends the subscriptions on the servers with those of the client', async () => {
  await using client = await pair.connect();
  await run(client, 'SUBSCRIBE __keyspace@1__:a, UNSUBSCRIBE');
  for (const { address } of pair.redis) {
    await using server = await RawClient.connect(address);
    await expect.poll(() => run(server, 'PUBSUB CHANNELS __key*')).toEqual(['[]']);
  }
});

test('keeps the events and invalidations of tenants apart', async () => {
  const tenants = await startStandalonePair(
    {
      authenticate: ({ password }) => ({ keyPrefix: `${password}:` }),
      controlPassword: 'control-secret',
    },
    EVENTS,
  );
  onTestFinished(() => tenants.stop());
  await using subscriber = await tenants.connect();
  await using tracker = await tenants.connect();
  await using writer = await tenants.connect();
  await run(subscriber, 'AUTH a, PSUBSCRIBE __key*@1__:*');
  await run(tracker, 'AUTH a, HELLO 3, SELECT 1, CLIENT TRACKING ON BCAST PREFIX k');
  await run(
    writer,
    'AUTH b, SELECT 1, MSET kb 1 a:kb 1, AUTH a, SELECT 5, SET x 1, SELECT 1, SET ka 1',
  );
  expect((await subscriber.replies(2)).map(format)).toEqual([
    '[pmessage __key*@1__:* __keyspace@1__:ka set]',
    '[pmessage __key*@1__:* __keyevent@1__:set ka]',
  ]);
  expect(format(await tracker.reply())).toBe('[invalidate [ka]]');
});
