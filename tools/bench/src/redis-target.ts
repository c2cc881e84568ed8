import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { deriveRedisSettings, formatRedisFlags } from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';
import { findEngine, freePort, startRedisCluster } from '@undermoon/testkit';
import { pinProcess } from './machine.ts';
import { startProcess } from './measured-process.ts';
import { KEY_COUNT } from './redis-benchmark.ts';
import { sendRedisCommand, waitForReply } from './redis-command.ts';
import { PRELOADED } from './workloads.ts';

/** A Redis server preloaded with the keys of all workloads. */
export interface RedisInstance {
  readonly port: number;
  readonly process: { readonly pid: number };
  stop(): Promise<void>;
}

export interface RedisPlan {
  readonly cores: string;
  /** Number of keys to preload per prefix. Default: KEY_COUNT. */
  readonly keyCount?: number;
  /** Gives each master of a cluster one replica. */
  readonly hasReplicas?: boolean;
  /** Additional server arguments. */
  readonly args?: readonly string[];
}

const SETTINGS = [
  '--maxclients',
  '20000',
  '--tcp-backlog',
  '1024',
  ...formatRedisFlags(deriveRedisSettings({ isPersistent: false })),
];

export async function startRedisInstance(plan: RedisPlan): Promise<RedisInstance> {
  const port = await freePort();
  const folder = mkdtempSync(path.join(tmpdir(), 'undermoon-bench-redis-'));
  const address = ['--port', `${port}`, '--bind', '127.0.0.1', '--dir', folder];
  const server = startProcess({
    command: engineLink(folder),
    args: [...address, ...SETTINGS, ...(plan.args ?? [])],
    cores: plan.cores,
    cwd: folder,
  });
  const stop = async (): Promise<void> => {
    await server.stop();
    rmSync(folder, { recursive: true, force: true });
  };
  try {
    await waitForReply(port, server, ['PING']);
    await preload(port, plan.keyCount ?? KEY_COUNT);
  } catch (error) {
    await stop();
    throw error;
  }
  return { port, process: server, stop };
}

/** Symlinks the engine as redis-server, because the binary selects its mode by the name it is started under. */
function engineLink(folder: string): string {
  const engine = findEngine();
  const link = path.join(folder, 'redis-server');
  symlinkSync(engine.path, link);
  return link;
}

/** Starts a Redis Cluster whose masters share the slots evenly. */
export async function startClusterInstances(
  count: number,
  plan: RedisPlan,
): Promise<RedisInstance[]> {
  const getFirstSlot = (index: number): number => Math.round((index * SLOT_COUNT) / count);
  const slots = Array.from({ length: count }, (_, i) => [getFirstSlot(i), getFirstSlot(i + 1) - 1]);
  const { nodes } = await startRedisCluster({
    slots,
    args: SETTINGS,
    hasReplicas: plan.hasReplicas ?? false,
  });
  for (const { pid, port } of nodes) {
    pinProcess(pid, plan.cores);
    await preload(port, plan.keyCount ?? KEY_COUNT);
  }
  return nodes.map((node) => ({ port: node.port, process: node, stop: () => node.stop() }));
}

/** `pcall` skips the keys that belong to other nodes of a cluster. */
const PRELOAD_SCRIPT =
  "for i = 0, ARGV[1] - 1 do redis.pcall('SET', ARGV[2] .. string.format('%012d', i), ARGV[3]) end";

/** Writes `keyCount` keys of each kind. */
export async function preload(port: number, keyCount: number, kinds = PRELOADED): Promise<void> {
  for (const { keyPrefix, valueBytes } of kinds) {
    const value = 'v'.repeat(valueBytes);
    await sendRedisCommand(port, 'EVAL', PRELOAD_SCRIPT, '0', `${keyCount}`, keyPrefix, value);
  }
}
