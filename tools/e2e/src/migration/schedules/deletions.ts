import { keySlot, RawClient, startRedis } from '@undermoon/testkit';
import type { MigrationTestbed } from '../migration-testbed.ts';
import { newName, textOfReply } from '../migration-testbed.ts';
import { RetryingClient } from '../retrying-client.ts';
import { startPausedMigration, ensure, isInLastQuarter, type Schedule } from '../schedule.ts';

/** Pairs of commands: the first creates the key, and the second causes it to be deleted. */
const DELETIONS: readonly (readonly [make: string, take: string])[] = [
  ['SET K v', 'DEL K'],
  ['SET K v', 'UNLINK K'],
  ['SET K v', 'GETDEL K'],
  ['SET K v', 'EXPIRE K 0'],
  ['SET K v', 'PEXPIREAT K 1'],
  ['SET K v', 'SET K w PXAT 1'],
  ['SET K v', 'GETEX K PXAT 1'],
  ['RPUSH K a', 'LPOP K'],
  ['RPUSH K a b', 'RPOP K 2'],
  ['RPUSH K a', 'LREM K 0 a'],
  ['RPUSH K a b', 'LTRIM K 5 6'],
  ['RPUSH K a', 'BLPOP K 1'],
  ['RPUSH K a', 'LMPOP 1 K LEFT'],
  ['RPUSH K a', 'RPOPLPUSH K {K}other'],
  ['RPUSH K a', 'LMOVE K {K}other LEFT RIGHT'],
  ['SADD K a', 'SREM K a'],
  ['SADD K a', 'SPOP K'],
  ['SADD K a', 'SMOVE K {K}other a'],
  ['SADD K a', 'SINTERSTORE K K {K}none'],
  ['SADD K a', 'SDIFFSTORE K K K'],
  ['HSET K f v', 'HDEL K f'],
  ['ZADD K 1 a', 'ZREM K a'],
  ['ZADD K 1 a', 'ZPOPMIN K'],
  ['ZADD K 1 a', 'ZREMRANGEBYSCORE K 0 5'],
  ['ZADD K 1 a', 'ZREMRANGEBYRANK K 0 5'],
  ['ZADD K 1 a', 'ZRANGESTORE K K 5 6'],
  ['SET K v', 'RENAME K {K}other'],
  ['RPUSH K a', 'SORT {K}none STORE K'],
];

/** Multi-key commands. Their results must match those of a standalone server. */
const MULTI_KEY_COMMANDS: readonly string[] = [
  'SMOVE K:set K:set2 b',
  'RPOPLPUSH K:list K:list2',
  'LMOVE K:list K:list2 RIGHT LEFT',
  'LMOVE K:list K:list RIGHT LEFT',
  'COPY K:list K:copy',
  'RENAME K:hash K:hash2',
  'RENAMENX K:text K:list',
  'RENAMENX K:text K:text2',
  'SUNIONSTORE K:set3 K:set K:set2',
  'SDIFFSTORE K:set K:set3 K:set2',
  'ZUNIONSTORE K:zset2 2 K:zset K:set2',
  'ZRANGESTORE K:zset3 K:zset2 0 1',
  'BITOP NOT K:bits K:text2',
  'SORT K:list ALPHA STORE K:sorted',
  'PFMERGE K:log2 K:log',
  'GEOSEARCHSTORE K:near K:geo FROMLONLAT 1 1 BYRADIUS 900 km',
];
const SETUP_COMMANDS: readonly string[] = [
  'SADD K:set a b c d',
  'SADD K:set2 x',
  'RPUSH K:list 5 3 4 1 2',
  'HSET K:hash f v',
  'SET K:text value',
  'ZADD K:zset 1 a 2 b',
  'PFADD K:log a b c',
  'GEOADD K:geo 1 1 here 90 1 there',
];
const REPEATS = 20;
const POPPERS = 50;

