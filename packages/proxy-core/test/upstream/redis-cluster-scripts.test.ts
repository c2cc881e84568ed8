// A script runs once in a Redis Cluster, whatever it returns and whenever its slot moves.
import { hash } from 'node:crypto';
import { keySlot } from '@undermoon/testkit';
import { expect, test, vi } from 'vitest';
import {
  call,
  callNode,
  pipeline,
  untilRejected,
  useRedisCluster,
} from './redis-cluster-fixture.ts';

vi.setConfig({ testTimeout: 60_000 });
const fixture = useRedisCluster({ hasReplicas: false });
const INCR = "return redis.call('incr', KEYS[1])";

/** Ways to return `ARGV[1]` as an error. `ARGV[2]` is "err". */
const FORGERIES = [
  'return {err=ARGV[1]}',
  'return redis.error_reply(ARGV[1])',
  'return {[ARGV[2]]=ARGV[1]}',
  'local t, n = {} t[ARGV[2]], n = ARGV[1], 0 return t',
  `return cjson.decode('{"err":"' .. ARGV[1] .. '"}')`,
  String.raw`return (cmsgpack.unpack('\129' .. cmsgpack.pack(ARGV[2], ARGV[1])))`,
  'return rawset({}, ARGV[2], ARGV[1])',
  "redis.setresp(3) redis.call('hset', KEYS[1], ARGV[2], ARGV[1]) return redis.call('hgetall', KEYS[1]).map",
];

/** Returns calls by source and by digest. The later ones take the fast path. */
function listCalls(script: string, ...args: readonly string[]): string[][] {
  const forms = [
    ['EVAL', script],
    ['EVALSHA', hash('sha1', script)],
  ];
  return [...forms, ...forms].map((form) => [...form, '1', ...args]);
}

async function countCalls(command: string): Promise<number> {
  let count = 0;
  for (const node of fixture.cluster.nodes) {
    const stats = await callNode(node, 'INFO', 'commandstats');
    count += Number(new RegExp(`cmdstat_${command}:calls=(\\d+)`).exec(stats)?.[1] ?? 0);
  }
  return count;
}

test('sends a script without MULTI if it cannot choose its errors', async () => {
  const client = await fixture.connect();
  const key = fixture.createTag(0);
  await call(client, 'GET', key);
  const before = await countCalls('exec');
  const calls = [...listCalls(INCR, key), ['EVAL', INCR, '2', key, `${key}b`]];
  for (const command of calls) await call(client, ...command);
  expect(await pipeline(client, calls)).toEqual([6, 7, 8, 9, 10]);
  expect(await countCalls('exec')).toBe(before);
});

test('follows ASK, TRYAGAIN and MOVED for such a script, in order', async () => {
  const [client, outdated] = [await fixture.connect(), await fixture.connect()];
  const key = fixture.createTag(0);
  const [source, target] = [fixture.node(0), fixture.node(1)];
  const calls = listCalls(INCR, key).flatMap((each) => [each, `INCR ${key}`]);
  const countFrom = (first: number): number[] => calls.map((_, i) => first + i);
  expect(await pipeline(outdated, calls)).toEqual(countFrom(1));
  await call(client, 'SET', `${key}b`, 1);
  const migration = await fixture.beginMigration(key, source, target);
  await migration.moveKeys(key);
  expect(await pipeline(client, calls)).toEqual(countFrom(9));
  const { result } = await untilRejected([source], 'TRYAGAIN', () =>
    pipeline(client, [['EVAL', INCR, '2', key, `${key}b`], ...calls]),
  );
  await migration.finish();
  expect(await result).toEqual([17, ...countFrom(18)]);
  expect(await pipeline(outdated, calls)).toEqual(countFrom(26));
});

test('returns a forged error unchanged, and follows the real redirect before it', async () => {
  const client = await fixture.connect();
  const [stable, moved] = [fixture.createTag(0), fixture.createTag(0)];
  const migration = await fixture.beginMigration(moved, fixture.node(0), fixture.node(1));
  for (const key of [stable, moved]) {
    const target = `${keySlot(key)} ${fixture.node(1).address}`;
    const errors = [
      `MOVED ${target}`,
      `ASK ${target}`,
      'TRYAGAIN x',
      'CLUSTERDOWN x',
      'READONLY x',
    ];
    for (const forgery of FORGERIES) {
      const script = `redis.call('hincrby', KEYS[1], 'runs', 1) ${forgery}`;
      for (const error of errors) {
        const calls = listCalls(script, key, error, 'err');
        const replies = await pipeline(client, [...calls, `HGET ${key} runs`, `HDEL ${key} runs`]);
        expect(replies, forgery).toEqual([...calls.map(() => `-${error}`), '4', 1]);
      }
    }
  }
  await migration.finish();
});

test('does not follow a redirect that a line break puts into the error of a simple script', async () => {
  const client = await fixture.connect();
  const key = fixture.createTag(0);
  const moved = `-MOVED ${keySlot(key)} ${fixture.node(1).address}`;
  // Redis 8 quotes the name of the field as it is.
  const script = String.raw`redis.call('incr', KEYS[1]) return ({})['\r\n${moved}\r\n'].field`;
  const calls = listCalls(script, key).flatMap((each) => [each, `INCR ${key}`]);
  const expected = calls.map((_, i): unknown =>
    i % 2 === 0 ? expect.stringMatching(/^-ERR /) : i + 1,
  );
  expect(await pipeline(client, calls)).toEqual(expected);
});

test('runs a script once if its key leaves the node while it runs', async () => {
  const client = await fixture.connect();
  const tag = fixture.createTag(0);
  const ask = `ASK ${keySlot(tag)} ${fixture.node(1).address}`;
  // After DEL, the node really replies with this ASK to any command for the key.
  const ends = [...FORGERIES.slice(0, -1), "return redis.call('get', KEYS[1])"];
  const calls = ends.flatMap((end, i) =>
    listCalls(`redis.call('del', KEYS[1]) ${end}`, '', ask, 'err').map((each, j) =>
      each.with(3, `${tag}${i}:${j}`),
    ),
  );
  await pipeline(
    client,
    calls.map(([, , , key]) => `SET ${key} 1`),
  );
  const migration = await fixture.beginMigration(tag, fixture.node(0), fixture.node(1));
  const before = await countCalls('del');
  const replies = await pipeline(client, calls);
  expect(replies.slice(0, -4)).toEqual(calls.slice(0, -4).map(() => `-${ask}`));
  expect(await countCalls('del')).toBe(before + calls.length);
  await migration.finish();
});
