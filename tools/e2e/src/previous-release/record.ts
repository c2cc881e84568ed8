// Records what the programs of a built checkout store, for test/releases:
//
//   pnpm e2e record <checkout> tools/e2e/test/releases/<name>
//
// It runs on the Redis 7 in PATH, whose snapshots every server can load.
import assert from 'node:assert/strict';
import { copyFileSync, cpSync, mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { KubernetesObject } from '@undermoon/kubernetes-client';
import type * as OperatorCore from '@undermoon/operator-core';
import { silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { findHelm, RawClient, until } from '@undermoon/testkit';
import { parseAllDocuments } from 'yaml';
import { TestedCluster } from '../kubernetes/cluster.ts';
import { stubTarget } from '../kubernetes/stub/stub-world.ts';
import { queryText } from '../query-node.ts';
import { runIn } from './checkout.ts';
import { MixedCluster, WAIT } from './mixed-cluster.ts';
import { leaveTransactions } from './record-transactions.ts';
import {
  BALLAST_COUNT,
  DESTINATION,
  KEY_COUNT,
  listKeyPair,
  SOURCE,
  VALUE,
} from './recorded-data.ts';

/** A refusal would expire long before a test loads it. */
const KEEP_REFUSALS = `redis.call('SELECT', 15)
for _, key in ipairs(redis.call('KEYS', 'undermoon:txn:*')) do redis.call('PERSIST', key) end
return 'OK'`;

const [root = '', folder = ''] = process.argv.slice(2).map((each) => path.resolve(each));
mkdirSync(path.join(folder, 'cluster'), { recursive: true });
await recordCluster();
await recordResource();

/** Stops a cluster abruptly, in the middle of a slot migration and of transactions across shards. */
async function recordCluster(): Promise<void> {
  await using cluster = await MixedCluster.start(root);
  const run = (line: string): Promise<string> => cluster.run(root, ...line.split(' '));
  const keep = (name: string): void =>
    cpSync(path.join(cluster.directory, name), path.join(folder, 'cluster', name), {
      recursive: true,
    });
  const port = cluster.hosts[0]?.standaloneAddress ?? '';
  await using client = await RawClient.connect(port);
  await client.command('SET', 'uncompressed', VALUE);
  await run('cluster config set demo compression_strategy allow_all --yes');
  for (let n = 0; n < KEY_COUNT; n++) await client.command('SET', `key:${n}`, VALUE + n);
  await client.command('RPUSH', SOURCE, 'job');
  await run('backup init demo archive --key-file backup.key');
  await run('backup snapshot demo archive --key-file backup.key');
  // These keep the migration running until it is paused.
  for (let n = 0; n < BALLAST_COUNT; n++) await client.command('SADD', `ballast:${n}`, 'x');
  await run('cluster config set demo migration_bytes_per_second 1');
  await run('cluster scale demo --shards 4 --detach');
  const servers = cluster.hosts.flatMap((host) => host.servers);
  const addresses = servers.map(({ address }) => address);
  const untilKey = (database: string, pattern: string): Promise<unknown> =>
    until(
      pattern,
      () => Promise.any(addresses.map((each) => findKey(each, database, pattern))),
      WAIT,
    );
  await until('the migration is paused', () => run('cluster migrations demo --pause'), WAIT);
  await untilKey('15', 'undermoon:migrations');

  await client.command('RPUSH', DESTINATION, 'done');
  await client.command('RPUSH', listKeyPair('committed')[0], 'renamed');
  await leaveTransactions(cluster);
  await cluster.killPrograms();
  for (const address of addresses) {
    await queryText(address, 'CONFIG', 'SET', 'replica-read-only', 'no');
    await queryText(address, 'EVAL', KEEP_REFUSALS, '0');
    await queryText(address, 'SAVE');
  }

  for (const { port: number, dataDir } of servers)
    copyFileSync(path.join(dataDir, 'dump.rdb'), path.join(folder, 'cluster', `${number}.rdb`));
  for (const name of ['metadata', 'metadata.audit', 'backup.key', 'archive']) keep(name);
}

/** Resolves to the server's address if it has such a key, and rejects otherwise. */
async function findKey(address: string, database: string, pattern: string): Promise<string> {
  const script = "redis.call('select', ARGV[1]) return #redis.call('keys', ARGV[2])";
  assert.notEqual(await queryText(address, 'EVAL_RO', script, '0', database, pattern), '0');
  return address;
}

/** Saves the charts' values, and a resource as the API server has it after the operator has made it ready. */
async function recordResource(): Promise<void> {
  const charts = path.join(root, 'apps/undermoon-operator/charts');
  mkdirSync(path.join(folder, 'kubernetes'));
  for (const name of ['undermoon-operator', 'undermoon-cluster'])
    copyFileSync(`${charts}/${name}/values.yaml`, `${folder}/kubernetes/${name}.values.yaml`);
  const spec = {
    shards: 2,
    replicasPerShard: 2,
    maxMemory: 512,
    durability: 'replicated_strict',
    failoverMaxLoss: 10,
    settings: { proxy: { slowlog_len: '5' } },
    redisArgs: ['--hz', '20'],
    podAnnotations: { team: 'cache' },
    externalAccess: { type: 'LoadBalancer' },
    resources: { proxy: { limits: { memory: '1Gi' } } },
    persistence: { size: '2Gi' },
  };
  const values = ['--set-json', `cluster=${JSON.stringify(spec)}`];
  const chart = `${charts}/undermoon-cluster`;
  const text = runIn(root, findHelm() ?? 'helm', 'template', 'demo', chart, ...values);
  const rendered = parseAllDocuments(text).map((each) => each.toJS() as KubernetesObject);
  const { createOperator, UNDERMOON } = (await import(
    path.join(root, 'packages/operator-core/src/index.ts')
  )) as typeof OperatorCore;
  const target = await stubTarget();
  const { kubernetes } = target;
  const options = {
    address: '127.0.0.1:0',
    image: 'localhost/undermoon',
    leaseNamespace: 'default',
  };
  const operator = createOperator({
    ...options,
    kubernetes,
    identity: 'recorder',
    namespaces: [],
    clock: systemClock,
    logger: silentLogger,
  });
  await operator.listen();
  const resource = rendered.find(({ kind }) => kind === UNDERMOON.kind) ?? assert.fail(text);
  await until('the resource is accepted', () => kubernetes.create(UNDERMOON, resource), WAIT);
  const cluster = new TestedCluster(target, 'default', 'demo', {});
  await cluster.untilReady(WAIT.timeoutMs);
  const stored = JSON.stringify(await cluster.object(), null, 2);
  writeFileSync(`${folder}/kubernetes/resource.json`, `${stored}\n`);
  await operator.close();
  await target.close();
}
