import { readFileSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { stringKeySlot, SLOT_COUNT } from '@undermoon/slots';
import { RawClient, type RedisServer, startRedis, startRedisCluster } from '@undermoon/testkit';
import { ClusterLoad } from '../cluster-load.ts';
import { parseProcessCpu } from '../proc-text.ts';
import type { DataSet, MigrationResult } from './subject.ts';

export interface ServerPair {
  readonly source: RedisServer;
  readonly destination: RedisServer;
}

/** Migrates slots between two servers. */
export interface Migrator {
  /** The address that initially serves all slots. Default: the source server. */
  readonly address?: string;
  /** Processes whose CPU time counts, in addition to this process and its exited children. */
  readonly pids?: readonly number[];
  move(): Promise<void>;
  heldMs?(): readonly number[];
  stop?(): Promise<unknown>;
}

/** Slots 0 through this one are migrated. */
export const LAST_SLOT = 8191;
export const MIGRATION_TIMEOUT_MS = 600_000;
const WARM_UP_MS = 2000;
const BASELINE_MS = 5000;
/** Extra measuring time after the migration, for clients to follow the redirections. */
const FOLLOW_MS = 200;
const KEYS_PER_SCRIPT = 8192;
/** Creates ARGV[2] keys, numbered from ARGV[1]. */
const MIXED = `
for i = tonumber(ARGV[1]), tonumber(ARGV[1]) + tonumber(ARGV[2]) - 1 do
  for j = 1, 20 do
    if i % 3 == 0 then redis.call('HSET', 'key:' .. i, 'field' .. j, 'value ' .. i)
    elseif i % 3 == 1 then redis.call('ZADD', 'key:' .. i, j, 'member ' .. j .. i)
    else redis.call('XADD', 'key:' .. i, j .. '-1', 'field', 'value ' .. i) end
  end
end`;

/** Fills a new server, migrates half of its slots to another one and returns the measurements. */
export async function measureMigration(
  { engine, isCluster }: { readonly engine: string | null; readonly isCluster: boolean },
  data: DataSet,
  prepare: (pair: ServerPair) => Migrator | Promise<Migrator>,
): Promise<MigrationResult> {
  const args = ['--enable-debug-command', 'yes'];
  const options = engine === null ? { args } : { args, engine };
  const [source, destination] = isCluster
    ? (await startRedisCluster({ ...options, slots: [[0, SLOT_COUNT - 1], []] })).nodes
    : await Promise.all([startRedis(options), startRedis(options)]);
  if (destination === undefined) throw new Error('the cluster has only one node');
  let migrator: Migrator | undefined;
  try {
    await fill(source, data);
    const pair = { source, destination };
    migrator = await prepare(pair);
    return await measure(pair, data, migrator);
  } finally {
    await migrator?.stop?.();
    await Promise.all([source.stop(), destination.stop()]);
  }
}

async function measure(
  pair: ServerPair,
  data: DataSet,
  migrator: Migrator,
): Promise<MigrationResult> {
  const { address = pair.source.address, pids = [] } = migrator;
  const { clients, keys, valueBytes } = data;
  // With clients, this process's CPU time is load generation and is excluded.
  const cpuNow = (): readonly number[] => [
    readCpuSeconds(pair.source.pid),
    readCpuSeconds(pair.destination.pid),
    pids.reduce(
      (sum, pid) => sum + readCpuSeconds(pid),
      readCpuSeconds(process.pid, clients === undefined),
    ),
  ];
  if (clients === undefined) return timed(migrator, cpuNow);
  const randomKey = (): { slot: number; key: string } => {
    const key = `key:${Math.floor(Math.random() * keys)}`;
    return { slot: stringKeySlot(key), key };
  };
  const owners = Array.from({ length: SLOT_COUNT }, () => address);
  const load = new ClusterLoad({ clients, randomKey, valueBytes: valueBytes ?? 0, owners });
  try {
    await wait(WARM_UP_MS);
    load.take();
    await wait(BASELINE_MS);
    const before = load.take();
    const figures = await timed(migrator, cpuNow);
    await wait(FOLLOW_MS);
    return {
      ...figures,
      clients: { before, during: load.take(), heldMs: migrator.heldMs?.() ?? [] },
    };
  } finally {
    load.stop();
  }
}

async function timed(
  migrator: Migrator,
  cpuNow: () => readonly number[],
): Promise<MigrationResult> {
  const before = cpuNow();
  const since = performance.now();
  await migrator.move();
  const elapsed = (performance.now() - since) / 1000;
  const [sourceCpu = 0, destinationCpu = 0, migratorCpu = 0] = cpuNow().map(
    (seconds, index) => seconds - (before[index] ?? 0),
  );
  return { elapsed, sourceCpu, destinationCpu, migratorCpu, clients: null };
}

async function fill(server: RedisServer, { keys, valueBytes }: DataSet): Promise<void> {
  await using client = await RawClient.connect(server.address);
  if (valueBytes !== null) {
    await client.command('DEBUG', 'POPULATE', `${keys}`, 'key', `${valueBytes}`);
    return;
  }
  for (let from = 0; from < keys; from += KEYS_PER_SCRIPT) {
    await client.command('EVAL', MIXED, '0', `${from}`, `${KEYS_PER_SCRIPT}`);
  }
}

/** Returns CPU seconds including exited children, because Valkey migrates slots in a child process. */
function readCpuSeconds(pid: number, isOwnCounted = true): number {
  const { ownUs, endedChildrenUs } = parseProcessCpu(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  return ((isOwnCounted ? ownUs : 0) + endedChildrenUs) / 1e6;
}
