// Starts the clusters that src/previous-release/record.ts has stopped, from their metadata and their servers' snapshots.
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';

import { RawClient } from '@undermoon/testkit';
import { getReplyItems, getReplyText } from '@undermoon/resp';
import { expect, it } from 'vitest';

import { untilHealthy } from '../../src/cluster-state.ts';
import { CURRENT } from '../../src/previous-release/checkout.ts';
import { MixedCluster, WAIT } from '../../src/previous-release/mixed-cluster.ts';
import {
  BALLAST_COUNT,
  DESTINATION,
  KEY_COUNT,
  listKeyPair,
  SOURCE,
  VALUE,
} from '../../src/previous-release/recorded-data.ts';
import { BUILDS, copyRecording, formatStoreFile } from './recordings.ts';

/** These have the journal of a move, where later ones have the records of transactions. */
const JOURNAL_BUILDS: readonly string[] = ['ed779f21', '0.1', '0.2'];

interface Dump {
  readonly all_proxies: Record<string, { readonly node_addresses: readonly string[] }>;
}

/** Starts the recorded cluster at new addresses. */
async function revive(cluster: MixedCluster, folder: string): Promise<void> {
  const body = readFileSync(`${folder}/metadata`, 'utf8').replace(/.*\n/, '');
  const addresses = new Map<string, string>();
  for (const [proxy, { node_addresses }] of Object.entries(
    (JSON.parse(body) as Dump).all_proxies,
  )) {
    const host = await cluster.addHost(CURRENT);
    addresses.set(proxy, host.address);
    for (const [index, address] of node_addresses.entries()) {
      const server = host.servers[index]!;
      addresses.set(address, server.address);
      copyFileSync(`${folder}/${address.split(':')[1]}.rdb`, `${server.dataDir}/dump.rdb`);
      await server.restart();
    }
  }
  const moved = body.replaceAll(/127\.0\.0\.1:\d+/g, (each) => addresses.get(each) ?? each);
  writeFileSync(`${cluster.directory}/metadata`, formatStoreFile(moved));
  await cluster.restartBroker(CURRENT);
  await cluster.restartCoordinators(CURRENT);
}

it.each(BUILDS)(
  'finishes the migration and the writes across shards of %s, and reads its compressed values',
  { timeout: 240_000 },
  async (build) => {
    await using cluster = await MixedCluster.create();
    await revive(cluster, `${copyRecording(build)}/cluster`);
    await untilHealthy(cluster, WAIT.timeoutMs);
    await using client = await RawClient.connect(cluster.hosts[0]!.standaloneAddress);
    const readList = async (key: string) =>
      getReplyItems(await client.command('LRANGE', key, '0', '-1')).map(getReplyText);
    await expect.poll(() => readList(SOURCE), { timeout: WAIT.timeoutMs }).toEqual(['job']);
    if (!JOURNAL_BUILDS.includes(build)) {
      const keys = [...listKeyPair('prepared'), ...listKeyPair('committed')];
      expect(await Promise.all(keys.map(readList))).toEqual([
        ['pushed'],
        ['pushed'],
        [],
        ['renamed'],
      ]);
    }
    await cluster.run(CURRENT, 'cluster', 'migrations', 'demo', '--resume', '--limit', '0');
    await cluster.run(CURRENT, 'cluster', 'scale', 'demo');

    const numbers = Array.from({ length: KEY_COUNT }, (_, n) => n);
    const values = await client.command('MGET', 'uncompressed', ...numbers.map((n) => `key:${n}`));
    expect(getReplyItems(values).map(getReplyText)).toEqual([
      VALUE,
      ...numbers.map((n) => VALUE + n),
    ]);
    expect([await readList(SOURCE), await readList(DESTINATION)]).toEqual([['job'], ['done']]);
    expect(getReplyItems(await client.command('KEYS', 'ballast:*'))).toHaveLength(BALLAST_COUNT);
    expect(await cluster.run(CURRENT, 'status')).toMatch(/demo: healthy.*\n *4 shards/);
  },
);
