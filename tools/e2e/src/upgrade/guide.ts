// The steps of docs/guides/upgrade-from-0.6.md, in its order. Change both together.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { getReplyItems, getReplyText } from '@undermoon/resp';
import { until } from '@undermoon/testkit';
import { proxyEpoch, queryFields, queryNode, queryText } from '../query-node.ts';
import { CLUSTER, type Deployment, type Host, type Version, WAIT } from './deployment.ts';

/** How far an upgrade gets before it is rolled back. */
export const STAGES = ['some-proxies', 'proxies', 'coordinators', 'broker'] as const;
export type Stage = (typeof STAGES)[number];

export async function upgrade(system: Deployment, stage: Stage): Promise<void> {
  const { members, spares } = await system.listHosts();
  for (const spare of spares) await emptySpare(spare);
  await turnOffFailover(system);
  for (const hosts of [members, spares])
    for (const host of stage === 'some-proxies' ? hosts.slice(0, 1) : hosts)
      await replaceProxy(system, host, 'new');
  await turnOnFailover(system, stage === 'some-proxies' || stage === 'proxies' ? 'old' : 'new');
  if (stage !== 'broker') return;

  await system.stop(system.coordinator);
  writeFileSync(path.join(system.directory, 'metadata'), await system.request('GET', '/metadata'));
  await system.startBroker('new', { meta_filename: 'metadata' });
  await system.restartCoordinator('new');
  await waitForStatus(system);
  for (const { address } of members.flatMap(({ servers }) => servers)) {
    await until(
      'the server has its mark',
      async () => (await queryFields(address, 'INFO', 'keyspace')).has('db15'),
      WAIT,
    );
    await queryText(address, 'BGSAVE');
    await until(
      'the snapshot is complete',
      async () => (await queryText(address, 'INFO')).includes('rdb_bgsave_in_progress:0'),
      WAIT,
    );
  }
}

/** The first step of a rollback, and the only one that may move masters. */
export async function prepareRollback(system: Deployment): Promise<void> {
  if (system.broker.version === 'old') return;
  await system.runCommand('cluster', 'rebalance', CLUSTER, '--by', 'masters');
  await waitForStatus(system);
}

export async function rollBack(system: Deployment): Promise<void> {
  await system.stop(system.coordinator);
  if (system.broker.version === 'new') {
    await system.runCommand('metadata', 'dump', 'metadata-rollback');
    await system.startBroker('old', {
      meta_filename: 'metadata-rollback',
      recover_from_meta_file: 'true',
      auto_update_meta_file: 'true',
    });
  }
  assert.deepEqual(JSON.parse(await system.request('PUT', '/epoch/recovery')), {
    failed_addresses: [],
  });
  const epoch = Number(await system.request('GET', '/epoch'));
  await turnOffFailover(system);
  for (const { address } of system.hosts)
    await until(
      `${address} has the new epoch`,
      async () => (await proxyEpoch(address)) >= epoch,
      WAIT,
    );
  for (const { address } of system.servers)
    await until(
      `${address} has its own login`,
      async () => (await fetchConfig(address, 'masteruser')).get('masteruser') === '',
      WAIT,
    );
  for (const host of system.hosts)
    if (host.version === 'new') await replaceProxy(system, host, 'old');
  await turnOnFailover(system, 'old');
}

export async function emptySpare({ servers }: Host): Promise<void> {
  for (const { address } of servers)
    for (const command of ['FLUSHALL', 'SAVE']) await queryText(address, command);
}

/** Waits until the members have the current metadata, and every replica is connected to its master. */
export async function waitForCluster(system: Deployment): Promise<void> {
  const check = async (): Promise<true> => {
    const { epoch, nodes } = await system.fetchCluster();
    for (const { address, proxy_address: proxy, repl } of nodes) {
      assert.ok((await proxyEpoch(proxy)) >= epoch, `${proxy} has old metadata`);
      if (repl.role === 'master') continue;
      const info = await queryFields(address, 'INFO', 'replication');
      assert.equal(
        `${info.get('master_host')}:${info.get('master_port')}`,
        repl.peers[0]?.node_address,
      );
      assert.equal(info.get('master_link_status'), 'up', `${address} is disconnected`);
    }
    return true;
  };
  await until('the cluster is replicated', check, WAIT);
}

/** Waits until `undermoon status` shows every shard in sync, and no warning. */
export async function waitForStatus(system: Deployment): Promise<void> {
  const check = async (): Promise<true> => {
    const { nodes } = await system.fetchCluster();
    for (const { repl } of nodes)
      if (repl.role === 'master') assert.equal(repl.sync?.state, 'in-sync');
    const { problems } = JSON.parse(await system.runCommand('status', '--json')) as {
      problems: { severity: string }[];
    };
    assert.deepEqual(
      problems.filter(({ severity }) => severity !== 'info'),
      [],
    );
    return true;
  };
  await until('status reports no problem', check, { ...WAIT, intervalMs: 500 });
}

export async function fetchConfig(server: string, pattern: string): Promise<Map<string, string>> {
  const texts = getReplyItems(await queryNode(server, 'CONFIG', 'GET', pattern)).map(
    (item) => getReplyText(item) ?? '',
  );
  assert.notEqual(texts.length, 0);
  return new Map(
    texts.flatMap((text, index) => (index % 2 === 0 ? [[text, texts[index + 1] ?? '']] : [])),
  );
}

function turnOffFailover(system: Deployment): Promise<void> {
  return system.restartCoordinator('old', { disable_failover: 'true' });
}

async function turnOnFailover(system: Deployment, version: Version): Promise<void> {
  await system.stop(system.coordinator);
  for (const host of system.hosts) await system.register(host);
  assert.deepEqual(JSON.parse(await system.request('GET', '/failures')), { addresses: [] });
  await system.restartCoordinator(version);
}

async function replaceProxy(system: Deployment, host: Host, version: Version): Promise<void> {
  await system.restartProxy(host, version);
  await until('the proxy has metadata', async () => (await proxyEpoch(host.address)) > 0, WAIT);
  await waitForCluster(system);
}
