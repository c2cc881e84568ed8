import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

import { RawClient, startProgram, until } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';

import { startCluster, type LocalCluster } from '../src/index.ts';
import { getProcessStartTime } from '../src/process-identity.ts';

// They hash to both halves of the slot range.
const KEYS = ['a', 'b', 'c', 'd'];

/** Sends one command per key through the standalone port, without any retry. */
async function sendToAll(cluster: LocalCluster, command: string): Promise<unknown[]> {
  await using client = await RawClient.connect(new URL(cluster.url).host);
  const replies = [];
  for (const key of KEYS) replies.push(await client.command(command, key));
  return replies;
}

it('serves every key as soon as a kill, a restart or a scaling has resolved', async () => {
  await using cluster = await startCluster();
  let count = 0;
  const increment = async (): Promise<void> => {
    const value = ++count;
    expect(await sendToAll(cluster, 'INCR')).toEqual(KEYS.map(() => ({ type: 'integer', value })));
  };
  const { url } = cluster;
  await increment();

  const killed = await cluster.killHost();
  await increment();
  expect(cluster.url).toBe(url);
  expect(cluster.seeds).toEqual([{ host: '127.0.0.1', port: cluster.proxies[0]!.port }]);
  await expect(cluster.killHost()).rejects.toThrow('it has the only copy of its data');
  await expect(cluster.killHost(2)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });

  await cluster.restartHost(killed);
  await increment();

  // "b" is in slot 3300, on the host behind the URL.
  expect(await cluster.killHost({ key: 'b' })).toBe(cluster.proxies[0]);
  expect(cluster.url).not.toBe(url);
  await increment();

  await cluster.scale({ shards: 4 });
  await increment();
  expect(cluster.proxies).toHaveLength(5);
  expect(cluster.seeds).toHaveLength(4);
}, 240_000);

it('leaves no process and no directory behind when its process is killed', async () => {
  const program = startProgram(fileURLToPath(new URL('idle-cluster.ts', import.meta.url)), []);
  onTestFinished(() => program.kill('SIGKILL'));
  const { directory, pids } = JSON.parse(await program.firstLine) as {
    directory: string;
    pids: number[];
  };
  const listRunning = (): number[] => pids.filter((pid) => getProcessStartTime(pid) !== null);
  expect(listRunning()).toHaveLength(4);
  program.kill('SIGKILL');
  await until('nothing is left', () => listRunning().length === 0 && !existsSync(directory), {
    timeoutMs: 30_000,
  });
}, 120_000);
