// Every command reaches its server in the client's database and with the client's rights, or not at all.
import { encodeCommand } from '@undermoon/resp';
import { RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { ALL_SLOTS, setCluster, startFixture } from './fixture.ts';
import { HALVES, type StandalonePair, startStandalonePair } from './standalone-fixture.ts';
import { formatReply, query } from './use-replicated.ts';

const PATIENT = { timeout: 30_000 };
const CALL = 'EVAL return(redis.call(unpack(ARGV))) 1 app:{b}';
const DENIED: unknown = expect.stringMatching(/can't access|no permissions/i);
const NOT_SENT: unknown = expect.stringMatching(/^ERR the command was not sent: .*SELECT/);
const ALICE = 'ACL SETUSER alice reset on nopass ~app:* +@all';
/** Databases of the first server and of the second. Keys with the tag {b} would be on the first in database 0. */
const [NEAR, FAR] = [2, 1];

async function connect(address: string | null | undefined): Promise<RawClient> {
  const client = await RawClient.connect(address ?? '');
  onTestFinished(() => client.close());
  return client;
}

/** Sends the commands in one write. */
async function pipeline(client: RawClient, ...lines: readonly string[]): Promise<string[]> {
  await client.send(Buffer.concat(lines.map((line) => encodeCommand(line.split(' ')))));
  return (await client.replies(lines.length)).map(formatReply);
}

async function ask({ address }: { readonly address: string }, ...lines: string[]): Promise<string> {
  await using client = await RawClient.connect(address);
  return (await pipeline(client, ...lines)).at(-1) ?? '';
}

/** Lists the databases that have keys, such as "db1:keys=2". */
async function listDatabases(server: RedisServer): Promise<string[]> {
  return (await ask(server, 'INFO keyspace')).match(/db\d+:keys=\d+/g) ?? [];
}

describe('two proxies', () => {
  let pair: StandalonePair;
  let epoch = 1;
  const connectClient = () => connect(pair.proxies[0]?.standaloneAddress);

  async function assignSlots(index: number, halves: readonly string[]): Promise<void> {
    await setCluster(pair.proxies[index]!, [[pair.redis[index]!.address, halves[index]!]], {
      peers: [[pair.proxies[1 - index]!.address, halves[1 - index]!]],
      epoch: ++epoch,
    });
  }

  beforeAll(async () => {
    pair = await startStandalonePair();
  });
  beforeEach(async () => {
    for (const index of [0, 1]) await assignSlots(index, HALVES);
    for (const server of pair.redis) await ask(server, 'FLUSHALL');
    // The other proxy learns the rules from the link.
    await ask(pair.proxies[0]!, ALICE);
  });
  afterAll(() => pair.stop());

  describe.each([
    { name: 'a local server', database: NEAR, index: 0 },
    { name: 'a peer', database: FAR, index: 1 },
  ])('the database of $name', ({ database, index }) => {
    test("gets scripts with the user's rights after the WATCH connection is lost", async () => {
      const server = pair.redis[index]!;
      const client = await connectClient();
      await pipeline(client, `SELECT ${database}`, 'WATCH app:{b}');
      const [, id] = /id=(\d+) .* cmd=watch /.exec(await ask(server, 'CLIENT LIST')) ?? [];
      expect(await ask(server, `CLIENT KILL ID ${id}`)).toBe('1');
      await pipeline(client, 'GET app:{b}', 'AUTH alice any');
      const replies = await pipeline(client, `${CALL} incr other:{b}`, `${CALL} incr app:{b}`);
      expect(replies).toEqual([DENIED, '1']);
      expect(await listDatabases(server)).toEqual([`db${database}:keys=1`]);
    });

    test.each([
      { name: 'shared', before: [] },
      { name: 'WATCH', before: [`WATCH ${index === 0 ? 'app:{b}w' : 'app:{a}w'}`] },
      { name: 'tracking', before: ['CLIENT TRACKING ON'] },
    ])('gets the commands of a $name connection in order', async ({ before }) => {
      const client = await connectClient();
      await pipeline(client, 'AUTH alice any', ...before);
      const replies = await pipeline(
        client,
        `SELECT ${database}`,
        'RPUSH app:{b} 1',
        `${CALL} rpush app:{b} 2`,
        'RPUSH app:{b} 3',
        `${CALL} get other{b}`,
        'AUTH default any',
        'RPUSH other{b} 4',
        'BLMOVE other{b} app:{b} LEFT RIGHT 0',
        'AUTH alice any',
        'MULTI',
        `${CALL} rpush app:{b} 5`,
        `${CALL} get other{b}`,
        'EXEC',
        'DBSIZE',
        'RESET',
        'EXISTS app:{b}',
      );
      const exec: unknown = expect.stringMatching(/^\[5 .*(?:can't access|no permissions)/i);
      expect(replies.slice(0, 8)).toEqual(['OK', '1', '2', '3', DENIED, 'OK', '1', '4']);
      expect(replies.slice(12)).toEqual([exec, '1', 'RESET', '0']);
      const server = pair.redis[index]!;
      expect(await ask(server, `SELECT ${database}`, 'LRANGE app:{b} 0 -1')).toBe('[1 2 3 4 5]');
      expect(await listDatabases(server)).toEqual([`db${database}:keys=1`]);
      expect(await listDatabases(pair.redis[1 - index]!)).toEqual([]);
    });

    test('keeps a watch while its connection is rebound', async () => {
      const client = await connectClient();
      const select = `SELECT ${database}`;
      await pipeline(client, 'AUTH alice any', select, 'WATCH app:{b}', `${CALL} get app:{b}`);
      await ask(pair.redis[index]!, select, 'SET app:{b} changed');
      const replies = await pipeline(client, 'SELECT 0', select, 'MULTI', 'DEL app:{b}', 'EXEC');
      expect(replies.at(-1)).toMatch(/^null/);
    });

    test('applies wider rules to a client that is on its mirror', async () => {
      const client = await connectClient();
      await pipeline(client, 'AUTH alice any', `SELECT ${database}`, `${CALL} get app:{b}`);
      await ask(pair.proxies[0]!, 'ACL SETUSER alice ~other*');
      const replies = await pipeline(client, 'INCR other{b}', `${CALL} incr other{b}`);
      expect(replies).toEqual(['1', '2']);
    });
  });

  test('redirected commands keep their database, user and order', async () => {
    const client = await connectClient();
    await pipeline(client, 'AUTH alice any', `SELECT ${FAR}`, `${CALL} get app:{b}`);
    await assignSlots(1, HALVES.toReversed());
    const peer = pair.proxies[1]!;
    const countErrors = async () =>
      /internal_error_replies:\d+/.exec(await ask(peer, 'INFO stats'))?.[0];
    const before = await countErrors();
    const commands = ['RPUSH app:{b} 1', `${CALL} rpush app:{b} 2`, `${CALL} get other{b}`];
    const replies = pipeline(client, ...commands, 'SELECT 0', `SELECT ${FAR}`, 'RPUSH app:{b} 3');
    await expect.poll(countErrors, PATIENT).not.toBe(before);
    await assignSlots(0, HALVES.toReversed());
    expect(await replies).toEqual(['1', '2', DENIED, 'OK', 'OK', '3']);
    expect(await Promise.all(pair.redis.map(listDatabases))).toEqual([[`db${FAR}:keys=1`], []]);
  });
});

describe('one proxy', () => {
  async function start(options: ProxyServerOptions = {}) {
    const fixture = await startFixture([ALL_SLOTS], {
      standaloneAddress: '127.0.0.1:0',
      ...options,
    });
    onTestFinished(() => fixture.stop());
    const { proxy, redis } = fixture;
    expect(await ask(proxy, ALICE)).toBe('OK');
    return { proxy, server: redis[0]!, client: await connect(proxy.standaloneAddress) };
  }

  const countConnections = (proxy: ProxyServer) => proxy.stats().backends[0]?.connectionCount;

  test('commands that wait for a peer follow the slot of their database after a failover', async () => {
    const { proxy, server, client } = await start();
    await using other = await startRedis();
    const keyless = await connect(proxy.standaloneAddress);
    await pipeline(client, 'AUTH alice any', `SELECT ${FAR}`, `${CALL} get app:{b}`);
    await query(keyless, `SELECT ${FAR}`);
    const near = [server.address, HALVES[0]] as const;
    await setCluster(proxy, [near], { peers: [['127.0.0.1:1', HALVES[1]]], epoch: 2 });
    // The reply to PING shows that the commands behind it have been dispatched.
    const encode = (...lines: string[]) =>
      Buffer.concat(['PING', ...lines].map((line) => encodeCommand(line.split(' '))));
    await client.send(encode('INCR app:{b}', `${CALL} get other{b}`));
    await keyless.send(encode('KEYS seed'));
    await Promise.all([client.reply(), keyless.reply()]);
    await ask(other, `SELECT ${FAR}`, 'SET seed 1');
    await setCluster(proxy, [near, [other.address, HALVES[1]]], { epoch: 3 });
    expect((await client.replies(2)).map(formatReply)).toEqual(['1', DENIED]);
    expect(formatReply(await keyless.reply())).toBe('[seed]');
    expect(await listDatabases(other)).toEqual([`db${FAR}:keys=2`]);
    expect(await listDatabases(server)).toEqual([]);
  });

  test('database 15 is stored above the bookkeeping database', async () => {
    const { server, client } = await start();
    expect(await pipeline(client, 'SELECT 15', 'SET a 1')).toEqual(['OK', 'OK']);
    expect(await listDatabases(server)).toEqual(['db16:keys=1']);
  });

  test.each([
    { name: 'new shared', before: 'PING' },
    { name: 'WATCH', before: 'WATCH a' },
    { name: 'tracking', before: 'CLIENT TRACKING ON' },
  ])('a $name connection sends nothing if SELECT fails', async ({ before }) => {
    const { proxy, server, client } = await start();
    await pipeline(client, 'SELECT 1', 'SELECT 0', before);
    await ask(server, 'ACL SETUSER default -select');
    const [, shared = ''] = /id=(\d+) .* db=1 /.exec(await ask(server, 'CLIENT LIST')) ?? [];
    await ask(server, `CLIENT KILL ID ${shared}`);
    // This read is repeated if it was sent before the proxy noticed.
    const probe = await connect(proxy.standaloneAddress);
    expect(await pipeline(probe, 'SELECT 1', 'GET a')).toEqual(['OK', NOT_SENT]);
    expect(await pipeline(client, 'SELECT 1', 'SET a 1')).toEqual(['OK', NOT_SENT]);
    expect(await listDatabases(server)).toEqual([]);
    await ask(server, 'ACL SETUSER default +select');
    expect(await pipeline(client, 'UNWATCH', 'SET a 1')).toEqual(['OK', 'OK']);
    expect(await listDatabases(server)).toEqual(['db1:keys=1']);
  });

  test('a WATCH connection runs no script if the login as the mirror fails', async () => {
    const { server, client } = await start();
    const read = `${CALL} get other{b}`;
    await pipeline(client, 'AUTH alice any', 'WATCH app:{b}', read, 'WATCH app:{b}');
    const [mirror] = /undermoon-mirror:[^ \]]*/.exec(await ask(server, 'ACL USERS')) ?? [];
    expect(await ask(server, `ACL DELUSER ${mirror}`)).toBe('1');
    expect(await query(client, `${CALL} incr other{b}`)).toMatch(/^CLUSTERDOWN/);
    expect(await listDatabases(server)).toEqual([]);
    expect(await pipeline(client, 'UNWATCH', 'WATCH app:{b}', read)).toEqual(['OK', 'OK', DENIED]);
  });

  test('a script is confined for its own database after the WATCH connection is lost', async () => {
    const { server, client } = await start();
    await pipeline(client, 'SELECT 1', 'WATCH a');
    const [, id] = /id=(\d+) .* cmd=watch /.exec(await ask(server, 'CLIENT LIST')) ?? [];
    expect(await ask(server, `CLIENT KILL ID ${id}`)).toBe('1');
    // Whether or not the read fails, the proxy has noticed the loss when it replies.
    await pipeline(client, 'GET a', 'SELECT 0');
    const script = "redis.pcall('SELECT',2)return(redis.call('INCR',KEYS[1]))";
    expect(await query(client, `EVAL ${script} 1 a`)).toBe('1');
    expect(await listDatabases(server)).toEqual(['db0:keys=1']);
    expect(await query(client, 'PUBLISH channel x')).toBe('0');
    expect((await pipeline(client, 'MULTI', 'INCR a', 'EXEC')).at(-1)).toMatch(/^null/);
  });

  test('idle connections are closed, and opened again on demand', async () => {
    const { proxy, server, client } = await start({ internalLimits: { dedicatedIdleMs: 100 } });
    const commands = ['INCR app:{b}', `${CALL} incr app:{b}`];
    await pipeline(client, 'AUTH alice any', 'GET app:{b}', 'SELECT 1', ...commands);
    await expect.poll(() => ask(server, 'CLIENT LIST'), PATIENT).not.toContain('db=1');
    expect(countConnections(proxy)).toBe(1);
    expect(await pipeline(client, ...commands)).toEqual(['3', '4']);
  });

  test('connections for bindings count towards the open file limit', async () => {
    const { proxy, client } = await start({ internalLimits: { connectionFilesMax: 12 } });
    const databases = Array.from({ length: 15 }, (_, i) => i + 1);
    const replies = await pipeline(client, ...databases.flatMap((i) => [`SELECT ${i}`, 'INCR a']));
    expect(replies[1]).toBe('1');
    expect(countConnections(proxy)).toBeLessThan(12);
    // Idle ones make room soon.
    await expect
      .poll(() => pipeline(client, 'SELECT 15', 'SET a 1'), PATIENT)
      .toEqual(['OK', 'OK']);
  });

  test('an outdated mirror is deleted only after its script has finished', async () => {
    const { proxy, server, client } = await start({ backendTimeoutMs: 60_000 });
    const listMirrors = async () => (await ask(server, 'ACL USERS')).match(/undermoon-mirror:/g);
    await pipeline(client, 'AUTH alice any', `${CALL} incr app:{b}`);
    await ask(server, 'CONFIG RESETSTAT', 'CLIENT PAUSE 60000 WRITE');
    const reply = query(client, `${CALL} incr app:{b}`);
    await expect.poll(() => ask(server, 'INFO clients'), PATIENT).toContain('blocked_clients:1');
    // Each change causes a cleanup.
    const change = async () => {
      await ask(proxy, `ACL SETUSER alice ~${Math.random()}`);
      return ask(server, 'INFO commandstats');
    };
    await expect.poll(change, { ...PATIENT, interval: 300 }).toMatch(/acl\|users:calls=[3-9]/);
    await ask(server, 'CLIENT UNPAUSE');
    expect(await reply).toBe('2');
    await expect.poll(listMirrors, PATIENT).toBeNull();
  });
});
