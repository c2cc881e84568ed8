// Moves between slots that a failure interrupts, where the commit protocol is not available. The tests are concurrent,
// because each waits for a lease to expire.
import { stringKeySlot } from '@undermoon/slots';
import {
  type FaultRelay,
  RawClient,
  type RedisServer,
  startFaultRelay,
  startRedis,
  startRedisCluster,
  until,
} from '@undermoon/testkit';
import { describe, test, type TestContext } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { RELAXED_TIMEOUTS, setCluster } from './fixture.ts';
import { MigrationFixture, pollUntil } from './migration/migration-fixture.ts';
import { createProxyServer } from './program-proxy.ts';
import { encodeLogin, grantFromPassword } from './security/tenant-fixture.ts';
import { TextClient } from './shards.ts';
import { HALVES } from './standalone-fixture.ts';

/** Recovery takes about 6 s. The rest is for a loaded machine. */
const PATIENT = { timeoutMs: 40_000 };
/** A move expires after two polls. */
const SHORT_LEASE = { failureTimeoutMs: 1333 };

/** A command that moves "x" from `$from` to `$to`, with the commands that create and read such a key. */
const MOVES = {
  BLMOVE: {
    fill: 'RPUSH $ x',
    move: 'BLMOVE $from $to LEFT LEFT 0',
    read: 'LINDEX $ 0',
    reply: 'x',
  },
  SMOVE: { fill: 'SADD $ x', move: 'SMOVE $from $to x', read: 'SRANDMEMBER $', reply: '1' },
  RENAME: { fill: 'SET $ x', move: 'RENAME $from $to', read: 'GET $', reply: 'OK' },
  SORT: { fill: 'RPUSH $ x', move: 'SORT $from BY no STORE $to', read: 'LINDEX $ 0', reply: '1' },
} as const;

/** Returns a key whose slot is in the given half. */
function createKey(name: string, half: 0 | 1): string {
  for (let i = 0; ; i++) {
    if (stringKeySlot(`${name}${i}`) >> 13 === half) return `${name}${i}`;
  }
}

/** What happens to a request on its way to a server. */
type Verdict = 'pass' | 'drop' | 'drop reply' | 'hold' | 'delay';

/** Starts servers, relays and proxies, which are stopped when the test ends. */
class Testbed {
  judge: (request: string) => Verdict = () => 'pass';
  /** Called once a request or its reply has been dropped. */
  onDrop: (relay: FaultRelay) => void = (relay) => relay.cut();
  readonly #context: TestContext;

  constructor(context: TestContext) {
    this.#context = context;
  }

  async startServers(): Promise<readonly RedisServer[]> {
    const servers = await Promise.all(HALVES.map(() => startRedis()));
    for (const server of servers) this.#context.onTestFinished(() => server.stop());
    return servers;
  }

  async startRelay(target: RedisServer): Promise<FaultRelay> {
    const intercept = () => {
      let dropsReply = false;
      return (bytes: Buffer, direction: string) => {
        const verdict = direction === 'up' ? this.judge(bytes.toString('latin1')) : 'pass';
        if (verdict === 'hold') relay.freeze(['up']);
        if (verdict === 'delay') return { bytes, delayMs: 1000 };
        dropsReply ||= verdict === 'drop reply';
        if (direction === 'up' ? verdict !== 'drop' : !dropsReply) return { bytes };
        this.onDrop(relay);
        return { bytes: Buffer.alloc(0) };
      };
    };
    const relay: FaultRelay = await startFaultRelay({ target, intercept });
    this.#context.onTestFinished(() => relay.close());
    return relay;
  }

  async startProxy(options: ProxyServerOptions): Promise<ProxyServer> {
    const proxy = createProxyServer({
      ...RELAXED_TIMEOUTS,
      ...SHORT_LEASE,
      address: '127.0.0.1:0',
      upstreamSplitWrites: true,
      internalLimits: { commitsAtomically: 0 },
      backendConnectTimeoutMs: PATIENT.timeoutMs,
      backendTimeoutMs: PATIENT.timeoutMs,
      ...options,
    });
    this.#context.onTestFinished(() => proxy.destroy());
    return proxy.listen();
  }

