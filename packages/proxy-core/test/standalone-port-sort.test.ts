// SORT with patterns that refer to keys on several servers, compared with a single Redis server.
import { RawClient, startRedis } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { TextClient, Shards, TWO_EACH } from './shards.ts';

const LINES = `
RPUSH l 3 1 2 10
SADD s a b c
ZADD z 1 x 2 y 3 w
SET w_1 30
SET w_2 20
SET w_3 10
SET w_10 x
HSET o_1 n one
HSET o_2 n two v 7
SET o_3 str
SORT l BY w_*
SET w_10 5.5
SORT l BY w_*
SORT l BY w_* DESC LIMIT 1 2
SORT l BY w_* GET #
SORT l BY w_* GET # GET o_*->n GET o_* GET nostar
SORT l BY nosort GET o_*->n
SORT l BY missing_*
SORT l BY missing_* ALPHA DESC LIMIT 0 1
SORT l GET w_* DESC
SORT s GET w_*
SORT s ALPHA GET # GET w_*
SORT z BY nosort DESC GET #
SORT z BY nosort LIMIT 1 1 GET #
SORT l BY o_*->v ASC ALPHA LIMIT 3 1
SORT_RO l BY w_* GET #
SORT_RO l BY w_* STORE x
SORT l BY w_* GET o_*->n STORE dst
LRANGE dst 0 -1
SET dst str
SORT nolist BY w_* STORE dst
EXISTS dst
SORT l BY w_* LIMIT a 2
SORT l BY w_* NONSENSE
SORT w_1 BY w_*
SORT l BY w_* LIMIT 0 0
SORT l BY w_* LIMIT -5 2
SADD letters d q b a z m c
SORT letters BY nosort DESC LIMIT 1 3 STORE dst
LRANGE dst 0 -1
SORT l DESC LIMIT 0 2 STORE dst
LRANGE dst 0 -1
SORT l BY w_* STORE l
LRANGE l 0 -1
KEYS *storing*`;

test('replies to SORT like a single Redis server', async () => {
  const [redis, shards] = await Promise.all([startRedis(), Shards.start(4)]);
  await shards.sendMetadata(TWO_EACH);
  const client = await shards.connect();
  const direct = new TextClient(await RawClient.connect(redis.address));
  for (const line of LINES.trim().split('\n')) {
    expect(`${line} ${JSON.stringify(await client.query(line))}`).toBe(
      `${line} ${JSON.stringify(await direct.query(line))}`,
    );
  }
  // Inside MULTI and on the cluster port, patterns are rejected as in Redis Cluster.
  const inside = await client.query('MULTI', 'SORT l BY w_*', 'EXEC');
  expect(inside.join()).toMatch(/BY option of SORT/);
  const cluster = await shards.connectToCluster();
  expect((await cluster.query('SORT b BY w_*')).join()).toMatch(/BY option of SORT/);
  await direct.client.close();
  await Promise.all([shards.stop(), redis.stop()]);
});
