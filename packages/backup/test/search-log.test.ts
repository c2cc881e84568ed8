// See tools/e2e/test/backup-log.long.test.ts for searches in the archive of a real cluster.
import { RECORD_KEY, TAGGED_COMMANDS } from '@undermoon/cluster-meta';
import { beforeEach, expect, it } from 'vitest';

import { ALL_SLOTS } from '../src/archive/rounds.ts';
import { searchLog, type SearchOptions } from '../src/index.ts';
import { ScriptedArchive, type ScriptedTimeline } from './scripted-archive.ts';

const { flushAll, sweepKeys } = TAGGED_COMMANDS;
const [flushTenantKeys, flushNestedKeys] = TAGGED_COMMANDS.flushTenantKeys;
let archive: ScriptedArchive;
/** The shards of the hash tags `a` and `b`. */
let a: ScriptedTimeline;
let b: ScriptedTimeline;

beforeEach(async () => {
  archive = new ScriptedArchive();
  a = await archive.addTimeline({}, [[8192, 16383]]);
  b = await archive.addTimeline({}, [[0, 8191]]);
  await archive.mark(a, b);
});

async function search(options: Partial<SearchOptions> = {}): Promise<string[]> {
  const lines = [];
  for await (const entry of searchLog({ ...archive.options, ...options })) {
    const { from, to, database, command, keys, args = keys, tenant } = entry;
    const notes = [tenant ?? [], entry.isDiscarded ? 'lost' : []].flat();
    lines.push([`${from + 5}-${to}`, `db:${database}`, command, ...args, ...notes].join(' '));
  }
  return lines;
}

const setRecord = (text: string): (string | string[])[] => [
  'SELECT 15',
  ['SET', RECORD_KEY, text],
  'SELECT 0',
];

async function runAndMark(
  shard: ScriptedTimeline,
  ...commands: (string | string[])[]
): Promise<void> {
  await archive.append(shard, ...commands);
  await archive.mark(a, b);
}

it('shows only client writes, and values only on request', async () => {
  await archive.append(
    a,
    'PING',
    'SELECT 15',
    'XADD undermoon:commit 1-1 f v',
    'SELECT 1',
    'MULTI',
  );
  await archive.append(a, 'set {b} secret', 'DEL undermoon:moving:{a}', 'EXEC');
  await runAndMark(a, 'SWAPDB 0 0', 'PUBLISH a b', 'SPUBLISH a b', 'REPLCONF a *');
  expect(await search()).toEqual(['1000-2000 db:1 SET {b}']);
  expect(await search({ values: true })).toEqual(['1000-2000 db:1 SET {b} secret']);
});

it('knows the database of a search that starts long after its SELECT', async () => {
  await runAndMark(b, 'SELECT 16', 'SET a 1');
  archive.time = 200_000;
  await archive.mark(a, b);
  archive.time = 300_000;
  await runAndMark(b, 'DEL a');
  expect(await search({ from: 290_000 })).toEqual(['200000-300000 db:15 DEL a']);
});

it('shows a FLUSHALL of several databases once, and a FLUSHDB only from the owner of the database', async () => {
  await archive.append(a, 'SELECT 1', flushAll, 'SELECT 0', flushAll);
  await runAndMark(b, flushAll, 'SELECT 2', flushAll);
  await runAndMark(b, 'SELECT 1', 'FLUSHDB', 'DEL b');
  await runAndMark(a, 'SELECT 1', 'FLUSHDB');
  expect(await search()).toEqual(['1000-2000 db:null FLUSHALL', '3000-4000 db:1 FLUSHDB']);
});

it('filters by command, key and time', async () => {
  await runAndMark(a, 'UNLINK {a}1 {a}2');
  await runAndMark(b, 'JSON.SET b $ 1');
  await runAndMark(a, flushAll);
  expect(await search({ command: 'del' })).toEqual(['1000-2000 db:0 UNLINK {a}1 {a}2']);
  expect(await search({ match: '*2' })).toEqual([
    '1000-2000 db:0 UNLINK {a}2',
    '3000-4000 db:null FLUSHALL',
  ]);
  expect(await search({ from: 2400, to: new Date(2600) })).toEqual(['2000-3000 db:0 JSON.SET b']);
});

it('dates each FLUSHALL by the first shard that it reached', async () => {
  for (const shard of [a, b, b, a]) await runAndMark(shard, flushAll);
  expect(await search({ command: 'flushdb' })).toEqual([
    '1000-2000 db:null FLUSHALL',
    '3000-4000 db:null FLUSHALL',
  ]);
});

it('dates a long flush by its start, even if that is before the searched period', async () => {
  for (let i = 0; i < 10; i++) await runAndMark(a, `${flushTenantKeys} t:{a}${i}`);
  await runAndMark(b, `${flushTenantKeys} t:{b}`);
  expect(await search({ from: 9000 })).toEqual(['1000-2000 db:0 FLUSHDB t:']);
});

