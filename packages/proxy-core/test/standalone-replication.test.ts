// Replication as clients without cluster support see it. Proxy A has both masters, and B and C have one replica each.
import { RawClient, type RedisServer } from '@undermoon/testkit';
import { describe, expect, test } from 'vitest';
import type { ProxyServerOptions } from '../src/index.ts';
import { applyMetadata, type Pair } from './replicated.ts';
import { formatReply, freeze, put, query, useReplicated } from './use-replicated.ts';

// Key "b" and database 2 are in the lower half of the slots. Key "a" and database 1 are in the upper half.
const POLL = { timeout: 20_000, interval: 20 };
const READONLY = "READONLY You can't write against a read only replica.";
const SET = "return(redis.call('SET',KEYS[1],1))";
const GET = "return(redis.call('GET',KEYS[1]))";
const LIBRARY = `#!lua name=lib
redis.register_function('set', function(KEYS) ${SET} end)
redis.register_function{function_name='get', callback=function(KEYS) ${GET} end, flags={'no-writes'}}`;

const { servers, startProxy, keep } = useReplicated({
  standaloneAddress: '127.0.0.1:0',
  readerAddress: '127.0.0.1:0',
});

async function startPairs(options: ProxyServerOptions = {}): Promise<[Pair, Pair]> {
  const [m1, m2, r1, r2] = servers as [RedisServer, RedisServer, RedisServer, RedisServer];
  const proxy = await startProxy(options);
  const [b, c] = [await startProxy(options), await startProxy(options)];
  const low: Pair = { master: m1, replica: r1, proxy, replicaProxy: b, slots: [[0, 8191]] };
  const high: Pair = { master: m2, replica: r2, proxy, replicaProxy: c, slots: [[8192, 16_383]] };
  applyMetadata([low, high], 1);
  await Promise.all([put(low, 'b', 'low'), put(high, 'a', 'high')]);
  return [low, high];
}

async function connect(address: string | null): Promise<RawClient> {
  return keep(await RawClient.connect(address ?? ''));
}

/** Pipelines commands that are separated by semicolons, and returns the last reply. */
async function run(client: RawClient, lines: string): Promise<string | undefined> {
  return (await Promise.all(lines.split('; ').map((line) => query(client, line)))).at(-1);
}

describe('the standalone port', () => {
  test('reports the replicas of the selected database', async () => {
    const [low, high] = await startPairs();
    const [host, port] = low.replicaProxy.readerAddress!.split(':');
    const client = await connect(low.replicaProxy.standaloneAddress);
    for (const lines of ['INFO', 'INFO all', 'INFO replication', 'MULTI; INFO replication; EXEC']) {
      const info = await run(client, lines);
      expect(info).toContain(`connected_slaves:1\r\nslave0:ip=${host},port=${port},state=online`);
      expect(info).not.toMatch(/^shard_/m);
    }
    expect(await run(client, 'ROLE')).toContain(`[[${host} ${port} `);
    await high.replica.kill('SIGKILL');
    await expect.poll(() => run(client, 'INFO replication'), POLL).toContain('connected_slaves:0');
    expect(await run(client, 'SELECT 1; INFO replication')).toContain('connected_slaves:0');
    expect(await run(client, 'SELECT 2; INFO replication')).toContain('connected_slaves:1');
  });

  test('waits for exactly the shards that the connection wrote to', async () => {
    const [low, high] = await startPairs();
    freeze(high.replica);
    const writes = (key: string, database: number): string[] => [
      `SET ${key} 1; GET a; GET b`,
      `EVAL ${SET} 1 ${key}`,
      `MULTI; SET ${key} 1; EXEC`,
      `MSET ${key} 1 c 1`,
      `BLPOP {${key}}list 0.001`,
      `SELECT ${database}; SET x 1; SELECT 0`,
      `SET ${key} 1; WAIT 0 0`,
    ];
    const cases = [
      ...writes('b', 2).map((lines) => [`${lines}; WAIT 1 0`, '1'] as const),
      ...[...writes('a', 1), 'FUNCTION FLUSH', 'SET a 1; WAIT 1 1', 'COPY b copy DB 1'].map(
        (lines) => [`${lines}; SET b 1; WAIT 1 100`, '0'] as const,
      ),
    ];
    for (const { standaloneAddress } of [low.proxy, low.replicaProxy]) {
      const results = cases.map(async ([lines]) => [
        lines,
        await run(await connect(standaloneAddress), lines),
      ]);
      expect(await Promise.all(results)).toEqual(cases);
    }
  });

  test('does not confirm a write from before a failover', async () => {
    const [low, high] = await startPairs();
    const address = high.replicaProxy.standaloneAddress;
    const [client, other] = [await connect(address), await connect(address)];
    await run(client, 'SET b 1');
    await run(other, 'SET a 1');
    const { master: replica, replica: master, proxy: replicaProxy, replicaProxy: proxy } = low;
    applyMetadata([{ ...low, master, replica, proxy, replicaProxy }, high], 2);
    const fresh = await connect(address);
    await expect.poll(() => run(fresh, 'SET b 2; WAIT 1 100'), POLL).toBe('1');
    expect(await run(client, 'WAIT 1 10000')).toBe('0');
    expect(await run(client, 'WAIT 1 0')).toMatch(/^UNBLOCKED the master has changed/);
    expect(await run(client, 'SET b 3; WAIT 1 0')).toBe('1');
    expect(await run(other, 'WAIT 1 0')).toBe('1');
  });
});

