// "Read the plan" and "What a restore needs" in docs/operations/backup.md.
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';

import { changeSettings, deleteUser, setUser } from '@undermoon/admin';
import {
  initBackup,
  planRestore,
  restoreBackup,
  takeSnapshot,
  type RestoreOptions,
} from '@undermoon/backup';
import { EmbeddedCluster } from '@undermoon/embedded-cluster';
import { findEngine, freeClusterPort } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';

import { runCommand, type CommandEnd } from './in-process.ts';
import { Sandbox } from './running-up.ts';

const KEY_COUNT = 4000;
const DAY_MS = 86_400_000;
const sandbox = new Sandbox(await freeClusterPort());
const admin = { broker: sandbox.broker, cluster: 'demo' };
const locate = (name: string): string => path.join(sandbox.directory, name);
const archive = { ...admin, location: locate('archive'), key: { file: locate('key') } };
const options: RestoreOptions = { ...archive, engine: findEngine().path };
const env = { UNDERMOON_BROKER: sandbox.broker, UNDERMOON_BACKUP_KEY_FILE: archive.key.file };
let cluster: EmbeddedCluster;
let db0: Redis;
let db3: Redis;
let masters: Redis[] = [];

const run = (action: string, ...args: string[]): Promise<CommandEnd> =>
  runCommand(['backup', action, archive.location, ...args, '--engine', findEngine().path], env);
const configure = (name: string, value: string | number): Promise<unknown> =>
  Promise.all(masters.map((master) => master.config('SET', name, value)));

async function sumInfo(name: string): Promise<number> {
  const infos = await Promise.all(masters.map((master) => master.info()));
  return infos.reduce(
    (sum, info) => sum + Number(new RegExp(`^${name}:(\\d+)`, 'm').exec(info)![1]),
    0,
  );
}

beforeAll(async () => {
  cluster = await EmbeddedCluster.start(sandbox.ports);
  const url = `redis://${cluster.proxies[0]!.standaloneAddress}`;
  [db0, db3] = [new Redis(url), new Redis(`${url}/3`)];
  masters = (await cluster.brokerClient.cluster('demo'))!.nodes
    .filter(({ role }) => role === 'master')
    .map(({ address }) => new Redis(`redis://${address}`));
  // A backlog that is still growing would count as the memory of restored keys. Unless it is stored, maxmemory sizes it.
  await changeSettings({ ...admin, settings: { 'repl-backlog-size': '1mb' } });
  // In memory, such a set takes about ten times its encoded size.
  const members = Array.from({ length: 20 }, (_, i) => `${i}`.padEnd(i === 0 ? 70 : 3, 'x'));
  await Promise.all(Array.from({ length: KEY_COUNT }, (_, i) => db0.sadd(`set:${i}`, members)));
  await db3.mset('cart:1', 'old', 'cart:2', 'old');
  await db3.set('session', '', 'PX', DAY_MS);
  await setUser({ ...admin, user: 'app', rules: ['on', '>old', '~*', '+get'] });
  await setUser({ ...admin, user: 'job', rules: ['on', '>old'] });
  await changeSettings({ ...admin, settings: { maxmemory: '100mb' } });
  await initBackup(archive);
  await takeSnapshot(archive);
});
afterAll(() => {
  for (const client of [db0, db3, ...masters]) client?.disconnect();
  return Promise.all([cluster.stop(), sandbox.dispose()]);
});
beforeEach(async () => {
  // The proxies would undo a value on the servers that differs from the cluster's.
  await changeSettings({ ...admin, settings: { maxmemory: null } });
  await configure('maxmemory', 0);
  await configure('maxmemory-policy', 'noeviction');
  await db0.flushall('SYNC');
});

it('shows keys, settings and logins without changing them, and asks before it replaces a login', async () => {
  await setUser({ ...admin, user: 'app', rules: ['resetpass', '>new'] });
  await deleteUser({ ...admin, user: 'job' });
  await db3.set('cart:1', 'new');
  const args = ['demo', '--match', 'cart:*', '--on-conflict', 'skip', '--settings', '--users'];
  const { code, stdout } = await run('restore', ...args, '--dry-run', '--json');
  expect([code, JSON.parse(stdout)]).toMatchObject([
    0,
    {
      plan: {
        databases: [{ database: 3, keys: 1, bytes: 10, skippedKeys: 1, overwrittenKeys: 0 }],
        masters: [{ maxBytes: 100 << 20 }, { maxBytes: 100 << 20 }],
        settings: [{ name: 'maxmemory', from: null, to: '100mb' }],
        users: [
          { name: 'app', replaced: ['passwords'], endsLogins: true },
          { name: 'job', isNew: true },
        ],
      },
    },
  ]);
  const unconfirmed = await run('restore', ...args);
  expect(unconfirmed.stdout).toContain("app: gets the backup's passwords");
  expect(unconfirmed.stderr).toContain('Pass --yes');
  expect([await db3.dbsize(), await sumInfo('maxmemory')]).toEqual([1, 0]);
  expect(await run('restore', ...args, '--yes')).toMatchObject({ code: 0 });
  expect(await db3.mget('cart:1', 'cart:2')).toEqual(['new', 'old']);
  const again = { ...options, match: 'cart:*', settings: true, users: true };
  expect(await planRestore({ ...again, onConflict: 'replace' })).toMatchObject({
    databases: [{ keys: 2, bytes: 20, skippedKeys: 0, overwrittenKeys: 2 }],
    settings: [],
    users: [],
  });
});

