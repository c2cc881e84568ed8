// Compares CLUSTER replies for a master and its replica with a Redis Cluster of the same topology.
import type { RespValue } from '@undermoon/resp';
import {
  RawClient,
  type RedisCluster,
  type RedisServer,
  startRedis,
  startRedisCluster,
  toRedis7Wording,
} from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import type { ProxyServer } from '../src/index.ts';
import { createProxyServer } from './program-proxy.ts';
import { type Pair, applyMetadata } from './replicated.ts';

let real: RedisCluster;
let servers: RedisServer[];
let proxies: ProxyServer[];
/** For each node, a client of the proxy and a client of the reference server. */
let clients: Record<Node, { ours: RawClient; theirs: RawClient }>;
let aliases: Map<string, string>;

type Node = 'master' | 'replica';

beforeAll(async () => {
  [real, ...servers] = await Promise.all([
    startRedisCluster({ hasReplicas: true }),
    startRedis(),
    startRedis(),
  ]);
  proxies = [1, 2].map(() =>
    createProxyServer({ address: '127.0.0.1:0', replicaAddress: '127.0.0.1:0' }),
  );
  for (const proxy of proxies) await proxy.listen();
  const [proxy, replicaProxy] = proxies as [ProxyServer, ProxyServer];
  const [master, replica] = servers as [RedisServer, RedisServer];
  const pair: Pair = { master, replica, proxy, replicaProxy, slots: [[0, 16_383]] };
  applyMetadata([pair], 1);
  const open = (address: string) => RawClient.connect(address);
  clients = {
    master: { ours: await open(proxy.address), theirs: await open(real.nodes[0].address) },
    replica: {
      ours: await open(replicaProxy.replicaAddress!),
      theirs: await open(real.nodes[1]!.address),
    },
  };
  aliases = new Map();
  for (const side of ['ours', 'theirs'] as const) {
    for (const node of ['master', 'replica'] as const) {
      const id = text(await clients[node][side].command('CLUSTER', 'MYID'));
      aliases.set(id, `<${node}>`);
    }
  }
  aliases.set(proxy.address, '<master:port>').set(real.nodes[0].address, '<master:port>');
  aliases
    .set(replicaProxy.replicaAddress!, '<replica:port>')
    .set(real.nodes[1]!.address, '<replica:port>');
  // Redis lists a replica only after it has reported a non-zero offset.
  await clients.master.theirs.command('SET', 'k', 'v');
  for (const { theirs } of Object.values(clients)) {
    const shards = async () =>
      JSON.stringify(normalizeReply(await theirs.command('CLUSTER', 'SHARDS')));
    await vi.waitUntil(async () => !(await shards()).includes('loading'), { timeout: 55_000 });
  }
});

afterAll(async () => {
  for (const { ours, theirs } of Object.values(clients)) {
    await ours.close();
    await theirs.close();
  }
  for (const proxy of proxies) proxy.destroy();
  await Promise.all([real.stop(), ...servers.map((server) => server.stop())]);
});

function text(reply: RespValue): string {
  return 'value' in reply ? String(reply.value) : '';
}

/** Converts a reply to a tree of types and strings, with IDs and ports replaced by names. */
function normalizeReply(reply: RespValue): unknown {
  if (reply.type === 'map') return { map: reply.entries.map((pair) => pair.map(normalizeReply)) };
  if ('items' in reply) return { [reply.type]: reply.items.map(normalizeReply) };
  return `${reply.type} ${replaceIds(text(reply))}`;
}

function replaceIds(line: string): string {
  let result = line;
  for (const [value, name] of aliases) result = result.replaceAll(value, name);
  for (const [address, name] of aliases) {
    const port = address.split(':')[1];
    if (port !== undefined && result === port) result = `${name} alone`;
  }
  return result;
}

async function both(node: Node, protocol: string, line: string): Promise<[RespValue, RespValue]> {
  const { ours, theirs } = clients[node];
  for (const client of [ours, theirs]) await client.command('HELLO', protocol);
  const args = line.split(' ').map((arg) => {
    return [...aliases].find(([, name]) => name === arg)?.[0] ?? arg;
  });
  const fetchClientId = (i: number): string => {
    const ids = [...aliases].filter(([, name]) => name === line.split(' ')[2]);
    return ids[i]?.[0] ?? '';
  };
  const wordsFor = (i: number) =>
    args.map((arg, at) => (at === 2 && fetchClientId(i) !== '' ? fetchClientId(i) : arg));
  return [await ours.command(...wordsFor(0)), await theirs.command(...wordsFor(1))];
}

