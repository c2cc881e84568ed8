import { chmodSync, writeFileSync } from 'node:fs';
import path from 'node:path';

import { freeClusterPort } from '@undermoon/testkit';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';

import { Sandbox, filterRunning, listPids, waitForReady, until } from './running-up.ts';

const PORT = await freeClusterPort();
const PROXIES = `127.0.0.1:${PORT} 127.0.0.1:${PORT + 1}`;
const SMALL = ['--shards', '1', '--spare', '0'];

let sandbox: Sandbox;
beforeEach(() => {
  sandbox = new Sandbox(PORT);
});
afterEach(() => sandbox.dispose());

describe('undermoon up', () => {
  it('prints its progress and stops on Ctrl-C', async () => {
    const program = sandbox.up(...SMALL, '--cluster', 'mine');
    await until('the end of the ready text', () =>
      program.stdout.includes('Press Ctrl-C to stop.'),
    );
    const pids = [...sandbox.recorded().values()];
    expect(filterRunning(pids)).toHaveLength(8);
    program.kill('SIGINT');
    const end = await program.ended;
    expect(end).toMatchObject({ code: 0, stderr: '' });
    expect(filterRunning(pids)).toEqual([]);
    expect(end.stdout).toContain('writing and reading 1000 keys\n');
    expect(end.stdout).toMatch(/Cluster mine is ready \(started in \d+\.\d s\)\.\n/);
    expect(end.stdout).toContain(`  standalone    redis://127.0.0.1:${PORT + 2601} `);
    expect(end.stdout).toContain('  shape         1 shard with 1 replica\n');
    expect(end.stdout).toContain(`  proxies       ${PROXIES}\n`);
    expect(end.stdout).toMatch(
      new RegExp(`[ /](redis|valkey)-cli'? -c -p ${PORT} set greeting hello\n`),
    );
    expect(end.stdout).not.toContain('spare');
    expect(end.stdout).toMatch(/\n\d\d:\d\d:\d\d {2}stopping \(SIGINT\)\n$/);
  });

  it('cleans up after a run that was killed together with its watchdog, and outlives its broker', async () => {
    const program = sandbox.up(...SMALL, '--json', '--quiet');
    const info = await waitForReady(program);
    // Paused programs cannot notice that their parent exited, so only the watchdog would kill them.
    for (const { pid } of [...info.coordinators, ...info.proxies]) process.kill(pid, 'SIGSTOP');
    process.kill(sandbox.recorded().get('watchdog')!, 'SIGKILL');
    program.kill('SIGKILL');
    await program.ended;
    const servers = info.proxies.flatMap(({ redis }) => redis);
    expect(filterRunning(servers.map(({ pid }) => pid))).toHaveLength(2);
    const next = sandbox.up(...SMALL, '--json');
    const nextInfo = await waitForReady(next);
    expect(next.stderr).toContain(`the previous run (pid ${program.pid}) was killed and left `);
    for (const { pid, address } of servers) {
      expect(next.stderr).toContain(`redis-${address.split(':')[1]} (${pid})`);
    }
    expect(filterRunning(listPids(info))).toEqual([]);
    expect(filterRunning(listPids(nextInfo))).toHaveLength(7);

    process.kill(nextInfo.brokerPid, 'SIGKILL');
    for (const event of ['broker-exited', 'broker-unreachable']) {
      await until(event, () => next.stdout.includes(`"event":"${event}"`));
    }
    expect(filterRunning(listPids(nextInfo))).toHaveLength(6);
    next.kill('SIGHUP');
    expect((await next.ended).code).toBe(0);
    expect(filterRunning(listPids(nextInfo))).toEqual([]);
  });

  it('stops everything and shows the log when a process fails to start', async () => {
    const engine = path.join(sandbox.directory, 'broken-server');
    const script = '#!/bin/sh\n[ "$1" != --version ] || exec echo "Redis server v=9.9.9"\n';
    writeFileSync(engine, `${script}echo "cannot allocate anything" >&2\nexit 3\n`);
    chmodSync(engine, 0o755);
    const end = await sandbox.up(...SMALL, '--json', '--engine', engine).ended;
    expect(end).toMatchObject({ code: 1, stdout: '' });
    // The exit ends the start. The startup timeout would have another message.
    expect(end.stderr).toMatch(
      /undermoon: redis-\d+ \(127\.0\.0\.1:\d+\) exited with code 3; last log lines:\n {2}cannot allocate anything\n/,
    );
    expect(end.stderr).toMatch(/full log: \S+\/\.undermoon\/logs\/redis-\d+\.log\n$/);
    expect(sandbox.recorded()).toEqual(new Map());
    // The ports and the directory are free again. With --quiet, the ready line is the only output.
    const next = sandbox.up(...SMALL, '--quiet');
    const line = await next.firstLine;
    expect(line).toBe(`ready: cluster demo at ${PROXIES}, broker ${sandbox.broker}`);
    next.kill('SIGTERM');
    expect(await next.ended).toMatchObject({ code: 0, stdout: `${line}\n`, stderr: '' });
  });
});
