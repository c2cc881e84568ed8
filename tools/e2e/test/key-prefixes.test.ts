import { randomBytes } from 'node:crypto';
import {
  changeKeyPrefixes,
  diagnose,
  getStatus,
  listKeyPrefixes,
  planKeyPrefixes,
} from '@undermoon/admin';
import { keySlot } from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { programFile } from '../src/programs.ts';
import { runTool } from '../src/run-tool.ts';
import { startIdleCluster } from '../src/test-cluster.ts';
import { connect, countUp, expectStored, hasSlot } from './prefix-fixture.ts';
import { useCluster } from './use-cluster.ts';

const PATIENT = { failure_timeout_ms: 20_000 };
const SLOW = { timeout: 120_000 };

const running = useCluster(() =>
  startIdleCluster({
    shards: 2,
    spareProxies: 1,
    settings: { broker: PATIENT, coordinator: PATIENT },
  }),
);

const getOptions = () => ({ ...running().adminOptions, cluster: running().name });
const getPort = (index: number): string => running().proxies[index]!.standaloneAddress;
const listKeys = (prefix: string, length: number): string[] =>
  Array.from({ length }, (_, index) => `${prefix}${index}`);

async function findMaster(key: string) {
  const { nodes = [] } = (await running().brokerClient.cluster(running().name)) ?? {};
  return nodes.find(({ slots }) => slots.some(({ ranges }) => hasSlot(ranges, keySlot(key))))!;
}

test('a rule moves its keys under load, and so does its removal', SLOW, async () => {
  const client = connect(getPort(0));
  const [stored, counters] = [listKeys('jobs:stored:', 1500), listKeys('jobs:counter:', 8)];
  const tagged = listKeys('jobs:{', 8).map((start) => `${start}}`);
  await client.mset([...stored, ...tagged].flatMap((key) => [key, key]));
  const large = listKeys('jobs:large:', 4);
  for (const key of large) await client.rpush(key, ...listKeys('x'.repeat(1000), 3000));
  const expiresAtMs = Date.now() + 3_600_000;
  for (const key of large) await client.pexpireat(key, expiresAtMs);
  const all = [...stored, ...counters, ...tagged, ...large];
  const loads = [0, 1, 2].map((index) => countUp(getPort(index), counters));
  await expect.poll(() => client.exists(counters)).toBe(counters.length);
  const worker = connect(getPort(0));
  const popped = worker.blpop('jobs:wait', 0);
  const watcher = connect(getPort(0));
  await watcher.watch('jobs:watched');
  await expect.poll(() => client.call('CLIENT', 'LIST')).toMatch(/cmd=blpop/);

  const plan = await planKeyPrefixes({ ...getOptions(), add: ['jobs:*'] });
  const { address } = await findMaster('jobs:');
  const own = await connect(address).keys('jobs:[^{]*');
  expect(plan).toMatchObject({ changes: [{ prefix: 'jobs:', master: address, state: 'adding' }] });
  if (!plan.isEstimate) expect(plan.movedKeys).toBe(all.length - tagged.length - own.length);

  await changeKeyPrefixes({ ...getOptions(), add: ['jobs:counter:'] });
  const rules = await changeKeyPrefixes({ ...getOptions(), add: ['jobs:'] });
  expect(rules.map(({ prefix }) => prefix)).not.toContain('jobs:counter:');
  await expectStored(running(), 'jobs:', all, (key) => (tagged.includes(key) ? key : 'jobs:'));
  expect(await popped).toBeNull();
  expect(await watcher.multi().set('jobs:watched', 'x').exec()).toBeNull();
  await changeKeyPrefixes({ ...getOptions(), remove: ['jobs:'] });
  await expectStored(running(), 'jobs:', all, (key) => key);

  const results = await Promise.all(loads.map((load) => load.stop()));
  expect(results.flatMap(({ errors }) => errors)).toEqual([]);
  const sums = counters.map((key) =>
    results.reduce((sum, { counts }) => sum + counts.get(key)!, 0),
  );
  expect(await client.mget(counters)).toEqual(sums.map(String));
  expect(await client.mget(stored)).toEqual(stored);
  for (const key of large)
    expect([await client.llen(key), await client.pexpiretime(key)]).toEqual([3000, expiresAtMs]);
  await client.flushall();
});

