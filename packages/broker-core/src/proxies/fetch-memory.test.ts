import { startScriptedPeer } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { address, storeWithCluster } from '../../test/store-fixture.ts';
import { fetchMemory, fetchClusterMemory } from './fetch-memory.ts';

const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;
const MEMORY = [
  '# Memory',
  'used_memory:5000',
  'used_memory_startup:2000',
  'maxmemory:9000',
  'maxmemory_policy:noeviction',
].join('\r\n');

test.each([
  ['what its servers say', MEMORY, { usedBytes: 3000, maxBytes: 9000, isEvicting: false }],
  ['that they have no limit', MEMORY.replace(':9000', ':0'), { maxBytes: null }],
  ['that they remove keys', MEMORY.replace('noeviction', 'allkeys-lru'), { isEvicting: true }],
  ['that they keep some', MEMORY.replace('noeviction', 'volatile-lru'), { isEvicting: false }],
  ['nothing', '# Memory', null],
])('parses %s', async (_, text, expected) => {
  const step = { expect: ['INFO', 'memory'], reply: bulk(text) };
  await using proxy = await startScriptedPeer({ connections: [[step]] });
  const memory = await fetchMemory(address(proxy.address));
  if (expected === null) expect(memory).toBeNull();
  else expect(memory).toMatchObject(expected);
});

test('cluster memory is known only if every master reports it', async () => {
  const cluster = [...storeWithCluster(4, 8).state.clusters.values()][0]!;
  const one = { usedBytes: 1, maxBytes: 5, isEvicting: false };
  expect(await fetchClusterMemory(cluster, async () => one)).toEqual({
    ...one,
    usedBytes: 4,
    maxBytes: 20,
  });
  let asked = 0;
  const silentOnce = async (): Promise<typeof one | null> => ((asked += 1) === 2 ? null : one);
  expect(await fetchClusterMemory(cluster, silentOnce)).toBeNull();
});
