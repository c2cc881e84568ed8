import { keySlot, SLOT_COUNT, slotTags, until } from '@undermoon/testkit';
import { describe, expect, it } from 'vitest';
import { clusterDocument, type NodeDocument } from '../src/broker-http.ts';
import { openIoredis } from '../src/ioredis-client.ts';
import { queryFields, queryText } from '../src/query-node.ts';
import { openNodeRedis } from '../src/node-redis-client.ts';
import { startIdleCluster } from '../src/test-cluster.ts';
import { Workload } from '../src/workload.ts';
import { printedSeed, startNodes, useCluster } from './use-cluster.ts';

const WORK_MS = 3000;
const SLOTS_TIMEOUT_MS = 20_000;

// Four shards, so that two of the masters are behind proxies that are not among the clients' seeds.
const running = useCluster(() => startIdleCluster({ shards: 4, spareProxies: 0 }));

const CLIENTS = [
  { name: 'ioredis RESP3', open: openIoredis, protocol: 3 },
  { name: 'ioredis RESP2', open: openIoredis, protocol: 2 },
  { name: 'node-redis RESP3', open: openNodeRedis, protocol: 3 },
  { name: 'node-redis RESP2', open: openNodeRedis, protocol: 2 },
] as const;

describe('without faults', () => {
  it.each(CLIENTS)(
    'a mixed pipelined workload from $name gets no errors or wrong values',
    async (row) => {
      const { name, open, protocol } = row;
      const nodes = startNodes(running());
      const client = await open({ nodes, protocol, slotsTimeoutMs: SLOTS_TIMEOUT_MS });
      const seed = printedSeed(name);
      const label = name.replace(' ', '-');
      const workload = new Workload({ client, seed, label, cellCount: 640, batchSize: 32 });
      try {
        await workload.runFor(WORK_MS);
        await workload.verify();
        // Read the data back with the other client library.
        const other = await (open === openIoredis ? openNodeRedis : openIoredis)({
          nodes,
          protocol,
        });
        try {
          await workload.verify(other);
        } finally {
          await other.close();
        }
      } finally {
        await workload.pause();
        await client.close();
      }
      console.info(workload.summary());
      expect(workload.violations).toEqual([]);
      expect([...workload.stats.errorTexts]).toEqual([]);
      expect(client.connectionErrors).toEqual([]);
      expect(workload.stats.replies).toBeGreaterThan(500);
    },
  );

  it('every slot is stored on the master that the broker lists, and replicated', async () => {
    const nodes = startNodes(running());
    const writer = await openIoredis({ nodes, protocol: 3 });
    const reader = await openNodeRedis({ nodes, protocol: 3 });
    const keys = slotTags().map((tag, slot) => ({ key: `slot:{${tag}}`, slot }));
    try {
      expect(keys.every(({ key, slot }) => keySlot(key) === slot)).toBe(true);
      await forEachInParts(keys, async ({ key, slot }) => {
        expect(await writer.send(key, ['SET', key, `value of ${slot}`])).toBe('OK');
      });
      await forEachInParts(keys, async ({ key, slot }) => {
        expect(await reader.send(key, ['GET', key])).toBe(`value of ${slot}`);
      });
    } finally {
      await Promise.all([writer.close(), reader.close()]);
    }
    const document = await clusterDocument(running().brokerUrl, 'demo');
    expect(document.nodes).toHaveLength(8);
    for (let slot = 0; slot < SLOT_COUNT; slot += 127) {
      const key = keys[slot]?.key ?? '';
      const master = findOwner(document.nodes, slot);
      const replica = master.repl.peers[0]?.node_address ?? '';
      expect(await queryText(master.address, 'GET', key)).toBe(`value of ${slot}`);
      await until(
        `${key} is on its replica`,
        async () => (await queryText(replica, 'GET', key)) === `value of ${slot}`,
        { timeoutMs: 30_000 },
      );
    }
  });

  it('replicas have as many keys as their masters', async () => {
    const { nodes } = await clusterDocument(running().brokerUrl, 'demo');
    for (const master of nodes.filter(({ repl }) => repl.role === 'master')) {
      const replica = master.repl.peers[0]?.node_address ?? '';
      const size = await queryText(master.address, 'DBSIZE');
      expect(Number(size)).toBeGreaterThan(SLOT_COUNT / 4 - 1);
      await until(
        `${replica} has the ${size} keys of ${master.address}`,
        async () => (await queryText(replica, 'DBSIZE')) === size,
        { timeoutMs: 30_000 },
      );
      expect((await queryFields(replica, 'INFO', 'replication')).get('role')).toBe('slave');
    }
  });
});

function findOwner(nodes: readonly NodeDocument[], slot: number): NodeDocument {
  const owner = nodes.find(({ slots }) =>
    slots.some(({ range_list: ranges }) =>
      ranges.some(([start, end]) => start <= slot && slot <= end),
    ),
  );
  if (owner === undefined) throw new Error(`slot ${slot} has no owner`);
  return owner;
}

/** Processes 512 items at a time, so that the client pipelines them without queueing thousands. */
async function forEachInParts<T>(
  items: readonly T[],
  work: (item: T) => Promise<void>,
): Promise<void> {
  for (let start = 0; start < items.length; start += 512) {
    await Promise.all(items.slice(start, start + 512).map(work));
  }
}