test('only the keys of the rule wait, and a copy that fails is undone', SLOW, async () => {
  const client = connect(getPort(0));
  const keys = listKeys('full:', 40);
  await client.mset(keys.flatMap((key) => [key, key]));
  const { address, proxyAddress } = await findMaster('full:');
  const target = connect(address);
  const early = connect(getPort(1));
  await early.multi({ pipeline: false });
  await early.eval("return redis.call('GET', ARGV[1] .. 'll:')", 1, '{full:}', 'fu');
  // This holds the copy, without keeping the proxy from its health checks.
  await target.call('CLIENT', 'PAUSE', '60000', 'WRITE');
  const change = changeKeyPrefixes({ ...getOptions(), add: ['full:'] }).catch(String);
  await expect.poll(() => target.call('CLIENT', 'LIST')).toMatch(/cmd=restore/);
  const others = await Promise.all(listKeys('other:', 10).map(findMaster));
  const other = `other:${others.findIndex((each) => each.proxyAddress !== proxyAddress)}`;
  let isAnswered = false;
  const paused = connect(getPort(1)).mget(keys);
  const executed = early.exec();
  void Promise.race([paused, executed]).then(() => (isAnswered = true));
  const bystander = connect(getPort(1));
  expect(await bystander.multi().set(other, 'x').get(other).exec()).toEqual([
    [null, 'OK'],
    [null, 'x'],
  ]);
  expect(await bystander.eval("return redis.call('GET', KEYS[1])", 1, other)).toBe('x');
  const scaling = running().brokerClient.changeShape(running().name, { shards: 3 });
  await expect(scaling).rejects.toThrow(/is moving the keys full:\*/);
  const reversing = planKeyPrefixes({ ...getOptions(), remove: ['full:'] });
  await expect(reversing).rejects.toThrow(/is moving the keys full:\*/);
  const { problems } = await getStatus(running().adminOptions);
  expect(problems).toContainEqual(expect.objectContaining({ code: 'KEYS_MOVING' }));
  expect(isAnswered).toBe(false);

  await target.config('SET', 'maxmemory', '1');
  await target.call('CLIENT', 'UNPAUSE');
  expect(await change).toMatch(/stay as they were: .*RESTORE of a key .*OOM/);
  await target.config('SET', 'maxmemory', '0');
  expect(await paused).toEqual(keys);
  expect(await executed).toEqual([[null, null]]);
  await expectStored(running(), 'full:', keys, (key) => key);
  expect(await listKeyPrefixes(getOptions())).not.toContainEqual(
    expect.objectContaining({ prefix: 'full:' }),
  );
  await client.flushall();
});

test(
  'status and doctor name a key that is copied again and again, and its rule',
  SLOW,
  async () => {
    const client = connect(getPort(0));
    const names = listKeys('work:', 10);
    const masters = await Promise.all(names.map(findMaster));
    const keys = [
      names[0]!,
      names[masters.findIndex((each) => each.address !== masters[0]!.address)]!,
    ];
    await client.rpush(keys[0]!, randomBytes(900_000));
    await client.rpush(keys[1]!, randomBytes(500_000));
    const count = "return redis.call('LLEN', KEYS[1]) + redis.call('LLEN', KEYS[2])";
    for (let i = 0; i < 5; i++) expect(await client.eval(count, 2, ...keys)).toBe(2);
    const expected: unknown = expect.objectContaining({
      code: 'LARGE_COPIES',
      message: expect.stringContaining(`keep copying "work:`) as unknown,
      fix: expect.stringContaining('"undermoon cluster prefix add demo work:"') as unknown,
    });
    const { adminOptions } = running();
    await expect
      .poll(async () => (await getStatus(adminOptions)).problems)
      .toContainEqual(expected);
    expect(
      (await diagnose(adminOptions)).checks.flatMap(({ problems }) => problems),
    ).toContainEqual(expected);

    for (const key of keys) await client.rpush(key, randomBytes(5_000_000));
    await expect(client.eval(count, 2, ...keys)).rejects.toThrow(
      /^CROSSSLOT .*prefix add demo work:"/,
    );
    await client.flushall();
  },
);

