import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';

import { changeSettings } from '@undermoon/admin';
import { assertNoWarnings } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished } from 'vitest';

import { startCluster } from '../src/index.ts';

it('resumes after SIGKILL with its keys, settings and added hosts, and rejects other options', async () => {
  const directory = mkdtempSync(path.join(tmpdir(), 'undermoon-keep-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const options = { directory, keepData: true, shards: 1, replicas: 0 };
  const kill = new AbortController();
  await using first = await startCluster({ ...options, forceSignal: kill.signal });
  const { url, adminOptions, name } = first;
  const call = (command: string, ...args: string[]): Promise<unknown> => {
    const client = new Redis(url);
    return client.call(command, ...args).finally(() => client.disconnect());
  };
  await first.scale({ replicas: 1 });
  await changeSettings({ ...adminOptions, cluster: name, settings: { hz: '20' } });
  await call('SET', 'key', 'value');
  kill.abort();
  await first.stop();
  writeFileSync(path.join(directory, '.DS_Store'), '');
  // As if a later release had added a field to each object.
  const file = path.join(directory, 'cluster.json');
  const kept = readFileSync(file, 'utf8').replaceAll('{', '{"later":1,');
  writeFileSync(file, kept);

  await expect(startCluster({ ...options, shards: 2 })).rejects.toThrow('with options.shards 1.');
  await expect(startCluster({ ...options, sharding: false })).rejects.toThrow(
    'without options.sharding: false.',
  );
  await expect(startCluster({ ...options, keepData: false })).rejects.toThrow(
    /with options.keepData\..* set options.directory to another directory$/,
  );

  await using second = await startCluster({ ...options, onWarning: expect.unreachable });
  expect(readFileSync(file, 'utf8')).toBe(kept);
  expect(second.seeds.map(({ port }) => port)).toEqual(first.proxies.map(({ port }) => port));
  expect(await call('GET', 'key')).toBe('value');
  expect(await call('CONFIG', 'GET', 'hz')).toEqual(['hz', '20']);
  expect((await second.snapshot()).dataLosses).toEqual([]);
  assertNoWarnings(second.processes);
  const { events } = await second.brokerClient.events();
  expect(events.filter(({ severity }) => severity !== 'info')).toEqual([]);
});
