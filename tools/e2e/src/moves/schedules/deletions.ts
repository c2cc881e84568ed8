import { keySlot, RawClient, startRedis } from '@undermoon/testkit';
import type { MoveField } from '../move-field.ts';
import { newName, textOfReply } from '../move-field.ts';
import { MovingClient } from '../moving-client.ts';
import { beginHeldMove, demand, isInLastQuarter, type Schedule } from '../schedule.ts';

/** Each leaves nothing of the key. The first command makes it. */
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

/** With two or more keys; what they leave has to be what one server makes of them. */
const TOGETHER: readonly string[] = [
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
const MADE: readonly string[] = [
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

/** What clients delete, take or join while it is copied stays deleted, and is taken once. */
export const DELETION_SCHEDULES: readonly Schedule[] = [
  {
    name: 'T21',
    title: 'every command that can delete a key does so while the copy of the key is on the way',
    run: async (field) => {
      const client = new MovingClient(field.addresses);
      const keys = movingKeys(DELETIONS.length);
      for (const [i, [make]] of DELETIONS.entries()) await say(client, make, keys[i]);
      const { goOn } = await beginHeldMove(field);
      for (const [i, [, take]] of DELETIONS.entries()) await say(client, take, keys[i]);
      goOn();
      await field.settle();
      for (const [i, [, take]] of DELETIONS.entries()) {
        const found = textOfReply(await client.sure('EXISTS', keys[i] ?? ''));
        demand(found === '0', `the key is back after ${take}`);
      }
      await client.close();
    },
  },
  {
    name: 'T22',
    title: 'one command deletes keys that are copied, on the way, and not listed yet',
    run: async (field) => {
      const client = new MovingClient(field.addresses);
      const tags = movingKeys(REPEATS);
      for (const tag of tags) await say(client, 'MSET {K}a 1 {K}b 2 {K}c 3', tag);
      const { goOn } = await beginHeldMove(field);
      for (const tag of tags) {
        demand((await say(client, 'UNLINK {K}a {K}b {K}c', tag)) === '3', 'not all were there');
      }
      goOn();
      await field.settle();
      for (const tag of tags) {
        demand((await say(client, 'EXISTS {K}a {K}b {K}c', tag)) === '0', 'one is back');
      }
      await client.close();
    },
  },
  {
    name: 'T23',
    title: 'commands with several keys make of them what one server makes',
    run: async (field) => {
      const client = new MovingClient(field.addresses);
      const tags = movingKeys(REPEATS).map((key) => `{${key}}`);
      await using reference = await startRedis({ args: ['--enable-debug-command', 'yes'] });
      await using model = await RawClient.connect(reference.address);
      const both = async (line: string, tag: string): Promise<void> => {
        const words = wordsOf(line, tag);
        const [found, expected] = [await client.sure(...words), await model.command(...words)];
        const isSame = JSON.stringify(found) === JSON.stringify(expected);
        demand(isSame, `${line}: ${textOfReply(found)} instead of ${textOfReply(expected)}`);
      };
      for (const tag of tags) for (const line of MADE) await both(line, tag);
      const { goOn } = await beginHeldMove(field);
      for (const tag of tags.slice(0, REPEATS / 2))
        for (const line of TOGETHER) await both(line, tag);
      goOn();
      for (const tag of tags.slice(REPEATS / 2)) for (const line of TOGETHER) await both(line, tag);
      await field.settle();
      await requireSameKeys(field, model, tags);
      await client.close();
    },
  },
  {
    name: 'T24',
    title: 'a script deletes its third key while that is copied',
    run: async (field) => {
      const client = new MovingClient(field.addresses);
      const tags = movingKeys(REPEATS);
      for (const tag of tags) await say(client, 'MSET {K}a 1 {K}b 2 {K}c 3', tag);
      const { goOn } = await beginHeldMove(field);
      const script = "redis.call('INCR', KEYS[1]) return redis.call('DEL', KEYS[3])";
      const keysOf = (tag: string): string[] => ['a', 'b', 'c'].map((name) => `{${tag}}${name}`);
      for (const tag of tags) {
        const reply = await client.sure('EVAL', script, '3', ...keysOf(tag));
        demand(textOfReply(reply) === '1', `the script returned ${textOfReply(reply)}`);
      }
      goOn();
      await field.settle();
      for (const tag of tags) {
        const reply = await client.sure('MGET', ...keysOf(tag));
        const found = reply.type === 'array' ? reply.items.map(textOfReply).join() : '';
        demand(found === '2,2,', `found ${found}`);
      }
      await client.close();
    },
  },
  {
    name: 'T26',
    title: '50 clients take elements from one list while it moves',
    run: async (field, scale) => {
      const [key = ''] = movingKeys(1);
      const count = 2000 * scale;
      const filler = new MovingClient(field.addresses);
      for (let from = 0; from < count; from += 500) {
        const elements = Array.from({ length: 500 }, (_, i) => `${from + i}`);
        await filler.sure('RPUSH', key, ...elements);
      }
      const taken: string[] = [];
      const { goOn } = await beginHeldMove(field);
      const poppers = Array.from({ length: POPPERS }, async () => {
        const client = new MovingClient(field.addresses);
        for (;;) {
          const reply = await client.ask('LPOP', key);
          demand(reply !== null && reply.type !== 'error', 'a command had no answer');
          if (reply.type === 'null') break;
          taken.push(textOfReply(reply));
        }
        await client.close();
      });
      goOn();
      await Promise.all([...poppers, field.settle()]);
      demand(taken.length === count, `${taken.length} of ${count} elements were taken`);
      demand(new Set(taken).size === count, 'an element was taken twice');
      await filler.close();
    },
  },
];

/** Names whose slots are in the part that moves. */
function movingKeys(count: number): string[] {
  const keys: string[] = [];
  while (keys.length < count) {
    const name = newName();
    if (isInLastQuarter(keySlot(name))) keys.push(name);
  }
  return keys;
}

const wordsOf = (line: string, key: string): string[] =>
  line.split(' ').map((word) => word.replace(/\bK\b/, key));

async function say(client: MovingClient, line: string, key = ''): Promise<string> {
  const reply = await client.sure(...wordsOf(line, key));
  demand(reply.type !== 'error', `${line}: ${textOfReply(reply)}`);
  return textOfReply(reply);
}

async function requireSameKeys(
  field: MoveField,
  model: RawClient,
  tags: readonly string[],
): Promise<void> {
  for (const tag of tags) {
    const listed = await model.command('KEYS', `${tag}*`);
    for (const key of listed.type === 'array' ? listed.items.map(textOfReply) : []) {
      const expected = await model.command('DEBUG', 'DIGEST-VALUE', key);
      const found = await field.askServer(1, 'DEBUG', 'DIGEST-VALUE', key);
      demand(JSON.stringify(found) === JSON.stringify(expected), `${key} has another value`);
    }
  }
}