test('cluster clients and scripts reach placed keys, also after scaling', SLOW, async () => {
  const args = ['cluster', 'prefix', 'add', 'demo', 'mail:', '--broker', running().brokerUrl];
  const added = await runTool(process.execPath, [programFile('undermoon'), ...args], {
    timeoutMs: 60_000,
  });
  expect(added.code).toBe(0);
  expect(added.stdout).toMatch(/mail: .* adding/);
  const cluster = new Cluster(running().seeds, { maxRedirections: 1 });
  onTestFinished(() => cluster.disconnect());
  const keys = listKeys('mail:', 12);
  for (const key of keys) {
    expect(await cluster.multi().rpush(key, 'a', 'b').llen(key).exec()).toEqual([
      [null, 2],
      [null, 2],
    ]);
    expect(await cluster.blpop(key, 1)).toEqual([key, 'a']);
    expect(await cluster.eval("return redis.call('LLEN', KEYS[1])", 1, key)).toBe(1);
    expect(await cluster.exists(key, `{${key}}:lock`)).toBe(1);
  }
  // Any other key is still redirected.
  const node = connect(running().proxies[0]!.address);
  const replies = await Promise.all(
    keys.flatMap((key) => [node.llen(key), node.llen(`other:${key}`).catch(String)]),
  );
  expect(new Set(replies.filter((_, index) => index % 2 === 0))).toEqual(new Set([1]));
  expect(replies).toContainEqual(expect.stringContaining('MOVED'));

  const client = connect(getPort(1));
  const add = `local id = redis.call('INCR', KEYS[1]) redis.call('SET', ARGV[1] .. id, id) return id`;
  const jobs = listKeys('mail:job:', 21).slice(1);
  for (const _ of jobs) await client.eval(add, 1, 'mail:id', 'mail:job:');
  // The slots of these prefixes are spread widely, so a scale-out moves some of them.
  const queues = listKeys('queue', 9).map((name) => `${name}:`);
  await changeKeyPrefixes({ ...getOptions(), add: queues });
  const queued = queues.flatMap((prefix) => listKeys(prefix, 20));
  await client.mset(queued.flatMap((key) => [key, key]));
  await running().scale({ shards: 3 }, { timeoutMs: 100_000 });
  expect(await client.mget(queued)).toEqual(queued);
  await expectStored(running(), 'queue', queued, (key) => key.replace(/\d+$/, ''));
  await expectStored(running(), 'mail:', [...keys, ...jobs, 'mail:id'], () => 'mail:');
  // The remaining shards already have keys whose names hash to the slots that return.
  await running().scale({ shards: 2 }, { timeoutMs: 100_000 });
  expect(await client.mget(queued)).toEqual(queued);
});

test('keys keep all of their state when a rule replaces one that it overlaps', SLOW, async () => {
  const client = connect(getPort(0));
  const second = connect(getPort(1));
  await second.select(1);
  const names = ['a:', 'b:'].flatMap((name) => listKeys(`state:${name}`, 4));
  for (const name of names) {
    await client.xadd(`${name}:stream`, '1', 'f', 'v');
    await client.xgroup('CREATE', `${name}:stream`, 'group', '0');
    await client.xreadgroup('GROUP', 'group', 'worker', 'STREAMS', `${name}:stream`, '>');
    await client.set(name, 'x', 'PXAT', '9223372036854775807');
    await second.set(name, 'second');
  }
  const keys = names.flatMap((name) => [name, `${name}:stream`]);
  const expectPlaced = async (prefix: string): Promise<void> => {
    await expectStored(running(), 'state:', keys, (key) => (key.startsWith(prefix) ? prefix : key));
    for (const name of names) {
      expect(await client.xpending(`${name}:stream`, 'group')).toContainEqual([['worker', '1']]);
      expect(await client.pexpiretime(name)).toBeGreaterThan(9e18);
      expect(await second.get(name)).toBe('second');
    }
  };
  await changeKeyPrefixes({ ...getOptions(), add: ['state:'] });
  await expectPlaced('state:');
  await changeKeyPrefixes({ ...getOptions(), add: ['state:a:'], remove: ['state:'] });
  await expectPlaced('state:a:');
});
