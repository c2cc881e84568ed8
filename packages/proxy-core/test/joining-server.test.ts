// Handling of a server's existing keys when it becomes a master in a cluster.
import {
  getControlAddress,
  parseEpoch,
  parseNodeAddress,
  SHARD_SYNC_CODEC,
  UNTRACKED,
} from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import { RawClient, startRedis } from '@undermoon/testkit';
import { beforeEach, expect, test } from 'vitest';
import type { ProxyServer } from '../src/index.ts';
import { RecordingLogger } from './control/control-fixture.ts';
import { ManagedShard, type Side } from './lease/managed-shard.ts';
import { query, useReplicated } from './use-replicated.ts';

const POLL = { timeout: 50_000, interval: 10 };
const logger = new RecordingLogger();
const { servers, startProxy } = useReplicated({ replicationCheckIntervalMs: 50, logger });
let epoch = 0;

beforeEach(async () => {
  await using server = await RawClient.connect(servers[0]!.address);
  for (const name of ['a', 'b', 'c']) await server.command('SET', name, 'of a former life');
  await markAsOwn(server);
});

async function markAsOwn(server: RawClient): Promise<void> {
  await query(server, 'SELECT 15');
  await server.command('SET', 'undermoon:owner', 'former released');
  await query(server, 'SELECT 0');
}

/** Assigns the proxy to `cluster`, or frees it if the name is empty. */
async function assignCluster(
  proxy: ProxyServer,
  cluster: string,
  hasSlots = cluster !== '',
  newShardId?: number,
): Promise<void> {
  const node = servers[0]!.address;
  await using client = await RawClient.connect(proxy.address);
  const number = `${++epoch}`;
  const slots = hasSlots ? [node, '1', '0-16383'] : [];
  const flags = newShardId === undefined ? 'NOFLAG' : `LEASE=1000,SHARDS=${newShardId}`;
  const roles = ['UMCTL', 'SETREPL', number, flags, 'master', cluster, node, '0'];
  if (newShardId !== undefined) roles.push(JSON.stringify(SHARD_SYNC_CODEC.write(UNTRACKED)));
  const table = ['UMCTL', 'SETCLUSTER', 'v2', number, 'NOFLAG', cluster, ...slots];
  for (const args of [roles, table]) {
    const reply = await client.command(...args);
    if (reply.type !== 'simple') throw new Error(JSON.stringify(reply));
  }
}

async function waitForKeyCount(proxy: ProxyServer, count: number): Promise<void> {
  await using client = await RawClient.connect(proxy.address);
  await expect.poll(() => query(client, 'UMCTL INFOREPL'), POLL).toContain(`keys:${count}\n`);
}

async function firstReply(proxy: ProxyServer): Promise<string> {
  await using client = await RawClient.connect(proxy.address);
  const reply = await query(client, 'GET a');
  return reply;
}

test('flushes a free server that joins a cluster before serving the first client', async () => {
  const proxy = await startProxy();
  await assignCluster(proxy, '');
  await waitForKeyCount(proxy, 3);
  await assignCluster(proxy, 'first');
  expect(await firstReply(proxy)).toBe('null');
  await waitForKeyCount(proxy, 0);
  const emptied = logger.lines.find(({ message }) => message.startsWith('flushed old keys'));
  expect(emptied).toMatchObject({ level: 'warn', fields: { node: servers[0]!.address, keys: 3 } });
});

test("keeps the keys when the proxy does not know the server's previous cluster", async () => {
  const proxy = await startProxy();
  await assignCluster(proxy, 'second');
  expect(await firstReply(proxy)).toBe('of a former life');
});

test('keeps the keys when a server rejoins the cluster they belong to', async () => {
  const proxy = await startProxy();
  await assignCluster(proxy, 'third');
  await assignCluster(proxy, '');
  await waitForKeyCount(proxy, 3);
  await assignCluster(proxy, 'third');
  expect(await firstReply(proxy)).toBe('of a former life');
  await assignCluster(proxy, '');
  await assignCluster(proxy, 'fourth');
  expect(await firstReply(proxy)).toBe('null');
});

