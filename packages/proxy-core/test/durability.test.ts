import { DEFAULT_CLUSTER_CONFIG, type Durability } from '@undermoon/cluster-meta';
import { type LogFields, silentLogger } from '@undermoon/runtime';
import { RawClient, type RedisServer } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { buildMetadata, type Pair } from './replicated.ts';
import { query, put, formatReply, useReplicated } from './use-replicated.ts';

const { servers, startProxy, keep } = useReplicated();

interface Setup {
  readonly proxy: ProxyServer;
  readonly replicaProxy: ProxyServer;
  readonly master: RedisServer;
  readonly replica: RedisServer;
  readonly client: RawClient;
  readonly setDurability: (durability: Durability) => void;
}

/** Starts a master with a synchronized replica, in a cluster that requires replica acknowledgements. */
async function startSetup(
  durability: Durability,
  options: ProxyServerOptions = {},
): Promise<Setup> {
  const [master, replica] = servers;
  if (master === undefined || replica === undefined) throw new TypeError('there are four servers');
  const [proxy, replicaProxy] = [await startProxy(options), await startProxy()];
  const pair: Pair = { master, replica, proxy, replicaProxy, slots: [[0, 16_383]] };
  let epoch = 0;
  const setDurability = (mode: Durability): void => {
    epoch++;
    for (const each of [proxy, replicaProxy]) {
      const clusterConfig = { ...DEFAULT_CLUSTER_CONFIG, durability: mode };
      each.setMetadata({ ...buildMetadata(each, [pair], epoch), clusterConfig });
    }
  };
  setDurability(durability);
  await put(pair, 'first', '1');
  const client = keep(await RawClient.connect(proxy.address));
  return { proxy, replicaProxy, master, replica, client, setDurability };
}

/**
 * Suspends a server without closing its connections. It resumes when the returned function is called or the test
 * ends.
 */
function freeze(server: RedisServer): () => void {
  process.kill(server.pid, 'SIGSTOP');
  const thaw = (): void => void process.kill(server.pid, 'SIGCONT');
  onTestFinished(thaw);
  return thaw;
}

test('acknowledges a write only after the replica has it', async () => {
  const options = { replicaAckTimeoutMs: 60_000 };
  const { client, replica, master } = await startSetup('replicated', options);
  expect(await query(client, 'SET a 1')).toBe('OK');
  const thaw = freeze(replica);
  const seen: string[] = [];
  const write = client.command('INCR', 'a').then((reply) => seen.push(formatReply(reply)));
  const direct = keep(await RawClient.connect(master.address));
  // The master has executed the write and is blocked in WAIT.
  await expect.poll(() => query(direct, 'INFO clients')).toContain('blocked_clients:1\r\n');
  expect(seen).toEqual([]);
  thaw();
  await write;
  expect(seen).toEqual(['2']);
});

test('acknowledges writes after a timeout without a replica, and waits again once it is back', async () => {
  const lines: string[] = [];
  const logger = {
    ...silentLogger,
    info: (_: LogFields, message: string) => void lines.push(message),
  };
  const options = { replicaAckTimeoutMs: 200, logger };
  const { client, replica } = await startSetup('replicated', options);
  const thaw = freeze(replica);
  expect(await query(client, 'SET a 1')).toBe('OK');
  // Later writes do not wait for the timeout again.
  expect(await query(client, 'SET a 2')).toBe('OK');
  expect(await query(client, 'INFO undermoon')).toContain('replica_acks_missed:1\r\n');
  thaw();
  await expect
    .poll(() => lines)
    .toContain('replica recovered; writes wait for its acknowledgement again');
});

test('does not add up the timeouts of overlapping writes without a replica', async () => {
  const { client, proxy, replica } = await startSetup('replicated', { replicaAckTimeoutMs: 200 });
  const other = keep(await RawClient.connect(proxy.address));
  await replica.kill();
  const writes = 20;
  for (let sent = 0; sent < writes; sent++) {
    await client.send('INCR a\r\n');
    // Make sure that WAIT is sent for one write before the next write is sent.
    await query(other, 'GET other');
    if (sent > 0) expect(formatReply(await client.reply())).toBe(`${sent}`);
  }
  expect(formatReply(await client.reply())).toBe(`${writes}`);
  const missed = /replica_acks_missed:(\d+)/.exec(await query(other, 'INFO undermoon'))?.[1];
  expect(Number(missed)).toBeLessThan(writes / 2);
});

test('does not wait for a replica that shut down cleanly', async () => {
  const options = { replicaAckTimeoutMs: 60_000 };
  const { client, replica, replicaProxy } = await startSetup('replicated', options);
  await replicaProxy.close();
  await replica.kill('SIGTERM');
  expect(await query(client, 'SET a 1')).toBe('OK');
  expect(await query(client, 'INFO undermoon')).toContain('replica_acks_missed:1\r\n');
});

test('waits for a connected replica even if its proxy has stopped', async () => {
  const options = { replicaAckTimeoutMs: 60_000 };
  const { client, master, replica, replicaProxy } = await startSetup('replicated', options);
  await replicaProxy.close();
  const thaw = freeze(replica);
  const write = client.command('INCR', 'a');
  const direct = keep(await RawClient.connect(master.address));
  await direct.command('CONFIG', 'RESETSTAT');
  // WAIT was sent more than once.
  await expect.poll(() => query(direct, 'INFO commandstats')).toMatch(/cmdstat_wait:calls=[2-9]/);
  thaw();
  expect(formatReply(await write)).toBe('1');
  expect(await query(client, 'INFO undermoon')).toContain('replica_acks_missed:0\r\n');
});

test('acknowledges no write without a replica in strict mode', async () => {
  const options = { replicaAckTimeoutMs: 200 };
  const { client, replica } = await startSetup('replicated_strict', options);
  const thaw = freeze(replica);
  expect(await query(client, 'SET a 1')).toMatch(/may have been executed/);
  // Reads are still served.
  expect(await query(client, 'GET a')).toBe('1');
  thaw();
  await expect.poll(() => query(client, 'SET a 2')).toBe('OK');
});

test('preserves the order of pipelines, transactions, blocking commands and large replies', async () => {
  const { client } = await startSetup('replicated');
  const large = 'x'.repeat(3_000_000);
  const commands = [
    ['SET', '{t}large', large],
    ['GET', '{t}large'],
    ['MULTI'],
    ['INCR', '{t}n'],
    ['INCR', '{t}n'],
    ['EXEC'],
    ['RPUSH', '{t}list', 'a', 'b'],
    ['BLPOP', '{t}list', '0'],
    ['EVAL', 'return redis.call("INCR", KEYS[1])', '1', '{t}n'],
    ['GET', '{t}none'],
  ];
  const replies = await Promise.all(commands.map((args) => client.command(...args)));
  expect(replies.map(formatReply)).toEqual([
    'OK',
    large,
    'OK',
    'QUEUED',
    'QUEUED',
    '[1 2]',
    '2',
    '[{t}list a]',
    '3',
    'null',
  ]);
});

test('can be switched on and off while clients are writing', async () => {
  const { client, setDurability } = await startSetup('async');
  const modes: readonly Durability[] = ['replicated', 'async', 'replicated_strict', 'async'];
  let count = 0;
  for (const mode of modes) {
    const writes = Array.from({ length: 200 }, () => client.command('INCR', 'n'));
    setDurability(mode);
    writes.push(...Array.from({ length: 200 }, () => client.command('INCR', 'n')));
    for (const reply of await Promise.all(writes)) expect(formatReply(reply)).toBe(String(++count));
  }
});
