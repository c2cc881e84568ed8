import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';

import { parseNodeAddress } from '@undermoon/cluster-meta';
import { afterEach, beforeEach, expect, it } from 'vitest';

import { Child, readLogFile } from '../src/child.ts';
import { getProcessStartTime } from '../src/process-identity.ts';

let folder: string;

beforeEach(() => {
  folder = path.join(mkdtempSync(path.join(tmpdir(), 'undermoon-child-')), 'run');
  mkdirSync(folder);
});
afterEach(() => rmSync(path.dirname(folder), { recursive: true }));

function start(script: string): Child {
  return new Child({
    name: 'broker',
    kind: 'broker',
    address: parseNodeAddress('127.0.0.1:1')!,
    file: '/bin/sh',
    args: ['-c', script],
    cwd: '/',
    env: {},
    logFile: path.join(folder, 'broker.log'),
    printsReady: true,
  });
}

it('reports the exit code and the end of the log', async () => {
  const child = start('echo first >&2; echo last >&2; exit 3');
  await child.exited;
  expect(child.createExitError()).toMatchObject({
    code: 'CHILD_FAILED',
    message: [
      'broker (127.0.0.1:1) exited with code 3; last log lines:',
      '  first',
      '  last',
      `full log: ${path.join(folder, 'broker.log')}`,
    ].join('\n'),
  });
});

it('reports the exit even if the log was deleted', async () => {
  const child = start('read -r line; exit 3');
  rmSync(folder, { recursive: true });
  child.kill('SIGKILL');
  expect(await child.exited).toEqual({ code: null, signal: 'SIGKILL' });
  expect(child.createExitError().message).toContain('was killed by SIGKILL; its log is empty');
});

it.each(['SIGKILL', 'SIGTERM'] as const)('leaves no fork running after %s', async (signal) => {
  const child = start('sleep 60 & echo $! >&2; wait');
  const readForkPid = (): number => Number(readLogFile(child.spec.logFile));
  await expect.poll(readForkPid).toBeGreaterThan(0);
  child.kill(signal);
  await child.exited;
  await expect.poll(() => getProcessStartTime(readForkPid()), { timeout: 50_000 }).toBeNull();
});