/** Returns the lines of CLUSTER NODES without the fields that vary: ping, pong, epoch and bus port. */
function nodeLines(reply: string): string[] {
  const lines = reply.split('\n').filter(Boolean);
  return lines
    .map((line) =>
      replaceIds(line)
        .replace(/@\d+/, '@bus')
        .replace(/ \d+ \d+ \d+ connected/, ' t t e connected'),
    )
    .toSorted();
}

describe.each(['2', '3'])('RESP%s', (protocol) => {
  describe.each(['master', 'replica'] as const)('on the %s', (node) => {
    test('replies like Redis to CLUSTER SLOTS', async () => {
      const [ours, theirs] = await both(node, protocol, 'CLUSTER SLOTS');
      expect(normalizeReply(ours)).toEqual(normalizeReply(theirs));
    });

    test.each(['CLUSTER MYID', 'CLUSTER KEYSLOT {a}b', 'CLUSTER COUNT-FAILURE-REPORTS <master>'])(
      'replies like Redis to %s',
      async (line) => {
        const [ours, theirs] = await both(node, protocol, line);
        expect(normalizeReply(ours)).toEqual(normalizeReply(theirs));
      },
    );

    test('replies like Redis to CLUSTER NODES', async () => {
      const [ours, theirs] = await both(node, protocol, 'CLUSTER NODES');
      expect(ours.type).toBe(theirs.type);
      // The main address of the replica's proxy is a further node, without slots.
      expect(nodeLines(text(ours)).filter((line) => !line.includes(proxies[1]!.address))).toEqual(
        nodeLines(text(theirs)),
      );
    });

    test('replies like Redis to CLUSTER REPLICAS', async () => {
      const [ours, theirs] = await both(node, protocol, 'CLUSTER REPLICAS <master>');
      const lines = (reply: RespValue) =>
        'items' in reply ? reply.items.map(text).flatMap(nodeLines) : [];
      expect(lines(ours)).toEqual(lines(theirs));
      expect(lines(ours)).toHaveLength(1);
      const [refused, referenceError] = await both(node, protocol, 'CLUSTER REPLICAS <replica>');
      expect(normalizeReply(refused)).toEqual(normalizeReply(referenceError));
    });

    test('replies like Redis to CLUSTER SHARDS', async () => {
      const [ours, theirs] = await both(node, protocol, 'CLUSTER SHARDS');
      // Proxies do not know the offsets of other proxies' servers.
      const comparable = (reply: RespValue) =>
        JSON.stringify(normalizeReply(reply)).replaceAll(
          /("bulk replication-offset"),"integer \d+"/g,
          '$1,"integer"',
        );
      // Valkey ends each shard with its ID.
      const expected = comparable(theirs).replace(
        /,\[?"bulk id","bulk [0-9a-f]{40}"\]?(?=\]\}\]\}$)/,
        '',
      );
      expect(comparable(ours)).toBe(expected);
    });

    test('replies like Redis to CLUSTER INFO', async () => {
      const [ours, theirs] = await both(node, protocol, 'CLUSTER INFO');
      const fields = (reply: RespValue) =>
        toRedis7Wording(text(reply))
          .split('\r\n')
          .filter((line) => !/^cluster_stats_messages_\w+_\w+:|_epoch:/.test(line))
          .map((line) => line.replace(/^(cluster_stats_messages_\w+):\d+$/, '$1'));
      expect(ours.type).toBe(theirs.type);
      const known = `known_nodes:${node === 'replica' ? 3 : 2}`;
      expect(fields(ours)).toEqual(
        fields(theirs).map((line) => line.replace('known_nodes:2', known)),
      );
    });

    test('replies to CLUSTER LINKS with an array', async () => {
      const [ours, theirs] = await both(node, protocol, 'CLUSTER LINKS');
      expect(ours).toEqual({ type: 'array', items: [] });
      expect(theirs.type).toBe('array');
    });
  });
});