test('flushes a server that rejoins without slots, since its keys have migrated', async () => {
  const proxy = await startProxy();
  await assignCluster(proxy, 'fifth');
  await assignCluster(proxy, '');
  await waitForKeyCount(proxy, 3);
  await assignCluster(proxy, 'fifth', false);
  await waitForKeyCount(proxy, 0);
  await assignCluster(proxy, 'fifth');
  expect(await firstReply(proxy)).toBe('null');
  const emptied = logger.lines.findLast(({ message }) => message.startsWith('flushed old keys'));
  expect(emptied?.level).toBe('info');
});

test('flushes the master of a new shard that is the first role of a restarted proxy', async () => {
  const proxy = await startProxy();
  await assignCluster(proxy, 'sixth', false, 3);
  await waitForKeyCount(proxy, 0);
  await using server = await RawClient.connect(servers[0]!.address);
  expect(await query(server, 'GET a')).toBe('null');
});

async function makeSpare(proxy: ProxyServer, server: { readonly address: string }): Promise<Side> {
  await using admin = await RawClient.connect(getControlAddress(proxy.address));
  expect(await query(admin, `UMCTL SETREPL 1 NOFLAG master  ${server.address} 0`)).toBe('OK');
  return { proxy: proxy.address, server: server.address };
}

/** Assigns a shard as the broker does after a restore or a replacement. */
function assignOutOfSync(master: Side, replica: Side): ManagedShard {
  const shard = new ManagedShard(master, replica);
  shard.epoch = 2;
  shard.sync = { ...UNTRACKED, isTracked: true, version: parseEpoch(2)! };
  return shard;
}

function countFailures(node: string): number {
  return logger.lines.filter(
    ({ message, fields }) =>
      message.startsWith('cannot reset') && JSON.stringify(fields).includes(node),
  ).length;
}

const LIBRARY = "#!lua name=old\nredis.register_function('old', function() return 1 end)";

test('removes the settings, functions and scripts of the former cluster', async () => {
  const proxy = await startProxy();
  await assignCluster(proxy, 'red');
  await using client = await RawClient.connect(proxy.address);
  await client.command('FUNCTION', 'LOAD', LIBRARY);
  const digest = getReplyText(await client.command('SCRIPT', 'LOAD', 'return 1'));
  expect(await query(client, 'CONFIG SET min-replicas-to-write 1')).toBe('OK');
  await assignCluster(proxy, '');
  await assignCluster(proxy, 'blue');
  expect(await firstReply(proxy)).toBe('null');
  expect(await query(client, 'SET a new')).toBe('OK');
  expect(await query(client, 'FUNCTION LIST')).not.toContain('old');
  expect(await query(client, `EVALSHA ${digest} 0`)).toMatch(/^NOSCRIPT/);
});