it('separates the flushes of a database and of each tenant', async () => {
  await archive.append(a, 'FLUSHDB');
  await runAndMark(b, 'flushdb');
  await runAndMark(b, `${flushTenantKeys} acme:{b}`);
  await runAndMark(a, `${flushTenantKeys} acme:x:{a}`, `${flushTenantKeys} other:{a}`);
  const flushes = [
    '1000-2000 db:0 FLUSHDB',
    '2000-3000 db:0 FLUSHDB acme:',
    '3000-4000 db:0 FLUSHDB other:',
  ];
  expect(await search()).toEqual(flushes);
  expect(await search({ match: 'acme:*' })).toEqual(flushes.slice(0, 2));
});

it('separates tenants whose prefixes have the same first segment', async () => {
  await runAndMark(a, `${flushNestedKeys} org:1:{a}`, `${flushNestedKeys} org:2:{a}`);
  expect(await search()).toEqual([
    '1000-2000 db:0 FLUSHDB org:1:',
    '1000-2000 db:0 FLUSHDB org:2:',
  ]);
});

it('lists repeated flushes between two marks once each', async () => {
  await archive.append(a, 'FLUSHDB', 'FLUSHDB');
  await runAndMark(b, 'FLUSHDB', 'FLUSHDB');
  expect(await search()).toEqual(['1000-2000 db:0 FLUSHDB', '1000-2000 db:0 FLUSHDB']);
});

it("shows a client's deletions in the spellings that proxies use", async () => {
  await runAndMark(a, `${sweepKeys} a`, `${flushTenantKeys} a`, `${flushTenantKeys} t:{a}`);
  expect(await search({ command: 'del' })).toEqual([
    '1000-2000 db:0 UNLINK a',
    '1000-2000 db:0 UNLINK a',
    '1000-2000 db:0 UNLINK t:{a} t:',
  ]);
});

it('filters by database and shard, and omits keys that were only read', async () => {
  await archive.append(a, 'SUNIONSTORE {a}1 {a}2', 'SORT {a}2 STORE {a}3', 'RENAME {a}1 {a}4');
  await runAndMark(b, 'SELECT 3', 'DEL a');
  expect(await search({ databases: [3] })).toEqual(['1000-2000 db:3 DEL a']);
  expect(await search({ shards: [a.shard] })).toEqual([
    '1000-2000 db:0 SUNIONSTORE {a}1',
    '1000-2000 db:0 SORT {a}3',
    '1000-2000 db:0 RENAME {a}1 {a}4',
  ]);
});

it("dates a command in a gap by its own shard's last mark", async () => {
  archive.time = 200_000;
  await archive.mark(b);
  a = await archive.addTimeline({ replicationId: a.replicationId, parent: a.name }, a.slots);
  archive.time = 300_000;
  await runAndMark(a, 'DEL a');
  expect(await search({ from: 290_000 })).toEqual(['1000-300000 db:0 DEL a']);
});

it('reads overlapping timelines once, and skips what was never archived', async () => {
  const { replicationId, slots } = a;
  await archive.append(a, 'DEL {a}1');
  const second = await archive.addTimeline({ replicationId, start: a.end }, slots);
  await archive.append(a, 'DEL {a}2');
  await archive.append(second, 'DEL {a}2', 'DEL {a}3');
  await archive.mark(second, a, b);
  a = await archive.addTimeline({ replicationId, start: 5000 }, slots);
  await runAndMark(a, 'DEL {a}4');
  const warnings: string[] = [];
  const lines = await search({ onWarning: (message) => warnings.push(message) });
  expect(lines.map((line) => line.at(-1))).toEqual(['1', '2', '3', '4']);
  expect(warnings).toEqual([expect.stringContaining('lacks writes to slots 8192-16383')]);
});

it('shows both branches of a failover that lost writes', async () => {
  await runAndMark(a, 'DEL {a}lost');
  a = await archive.addTimeline({ parent: a.name }, a.slots);
  await runAndMark(a, 'DEL a');
  expect(await search()).toEqual(['1000-2000 db:0 DEL {a}lost lost', '2000-3000 db:0 DEL a']);
});

it('separates client writes from a slot migration between two marks', async () => {
  await archive.append(a, 'INCR a', `${sweepKeys} a`, 'FLUSHALL ASYNC');
  await archive.append(b, ...setRecord('staged - - 8192-16383'), 'RESTORE a 0 x', 'INCR a');
  await archive.append(b, ...setRecord('taken - - 8192-16383'), 'DEL a');
  await archive.mark({ ...b, slots: ALL_SLOTS });
  expect(await search()).toEqual(['1000-2000 db:0 INCR a', '1000-2000 db:0 DEL a']);
});

it('omits a migration that began before the snapshot of its new shard', async () => {
  const added = await archive.addTimeline({}, [[12_288, 16_383]]);
  a = { ...a, slots: [[8192, 12_287]] };
  await archive.mark(a, b);
  await archive.append(added, 'MSET a 1', ...setRecord('taken - - 12288-16383'), 'DEL a');
  await archive.mark(a, b, added);
  expect(await search()).toEqual(['1000-3000 db:0 DEL a']);
});

it.each([0, 1])('fails if segment %i is missing', async (i) => {
  await archive.append(a, 'DEL a');
  await runAndMark(a, 'DEL a');
  archive.objects.delete(archive.list('logs/')[i]!);
  await expect(search()).rejects.toThrow(`logs/${a.name}/`);
});
