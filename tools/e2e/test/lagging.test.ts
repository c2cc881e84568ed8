// A replica falls behind, and then the host of its master fails.
import { RawClient, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { clusterDocument } from '../src/broker-http.ts';
import { untilHealthy } from '../src/cluster-state.ts';
import { programFile } from '../src/programs.ts';
import { runTool, UNCACHED_ENV } from '../src/run-tool.ts';
import { crashHost, getProxy, startTestCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const WAIT = { timeoutMs: 60_000 };
/** It is in the first shard. */
const KEY = '{b}';

const running = useCluster(() => startTestCluster({ spareProxies: 0, durability: 'async' }));

/** Runs the CLI, and returns its output on one line. */
async function undermoon(...argv: readonly string[]): Promise<string> {
  const args = [programFile('undermoon'), ...argv, '--broker', running().brokerUrl];
  const { stdout } = await runTool(process.execPath, args, {
    ...WAIT,
    cwd: running().directory,
    env: UNCACHED_ENV,
  });
  return stdout.replaceAll(/\s+/g, ' ');
}

it('promotes a lagging replica, and states what may be lost', { timeout: 240_000 }, async () => {
  const cluster = running();
  await undermoon('cluster', 'config', 'set', 'demo', 'failover_max_loss', '600', '--yes');
  const { nodes } = await untilHealthy(cluster, WAIT.timeoutMs);
  const master = nodes.find(({ slots }) => slots.length > 0)!;
  const [peer] = master.repl.peers;
  const replica = getProxy(cluster, peer!.proxy_address).redis.find(
    ({ address }) => address === peer!.node_address,
  )!;
  await using writer = await RawClient.connect(master.proxy_address);
  await writer.command('SET', KEY, 'before');
  await using reader = await RawClient.connect(replica.address);
  await until(
    'the replica has the key',
    async () => {
      const reply = await reader.command('EXISTS', KEY);
      return reply.type === 'integer' && Number(reply.value) === 1;
    },
    WAIT,
  );

  replica.pause();
  const readRecord = async (): Promise<{ state: string; version: number } | undefined> => {
    const document = await clusterDocument(cluster.brokerUrl, 'demo');
    return document.nodes.find(({ address }) => address === master.address)?.repl.sync;
  };
  const { version } = await until(
    'the replica is lagging',
    async () => {
      const record = await readRecord();
      return record?.state === 'lagging' && record;
    },
    WAIT,
  );
  // By then the lease from the replica has expired.
  await until(
    'the broker lease is renewed',
    async () => ((await readRecord())?.version ?? 0) > version + 1,
    WAIT,
  );
  expect(await writer.command('SET', `${KEY}lagging`, '1')).toMatchObject({ value: 'OK' });

  await crashHost(getProxy(cluster, master.proxy_address));
  replica.resume();
  await using client = await RawClient.connect(peer!.proxy_address);
  await until(
    'the replica serves the key',
    async () => {
      const reply = await client.command('GET', KEY);
      return reply.type === 'bulk' && String(reply.value) === 'before';
    },
    WAIT,
  );
  // The broker lease adds 3 s.
  expect(await undermoon('status')).toMatch(
    /may have lost up to 603 s of the writes that \S+ has acknowledged since about \S+, because a lagging replica was promoted/,
  );
  expect(await undermoon('events', '--raw', '--since', '1h')).toMatch(
    /is lagging.*while lagging, and up to 603 s of/,
  );
});
