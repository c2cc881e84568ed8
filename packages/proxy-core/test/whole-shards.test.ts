// Flushes, and transactions with commands for all shards, take effect at one instant in a replicated cluster.
import { RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { keysIn, Shards, type SlotAssignment, TextClient, TWO_EACH } from './shards.ts';

const REPLICATED = { config: [['durability', 'replicated']] as [string, string][] };
/** One key on each of the four shards. */
const KEYS = TWO_EACH.flatMap(([range]) => keysIn(range, 1));
const [A = '', B = '', , D = ''] = KEYS;
const MSET = `MSET ${KEYS.map((key) => `${key} 1`).join(' ')}`;
const DATABASES = [1, 2, 3, 4, 5, 15];

let servers: RedisServer[];

beforeAll(async () => {
  const args = ['--databases', '17', '--rename-command', 'LASTSAVE', ''];
  servers = await Promise.all(TWO_EACH.map(() => startRedis({ args })));
});
afterAll(() => Promise.all(servers.map((server) => server.stop())));
beforeEach(async () => {
  for (const server of servers)
    await ask(server, 'CONFIG SET maxmemory 0 min-replicas-to-write 0', 'FLUSHALL');
});

async function ask({ address }: RedisServer, ...lines: string[]): Promise<string[]> {
  await using client = await RawClient.connect(address);
  return await new TextClient(client).query(...lines);
}

async function start(owners = TWO_EACH, threads = 1): Promise<Shards> {
  const shards = await Shards.startProxies(servers, { threads });
  onTestFinished(async () => {
    await shards.closeClients();
    for (const proxy of shards.proxies) proxy.destroy();
  });
  await shards.sendMetadata(owners, REPLICATED);
  return shards;
}

const exec = async (client: TextClient, ...lines: string[]): Promise<string | undefined> =>
  (await client.query('MULTI', ...lines, 'EXEC')).at(-1);

test.each([
  [['FLUSHDB'], 1],
  [['FLUSHALL ASYNC'], 2],
  [['MULTI', 'FLUSHALL', 'EXEC'], 1],
])('%s leaves all keys of an MSET or none, with %i threads', async (flush, threads) => {
  const shards = await start(TWO_EACH, threads);
  const [writer, flusher] = [await shards.connect(0), await shards.connect(1)];
  for (let round = 0; round < 30; round++) {
    const [, , counts] = await Promise.all([
      writer.query(MSET),
      flusher.query(...flush),
      exec(writer, 'DBSIZE', `EXISTS ${KEYS.join(' ')}`),
    ]);
    expect(counts).toBeOneOf(['[0 0]', '[4 4]']);
    expect(await writer.query(`EXISTS ${KEYS.join(' ')}`)).toBeOneOf([['0'], ['4']]);
  }
});

test.for([
  [0, ['FLUSHALL']],
  [2, ['FLUSHALL SYNC']],
  [2, ['MULTI', 'FLUSHALL', 'EXEC']],
  [0, ['MULTI', 'FLUSHALL', `EVAL return(1) 1 ${A}`, 'EXEC']],
] as const)(
  'in database %i, %s empties every database of full servers',
  async ([database, lines]) => {
    const client = await (await start()).connect();
    await client.query(MSET, ...DATABASES.flatMap((each) => [`SELECT ${each}`, 'SET k 1']));
    await client.query(`SELECT ${database}`);
    for (const server of servers) await ask(server, 'CONFIG SET maxmemory 1');
    expect((await client.query(...lines)).at(-1)).toMatch(/^\[?OK/);
    for (const each of [0, ...DATABASES])
      expect(await client.query(`SELECT ${each}`, 'DBSIZE')).toEqual(['OK', '0']);
  },
);

test.each(['FLUSHDB', 'FLUSHALL'])('a %s that one shard rejects deletes nothing', async (line) => {
  const client = await (await start()).connect();
  await client.query(MSET, `DEL ${A} ${D}`, `SET ${A} 1`);
  await ask(servers[3]!, 'CONFIG SET min-replicas-to-write 1');
  expect(await client.query(line)).toEqual([expect.stringContaining('NOREPLICAS')]);
  expect(await client.query(`MGET ${A} ${B}`)).toEqual(['[1 1]']);
});

test('a transaction sees its own writes on all shards, and no stray key', async () => {
  const client = await (await start()).connect();
  await client.query(MSET);
  await ask(servers[3]!, `SET {${A}}stray 1`);
  expect(
    await exec(
      client,
      'DBSIZE',
      'KEYS {*',
      'FLUSHDB',
      `SET ${A} 2`,
      `DEL ${A}`,
      `SET ${D} 2`,
      'KEYS *',
      'RANDOMKEY',
      'DBSIZE',
    ),
  ).toBe(`[4 [] OK OK 1 OK [${D}] ${D} 1]`);
});

test('SCAN and commands for the servers themselves follow the commit', async () => {
  const client = await (await start()).connect();
  expect(await exec(client, MSET, 'SCAN 0', 'LASTSAVE', `DEL ${D}`)).toMatch(
    new RegExp(`^\\[OK \\[\\d+ .*\\] ERR unknown command.* 1\\]$`, 's'),
  );
});

test('only a rival aborts a watched transaction with DBSIZE', async () => {
  const shards = await start();
  const [client, rival] = [await shards.connect(0), await shards.connect(1)];
  await client.query(`WATCH ${A} ${D}`);
  expect(await exec(client, `SET ${A} 1`, `SET ${D} 1`, 'DBSIZE')).toBe('[OK OK 2]');
  await client.query(`WATCH ${A} ${D}`);
  await rival.query('FLUSHALL');
  expect(await exec(client, `SET ${A} 1`, 'DBSIZE')).toBe('(nil)');
});

test('a flush waits until its proxy knows of a shard that has taken slots over', async () => {
  const before: SlotAssignment[] = [
    ['0-8191', 0, 0],
    ['8192-16383', 1, 2],
  ];
  const after: SlotAssignment[] = [before[0]!, ...TWO_EACH.slice(2)];
  const shards = await start(before);
  const [stale, current] = [await shards.connect(0), await shards.connect(1)];
  await shards.sendMetadata(after, { ...REPLICATED, to: [1] });
  await current.query(`SET ${A} 1`, `SET ${D} 1`);
  const flushed = stale.query('FLUSHALL');
  for (let i = 0; i < 20; i++) expect(await current.query(`MGET ${A} ${D}`)).toEqual(['[1 1]']);
  await shards.sendMetadata(after, REPLICATED);
  expect(await flushed).toEqual(['OK']);
  expect(await current.query(`EXISTS ${A} ${D}`)).toEqual(['0']);
});

test('a command that the servers have disabled fails, and leaves nothing locked or half done', async () => {
  const args = ['KEYS', 'FLUSHDB'].flatMap((name) => ['--rename-command', name, '']);
  const hardened = await Promise.all([startRedis({ args }), startRedis({ args })]);
  const shards = await Shards.startProxies(hardened, {});
  onTestFinished(() => shards.stop());
  const halves: SlotAssignment[] = [
    ['0-8191', 0, 0],
    ['8192-16383', 1, 1],
  ];
  await shards.sendMetadata(halves, REPLICATED);
  const client = await shards.connect();
  await client.query(`MSET ${A} 1 ${D} 1`);
  for (const line of ['FLUSHDB', 'FLUSHALL'])
    expect(await client.query(line)).toEqual([expect.stringMatching(/unknown/i)]);
  expect(await exec(client, `SET ${A} 2`, 'KEYS *', `SET ${D} 2`)).toMatch(/unknown/i);
  expect(await client.query(`MGET ${A} ${D}`)).toBeOneOf([['[1 1]'], ['[2 2]']]);
});
