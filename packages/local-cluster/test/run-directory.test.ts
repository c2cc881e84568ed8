import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import {
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';

import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';

import { markFirstStart } from '../src/kept-cluster.ts';
import { recordRunId } from '../src/run-ids.ts';
import { getProcessStartTime } from '../src/process-identity.ts';
import { createRunFile, readRunFile, getRunFilePath, type RunRecord } from '../src/run-file.ts';
import { claimRunDirectory } from '../src/run-directory.ts';

const RUN = { broker: 'http://127.0.0.1:7799', cluster: 'demo' };
const GONE = { name: 'up', pid: 2_000_000_000, start: 'long ago' };

let directory: string;
let notes: string[];
const sleepers: ChildProcess[] = [];

beforeEach(() => {
  directory = path.join(mkdtempSync(path.join(tmpdir(), 'undermoon-folder-')), 'run');
  notes = [];
});
afterEach(() => {
  for (const child of sleepers.splice(0)) child.kill('SIGKILL');
  rmSync(path.dirname(directory), { recursive: true });
});

const claim = () => claimRunDirectory({ directory, onWarning: (text) => notes.push(text) });

function sleeper(): ChildProcess & { readonly pid: number } {
  const child = spawn('sleep', ['600'], { stdio: 'ignore', detached: true });
  sleepers.push(child);
  if (child.pid === undefined) throw new Error('sleep cannot be run');
  return Object.assign(child, { pid: child.pid });
}

/** Creates the directory of a killed run that left processes behind. */
async function abandoned(processes: RunRecord['processes']): Promise<void> {
  await claim();
  createRunFile(directory, { self: GONE, ...RUN, processes });
}

it('creates the directory, records processes, and removes the run file on release', async () => {
  const folder = await claim();
  folder.begin(RUN);
  const child = sleeper();
  folder.add('redis-8001', child.pid);
  const self = { name: 'up', pid: process.pid, start: getProcessStartTime(process.pid) };
  const recorded = { name: 'redis-8001', pid: child.pid, start: getProcessStartTime(child.pid) };
  expect(readRunFile(directory)).toMatchObject({ self, ...RUN, processes: [recorded] });
  folder.remove(child.pid);
  expect(readRunFile(directory)).toMatchObject({ processes: [] });
  folder.release();
  expect(readRunFile(directory)).toBe('none');
  expect(readdirSync(directory).toSorted()).toEqual(['.gitignore', 'logs']);
});

it('hides the data from other users', async () => {
  mkdirSync(directory, 0o755);
  const folder = await claim();
  expect(statSync(folder.createDataDirectory('redis-8001')).mode & 0o077).toBe(0);
});

it('trusts neither the directory nor the run file of another user', async () => {
  await abandoned([]);
  const uid = process.getuid?.() ?? 0;
  if (uid === 0) {
    for (const file of [directory, getRunFilePath(directory)]) chownSync(file, 1, 1);
  } else {
    const spy = vi.spyOn(process, 'getuid').mockReturnValue(uid + 1);
    onTestFinished(() => spy.mockRestore());
  }
  expect(readRunFile(directory)).toBe('damaged');
  await expect(claim()).rejects.toThrow('belongs to another user');
});

it('tolerates deletion of the directory', async () => {
  const folder = await claim();
  folder.begin(RUN);
  const child = sleeper();
  folder.add('redis-8001', child.pid);
  rmSync(directory, { recursive: true });
  folder.remove(child.pid);
  folder.release();
  expect(readRunFile(directory)).toBe('none');
});

it('rejects a directory that is in use, and reports the process ID', async () => {
  const folder = await claim();
  folder.begin(RUN);
  await expect(claim()).rejects.toMatchObject({ code: 'DIRECTORY_IN_USE' });
  await expect(claim()).rejects.toThrow(`(pid ${process.pid}) is running in ${directory}`);
  expect(() => folder.begin(RUN)).toThrow('another "undermoon up" is starting in');
});

it('kills and reports the leftovers of a killed run', async () => {
  const child = sleeper();
  await abandoned([
    { name: 'redis-8001', pid: child.pid, start: getProcessStartTime(child.pid) ?? '' },
  ]);
  const ended = once(child, 'exit');
  await claim();
  expect(await ended).toEqual([null, 'SIGKILL']);
  expect(notes).toEqual([
    `cleaning up: the previous run (pid ${GONE.pid}) was killed and left redis-8001 (${child.pid}) running; killing them`,
  ]);
});

it('never kills an unrelated process with a reused ID', async () => {
  const child = sleeper();
  await abandoned([{ name: 'redis-8001', pid: child.pid, start: 'an earlier time' }]);
  await claim();
  expect(notes).toEqual([
    `cleaning up: the previous run (pid ${GONE.pid}) was killed; none of its processes are still running`,
  ]);
  expect(getProcessStartTime(child.pid)).not.toBeNull();
});

it('warns about a corrupt run file and continues', async () => {
  for (const text of ['', '{', '[]', '{"format":"undermoon-run-1"}', '{"format":"other-2"}']) {
    await claim();
    writeFileSync(getRunFilePath(directory), text);
    await claim();
    expect(notes.splice(0)).toEqual([expect.stringContaining('run.json is corrupt')]);
  }
});

it.each([
  ['run.json', '{"format":"undermoon-run-2"}', /newer release .* Use that release/],
  ['cluster.json', '{"format":"undermoon-cluster-10"}', /newer release .* Use that release/],
  ['cluster.json', '{"format":"undermoon-cluster-1","plan":{}}', /is damaged/],
])('changes nothing in a directory whose %s is %s', async (name, text, message) => {
  const folder = await claim();
  folder.createDataDirectory('redis-8001');
  writeFileSync(path.join(directory, name), text);
  const names = readdirSync(directory);
  await expect(claim()).rejects.toThrow(message);
  await expect(claim()).rejects.not.toThrow(/delete|remove/i);
  expect(readdirSync(directory)).toEqual(names);
});

it('keeps the data of a cluster that has lost its file, unless it never became ready', async () => {
  const server = (await claim()).createDataDirectory('redis-8001');
  recordRunId(server, 'a'.repeat(40));
  await expect(claim()).rejects.toThrow('cluster.json is missing');
  expect(readdirSync(server)).toHaveLength(1);
  markFirstStart(directory);
  await claim();
  expect(readdirSync(directory).toSorted()).toEqual(['.gitignore', 'logs']);
});

it('empties a directory that it created', async () => {
  const folder = await claim();
  writeFileSync(path.join(folder.createDataDirectory('redis-8001'), 'dump.rdb'), 'x');
  writeFileSync(path.join(folder.logs, 'broker.log'), 'x');
  await claim();
  expect(readdirSync(directory).toSorted()).toEqual(['.gitignore', 'logs']);
  expect(readdirSync(folder.logs)).toEqual([]);
});

it('rejects a directory with unrelated files and leaves it unchanged', async () => {
  mkdirSync(directory);
  writeFileSync(path.join(directory, 'thesis.txt'), 'x');
  await expect(claim()).rejects.toMatchObject({ code: 'DIRECTORY_NOT_EMPTY' });
  await expect(claim()).rejects.toThrow('contains unrelated files (such as thesis.txt)');
  writeFileSync(path.join(directory, '.gitignore'), 'node_modules\n');
  rmSync(path.join(directory, 'thesis.txt'));
  await expect(claim()).rejects.toMatchObject({ code: 'DIRECTORY_NOT_EMPTY' });
  expect(readdirSync(directory)).toEqual(['.gitignore']);
});

it('reports a directory that cannot be created', async () => {
  writeFileSync(directory, 'a file');
  await expect(claim()).rejects.toMatchObject({
    code: 'DIRECTORY_UNUSABLE',
    message: `options.directory: ${directory} cannot be used: EEXIST`,
  });
});