/** Keys and elements removed during the transfer must not reappear or be returned twice. */
export const DELETION_SCHEDULES: readonly Schedule[] = [
  {
    name: 'delete-in-transit',
    title: 'each command that can delete a key does so while the key is in transit',
    run: async (testbed) => {
      const client = new RetryingClient(testbed.addresses);
      const keys = movingKeys(DELETIONS.length);
      for (const [i, [create]] of DELETIONS.entries()) await sendLine(client, create, keys[i]);
      const { resume } = await startPausedMigration(testbed);
      for (const [i, [, remove]] of DELETIONS.entries()) await sendLine(client, remove, keys[i]);
      resume();
      await testbed.settle();
      for (const [i, [, remove]] of DELETIONS.entries()) {
        const found = textOfReply(await client.sendWithRetry('EXISTS', keys[i] ?? ''));
        ensure(found === '0', `the key reappeared after ${remove}`);
      }
      await client.close();
    },
  },
  {
    name: 'delete-many-keys',
    title: 'one command deletes keys that are transferred, in transit and not yet scanned',
    run: async (testbed) => {
      const client = new RetryingClient(testbed.addresses);
      const tags = movingKeys(REPEATS);
      for (const tag of tags) await sendLine(client, 'MSET {K}a 1 {K}b 2 {K}c 3', tag);
      const { resume } = await startPausedMigration(testbed);
      for (const tag of tags) {
        ensure(
          (await sendLine(client, 'UNLINK {K}a {K}b {K}c', tag)) === '3',
          'UNLINK did not find all keys',
        );
      }
      resume();
      await testbed.settle();
      for (const tag of tags) {
        ensure(
          (await sendLine(client, 'EXISTS {K}a {K}b {K}c', tag)) === '0',
          'a deleted key reappeared',
        );
      }
      await client.close();
    },
  },
  {
    name: 'multi-key-commands',
    title: 'multi-key commands have the same effect as on a standalone server',
    testbed: { threads: 3 },
    run: async (testbed) => {
      const client = new RetryingClient(testbed.addresses);
      const tags = movingKeys(REPEATS).map((key) => `{${key}}`);
      await using reference = await startRedis({ args: ['--enable-debug-command', 'yes'] });
      await using model = await RawClient.connect(reference.address);
      const both = async (line: string, tag: string): Promise<void> => {
        const args = buildArgs(line, tag);
        const [found, expected] = [
          await client.sendWithRetry(...args),
          await model.command(...args),
        ];
        const isSame = JSON.stringify(found) === JSON.stringify(expected);
        ensure(isSame, `${line}: ${textOfReply(found)} instead of ${textOfReply(expected)}`);
      };
      for (const tag of tags) for (const line of SETUP_COMMANDS) await both(line, tag);
      const { resume } = await startPausedMigration(testbed);
      for (const tag of tags.slice(0, REPEATS / 2))
        for (const line of MULTI_KEY_COMMANDS) await both(line, tag);
      resume();
      for (const tag of tags.slice(REPEATS / 2))
        for (const line of MULTI_KEY_COMMANDS) await both(line, tag);
      await testbed.settle();
      await assertSameKeys(testbed, model, tags);
      await client.close();
    },
  },
  {
    name: 'script-delete',
    title: 'a script deletes its third key while it is in transit',
    run: async (testbed) => {
      const client = new RetryingClient(testbed.addresses);
      const tags = movingKeys(REPEATS);
      for (const tag of tags) await sendLine(client, 'MSET {K}a 1 {K}b 2 {K}c 3', tag);
      const { resume } = await startPausedMigration(testbed);
      const script = "redis.call('INCR', KEYS[1]) return redis.call('DEL', KEYS[3])";
      const keysOf = (tag: string): string[] => ['a', 'b', 'c'].map((name) => `{${tag}}${name}`);
      for (const tag of tags) {
        const reply = await client.sendWithRetry('EVAL', script, '3', ...keysOf(tag));
        ensure(textOfReply(reply) === '1', `the script returned ${textOfReply(reply)}`);
      }
      resume();
      await testbed.settle();
      for (const tag of tags) {
        const reply = await client.sendWithRetry('MGET', ...keysOf(tag));
        const found = reply.type === 'array' ? reply.items.map(textOfReply).join() : '';
        ensure(found === '2,2,', `found ${found}`);
      }
      await client.close();
    },
  },
  {
    name: 'list-pops',
    title: '50 clients pop from one list while it migrates',
    testbed: { threads: 3 },
    run: async (testbed, scale) => {
      const [key = ''] = movingKeys(1);
      const count = 2000 * scale;
      const filler = new RetryingClient(testbed.addresses);
      for (let from = 0; from < count; from += 500) {
        const elements = Array.from({ length: 500 }, (_, i) => `${from + i}`);
        await filler.sendWithRetry('RPUSH', key, ...elements);
      }
      const popped: string[] = [];
      const { resume } = await startPausedMigration(testbed);
      const poppers = Array.from({ length: POPPERS }, async () => {
        const client = new RetryingClient(testbed.addresses);
        for (;;) {
          const reply = await client.trySend('LPOP', key);
          ensure(reply !== null && reply.type !== 'error', 'LPOP failed or got no reply');
          if (reply.type === 'null') break;
          popped.push(textOfReply(reply));
        }
        await client.close();
      });
      resume();
      await Promise.all([...poppers, testbed.settle()]);
      ensure(popped.length === count, `${popped.length} of ${count} elements were popped`);
      ensure(new Set(popped).size === count, 'an element was popped twice');
      await filler.close();
    },
  },
];

/** Returns key names that hash to the migrating slots. */
function movingKeys(count: number): string[] {
  const keys: string[] = [];
  while (keys.length < count) {
    const name = newName();
    if (isInLastQuarter(keySlot(name))) keys.push(name);
  }
  return keys;
}

const buildArgs = (line: string, key: string): string[] =>
  line.split(' ').map((arg) => arg.replace(/\bK\b/, key));

async function sendLine(client: RetryingClient, line: string, key = ''): Promise<string> {
  const reply = await client.sendWithRetry(...buildArgs(line, key));
  ensure(reply.type !== 'error', `${line}: ${textOfReply(reply)}`);
  return textOfReply(reply);
}

async function assertSameKeys(
  testbed: MigrationTestbed,
  model: RawClient,
  tags: readonly string[],
): Promise<void> {
  for (const tag of tags) {
    const listed = await model.command('KEYS', `${tag}*`);
    for (const key of listed.type === 'array' ? listed.items.map(textOfReply) : []) {
      const expected = await model.command('DEBUG', 'DIGEST-VALUE', key);
      const found = await testbed.queryServer(1, 'DEBUG', 'DIGEST-VALUE', key);
      ensure(JSON.stringify(found) === JSON.stringify(expected), `${key} has a different value`);
    }
  }
}
