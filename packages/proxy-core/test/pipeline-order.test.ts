// A write takes effect after the earlier writes of its connection, also on another shard. See `session/write-order.ts`.
import { RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { keysIn, Shards, TextClient, TWO_EACH } from './shards.ts';

/** One key on each of the four shards. The first two are on the client's proxy. */
const [A = '', B = '', C = '', D = ''] = TWO_EACH.flatMap(([range]) => keysIn(range, 1));
const SOON = { timeout: 20_000, interval: 5 };
/** A module's command that the command table lacks. */
const RENAMED = ['--rename-command', 'APPEND', 'custom.append'];
const NOT_EXECUTED = /CLUSTERDOWN the command was not executed/;

/** Each changes the key B, and follows a write to A. */
const ORDERED: readonly (readonly string[])[] = [
  [`DEL ${B}`],
  [`INCR ${B}`],
  [`SET ${B} 1 XX`],
  [`SET ${B} 1 EX 100 GET`],
  [`PEXPIREAT ${B} 1`],
  [`custom.append ${B} 1`],
  [`RENAME ${B} {${B}}other`],
  [`EVAL return(redis.call('del',KEYS[1])) 1 ${B}`],
  [`EVAL return(redis.call('del',ARGV[1])) 1 ${B} ${B}`],
  ['MULTI', `SET ${B} 1`, 'EXEC'],
  ['FLUSHDB'],
];
const ACROSS: readonly (readonly string[])[] = [
  [`DEL ${B} ${D}`],
  [`RENAME ${B} ${D}`],
  ['MULTI', `SET ${B} 1`, `SET ${D} 1`, 'EXEC'],
];

let servers: RedisServer[];
let direct: TextClient[];

beforeAll(async () => {
  servers = await Promise.all(TWO_EACH.map(() => startRedis({ args: RENAMED })));
  const clients = await Promise.all(servers.map(({ address }) => RawClient.connect(address)));
  direct = clients.map((client) => new TextClient(client));
});
afterAll(async () => {
  for (const { client } of direct) await client.close();
  await Promise.all(servers.map((server) => server.stop()));
});

/** Pauses the writes of a server, and sends a pipeline. Resolves once its first write waits there. */
async function stall(
  client: TextClient,
  lines: readonly string[],
  server = 0,
): Promise<{ replies: Promise<string[]> }> {
  await direct[server]!.query('CLIENT PAUSE 60000 WRITE');
  const replies = client.client.sendTogether(() => client.query(...lines));
  const readInfo = async () => String(await direct[server]!.query('INFO clients'));
  await expect.poll(readInfo, SOON).toMatch(/blocked_clients:[1-9]/);
  return { replies };
}

const readB = async (): Promise<string> => String(await direct[1]!.query(`GET ${B}`));

describe.each([
  ['standalone', 1],
  ['standalone', 2],
  ['cluster', 1],
] as const)('on the %s port with %i threads', (port, threads) => {
  let shards: Shards;
  beforeAll(async () => {
    shards = await Shards.startProxies(servers, { threads });
    await shards.sendMetadata(TWO_EACH, { config: [['durability', 'replicated']] });
  });
  afterEach(async () => {
    for (const server of direct) await server.query('CLIENT UNPAUSE');
    await shards.closeClients();
  });
  afterAll(() => {
    for (const proxy of shards.proxies) proxy.destroy();
  });

  async function connect(): Promise<TextClient> {
    const client = await (port === 'cluster' ? shards.connectToCluster() : shards.connect());
    for (const line of [`SET ${A} 0`, `custom.append ${B} 0`, `SET ${B} 0`])
      await client.query(line);
    return client;
  }

  /** Gives a write that has passed the time to arrive: another client's writes take the same way. */
  async function readSettledB(): Promise<string> {
    const other = await shards.connect();
    for (let i = 0; i < 3; i++) await other.query(`MSET {${B}}probe 1 {${D}}probe 1`);
    return readB();
  }

  const pipelines = [
    ...[...ORDERED, ...(port === 'cluster' ? [] : ACROSS)].map((lines) => [`SET ${A} 1`, ...lines]),
    [`DEL ${A}`, `SET ${B} 1`],
    [`SET ${A} 1 XX`, `GET ${B}`, `SET ${B} 1`],
    ['MULTI', `SET ${A} 1`, 'EXEC', `SET ${B} 1`],
    ...(port === 'cluster'
      ? []
      : [
          [`DEL ${A} ${C}`, `SET ${B} 1`],
          [`MSET ${A} 1 ${C} 1`, `DEL ${B}`],
          [`INCR ${A}`, `MSET ${B} 1 ${D} 1`],
        ]),
  ];

  test.for(pipelines.map((lines) => [lines.join(', '), lines] as const))(
    'keeps the order of %s',
    async ([, lines]) => {
      const { replies } = await stall(await connect(), lines);
      expect(await readSettledB()).toBe('0');
      await direct[0]!.query('CLIENT UNPAUSE');
      expect((await replies).join()).not.toMatch(/ERR|CLUSTERDOWN|CROSSSLOT/);
      await expect.poll(readB, SOON).not.toBe('0');
    },
  );

  test.for(
    [...ORDERED, ...(port === 'cluster' ? [] : ACROSS)].map(
      (lines) => [lines.join(', '), lines] as const,
    ),
  )('does not run %s after a write that may have been lost', async ([, lines]) => {
    const client = await connect();
    const { replies } = await stall(client, [`INCR ${A}`, ...lines, `SET ${B} 2`]);
    await direct[0]!.query('CLIENT KILL TYPE normal', 'CLIENT UNPAUSE');
    const [first, ...rest] = await replies;
    expect(first).toContain('may have been executed');
    expect(rest.slice(-2)).toEqual([
      expect.stringMatching(NOT_EXECUTED),
      expect.stringMatching(NOT_EXECUTED),
    ]);
    expect(await readB()).toBe('0');
    expect(await client.query(`SET ${A} 1`, `INCR ${B}`)).toEqual(['OK', '1']);
  });

  test.for([
    `SET ${B} 1`,
    `SET ${B} 1 PX 100000`,
    `SET ${B} 1 KEEPTTL`,
    `SETEX ${B} 100 1`,
    `MSET ${B} 1`,
  ])('lets %s pass a plain write', async (line) => {
    const { replies } = await stall(await connect(), [`SET ${A} 1`, line]);
    await expect.poll(readB, SOON).toBe('1');
    await direct[0]!.query('CLIENT UNPAUSE');
    expect(await replies).toEqual(['OK', 'OK']);
  });

  test.runIf(port === 'standalone')(
    'keeps the order on another proxy that turns a locked key back',
    async () => {
      const [client, rival] = [await connect(), await shards.connect()];
      const [result = '', lock = ''] = keysIn(TWO_EACH[3]![0], 2);
      await client.query(`SET ${lock} held`, `SET ${result} old`);
      const { replies } = await stall(rival, [`MSET ${C} 1 ${result} rival`], 2);
      const countStuck = () => shards.proxies[1]!.stats().transactions.stuck.length;
      await expect.poll(countStuck, SOON).toBe(1);
      const written = client.query(`SET ${result} done`, `DEL ${lock}`);
      await readSettledB();
      expect(await direct[3]!.query(`GET ${lock}`)).toEqual(['held']);
      await direct[2]!.query('CLIENT UNPAUSE');
      expect(await written).toEqual(['OK', '1']);
      await replies;
    },
  );

  test.runIf(port === 'standalone').for(['EVAL', 'EVALSHA'])(
    'orders %s as a read if its script only reads',
    async (command) => {
      const client = await connect();
      const toCall = async (source: string): Promise<string> => {
        await client.query(`EVAL ${source} 1 {${B}}other`);
        const [digest] = await client.query(`SCRIPT LOAD ${source}`);
        return `${command} ${command === 'EVAL' ? source : digest} 1`;
      };
      const get = await toCall("return(redis.call('get',KEYS[1]))");
      const incr = await toCall("return(redis.call('incr',KEYS[1]))");
      await client.query(`SET ${C} c`, `SET ${D} 0`);
      const countStarted = () => shards.proxies[0]!.stats().transactions.startedTotal;
      const before = countStarted();
      const reads = [`${get} ${A}`, `${get} ${C}`, `SET ${D} 5`, `${get} ${D}`, `${get} ${B}`];
      expect(await client.query(...reads)).toEqual(['0', 'c', 'OK', '5', '0']);
      expect(countStarted()).toBe(before);
      const mixed = [`${get} ${B}`, `INCR ${A}`, `${incr} ${B}`, `${get} ${B}`, `${incr} ${B}`];
      const { replies } = await stall(client, [`INCR ${A}`, ...mixed]);
      expect(await readSettledB()).toBe('0');
      await direct[0]!.query('CLIENT UNPAUSE');
      expect(await replies).toEqual(['1', '0', '2', '1', '1', '2']);
    },
  );

  test('needs no transaction for the writes to one shard, whatever is read in between', async () => {
    const client = await connect();
    const countStarted = () => shards.proxies[0]!.stats().transactions.startedTotal;
    const before = countStarted();
    const lines = [`INCR ${B}`, `GET ${A}`, `EXPIRE ${B} 100`, `GET ${A}`, `DEL ${B}`];
    expect(await client.query(...lines)).toEqual(['1', '0', '1', '0', '1']);
    expect(countStarted()).toBe(before);
  });
});
