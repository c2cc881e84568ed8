import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { findEngine, freePort } from '@undermoon/testkit';
import { startProcess, type MeasuredProcess } from './measured-process.ts';
import { KEY_COUNT } from './redis-benchmark.ts';
import { sendRedisCommand, waitForReply } from './redis-command.ts';
import { PRELOADED } from './workloads.ts';

/** A Redis server preloaded with the keys of all workloads. */
export interface RedisInstance {
  readonly port: number;
  readonly process: MeasuredProcess;
  stop(): Promise<void>;
}

export interface RedisPlan {
  readonly cores: string;
  /** Run as a single-node cluster that owns all slots. */
  readonly isCluster: boolean;
  /** Number of keys to preload per prefix. Default: KEY_COUNT. */
  readonly keyCount?: number;
  /** Additional server arguments. */
  readonly args?: readonly string[];
}

export async function startRedisInstance(plan: RedisPlan): Promise<RedisInstance> {
  const port = await freePort();
  const folder = mkdtempSync(path.join(tmpdir(), 'undermoon-bench-redis-'));
  const server = startProcess({
    command: engineLink(folder),
    args: [...(await serverArguments(port, folder, plan.isCluster)), ...(plan.args ?? [])],
    cores: plan.cores,
    cwd: folder,
  });
  const stop = async (): Promise<void> => {
    await server.stop();
    rmSync(folder, { recursive: true, force: true });
  };
  try {
    await waitForReply(port, server, ['PING']);
    if (plan.isCluster) await assignAllSlots(port, server);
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

async function serverArguments(
  port: number,
  folder: string,
  isCluster: boolean,
): Promise<string[]> {
  const address = ['--port', `${port}`, '--bind', '127.0.0.1', '--dir', folder];
  const limits = ['--maxclients', '20000', '--tcp-backlog', '1024'];
  return [
    ...address,
    ...limits,
    '--save',
    '',
    // The default cluster bus port would fall in the ephemeral port range.
    ...(isCluster ? ['--cluster-enabled', 'yes', '--cluster-port', `${await freePort()}`] : []),
  ];
}

/** Assigns all slots and waits for the node to start serving, which takes two seconds. */
async function assignAllSlots(port: number, server: MeasuredProcess): Promise<void> {
  await sendRedisCommand(port, 'CLUSTER', 'ADDSLOTSRANGE', '0', '16383');
  await waitForReply(port, server, ['CLUSTER', 'INFO'], (text) => {
    return text.includes('cluster_state:ok');
  });
}

const PRELOAD_SCRIPT =
  "for i = 0, ARGV[1] - 1 do redis.call('SET', ARGV[2] .. string.format('%012d', i), ARGV[3]) end";

async function preload(port: number, keyCount: number): Promise<void> {
  for (const { keyPrefix, valueBytes } of PRELOADED) {
    const value = 'v'.repeat(valueBytes);
    await sendRedisCommand(port, 'EVAL', PRELOAD_SCRIPT, '0', `${keyCount}`, keyPrefix, value);
  }
}