it("expires keys by the cluster's clock, not by this host's", async () => {
  const now = Date.now.bind(Date);
  const clock = vi.spyOn(Date, 'now');
  onTestFinished(() => clock.mockRestore());
  for (const [ttl, days] of [
    ['absolute', 2],
    ['remaining', -2],
  ] as const) {
    clock.mockImplementation(() => now() + days * DAY_MS);
    await restoreBackup({ ...options, match: 'session', ttl });
    expect(await db3.del('session')).toBe(1);
  }
});

it('never overwrites another file with a key or an export', async () => {
  const file = locate('notes');
  writeFileSync(file, 'foreign');
  await expect(
    initBackup({ ...archive, location: locate('other'), key: { file }, force: true }),
  ).rejects.toThrow('hexadecimal');
  expect((await run('export', file)).stderr).toContain('pass --force');
  expect(readFileSync(file, 'utf8')).toBe('foreign');
});

it('refuses a selection without keys', async () => {
  for (const [text, ...args] of [
    ['none that match', 'restore', 'demo', '--match', 'other'],
    ['--allow-empty', 'export', locate('dump.rdb'), '--match', 'other', '--dry-run'],
  ] as const) {
    const { code, stderr } = await run(...(args as [string, ...string[]]));
    expect([code, stderr]).toEqual([1, expect.stringContaining(text)]);
  }
  expect(
    await run('export', locate('dump.rdb'), '--match', 'other', '--allow-empty'),
  ).toMatchObject({ code: 0 });
});

it('reports what clients change in the planned keys, but not in others', async () => {
  const live = { ...options, match: 'cart:*', onConflict: 'skip' } as const;
  const created = await restoreBackup({
    ...live,
    onPlan: async () => void (await db3.set('cart:1', 'new')),
  });
  expect(created.differences).toEqual([
    expect.stringContaining('wrote 1 key and skipped 1, instead of 2 and 0'),
  ]);

  // These run on a master's own connection once the first keys have been written, and before the last.
  const restoreWhile = async (
    change: (master: Redis) => Promise<unknown>,
  ): Promise<readonly string[]> => {
    await db0.flushall('SYNC');
    const changes: Promise<unknown>[] = [];
    const { differences } = await restoreBackup({
      ...options,
      onProgress: ({ phase }) => void (phase === 'import' && changes.push(...masters.map(change))),
    });
    await Promise.all(changes);
    return differences;
  };
  expect(await restoreWhile((master) => master.set('other', 1))).toEqual([]);
  expect(await restoreWhile((master) => master.flushdb())).toEqual([
    expect.stringMatching(/no longer have \d+ keys/),
  ]);
});

it('estimates the memory, and refuses to evict keys unless it is forced', async () => {
  const before = await sumInfo('used_memory');
  const { plan, differences } = await restoreBackup(options);
  expect([plan.keys, differences]).toEqual([KEY_COUNT + 3, []]);
  const estimate = plan.masters.reduce((sum, { addedBytes }) => sum + addedBytes, 0);
  const ratio = estimate / ((await sumInfo('used_memory')) - before);
  expect(Math.abs(1 - ratio)).toBeLessThan(0.25);

  await db0.flushall('SYNC');
  await configure('maxmemory-policy', 'allkeys-random');
  await configure('maxmemory', Math.round(((await sumInfo('used_memory')) + estimate / 2) / 2));
  const refused = await run('restore', 'demo');
  expect(refused.stderr).toMatch(/not enough memory.*would evict keys.*--force/);
  expect([refused.code, await db0.dbsize()]).toEqual([1, 0]);
  const forced = await run('restore', 'demo', '--force');
  expect(forced.stderr).toMatch(/evicted \d+ keys/);
  expect(forced.code).toBe(4);
});
