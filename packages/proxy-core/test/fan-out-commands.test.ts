// Server-wide commands that are sent to all servers behind a port.
import { RawClient, startRedis } from '@undermoon/testkit';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { TextClient, keysIn, Shards, TWO_EACH } from './shards.ts';

let shards: Shards;
let client: TextClient;

beforeAll(async () => {
  shards = await Shards.start(4, { enableDebugCommand: true });
  await shards.sendMetadata(TWO_EACH);
  client = await shards.connect();
});

afterAll(() => shards.stop());

test('combines DEBUG DIGEST to match a single server with all keys', async () => {
  await using one = await startRedis({ args: ['--enable-debug-command', 'yes'] });
  await using direct = await RawClient.connect(one.address);
  const both = [client, new TextClient(direct)];
  const seen: string[][] = [[], []];
  const query = async (...lines: string[]): Promise<void> => {
    for (const [i, side] of both.entries()) seen[i]?.push(...(await side.query(...lines)));
  };
  await query('DEBUG DIGEST');
  const keys = TWO_EACH.flatMap(([range]) => keysIn(range, 2));
  for (const key of keys) await query(`RPUSH ${key} a ${key}`, 'DEBUG DIGEST');
  await query(`DEBUG DIGEST-VALUE ${keys.join(' ')} none`, `DEBUG LISTPACK ${keys[7]}`);
  await query('DEBUG OBJECT none', 'DEBUG NOSUCH');
  expect(seen[0]).toEqual(seen[1]);
  expect(seen[0]?.at(-2)).toBe('ERR no such key');
});

test('inspects the keys of the selected database with DEBUG', async () => {
  const other = await shards.connect();
  const [digests] = (await other.query('MSET x 1 y 2', 'DEBUG DIGEST-VALUE x y')).slice(1);
  await other.query('DEL x y', 'SELECT 2', 'MSET x 1 y 2');
  expect(await other.query('DEBUG DIGEST-VALUE x y', 'DEBUG OBJECT x')).toEqual([
    digests,
    expect.stringContaining('encoding:int'),
  ]);
});

test('rejects a command for all servers in MULTI if transactions are not split', async () => {
  const unsplit = await Shards.startProxies(shards.redis, { splitTransactions: false });
  onTestFinished(() => unsplit.proxies.forEach((proxy) => proxy.destroy()));
  await unsplit.sendMetadata(TWO_EACH);
  expect(await (await unsplit.connect()).query('MULTI', 'FLUSHALL', 'EXEC')).toEqual([
    'OK',
    expect.stringMatching(/^ERR 'flushall in MULTI' .* it runs on all servers$/),
    expect.stringMatching(/^EXECABORT/),
  ]);
});

test('saves a snapshot on every server and reports the oldest save in LASTSAVE', async () => {
  const queryAll = (line: string): Promise<string[]> =>
    Promise.all(
      shards.redis.map(async ({ address }) => {
        await using direct = await RawClient.connect(address);
        return String((await new TextClient(direct).query(line))[0]);
      }),
    );
  const [first] = shards.redis;
  // Wait for the next second, so that the save time differs from the startup time.
  await expect
    .poll(() => Math.floor(Date.now() / 1000))
    .toBeGreaterThan(Number((await queryAll('LASTSAVE'))[3]));
  await using direct = await RawClient.connect(first?.address ?? '');
  await new TextClient(direct).query('SAVE');
  const before = await client.query('LASTSAVE');
  expect(before).toEqual([(await queryAll('LASTSAVE')).toSorted()[0]]);
  expect(await client.query('BGSAVE')).toEqual(['Background saving started']);
  await expect.poll(() => client.query('LASTSAVE')).not.toEqual(before);
  // A server may still be saving even though LASTSAVE has changed.
  await expect
    .poll(async () => (await queryAll('INFO persistence')).join().match(/rdb_bgsave_in_progress:1/))
    .toBe(null);
  expect(await client.query('SAVE', 'MEMORY PURGE', 'BGREWRITEAOF')).toEqual([
    'OK',
    'OK',
    'Background append only file rewriting started',
  ]);
});