test(
  'uses neither role until it is empty, even after a restart of the proxy',
  { timeout: 60_000 },
  async () => {
    await using master = await startRedis();
    await using replica = await startRedis();
    await using first = await RawClient.connect(master.address);
    await using second = await RawClient.connect(replica.address);
    const sides = [];
    const proxies = [await startProxy(), await startProxy()];
    for (const [index, server] of [first, second].entries()) {
      await query(server, 'SET a old');
      await markAsOwn(server);
      await query(server, 'ACL SETUSER default -flushall');
      sides.push(await makeSpare(proxies[index]!, [master, replica][index]!));
    }
    const shard = new ManagedShard(sides[0]!, sides[1]!);
    shard.epoch = 2;
    await expect.poll(() => countFailures(master.address), POLL).toBe(1);
    proxies[0]!.destroy();
    const proxy = await startProxy({ address: proxies[0]!.address });
    await expect.poll(() => countFailures(master.address), POLL).toBe(2);
    await using client = await RawClient.connect(proxy.address);
    await expect
      .poll(() => query(client, 'UMCTL REPORT'), POLL)
      .toMatch(/"not-reset","reason":"it still has keys after FLUSHALL ASYNC: NOPERM/);

    await query(first, 'ACL SETUSER default +flushall');
    await expect.poll(() => countFailures(replica.address), POLL).toBe(1);
    expect(await query(second, 'INFO replication')).toContain('role:master');
    await query(second, 'ACL SETUSER default +flushall');
    await shard.waitFor('in-sync');
    expect(await firstReply(proxy)).toBe('null');
    expect(await query(first, 'ACL USERS')).not.toContain('reset');
  },
);

test.each(['yes', 'no'])(
  'remembers a failed reset when the server and its proxy restart (appendonly %s)',
  { timeout: 60_000 },
  async (appendonly) => {
    const args = ['--appendonly', appendonly, '--rename-command', 'FLUSHALL', ''];
    await using master = await startRedis({ args });
    await using before = await RawClient.connect(master.address);
    await query(before, 'SET a old');
    await markAsOwn(before);
    await query(before, 'SAVE');
    const [first, partner] = [await startProxy(), await startProxy()];
    const sides = [await makeSpare(first, master), await makeSpare(partner, servers[1]!)];
    const shard = new ManagedShard(sides[0]!, sides[1]!);
    shard.epoch = 2;
    await expect.poll(() => countFailures(master.address), POLL).toBe(1);
    await expect
      .poll(() => query(before, 'INFO persistence'), POLL)
      .toContain('rdb_bgsave_in_progress:0');
    first.destroy();
    await master.restart();
    const proxy = await startProxy({ address: first.address });
    await expect.poll(() => countFailures(master.address), POLL).toBe(2);

    await using after = await RawClient.connect(master.address);
    expect(await query(after, 'DEL a')).toBe('1');
    await shard.waitFor('in-sync');
    expect(await firstReply(proxy)).toBe('null');
    await query(after, 'SELECT 15');
    expect(await query(after, 'EXISTS undermoon:reset')).toBe('0');
  },
);

test('keeps the only copy on a spare that restored metadata names as a replica', async () => {
  const proxy = await startProxy();
  const replica = await makeSpare(proxy, servers[0]!);
  const master = await makeSpare(await startProxy(), servers[1]!);
  const shard = assignOutOfSync(master, replica);
  // The master's proxy is still a spare, and reports a healthy master.
  shard.unreachable.add(master.proxy);
  await expect.poll(() => shard.fetchStatus(replica), POLL).toMatchObject({ state: 'not-reset' });
  await using server = await RawClient.connect(replica.server);
  await query(server, 'CONFIG RESETSTAT');
  await expect
    .poll(() => query(server, 'INFO commandstats'), POLL)
    .toMatch(/role:calls=([3-9]|\d\d)/);
  expect(await query(server, 'DBSIZE')).toBe('3');

  shard.resume();
  await expect.poll(() => shard.fetchStatus(master), POLL).toMatchObject({ state: 'data-loss' });
  // A forced failover names the process.
  const masterRunId = (await shard.fetchStatus(replica))!.runId;
  shard.promote();
  shard.sync = { ...shard.sync, masterRunId };
  await shard.waitFor('in-sync');
  expect(await firstReply(proxy)).toBe('of a former life');
});

test.each([false, true])(
  'does not serve the old keys of a promoted spare (proxy restarted: %s)',
  { timeout: 60_000 },
  async (isRestarted) => {
    await using spare = await startRedis();
    await using server = await RawClient.connect(spare.address);
    await query(server, 'SET a old');
    await markAsOwn(server);
    await query(server, 'ACL SETUSER default -flushall');
    let proxy = await startProxy();
    const replica = await makeSpare(proxy, spare);
    const master = await makeSpare(await startProxy(), servers[0]!);
    const shard = assignOutOfSync(master, replica);
    shard.sync = { ...shard.sync, masterRunId: await readRunId(master.server) };
    await expect.poll(() => countFailures(spare.address), POLL).toBe(1);
    if (isRestarted) {
      proxy.destroy();
      proxy = await startProxy({ address: proxy.address });
      await expect.poll(() => countFailures(spare.address), POLL).toBe(2);
    }
    shard.promote();
    shard.sync = { ...shard.sync, masterRunId: await readRunId(spare.address) };
    await using admin = await RawClient.connect(proxy.address);
    await expect.poll(() => query(admin, 'UMCTL INFOREPL'), POLL).toMatch(/(?<!_)role:master/);
    expect(await shard.fetchStatus(replica)).toMatchObject({ state: 'not-reset' });
    await query(server, 'ACL SETUSER default +flushall');
    await shard.waitFor('in-sync');
    expect(await firstReply(proxy)).toBe('null');
  },
);

test.each([false, true])(
  'does not serve a refused replica that is promoted (proxy restarted: %s)',
  async (isRestarted) => {
    await using spare = await startRedis();
    await using server = await RawClient.connect(spare.address);
    await query(server, 'SET a foreign');
    let proxy = await startProxy();
    const replica = { proxy: proxy.address, server: spare.address };
    const shard = assignOutOfSync(await makeSpare(await startProxy(), servers[0]!), replica);
    await expect.poll(() => shard.fetchStatus(replica), POLL).toMatchObject({ state: 'not-reset' });
    const masterRunId = await readRunId(spare.address);
    if (isRestarted) proxy.destroy();
    shard.promote();
    shard.sync = { ...shard.sync, masterRunId };
    if (isRestarted) proxy = await startProxy({ address: proxy.address });
    await query(server, 'CONFIG RESETSTAT');
    await expect
      .poll(() => query(server, 'INFO commandstats'), POLL)
      .toMatch(/role:calls=([5-9]|\d\d)/);
    await expect
      .poll(() => shard.fetchStatus(replica), POLL)
      .toMatchObject({ state: 'not-reset', mode: 'waiting' });
    expect(await query(server, 'DEL a')).toBe('1');
    await shard.waitFor('in-sync');
    expect(await firstReply(proxy)).toBe('null');
  },
);

test('resets a replica that is moved while it loads a snapshot only afterwards', async () => {
  await using former = await startRedis({ args: ['--rdbcompression', 'no'] });
  await using moved = await startRedis({
    args: ['--key-load-delay', '10000', '--loading-process-events-interval-bytes', '1024'],
  });
  await using source = await RawClient.connect(former.address);
  await using server = await RawClient.connect(moved.address);
  await source.command('EVAL', "for i = 1, 5000 do redis.call('SETRANGE', i, 1024, 'x') end", '0');
  const [proxy, peer] = [await startProxy(), await startProxy()];
  await using admin = await RawClient.connect(proxy.address);
  await using other = await RawClient.connect(peer.address);
  await query(
    other,
    `UMCTL SETREPL 1 NOFLAG master former ${former.address} 1 ${moved.address} ${proxy.address}`,
  );
  await query(
    admin,
    `UMCTL SETREPL 1 NOFLAG replica former ${moved.address} 1 ${former.address} ${peer.address}`,
  );
  await expect.poll(() => query(server, 'PING'), POLL).toMatch(/^LOADING/);

  const master = await makeSpare(await startProxy(), servers[0]!);
  const shard = assignOutOfSync(master, { proxy: proxy.address, server: moved.address });
  shard.sync = { ...shard.sync, masterRunId: await readRunId(master.server) };
  await expect.poll(() => query(server, 'ACL USERS'), POLL).toContain('undermoon-reset-');
  await query(server, 'CONFIG SET key-load-delay 0');
  await shard.waitFor('in-sync');
  expect(countFailures(moved.address)).toBe(0);
  expect(await query(server, 'INFO errorstats')).not.toContain('READONLY');
});

test('demotes a former master without a mark if its successor has the same history', async () => {
  await using former = await startRedis({ args: ['--repl-diskless-sync-delay', '0'] });
  await using successor = await startRedis();
  await using first = await RawClient.connect(former.address);
  await using second = await RawClient.connect(successor.address);
  await query(first, 'SET a old');
  await query(second, `REPLICAOF ${former.host} ${former.port}`);
  await expect.poll(() => query(second, 'GET a'), POLL).toBe('old');
  await query(second, 'REPLICAOF NO ONE');
  const master = { proxy: (await startProxy()).address, server: successor.address };
  const replica = { proxy: (await startProxy()).address, server: former.address };
  const shard = assignOutOfSync(master, replica);
  const formerlyInSync = [parseNodeAddress(master.server)!];
  shard.sync = { ...shard.sync, formerlyInSync, masterRunId: await readRunId(master.server) };
  await shard.waitFor('in-sync');
  expect(await query(first, 'GET a')).toBe('old');
});

async function readRunId(address: string): Promise<string> {
  await using server = await RawClient.connect(address);
  return /run_id:(\w+)/.exec(await query(server, 'INFO server'))![1]!;
}