  startShardsProxy(
    shards: readonly { readonly address: string }[],
    options: ProxyServerOptions = {},
  ): Promise<ProxyServer> {
    const upstream = { shards: shards.map(({ address }) => `redis://${address}`) };
    return this.startProxy({ upstream, ...options });
  }

  async connect({ address }: { readonly address: string | null }): Promise<TextClient> {
    const client = await RawClient.connect(address ?? '');
    this.#context.onTestFinished(() => client.close());
    return new TextClient(client);
  }

  /** Sends a command, and kills the proxy when it sends a request that matches `step`. That request is dropped. */
  async killAt(step: RegExp, proxy: ProxyServer, client: TextClient, line: string): Promise<void> {
    this.judge = (request) => (step.test(request) ? 'drop' : 'pass');
    this.onDrop = () => proxy.destroy();
    await this.#context.expect(client.query(line)).rejects.toThrow();
    this.judge = () => 'pass';
  }

  async listKeys(servers: readonly RedisServer[], pattern: string): Promise<string[]> {
    const lists = servers.map(async ({ address }) => {
      await using client = await RawClient.connect(address);
      const [list = ''] = await new TextClient(client).query(`KEYS ${pattern}`);
      return list.slice(1, -1).split(' ').filter(Boolean);
    });
    return (await Promise.all(lists)).flat();
  }

  async untilGone(servers: readonly RedisServer[], pattern = 'undermoon:moving:*'): Promise<void> {
    const isGone = async () => (await this.listKeys(servers, pattern)).length === 0;
    await until(`there is no key ${pattern}`, isGone, { ...PATIENT, intervalMs: 200 });
  }
}

