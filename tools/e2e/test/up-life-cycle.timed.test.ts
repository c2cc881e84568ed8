// Checks against the system's process list that `undermoon up` leaves nothing behind. The tests of apps/undermoon
// cover its output and its handling of each signal.
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import path from 'node:path';
import { freeClusterPort, until } from '@undermoon/testkit';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { isAlive, type ListedProcess, listProcesses, processTree } from '../src/process-list.ts';
import { UpCommand } from './up-command.ts';

const PORT = await freeClusterPort();
// up, its guard, a broker, two coordinators, two proxies, two Redis servers.
const PROCESS_COUNT = 9;

let cluster: UpCommand;
beforeEach(({ onTestFailed }) => {
  cluster = new UpCommand(PORT, '--shards', '1', '--spare', '0');
  const tails = (): void => console.error(cluster.formatLogTails());
  onTestFailed(tails);
});
afterEach(() => cluster.stop());

/** Lists the processes whose command line contains this test's directory or ports, regardless of their parent. */
async function ownProcesses(): Promise<readonly ListedProcess[]> {
  const marks = [cluster.cwd, ...Array.from({ length: 25 }, (_, i) => `127.0.0.1:${PORT + i}`)];
  marks.push(...Array.from({ length: 25 }, (_, i) => `127.0.0.1:${PORT + 1000 + i}`));
  return (await listProcesses()).filter(({ command }) =>
    marks.some((mark) => command.includes(mark)),
  );
}

async function expectNothingLeft(pids: readonly number[]): Promise<void> {
  expect(pids.filter(isAlive)).toEqual([]);
  expect(await ownProcesses()).toEqual([]);
}

async function startedTree(): Promise<readonly number[]> {
  const { pid } = await cluster.start();
  const tree = await processTree(pid);
  expect(tree).toHaveLength(PROCESS_COUNT);
  return tree.map((process_) => process_.pid);
}

async function hold(port: number): Promise<Server> {
  const server = createServer().listen(port, '127.0.0.1');
  await once(server, 'listening');
  return server;
}

describe('undermoon up', { timeout: 90_000 }, () => {
  it('stops all processes when killed, and the next run reports the leftover state it removes', async () => {
    const pids = await startedTree();
    const killedPid = cluster.ready.pid;
    await cluster.end('SIGKILL');
    await until('nothing is left', () => !pids.some(isAlive), { timeoutMs: 30_000 });
    expect(await ownProcesses()).toEqual([]);
    const next = cluster.launch();
    await expect
      .poll(() => next.stderr)
      .toContain(
        `cleaning up: the previous run (pid ${killedPid}) was killed; none of its processes are still running\n`,
      );
    await cluster.end('SIGINT');
    expect(await ownProcesses()).toEqual([]);
  });

  it('reports a port in use with its option, and leaves no process running', async () => {
    for (const [port, option] of [
      [PORT + 1, '--port'],
      [PORT + 1001, '--port'],
      [PORT + 21, '--broker-port'],
    ] as const) {
      const server = await hold(port);
      const { code, stdout, stderr } = await cluster.launch().ended;
      server.close();
      expect({ code, stdout }).toEqual({ code: 1, stdout: '' });
      expect(stderr).toContain(`port ${port}`);
      expect(stderr).toContain(option);
      expect(await ownProcesses()).toEqual([]);
    }
  });

  it('leaves no process running when interrupted during startup', async () => {
    const program = cluster.launch();
    await until('its child processes start', async () => (await ownProcesses()).length > 3, {
      timeoutMs: 60_000,
      intervalMs: 10,
    });
    const pids = (await processTree(program.pid)).map(({ pid }) => pid);
    expect(await cluster.end('SIGINT')).toMatchObject({ code: 0, stdout: '' });
    await expectNothingLeft(pids);
    expect(existsSync(path.join(cluster.cwd, '.undermoon', 'run.json'))).toBe(false);
  });

  it('leaves no process running when a server cannot start', async () => {
    const { code, stdout, stderr } = await cluster.launch('--engine', '/bin/false').ended;
    expect({ code, stdout }).toEqual({ code: 1, stdout: '' });
    expect(stderr).toContain('/bin/false');
    expect(await ownProcesses()).toEqual([]);
    expect(existsSync(path.join(cluster.cwd, '.undermoon', 'run.json'))).toBe(false);
  });
});
