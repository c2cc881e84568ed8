// Reads from the proxy's own replicas. The linearizability target adds failovers, partitions and migrations.
import { RawClient, until } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';
import { queryFields, queryText } from '../src/query-node.ts';
import { getProxy, startIdleCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const WAIT = { timeoutMs: 30_000, intervalMs: 10 };
const TAG = '{a}';
/** On the other shard. */
const FAR_TAG = '{b}';

const running = useCluster(async () => {
  const cluster = await startIdleCluster({
    shards: 2,
    replicas: 2,
    spareProxies: 0,
    settings: { proxy: { thread_number: 2 }, coordinator: { failure_timeout_ms: 30_000 } },
  });
  await cluster.brokerClient.changeClusterConfig(cluster.name, { local_reads: true });
  return cluster;
});

async function connect(address: string): Promise<RawClient> {
  const client = await RawClient.connect(address);
  onTestFinished(() => client.close());
  return client;
}

async function count(address: string, outcome = ''): Promise<number> {
  return Number((await queryFields(address, 'INFO', 'everything')).get(`local_reads${outcome}`));
}

const text = (reply: Awaited<ReturnType<RawClient['command']>>): string =>
  'value' in reply ? String(reply.value) : reply.type;

/** Returns clients of the standalone ports at the master of `TAG`, and at its replicas, once those answer them. */
async function connectToShard() {
  const cluster = running();
  const nodes = (await cluster.brokerClient.cluster(cluster.name))?.nodes ?? [];
  const slot = Number(await queryText(cluster.proxies[0]!.address, 'CLUSTER', 'KEYSLOT', TAG));
  const node = nodes.find(({ slots }) =>
    slots.some(({ ranges }) => ranges.some(([first, last]) => first <= slot && slot <= last)),
  )!;
  const master = getProxy(cluster, node.proxyAddress).standaloneAddress;
  const writer = await connect(master);
  const replicas = [];
  for (const { proxyAddress, nodeAddress } of node.peers) {
    const proxy = getProxy(cluster, proxyAddress);
    const address = proxy.standaloneAddress;
    const client = await connect(address);
    const server = proxy.redis.find((each) => each.address === nodeAddress)!;
    replicas.push({ address, client, server, readerAddress: proxy.readerAddress });
  }
  for (const each of replicas) await untilLocal(each, 'GET', `${TAG}none`);
  return { master, writer, near: replicas[0]!, other: replicas[1]! };
}

/** Repeats a read until a replica has answered it, and returns the bytes of that reply. */
function untilLocal(
  { address, client }: { address: string; client: RawClient },
  ...command: string[]
): Promise<string> {
  const read = async (): Promise<string | false> => {
    const before = await count(address);
    client.forgetReceived();
    await client.command(...command);
    return (await count(address)) > before && client.receivedBytes.toString('latin1');
  };
  return until(`${command.join(' ')} is read locally`, read, WAIT);
}

const READS = [
  'GET string|GETRANGE string 1 2|STRLEN string|GETBIT string 2|BITCOUNT string|BITPOS string 1|TYPE string',
  'HGET hash a|HMGET hash a c b|HGETALL hash|HKEYS hash|HVALS hash|HLEN hash|HEXISTS hash a|HSTRLEN hash a',
  'LINDEX list 1|LINDEX list 9|LLEN list|LRANGE list 0 -1|XLEN stream',
  'SCARD set|SISMEMBER set 1|SMISMEMBER set 1 3|SMEMBERS set',
  'ZCARD zset|ZCOUNT zset 0 2|ZLEXCOUNT zset - +|ZSCORE zset a|ZSCORE zset x|ZMSCORE zset a x c',
  'ZRANGE zset 0 -1|ZRANGE zset 0 -1 WITHSCORES|ZREVRANGE zset 0 0 WITHSCORES|ZRANGEBYLEX zset - +',
  'ZRANGEBYSCORE zset 0 +inf WITHSCORES|ZREVRANGEBYSCORE zset 2 0|ZREVRANGEBYLEX zset + -',
].flatMap((line) => line.split('|').map((each) => each.split(' ')));

it.each(['2', '3'])(
  'gives the replies of the master in RESP%s, also for a missing key',
  async (protocol) => {
    const { writer, near } = await connectToShard();
    const prefix = `${TAG}${protocol}:`;
    for (const line of [
      'SET string value EX 600',
      'HSET hash a 1 b 2',
      'RPUSH list a b',
      'SADD set 1 2',
      'ZADD zset 0 a 1.5 b inf c',
      'XADD stream * a 1',
    ]) {
      const [name = '', key, ...rest] = line.split(' ');
      await writer.command(name, prefix + key, ...rest);
    }
    for (const client of [writer, near.client]) await client.command('HELLO', protocol);
    for (const [name = '', key, ...rest] of READS) {
      for (const command of [key, 'missing'].map((each) => [name, prefix + each].concat(rest))) {
        writer.forgetReceived();
        await writer.command(...command);
        const expected = writer.receivedBytes.toString('latin1');
        expect(await untilLocal(near, ...command), command.join(' ')).toBe(expected);
      }
    }
    expect(text(await near.client.command('GET', `${prefix}hash`))).toMatch(/^WRONGTYPE/);
  },
);

it('keeps the databases apart', async () => {
  const { writer, near, other } = await connectToShard();
  await writer.command('SET', `${TAG}name`, 'zero');
  for (const database of ['1', '2']) {
    await writer.command('SELECT', database);
    await writer.command('SET', `${TAG}name`, database);
  }
  const before = (await count(near.address)) + (await count(other.address));
  await until(
    'reads in every database are local',
    async () => {
      for (const [database, value] of ['zero', '1', '2'].entries()) {
        for (const { client } of [near, other]) {
          await client.command('SELECT', `${database}`);
          expect(text(await client.command('GET', `${TAG}name`))).toBe(value);
        }
      }
      return (await count(near.address)) + (await count(other.address)) > before + 100;
    },
    WAIT,
  );
});

it.each(['address', 'readerAddress'] as const)(
  'shows no write that another replica lacks, on the %s',
  async (port) => {
    const { writer, near, other } = await connectToShard();
    const key = `${TAG}unconfirmed:${port}`;
    const client = await connect(near[port]);
    await writer.command('SET', key, 'old');
    await untilLocal({ address: near.address, client }, 'GET', key);
    other.server.pause();
    onTestFinished(() => other.server.resume());
    const written = writer.command('SET', key, 'new');
    const hasArrived = async () => (await queryText(near.server.address, 'GET', key)) === 'new';
    await until('one replica has the write', hasArrived, WAIT);
    const countAtMaster = async (): Promise<number> =>
      (await count(near.address, '_marked')) + (await count(near.address, '_unavailable'));
    const [local, atMaster] = [await count(near.address), await countAtMaster()];
    const read = client.command('GET', key).then(text);
    await until('the master gets the read', async () => (await countAtMaster()) > atMaster, WAIT);
    expect(await count(near.address)).toBe(local);
    other.server.resume();
    expect([text(await written), await read]).toEqual(['OK', 'new']);
  },
);

it('shows every acknowledged write, also of a transaction whose parts have yet to run', async () => {
  const { writer, near, other } = await connectToShard();
  const before = await count(near.address);
  for (let i = 0; i < 200; i++) {
    const key = `${TAG}acknowledged:${i}`;
    await (i % 2
      ? writer.command('SET', key, 'v')
      : writer.command('MSET', key, 'v', FAR_TAG + i, 'v'));
    const replies = await Promise.all(
      [near, other].map(({ client }) => client.command('GET', key)),
    );
    expect(replies.map(text)).toEqual(['v', 'v']);
    await near.client.command('GET', `${TAG}untouched`);
  }
  expect(await count(near.address)).toBeGreaterThan(before);
});

it('never goes back within a pipeline whose reads are repeated in part', async () => {
  const { writer, near } = await connectToShard();
  const key = `${TAG}counter`;
  await writer.command('SET', key, '0');
  const before = await count(near.address, '_marked');
  const seen: number[] = [];
  for (let round = 0; round < 30; round++) {
    const client = await connect(near.address);
    await untilLocal({ address: near.address, client }, 'GET', key);
    const written = Promise.all([writer.command('INCR', key), writer.command('INCR', key)]);
    const names = Array.from({ length: 200 }, (_, i) => (i % 50 === 49 ? 'MGET' : 'GET'));
    const replies = await Promise.all(names.map((name) => client.command(name, key)));
    for (const each of replies)
      seen.push(Number(text(each.type === 'array' ? each.items[0]! : each)));
    await written;
  }
  expect(seen).toEqual(seen.toSorted((a, b) => a - b));
  expect(await count(near.address, '_marked')).toBeGreaterThan(before);
});

it('reads a key at the master shortly before it expires', async () => {
  const { writer, near } = await connectToShard();
  const key = `${TAG}expiring`;
  await writer.command('SET', key, 'v', 'PX', '1000');
  const before = await count(near.address, '_expiring');
  const isGone = async () => text(await near.client.command('GET', key)) === 'null';
  await until('the key has expired', isGone, WAIT);
  expect(await count(near.address, '_expiring')).toBeGreaterThan(before);
});

it('reads a large value at the master', async () => {
  const { writer, near } = await connectToShard();
  const value = 'v'.repeat(5_000_000);
  await writer.command('SET', `${TAG}large`, 'v');
  await writer.command('APPEND', `${TAG}large`, value.slice(1));
  await untilLocal(near, 'STRLEN', `${TAG}large`);
  expect(text(await near.client.command('GET', `${TAG}large`))).toBe(value);
  await writer.command('DEL', `${TAG}large`);
});

it('goes to the master when the replica hangs, and returns afterwards', async () => {
  const { writer, near } = await connectToShard();
  await writer.command('SET', `${TAG}hung`, 'v');
  await untilLocal(near, 'GET', `${TAG}hung`);
  near.server.pause();
  onTestFinished(() => near.server.resume());
  expect(text(await near.client.command('GET', `${TAG}hung`))).toBe('v');
  near.server.resume();
  expect(await untilLocal(near, 'GET', `${TAG}hung`)).toBe('$1\r\nv\r\n');
});

async function findMaster(replica: string): Promise<string> {
  const info = await queryFields(replica, 'INFO', 'replication');
  return `${info.get('master_host')}:${info.get('master_port')}`;
}

it('lets no transaction overtake a write that waits for its notice', async () => {
  const { writer, near, master } = await connectToShard();
  const key = `${TAG}overtaken`;
  const later = await connect(master);
  // These open the connections to the server. With two threads, the clients may be on either.
  await writer.command('SET', key, '0');
  await later.command('MSET', key, '0', FAR_TAG, '0');
  const server = await findMaster(near.server.address);
  await queryText(server, 'CLIENT', 'PAUSE', '150', 'WRITE');
  const written = writer.command('SET', key, '1');
  const isPaused = async () =>
    (await queryFields(server, 'INFO', 'clients')).get('blocked_clients') !== '0';
  let isWritten = false;
  void written.then(() => (isWritten = true));
  await until('the notice has arrived', async () => isWritten || isPaused(), WAIT);
  await Promise.all([later.command('MSET', key, '2', FAR_TAG, '2'), written]);
  expect(text(await writer.command('GET', key))).toBe('2');
});

it('stops while the master may evict keys', async () => {
  const { near } = await connectToShard();
  const master = await findMaster(near.server.address);
  await queryText(master, 'CONFIG', 'SET', 'maxmemory', '1gb', 'maxmemory-policy', 'allkeys-lru');
  onTestFinished(async () => {
    await queryText(master, 'CONFIG', 'SET', 'maxmemory', '0', 'maxmemory-policy', 'noeviction');
  });
  const before = await count(near.address, '_unavailable');
  const isAtMaster = async (): Promise<boolean> => {
    await near.client.command('GET', `${TAG}none`);
    return (await count(near.address, '_unavailable')) > before + 50;
  };
  await expect(until('reads go to the master', isAtMaster, WAIT)).resolves.toBe(true);
});

it('lets writes go on if the master refuses their notices', async () => {
  const { writer, near } = await connectToShard();
  const master = await findMaster(near.server.address);
  await queryText(master, 'ACL', 'SETUSER', 'default', '-spublish');
  onTestFinished(
    async () => void (await queryText(master, 'ACL', 'SETUSER', 'default', '+spublish')),
  );
  for (const value of ['1', '2', '3']) {
    expect(text(await writer.command('SET', `${TAG}refused`, value))).toBe('OK');
    expect(text(await near.client.command('GET', `${TAG}refused`))).toBe(value);
  }
});
