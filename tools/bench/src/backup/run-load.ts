import { statSync } from 'node:fs';
import path from 'node:path';
import { clusterDocument } from '@undermoon/e2e/broker-http';
import { startIdleCluster } from '@undermoon/e2e/test-cluster';
import type { LocalCluster } from '@undermoon/local-cluster';
import { getReplyText } from '@undermoon/resp';
import { RedisControlClient } from '@undermoon/resp/node';
import { startRedis } from '@undermoon/testkit';
import { buildCluster } from '../programs.ts';
import { renderMarkdown } from '../render.ts';
import { median } from '../statistics.ts';
import { BackupCli } from './backup-cli.ts';
import { buildFillScript, LOAD_SHAPES, type LoadShape } from './load-shapes.ts';

/** Options of `bench load`. */
export interface LoadCommand {
  readonly isBuilt: boolean;
  readonly rounds: number;
  readonly only: readonly string[];
}

/** Durations in seconds. */
type Round = Readonly<Record<'load' | 'import' | 'restore', number>>;

const RATIO_GOAL = 3;
const TIMEOUT_MS = 600_000;

/** Runs `bench load` and returns its exit code: 1 when a goal is missed. */
export async function runLoad({ isBuilt, rounds, only }: LoadCommand): Promise<number> {
  const names = LOAD_SHAPES.map(({ name }) => name);
  const unknown = only.find((name) => !names.includes(name));
  if (unknown !== undefined) throw new Error(`--only ${unknown}: expected ${names.join(', ')}`);
  if (isBuilt) buildCluster();
  await using cluster = await startIdleCluster({
    preset: 'production',
    shards: 3,
    spareProxies: 0,
  });
  const rows: string[][] = [];
  let isMet = true;
  for (const shape of LOAD_SHAPES.filter(({ name }) => only.length === 0 || only.includes(name))) {
    const { fileBytes, samples } = await measureShape(cluster, shape, rounds);
    const formatSeconds = (name: keyof Round): string =>
      `${median(samples.map((one) => one[name])).toFixed(2)} s`;
    const cells = (['import', 'restore'] as const).flatMap((name) => {
      const ratio = median(samples.map((one) => one[name] / one.load));
      isMet &&= ratio <= RATIO_GOAL;
      return [formatSeconds(name), ratio.toFixed(1)];
    });
    const data = `${shape.keyCount.toLocaleString('en')} ${shape.description}`;
    rows.push([data, `${Math.round(fileBytes / 1e6)} MB`, formatSeconds('load'), ...cells]);
  }
  const title = `Loading three shards with one replica each; the goal is a ratio of ${RATIO_GOAL}`;
  const head = ['keys', 'file', 'one server', 'import', 'ratio', 'restore', 'ratio'];
  process.stdout.write(renderMarkdown([{ title, head, rows }]));
  return isMet ? 0 : 1;
}

async function measureShape(
  cluster: LocalCluster,
  shape: LoadShape,
  rounds: number,
): Promise<{ fileBytes: number; samples: Round[] }> {
  const cli = new BackupCli();
  const file = path.join(cli.directory, 'dump.rdb');
  await using source = await startRedis({ args: ['--dir', cli.directory] });
  await call(source.address, 'EVAL', buildFillScript(shape), '0');
  await call(source.address, 'SAVE');
  await source.stop();
  const samples: Round[] = [];
  while (samples.length < rounds) {
    const startedAt = performance.now();
    await using server = await startRedis({
      args: ['--dir', cli.directory],
      readyTimeoutMs: TIMEOUT_MS,
    });
    const load = (performance.now() - startedAt) / 1000;
    await checkKeyCount([server.address], shape);
    await server.stop();
    const imported = await cli.import(cluster, file);
    await checkCluster(cluster, shape);
    if (samples.length === 0) await cli.takeFirstSnapshot(cluster);
    await flush(cluster);
    const round = { load, import: imported, restore: await cli.restore(cluster) };
    await checkCluster(cluster, shape);
    await flush(cluster);
    samples.push(round);
    process.stderr.write(
      `${shape.name}: ${Object.values(round)
        .map((seconds) => seconds.toFixed(2))
        .join(' ')}\n`,
    );
  }
  return { fileBytes: statSync(file).size, samples };
}

async function listServers({ brokerUrl, name }: LocalCluster, role: string): Promise<string[]> {
  const { nodes } = await clusterDocument(brokerUrl, name);
  return nodes.filter(({ repl }) => repl.role === role).map(({ address }) => address);
}

/** The replicas come first, so that they get no time to catch up. */
async function checkCluster(cluster: LocalCluster, shape: LoadShape): Promise<void> {
  for (const role of ['replica', 'master'])
    await checkKeyCount(await listServers(cluster, role), shape);
}

async function checkKeyCount(addresses: readonly string[], { keyCount }: LoadShape): Promise<void> {
  const sizes = await Promise.all(addresses.map((address) => call(address, 'DBSIZE')));
  const count = sizes.reduce((sum, size) => sum + Number(size), 0);
  if (count !== keyCount)
    throw new Error(`${addresses.join(', ')} have ${count} of ${keyCount} keys`);
}

/** Returns once all servers have freed the memory, which would otherwise slow the next sample. */
async function flush(cluster: LocalCluster): Promise<void> {
  for (const address of await listServers(cluster, 'master'))
    await call(address, 'FLUSHDB', 'SYNC');
  for (const address of await listServers(cluster, 'replica')) await call(address, 'PING');
  await cluster.waitUntilHealthy();
}

async function call(address: string, ...command: [string, ...string[]]): Promise<string | null> {
  const client = new RedisControlClient({
    address,
    connectTimeoutMs: TIMEOUT_MS,
    commandTimeoutMs: TIMEOUT_MS,
  });
  const reply = await client.call(command).finally(() => client.destroy());
  if (!reply.ok) throw new Error(`${command[0]} failed on ${address}: ${reply.message}`);
  return getReplyText(reply.value);
}
