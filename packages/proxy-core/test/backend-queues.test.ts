// What one client has in flight, and whom that delays. Timeouts are longer than the tests, so a command that waits for
// a frozen server never gets its reply.
import {
  afterAll,
  afterEach,
  beforeAll,
  expect,
  onTestFailed,
  onTestFinished,
  test,
  vi,
} from 'vitest';
import { hashScript } from '../src/forwarding/script-loading.ts';
import { Redirects } from '../src/peers/redirects.ts';
import { keysIn, Shards, TWO_EACH } from './shards.ts';
import { freeze } from './use-replicated.ts';

/** Keys of the first proxy, and of the two masters of the second. */
const [near] = keysIn('0-4000', 1);
const [stalled] = keysIn('8192-12000', 1);
const [a, b] = keysIn('12001-16383', 2);

let shards: Shards;
beforeAll(async () => {
  shards = await Shards.start(4, {
    backendConnNum: 1,
    backendConnNumLarge: 1,
    backendTimeoutMs: 600_000,
    internalLimits: { scriptLookupMs: 600_000 },
    // Postpones the copy of functions to the new servers, whose commands would be counted as pending.
    replicationCheckIntervalMs: 600_000,
  });
  await shards.sendMetadata(TWO_EACH);
});
afterEach(async ({ task }) => {
  // A timeout does not say which backend the test was waiting for.
  if (task.result?.state === 'fail')
    console.error(shards.proxies.map((proxy) => proxy.stats().backends));
  // `freeze` thaws only after this hook, and a frozen server cannot be flushed.
  await Promise.all(shards.redis.map((server) => server.kill('SIGCONT')));
  await shards.closeClients();
  await shards.flush();
});
afterAll(() => shards.stop());

function countPending(server: number): number | undefined {
  const backends = shards.proxies.flatMap((proxy) => proxy.stats().backends);
  return backends.find(({ address }) => address === shards.redis[server]?.address)?.pendingCount;
}

test.for([
  ['commands', [`INCR ${near}`], 128],
  ['scripts', [`EVAL return(redis.call('incr',KEYS[1])) 1 ${near}`], 8],
  ['transactions', ['MULTI', `INCR ${near}`, 'EXEC'], 128],
  ['long transactions', ['MULTI', `INCR ${near}`, `GET ${near}`, 'EXEC'], 64],
  ['slow transactions', ['MULTI', `INCR ${near}`, `GETRANGE ${near} 0 0`, 'EXEC'], 8],
] as const)(
  'a bystander waits for one window of %s, not for the pipeline',
  async ([, lines, size]) => {
    const [job, bystander] = [await shards.connect(), await shards.connect()];
    await job.query(...lines, `DEL ${near}`);
    const thaw = freeze(shards.redis[0]!);
    const replies = job.query(...Array.from({ length: 300 }, () => lines).flat());
    await expect.poll(() => countPending(0)).toBe(size * lines.length);
    const read = bystander.query(`GET ${near}`);
    await expect.poll(() => countPending(0)).toBe(size * lines.length + 1);
    thaw();
    expect(await read).toEqual([`${size}`]);
    expect((await replies).at(-1)).toContain('300');
  },
);

test.for([
  [`GET ${stalled}`],
  [`GET ${a}`, `GET ${stalled}`, `GET ${b}`],
  [`MGET ${a} ${stalled} ${b}`],
  ['MULTI', `GET ${a}`, `GET ${stalled}`, 'EXEC'],
  ['DBSIZE'],
  // It waits on the control connection to the other proxy.
  ['SCRIPT FLUSH'],
])('a shard of another proxy is served while %s %s waits for its neighbor', async (lines) => {
  const [offender, bystander] = [await shards.connect(), await shards.connect()];
  onTestFailed(() => console.error({ bystanderReplies: String(bystander.client.receivedBytes) }));
  const thaw = freeze(shards.redis[2]!);
  const replies = offender.query(...lines);
  await expect.poll(() => countPending(2)).toBeGreaterThan(0);
  // Each route has to use the same connection, or these would not run in order.
  const results = await bystander.query(
    `SET ${a} 0`,
    `MSET ${a} 1 ${b} x ${near} y`,
    `APPEND ${a} 2`,
    `EVAL return(redis.call('append',KEYS[1],3)) 1 ${a}`,
    ...`MULTI;APPEND ${a} 4;EXEC`.split(';'),
    ...`MULTI;APPEND ${a} 5;GET ${b};EXEC`.split(';'),
    `SPUBLISH ${a} message`,
    `HSCAN {${a}}hash 0`,
    `COPY ${a} ${near} REPLACE`,
    `MGET ${a} ${b} ${near}`,
  );
  expect(results.at(-1)).toBe('[12345 x 12345]');
  thaw();
  await replies;
});

test.for([
  ['function', 'FCALL answer 0'],
  ['script', `EVALSHA ${hashScript(Buffer.from('return(42)'))} 0`],
] as const)(
  'a %s is found on another proxy while one of its shards is frozen',
  async ([, call]) => {
    const [offender, bystander] = [await shards.connect(), await shards.connect()];
    const library = "#!lua name=lib\nredis.register_function('answer', function() return 42 end)";
    await (
      await shards.connect(1)
    ).query(['FUNCTION', 'LOAD', 'REPLACE', library], `EVAL return(42) 1 ${a}`);
    const thaw = freeze(shards.redis[2]!);
    // It waits on the control connection to the other proxy.
    const replies = offender.query('SLOWLOG RESET');
    // Database 4 is on the last server. Outside database 0, a proxy needs the source of the code that it forwards.
    await bystander.query('SELECT 4');
    expect(await bystander.query(call)).toEqual(['42']);
    thaw();
    await replies;
  },
);

test('a proxy without a master repeats a PUBLISH at the master that replaces an unresponsive one', async () => {
  const moving = await Shards.startProxies(shards.redis, {});
  onTestFinished(() => moving.proxies.forEach((proxy) => proxy.destroy()));
  onTestFinished(() => moving.closeClients());
  await moving.sendMetadata([['0-16383', 1, 1]]);
  const [publisher, subscriber] = [await moving.connect(), await moving.connect(1)];
  await subscriber.query('SUBSCRIBE news');
  expect(await publisher.query('PUBLISH news first')).toEqual(['1']);
  freeze(shards.redis[1]!);
  const replies = publisher.query('PUBLISH news second');
  await expect
    .poll(() => moving.proxies[1]!.stats().backends.some(({ pendingCount }) => pendingCount > 0))
    .toBe(true);
  moving.proxies[1]!.destroy();
  await moving.sendMetadata([['0-16383', 0, 0]], { to: [0] });
  expect(await replies).toEqual(['0']);
});

test('a proxy without a master follows the redirect of a PUBLISH', async () => {
  const moving = await Shards.startProxies(shards.redis, {});
  onTestFinished(() => moving.proxies.forEach((proxy) => proxy.destroy()));
  onTestFinished(() => moving.closeClients());
  await moving.sendMetadata([['0-16383', 1, 1]]);
  await moving.sendMetadata([['0-16383', 0, 0]], { to: [1] });
  const follow = vi.spyOn(Redirects.prototype, 'follow');
  onTestFinished(() => follow.mockRestore());
  const replies = (await moving.connect()).query('PUBLISH news x');
  await expect.poll(() => follow.mock.calls.length).toBeGreaterThan(0);
  await moving.sendMetadata([['0-16383', 0, 0]], { to: [0] });
  expect(await replies).toEqual(['0']);
});