describe.concurrent('an interrupted move', { timeout: 120_000 }, () => {
  test.for([
    ['the proxy is killed', 'drop reply'],
    ['a server is lost', 'drop'],
    ['a reply is lost', 'drop reply'],
  ] as const)('loses nothing if %s at any step', async ([fault, verdict], context) => {
    const { expect } = context;
    const bed = new Testbed(context);
    const servers = await bed.startServers();
    const relays = await Promise.all(servers.map((server) => bed.startRelay(server)));
    const other = await bed.connect(await bed.startShardsProxy(servers));
    const startMover = async () => {
      const proxy = await bed.startShardsProxy(relays, {
        failureTimeoutMs: 0,
        backendRetryDelayMs: 1,
      });
      return { proxy, client: await bed.connect(proxy) };
    };
    let mover = await startMover();
    const results = [];
    let failedCount = 0;
    for (const [name, { fill, move, read, reply: success }] of Object.entries(MOVES)) {
      for (let step = 1, count = 1; count >= step - 1; step++) {
        const id = `${name}.${step}.`;
        const [from, to] = [createKey(`${id}from`, 0), createKey(`${id}to`, 1)];
        await other.query(fill.replace('$', from));
        let isOver = false;
        count = 0;
        bed.judge = (request) => {
          if (!request.includes(id)) return 'pass';
          if (++count === step) return verdict;
          isOver ||= request.includes('HDEL');
          return 'pass';
        };
        bed.onDrop = (relay) => {
          if (fault === 'the proxy is killed') mover.proxy.destroy();
          relay.refuse(fault === 'a server is lost');
          relay.cut();
          isOver = true;
        };
        const line = move.replace('$from', from).replace('$to', to);
        const [reply] = await mover.client.query(line).catch(() => ['closed']);
        await until('the move is over', () => isOver, { ...PATIENT, intervalMs: 5 });
        bed.judge = () => 'pass';
        for (const relay of relays) relay.refuse(false);
        if (fault === 'the proxy is killed' && count >= step) mover = await startMover();
        const isServed = async () => (await mover.client.query(`EXISTS {a} {b}`))[0] === '0';
        await until('both servers are connected', isServed, { ...PATIENT, intervalMs: 5 });
        if (reply === success) await bed.untilGone(servers, `undermoon:moving:*${id}*`);
        else failedCount++;
        const isMoved = reply === success && name !== 'SORT';
        results.push({ line, isMoved, reads: [from, to].map((key) => read.replace('$', key)) });
      }
    }
    // Each command has at least three writes that can fail.
    expect(failedCount).toBeGreaterThanOrEqual(3 * Object.keys(MOVES).length);
    await bed.untilGone(servers);
    for (const { line, isMoved, reads } of results) {
      const found = await other.query(...reads);
      expect(found, line).toEqual(isMoved ? ['(nil)', 'x'] : expect.arrayContaining(['x']));
    }
  });

  test.for(Object.entries(MOVES))(
    "%s does not overtake the client's earlier commands",
    async ([, { fill, move, read, reply }], context) => {
      const { expect } = context;
      const bed = new Testbed(context);
      const servers = await bed.startServers();
      const relays = await Promise.all(servers.map((server) => bed.startRelay(server)));
      const client = await bed.connect(await bed.startShardsProxy(relays));
      // A RESP3 client never shares a connection with the journal.
      await client.query('HELLO 3', fill.replace('$', '{b}'));
      bed.judge = (request) => (request.includes('\nDEL\r') ? 'delay' : 'pass');
      const line = move.replace('$from', '{b}').replace('$to', '{a}');
      const replies = await client.query('DEL {a}', line, read.replace('$', '{a}'));
      expect(replies).toEqual(['0', reply, 'x']);
    },
  );

  test('RENAMENX keeps a destination that is created after its check', async (context) => {
    const { expect } = context;
    const bed = new Testbed(context);
    const servers = await bed.startServers();
    const relay = await bed.startRelay(servers[1]!);
    const client = await bed.connect(await bed.startShardsProxy([servers[0]!, relay]));
    const direct = await bed.connect(servers[1]!);
    await client.query('SET {b} old');
    bed.judge = (request) => (request.includes('RESTORE') ? 'hold' : 'pass');
    const renamed = client.query('RENAMENX {b} {a}');
    await until('RESTORE is in flight', () => relay.isFrozen.up, PATIENT);
    await direct.query('SET {a} new');
    relay.thaw();
    expect(await renamed).toEqual(['0']);
    expect(await client.query('MGET {b} {a}')).toEqual(['[old new]']);
  });

  test('never overwrites a newer write', async (context) => {
    const { expect } = context;
    const bed = new Testbed(context);
    const servers = await bed.startServers();
    const relays = await Promise.all(servers.map((server) => bed.startRelay(server)));
    const direct = await bed.connect(servers[0]!);
    const cases = [
      { fill: 'SET {b}1 x PX 900000', move: 'RENAME {b}1 {a}1' },
      { fill: 'SET {b}2 x', move: 'RENAME {b}2 {a}2' },
      { fill: 'SET {b}3 x', move: 'RENAME {b}3 {a}3' },
      { fill: 'RPUSH {b}4 x', move: 'RPOPLPUSH {b}4 {a}4' },
      { fill: 'RPUSH {b}5 x', move: 'RPOPLPUSH {b}5 {a}5' },
    ];
    for (const { fill, move } of cases) {
      const proxy = await bed.startShardsProxy(relays);
      await direct.query(fill);
      await bed.killAt(/RESTORE|LPUSH/, proxy, await bed.connect(proxy), move);
    }
    const client = await bed.connect(await bed.startShardsProxy(servers));
    await client.query('MSET {b}1 new {a}2 new {b}3 new {a}3 new {b}4 new', 'LPUSH {b}5 new');
    await bed.untilGone(servers);
    const values = 'MGET {b}1 {a}1 {b}2 {a}2 {b}3 {a}3 {b}4';
    expect(await client.query(values, 'LRANGE {a}4 0 -1', 'LRANGE {b}5 0 -1')).toEqual([
      '[new x x new new new new]',
      '[x]',
      '[new x]',
    ]);
    expect(Number(await client.query('PTTL {a}1'))).toBeGreaterThan(0);
    const kept = await bed.listKeys(servers, 'undermoon:conflict:*');
    expect(await direct.query(...kept.map((key) => `GET ${key}`))).toEqual(['x']);
    await bed.untilGone(servers, 'undermoon:journal:*');
  });

  test('is rolled back if its first step arrives late, but a slow move is not', async (context) => {
    const { expect } = context;
    const bed = new Testbed(context);
    const servers = await bed.startServers();
    const relays = await Promise.all(servers.map((server) => bed.startRelay(server)));
    const direct = await bed.connect(servers[0]!);
    await direct.query('SET {b}slow x', 'RPUSH {b}late x');
    const killed = await bed.startShardsProxy(relays);
    await bed.killAt(/LMOVE/, killed, await bed.connect(killed), 'RPOPLPUSH {b}late {a}late');
    const [journal] = await bed.listKeys(servers, 'undermoon:journal:*');
    const [temporary] = /undermoon:moving:\S+/.exec(
      String(await direct.query(`HKEYS ${journal}`)),
    )!;

    const client = await bed.connect(await bed.startShardsProxy(relays));
    bed.judge = (request) => (request.includes('RESTORE') ? 'hold' : 'pass');
    const renamed = client.query('RENAME {b}slow {a}slow');
    const hasTriedTwice = async () =>
      /cmdstat_lmove:calls=[2-9]/.test(String(await direct.query('INFO commandstats')));
    await until('the lease has expired', hasTriedTwice, PATIENT);
    await direct.query(`LMOVE {b}late ${temporary} RIGHT RIGHT`);
    relays[1]?.thaw();
    expect(await renamed).toEqual(['OK']);
    await bed.untilGone(servers);
    expect(await client.query('MGET {b}slow {a}slow', 'LRANGE {b}late 0 -1')).toEqual([
      '[(nil) x]',
      '[x]',
    ]);
  });

  test('is not rolled back during a stall of its proxy', async (context) => {
    const { expect } = context;
    const bed = new Testbed(context);
    const servers = await bed.startServers();
    const relays = await Promise.all(servers.map((server) => bed.startRelay(server)));
    const options = { failureTimeoutMs: 5000 };
    await bed.startShardsProxy(servers, options);
    const client = await bed.connect(await bed.startShardsProxy(relays, options));
    const direct = await bed.connect(servers[0]!);
    await client.query('RPUSH {b} x');
    bed.judge = (request) => (request.includes('\nLPUSH') ? 'hold' : 'pass');
    const moved = client.query('RPOPLPUSH {b} {a}');
    await until('LPUSH is in flight', () => relays[1]!.isFrozen.up, PATIENT);
    relays[0]!.freeze();
    await direct.query('CONFIG RESETSTAT');
    const isPolled = async () =>
      /cmdstat_hgetall:calls=[4-9]/.test(String(await direct.query('INFO commandstats')));
    await until('the journal has been polled four times', isPolled, PATIENT);
    for (const relay of relays) relay.thaw();
    expect(await moved).toEqual(['x']);
    expect(await client.query('LLEN {b}', 'LLEN {a}')).toEqual(['0', '1']);
  });

  test("is rolled back in a tenant's database by another proxy with threads", async (context) => {
    const { expect } = context;
    const bed = new Testbed(context);
    const servers = await bed.startServers();
    const relay = await bed.startRelay(servers[1]!);
    const options = {
      standaloneAddress: '127.0.0.1:0',
      controlPassword: 'control-secret',
      authenticate: grantFromPassword,
    };
    const owner = await bed.startProxy({ ...options, threads: 2 });
    const mover = await bed.startProxy(options);
    await setCluster(owner, [[servers[0]!.address, HALVES[0]]], {
      peers: [[mover.address, HALVES[1]]],
    });
    await setCluster(mover, [[relay.address, HALVES[1]]], { peers: [[owner.address, HALVES[0]]] });
    const logIn = async (proxy: ProxyServer) => {
      const client = await bed.connect({ address: proxy.standaloneAddress });
      const login = encodeLogin({
        rules: '~* +@list +@string +@keyspace',
        keyPrefix: 'acme:',
      });
      expect(await client.query(login)).toEqual(['OK']);
      return client;
    };
    const [client, observer] = [await logIn(mover), await logIn(owner)];

    // MSETNX undoes its first part on the other proxy.
    bed.judge = (request) => (request.includes('MSETNX') ? 'drop' : 'pass');
    const [failure] = await client.query('MSETNX {b}1 x {a}1 x');
    expect([failure, ...(await client.query('EXISTS {b}1 {a}1'))]).toEqual([
      expect.stringContaining('may have been executed'),
      '0',
    ]);

    await client.query('RPUSH {b}jobs 1 2');
    await bed.killAt(/LPUSH/, mover, client, 'RPOPLPUSH {b}jobs {a}active');
    expect(await observer.query('LRANGE {b}jobs 0 -1')).toEqual(['[1]']);
    await bed.untilGone(servers);
    expect(await observer.query('LRANGE {b}jobs 0 -1')).toEqual(['[1 2]']);
  });

  test('is rolled back after its slot has migrated', async (context) => {
    const { expect } = context;
    const bed = new Testbed(context);
    const fixture = await MigrationFixture.start(2, {
      ...SHORT_LEASE,
      standaloneAddress: '127.0.0.1:0',
    });
    context.onTestFinished(() => fixture.stop());
    await fixture.sendMetadata(['0-16383', null]);
    const relay = await bed.startRelay(fixture.redis[0]!);
    const mover = await bed.startShardsProxy([relay, await bed.startRelay(fixture.redis[0]!)]);
    const client = await bed.connect(mover);
    await client.query('RPUSH {b}jobs 1 2');
    await bed.killAt(/LPUSH/, mover, client, 'RPOPLPUSH {b}jobs {a}active');
    await fixture.sendMetadata(
      ['8192-16383', null],
      [{ range: '0-8191', from: 0, to: 1, epoch: 2 }],
    );
    await pollUntil(async () => (await fixture.finished(1)).length > 0);
    await fixture.sendMetadata(['8192-16383', '0-8191']);
    await bed.untilGone(fixture.redis);
    const observer = await bed.connect({ address: fixture.proxies[0]!.standaloneAddress });
    expect(await observer.query('LRANGE {b}jobs 0 -1')).toEqual(['[1 2]']);
  });

  test('is rolled back in a Redis Cluster', async (context) => {
    const { expect } = context;
    const bed = new Testbed(context);
    const slots = HALVES.map((range) => range.split('-').map(Number));
    const cluster = await startRedisCluster({ slots, hasReplicas: false });
    context.onTestFinished(() => cluster.stop());
    const upstream = `redis://${cluster.nodes[0]?.address}`;
    const mover = await bed.startProxy({ upstream });
    const client = await bed.connect(mover);
    const destination = await bed.connect(cluster.nodes[1]!);
    await client.query('RPUSH {b}jobs 1 2');
    await destination.query('CLIENT PAUSE 100000 WRITE');
    const moved = client.query('RPOPLPUSH {b}jobs {a}active').catch(() => 'closed');
    const countBlocked = async () =>
      /blocked_clients:(\d+)/.exec(String(await destination.query('INFO clients')))?.[1];
    await until('LPUSH is paused', async () => (await countBlocked()) === '1', PATIENT);
    mover.destroy();
    expect(await moved).toBe('closed');
    await until('LPUSH is discarded', async () => (await countBlocked()) === '0', PATIENT);
    await destination.query('CLIENT UNPAUSE');
    const observer = await bed.connect(await bed.startProxy({ upstream }));
    await bed.untilGone(cluster.nodes);
    expect(await observer.query('RPOPLPUSH {b}jobs {a}active')).toEqual(['2']);
  });

  test('costs no write, scan or keyspace miss while there is none', async (context) => {
    const { expect } = context;
    const bed = new Testbed(context);
    const servers = await bed.startServers();
    const direct = await bed.connect(servers[0]!);
    const client = await bed.connect(await bed.startShardsProxy(servers));
    await direct.query('CONFIG RESETSTAT');
    const stats = await until(
      'the journals have been polled twice',
      async () => {
        const info = String(await direct.query('INFO commandstats stats'));
        return /cmdstat_memory\|usage:calls=(?:1[6-9]|[2-9]\d)/.test(info) && info;
      },
      PATIENT,
    );
    expect(stats).toContain('keyspace_misses:0\r');
    expect(stats).not.toMatch(/cmdstat_(?:scan|keys|hgetall)/);
    await client.query('BRPOPLPUSH {b}jobs {a}active 0.05');
    expect(String(await direct.query('INFO'))).toContain('rdb_changes_since_last_save:0\r');
  });
});