describe('the reader port', () => {
  test('reads any key from its replica, and from the master once that is down', async () => {
    const [low, high] = await startPairs();
    const writer = await connect(low.proxy.standaloneAddress);
    await run(writer, 'HSET {b}h f master; SELECT 1; SET b master; WAIT 1 0');
    // Only the replicas get these values, which shows where a read has run.
    for (const { replica } of [low, high]) {
      const lines = 'MSET a ra b rb; HSET {b}h f replica; SELECT 1; SET b replica';
      const config = 'CONFIG SET replica-read-only';
      await run(await connect(replica.address), `${config} no; ${lines}; ${config} yes`);
    }
    const clients = [
      await connect(low.proxy.readerAddress),
      await connect(high.replicaProxy.readerAddress),
    ];
    for (const client of clients) {
      await expect.poll(() => run(client, 'MGET a b'), POLL).toBe('[ra rb]');
      expect(await run(client, 'SELECT 1; GET b')).toBe('replica');
      expect(await run(client, 'SELECT 0; HGET {b}h f')).toBe('replica');
      expect(await run(client, 'HSCAN {b}h 0')).toBe('[0 [f master]]');
    }
    await high.replica.kill('SIGKILL');
    for (const client of clients) expect(await run(client, 'MGET a b')).toBe('[high rb]');
    low.replicaProxy.destroy();
    for (const client of clients) expect(await run(client, 'GET b')).toBe('low');
  });

  test('changes no setting, user, script or other client', async () => {
    const [low] = await startPairs();
    const admin = await connect(low.proxy.standaloneAddress);
    const digest = await run(admin, `SCRIPT LOAD ${GET}`);
    const id = await run(admin, 'ACL SETUSER app on; CLIENT ID');
    const client = await connect(low.proxy.readerAddress);
    const changes = `CONFIG SET maxmemory 5mb; CONFIG RESETSTAT; CONFIG REWRITE
      ACL SETUSER app off; ACL DELUSER app; ACL LOAD; ACL SAVE; ACL LOG reset
      CLIENT KILL ID ${id}; CLIENT PAUSE 1; CLIENT UNPAUSE; CLIENT UNBLOCK ${id}
      SCRIPT FLUSH; SCRIPT KILL; FUNCTION KILL; SLOWLOG RESET; LATENCY RESET; MEMORY PURGE
      SAVE; BGSAVE; BGREWRITEAOF; DEBUG SLEEP 0; PUBLISH news a; SPUBLISH news a`;
    for (const line of changes.split(/; |\n */)) {
      expect(await run(client, line), line).toBe(READONLY);
      expect(await run(client, `MULTI; ${line}; EXEC`), line).toMatch(/^EXECABORT/);
    }
    expect(await run(client, "EVAL return(redis.call('PUBLISH','news','a')) 0")).toContain(
      READONLY,
    );
    expect(await run(client, 'CONFIG GET maxmemory')).toBe('[maxmemory 0]');
    expect(await run(admin, `EVALSHA ${digest} 1 b`)).toBe('low');
    const reads = `ACL LOG 1; ACL USERS; CLIENT LIST; CLIENT SETNAME a; COMMAND; COMMAND COUNT; DBSIZE; TIME
      SLOWLOG GET; MEMORY USAGE b; OBJECT HELP; PUBSUB CHANNELS; SCRIPT LOAD ${GET}; WATCH b; SUBSCRIBE news`;
    for (const line of reads.split(/; |\n */))
      expect((await client.command(...line.split(' '))).type, line).not.toBe('error');
  });

  test('acts as a replica, and rejects writes on every route', async () => {
    const [low] = await startPairs({
      controlPassword: 'control-password',
      plugins: [
        {
          name: 'rewrite',
          onCommand: ({ name }) => (name === 'strlen' ? { rewrite: ['DEL', 'b'] } : undefined),
        },
      ],
    });
    const writer = await connect(low.proxy.standaloneAddress);
    await writer.command('FUNCTION', 'LOAD', LIBRARY);
    const digest = await run(writer, `SCRIPT LOAD ${SET}`);
    for (const proxy of [low.proxy, low.replicaProxy]) {
      const client = await connect(proxy.readerAddress);
      const master = proxy.standaloneAddress!.replace(':', ' ');
      expect(await run(client, 'ROLE')).toContain(`[slave ${master} connected `);
      expect(await run(client, 'INFO')).toMatch(/role:slave.*master_link_status:up/s);
      expect(await run(client, 'HELLO 2')).toContain('mode standalone role replica');
      const writes = [
        'SET b 1',
        'MSET a 1 b 1',
        'BLPOP b 0',
        'FLUSHALL',
        'FUNCTION FLUSH',
        'STRLEN b',
        'UMFORWARD 1 SET b 1',
        `EVAL ${SET} 1 b`,
        `EVALSHA ${digest} 1 b`,
        'FCALL set 1 b',
        `MULTI; EVAL ${SET} 1 b; EXEC`,
      ];
      for (const database of [1, 0]) {
        for (const lines of writes)
          expect([lines, await run(client, `SELECT ${database}; ${lines}`)]).toEqual([
            lines,
            expect.stringContaining(READONLY),
          ]);
      }
      expect(formatReply(await client.command('EVAL', `#!lua\n${SET}`, '1', 'b'))).toBe(READONLY);
      expect(await run(client, 'MULTI; SET b 1; EXEC')).toMatch(/^EXECABORT/);
      expect(await run(client, `MULTI; GET a; EVAL ${GET} 1 b; EXEC`)).toBe('[high low]');
      expect(await run(client, 'FCALL get 1 b')).toBe('low');
      expect(await run(client, 'SUNION s1 s2 s3 s4')).toBe('[]');
      for (const keys of ['~*', '~b']) {
        const admin = await connect(proxy.standaloneAddress);
        await run(admin, `ACL SETUSER app reset on >secret ${keys} +get +set +eval`);
        const user = await connect(proxy.readerAddress);
        expect(await run(user, `AUTH app secret; EVAL ${GET} 1 b`)).toBe('low');
        expect(await run(user, `EVAL ${SET} 1 b`)).toContain(READONLY);
        expect(await run(user, 'TTL b')).toMatch(/^NOPERM/);
      }
    }
  });
});
