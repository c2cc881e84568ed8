// Writes that Redis itself replicates inexactly.
import { findRedis8, RawClient, startRedis } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { setCluster } from './fixture.ts';
import { begin, type Shard, startShard } from './permits.ts';
import { formatReply, query, useReplicated } from './use-replicated.ts';

const replicated = useReplicated();

/** Returns the reply to a read on the master, after checking that the replica gives the same. */
async function readBoth(
  shard: Pick<Shard, 'master' | 'replica'>,
  ...lines: string[]
): Promise<string> {
  await using master = await RawClient.connect(shard.master.address);
  await using replica = await RawClient.connect(shard.replica.address);
  await begin(master, 'PUBLISH flush 1', 'WAIT 1 10000').done;
  const reply = (await begin(master, ...lines).done)!;
  expect(await begin(replica, ...lines).done).toBe(reply);
  return reply;
}

test.each([
  [undefined, false],
  ['control-secret-of-the-test', true],
])(
  'SORT stores equal weights in one order (control password: %s, in MULTI: %s)',
  async (controlPassword, isQueued) => {
    const shard = await startShard(replicated, 'replicated', {
      controlPassword,
      standaloneAddress: '127.0.0.1:0',
    });
    const client = await shard.connect(shard.proxy.standaloneAddress!);
    const jobs = Array.from({ length: 300 }, (_, index) => `job${index}`);
    await begin(
      client,
      'SELECT 1',
      `SADD jobs ${jobs.join(' ')}`,
      `MSET ${jobs.map((job) => `class:${job} a`).join(' ')}`,
    ).done;
    const sort = 'SORT jobs BY class:* ALPHA STORE queue';
    const lines = isQueued ? ['MULTI', sort, 'EXEC'] : [sort];
    expect(await begin(client, ...lines).done).toBe(isQueued ? '[300]' : '300');
    expect(await readBoth(shard, 'SELECT 1', 'LRANGE queue 0 -1')).toContain('job299');
    expect(await query(client, 'SORT class:job1 BY class:* ALPHA STORE queue')).toMatch(
      /^WRONGTYPE [^@]*$/,
    );
  },
);

test('a script stores equal weights in one order, and keeps the lines of its errors', async () => {
  const shard = await startShard(replicated, 'replicated', { standaloneAddress: '127.0.0.1:0' });
  const client = await shard.connect(shard.proxy.standaloneAddress!);
  const jobs = Array.from({ length: 300 }, (_, index) => `job${index}`);
  const weights = jobs.map((job) => `class:${job} a`);
  await begin(client, 'SELECT 1', `SADD jobs ${jobs.join(' ')}`, `MSET ${weights.join(' ')}`).done;
  const script = `local count
count = redis.call('sort', KEYS[1], 'by', 'class:*', 'limit', 0, 200, 'alpha', 'store', KEYS[2])
return count`;
  const run = async (key: string): Promise<string> =>
    formatReply(await client.command('EVAL', script, '2', key, 'queue'));
  // The later calls find the script in the cache, and then get their own wrapper.
  for (const count of [1, 1, 200]) {
    const replies = await Promise.all(Array.from({ length: count }, () => run('jobs')));
    expect(new Set(replies)).toEqual(new Set(['200']));
    expect(await readBoth(shard, 'SELECT 1', 'LRANGE queue 0 -1')).toContain('job');
    expect(await run('class:job1')).toMatch(/^WRONGTYPE .*@user_script:2\.$/);
  }
});

test('XREADGROUP replicates delivery counts and consumers without entries', async () => {
  const shard = await startShard(replicated, 'replicated');
  const read = (consumer: string, rest: string): string => `XREADGROUP GROUP g ${consumer} ${rest}`;
  expect(await query(shard.client, read('idle', 'STREAMS s >'))).toMatch(/^NOGROUP/);
  await begin(
    shard.client,
    ...['1-1', '2-1', '3-1'].map((id) => `XADD s ${id} a b`),
    'XGROUP CREATE s g 0',
    read('busy', 'STREAMS s >'),
    'XDEL s 3-1',
    read('busy', 'STREAMS s 0'),
    read('busy', 'COUNT 1 STREAMS s 0'),
    read('idle', 'STREAMS s >'),
  ).done;
  expect(await readBoth(shard, 'XINFO GROUPS s')).toContain('consumers 2 pending 3');
  await using replica = await RawClient.connect(shard.replica.address);
  expect(await query(replica, 'XPENDING s g - + 9')).toMatch(
    /1-1 busy \d+ 3.*2-1 busy \d+ 2.*3-1 busy \d+ 1/,
  );
});

test.skipIf(findRedis8() === null)('VADD replicates an update', async () => {
  const engine = findRedis8()!;
  await using master = await startRedis({ engine, args: ['--repl-diskless-sync-delay', '0'] });
  await using replica = await startRedis({
    engine,
    args: ['--replicaof', '127.0.0.1', `${master.port}`],
  });
  const proxy = await replicated.startProxy();
  await setCluster(proxy, [[master.address, '0-16383']], { roles: false });
  await using client = await RawClient.connect(proxy.address);
  const read = (line: string): Promise<string> => readBoth({ master, replica }, line);
  await read('DBSIZE');
  expect(await query(client, 'VADD v VALUES 2 1 0 doc NOQUANT SETATTR {"a":1}')).toBe('1');
  await query(client, 'EXPIRE v 1000');
  expect(await query(client, 'VADD v VALUES 2 0 1 doc NOQUANT')).toBe('0');
  expect([await read('VEMB v doc'), await read('VGETATTR v doc'), await read('VCARD v')]).toEqual([
    '[0 1]',
    '{"a":1}',
    '1',
  ]);
  expect(await query(client, 'TTL v')).not.toBe('-1');

  await query(client, 'HELLO 3');
  const update = 'VADD v VALUES 2 2 0 doc NOQUANT CAS SETATTR {"a":2}';
  expect(
    await begin(client, 'MULTI', 'VADD v VALUES 2 1 1 other NOQUANT', update, 'EXEC').done,
  ).toBe('[true false]');
  expect([await read('VEMB v doc'), await read('VGETATTR v doc')]).toEqual(['[2 0]', '{"a":2}']);
  expect(await query(client, 'VADD v VALUES 3 1 1 1 doc NOQUANT')).toMatch(
    /^ERR .*dimension[^@]*$/,
  );

  const add = (x: string): string =>
    `redis.call('VADD', KEYS[1], 'VALUES', 2, ${x}, 0, 'doc', 'NOQUANT')`;
  await client.command('EVAL', `${add('3')} redis.setresp(3) ${add('4')}`, '1', 'v');
  expect([await read('VEMB v doc'), await read('VGETATTR v doc')]).toEqual(['[4 0]', '{"a":2}']);
  const callback = `function(KEYS) ${add('1')} return ${add('5')} end`;
  await client.command(
    'FUNCTION',
    'LOAD',
    `#!lua name=a\nredis.register_function('add', ${callback})`,
  );
  expect(await query(client, 'FCALL add 1 single')).toBe('0');
  expect([await read('VEMB single doc'), await read('VCARD single')]).toEqual(['[5 0]', '1']);
});
