// Scripted logs, which a real server replays.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';

import { RECORD_KEY, TAGGED_COMMANDS } from '@undermoon/cluster-meta';
import { encodeCommand } from '@undermoon/resp';
import { findEngine } from '@undermoon/testkit';
import { readContents } from '../src/import/rdb-contents.ts';
import { beforeEach, expect, it, onTestFinished } from 'vitest';

import { ALL_SLOTS } from '../src/archive/rounds.ts';
import { exportBackup, searchLog, type ExportOptions, type LogFilter } from '../src/index.ts';
import { ScriptedArchive, type ScriptedTimeline } from './scripted-archive.ts';
import { addShard } from './scripted-shards.ts';

const { flushAll, sweepKeys } = TAGGED_COMMANDS;
const [flushTenantKeys] = TAGGED_COMMANDS.flushTenantKeys;
let archive: ScriptedArchive;
/** Has the hash tag `a` and database 1. */
let a: ScriptedTimeline;
/** Has the hash tag `b` and database 3. */
let b: ScriptedTimeline;
let warnings: string[];

beforeEach(async () => {
  archive = new ScriptedArchive();
  a = await addShard(archive, [[8192, 16_383]]);
  b = await addShard(archive, [[0, 8191]]);
  await archive.mark(a, b);
});

/** Runs commands, which are separated by commas, on both shards between two marks. */
async function runRound(onA: string, onB = ''): Promise<void> {
  if (onA !== '') await archive.append(a, ...onA.split(', '));
  if (onB !== '') await archive.append(b, ...onB.split(', '));
  await archive.mark(a, b);
}

async function findPositions(filter: LogFilter): Promise<string[]> {
  const positions = [];
  for await (const { position } of searchLog({ ...archive.options, ...filter }))
    positions.push(position);
  return positions;
}

/** Returns `database key=value` for the exported keys, whose values must be short strings. */
async function exportKeys(options: Partial<ExportOptions>): Promise<string[]> {
  const tempDir = mkdtempSync(path.join(tmpdir(), 'undo-'));
  onTestFinished(() => rmSync(tempDir, { recursive: true }));
  const file = path.join(tempDir, 'dump.rdb');
  warnings = [];
  const report = await exportBackup({
    ...archive.options,
    engine: findEngine().path,
    file,
    ...options,
    onWarning: (message) => warnings.push(message),
  });
  warnings.push(...report.plan.warnings, ...report.leftOut.map(({ message }) => message));
  const keys: string[] = [];
  await readContents(file, {
    onKey: ({ database, key, entry }) =>
      keys.push(`${database} ${key}=${entry.dump().toString('latin1').slice(2, -10)}`),
    onInternalKey: () => keys.push('internal'),
    onLibrary: () => keys.push('function'),
    onTransaction: () => keys.push('transaction'),
  });
  return keys.toSorted();
}

/** Exports what undoes the first write that a search lists. */
async function undo(filter: LogFilter, more: Partial<ExportOptions> = {}): Promise<string[]> {
  const positions = await findPositions(filter);
  return exportKeys({ before: positions[0], touched: true, ...filter, ...more });
}

it('stops each shard before its own copy of a flush, with the writes of a gap', async () => {
  archive.time += 60_000;
  await runRound(`SET a x, SELECT 1, SET k y, SELECT 0, ${flushAll}, SET a late`, 'SET b x');
  await runRound(`SELECT 1, ${flushAll}`, `SET b y, ${flushAll}, SET {b}late x`);
  const [before] = await findPositions({ command: 'flushall' });
  expect(await exportKeys({ before })).toEqual(['0 a=x', '0 b=y', '1 k=y']);
  expect(warnings).toEqual([]);
  // This position is that of a later part.
  const [later] = await findPositions({ command: 'flushall', shards: [b.shard] });
  expect(await exportKeys({ before: later, touched: true })).toEqual(['0 a=x', '0 b=y', '1 k=y']);
});

it.each([
  ['MSETEX 2 a bad {a}2 bad PXAT 9000000000000', 'msetex', ['0 a=x', '0 {a}2=y']],
  ['DELEX a', 'del', ['0 a=x']],
])('undoes %s', async (write, command, expected) => {
  await runRound('MSET a x {a}2 y', 'SET 2 other');
  await runRound(write);
  expect(await undo({ command })).toEqual(expected);
});

it('refuses to undo a command whose keys are unknown, until they are named', async () => {
  await runRound('SET a x', 'SET 2 other');
  await runRound('MY.MSET 2 a bad {a}2 bad');
  const [messages, positions]: [string[], string[]] = [[], []];
  const options = { command: 'my.mset', onWarning: (text: string) => messages.push(text) };
  for await (const { position } of searchLog({ ...archive.options, ...options }))
    positions.push(position);
  expect(messages).toEqual([expect.stringContaining('keys of MY.MSET are unknown')]);
  const [before] = positions;
  await expect(exportKeys({ before, touched: true })).rejects.toThrow(/cannot undo MY.MSET/);
  expect(await exportKeys({ before, match: 'a' })).toEqual(['0 a=x']);
  // The replay rejects the command, which may have changed the selected key.
  await exportKeys({ match: 'a' });
  expect(warnings).toEqual([expect.stringContaining('left out MY.MSET')]);
});

it('warns of vector updates that the log lacks', async () => {
  a.hasVectorWrites = true;
  await runRound('SET a x');
  await runRound('DEL a');
  expect(await undo({ command: 'del' })).toEqual(['0 a=x']);
  expect(warnings).toEqual([expect.stringContaining('vector sets can have outdated values')]);
});

it('takes a flush as one write, although a shard got it late or was busy with it', async () => {
  await runRound('SET a x', 'SET b x, SELECT 3, SET k x, SELECT 0');
  await runRound('', flushAll);
  await runRound('');
  await runRound('');
  for (let i = 0; i < 10; i++) await archive.mark(b);
  await archive.append(a, flushAll);
  await archive.append(b, 'SELECT 3', flushAll);
  await archive.mark(b, a);
  const [before, ...others] = await findPositions({ command: 'flushall' });
  expect(others).toEqual([]);
  expect(await exportKeys({ before, touched: true })).toEqual(['0 a=x', '0 b=x', '3 k=x']);
});

it.for([
  ['logs/', 'missing'],
  ['logs/', 'altered'],
  ['index/', 'altered'],
])(
  'finds and undoes a write after a new snapshot, although %s has a %s object',
  async ([folder, kind]) => {
    await runRound('SET {a}old x');
    await runRound('SET {a}old y');
    a = await addShard(archive, a.slots, { replicationId: a.replicationId, start: a.end });
    await runRound('SET a x, DEL a');
    const [name = ''] = archive.list(folder!);
    if (kind === 'missing') archive.objects.delete(name);
    else archive.objects.get(name)!.fill(0);
    const positions: string[] = [];
    const search = async (): Promise<string> => {
      for await (const { position } of searchLog({ ...archive.options, command: 'del' }))
        positions.push(position);
      return 'complete';
    };
    expect(await search().catch(String)).toContain(folder === 'logs/' ? 'logs/' : 'complete');
    expect(await exportKeys({ before: positions[0], touched: true })).toEqual(['0 a=x']);
  },
);

it('needs no header of a timeline that ended long before the write', async () => {
  const header = `timelines/${a.name}`;
  a = await addShard(archive, a.slots, { replicationId: a.replicationId });
  await runRound('');
  archive.time += 100_000;
  await runRound('SET a x, DEL a');
  const [before] = await findPositions({ command: 'del' });
  archive.objects.get(header)!.fill(0);
  expect(await exportKeys({ before, touched: true })).toEqual(['0 a=x']);
});

it('undoes the second of two flushes between two marks', async () => {
  await runRound('SET a x, FLUSHDB, SET a y, FLUSHDB', 'SET b x, FLUSHDB, SET b y, FLUSHDB');
  const [, before] = await findPositions({ command: 'flushdb' });
  expect(await exportKeys({ before, touched: true })).toEqual(['0 a=y', '0 b=y']);
});

it('takes only the database or the tenant that was flushed', async () => {
  await runRound('SET t:{a} x, SET u:{a} x', 'SET t:{b} x, SELECT 3, SET t:k x');
  await runRound(`${flushTenantKeys} t:{a}`, `FLUSHDB, SELECT 0, ${flushTenantKeys} t:{b}`);
  const [tenant, database] = await findPositions({ command: 'flushdb' });
  expect(await exportKeys({ before: database, touched: true })).toEqual(['3 t:k=x']);
  expect(await exportKeys({ before: tenant, touched: true })).toEqual(['0 t:{a}=x', '0 t:{b}=x']);
});

it('warns that a point comes after the flush of a selected tenant', async () => {
  await runRound('SELECT 1, SET t:k x, SET u:k x');
  await runRound(`${flushTenantKeys} t:k, SET t:new x`);
  expect(await exportKeys({ databases: [1], match: 't:*' })).toEqual(['1 t:new=x']);
  expect(warnings).toEqual([expect.stringContaining('after a flush by the tenant "t:"')]);
  await exportKeys({ match: 'u:*' });
  expect(warnings).toEqual([]);
});

it('stops before the transaction of a write, and takes only its key, whatever its name', async () => {
  await archive.append(a, 'SET {a}* old', 'SET {a}1 old', 'MULTI', 'SET {a}* new');
  await runRound('DEL {a}*, DEL {a}1, EXEC');
  const [before] = await findPositions({ command: 'del' });
  expect(await exportKeys({ before, touched: true })).toEqual(['0 {a}*=old']);
});

it('undoes a loop over both shards from the position of any write of its first round', async () => {
  await runRound('MSET {a}1 x {a}2 x {a}other x', 'MSET {b}1 x {b}2 x, DEL {b}2');
  await runRound('DEL {a}1, DEL {a}other', 'UNLINK {b}1');
  await runRound('DEL {a}2');
  const match = '*[12]';
  const [, onA, onB] = await findPositions({ command: 'del', match });
  for (const before of [onA, onB])
    expect(await exportKeys({ before, match })).toEqual(['0 {a}1=x', '0 {a}2=x', '0 {b}1=x']);
});

it("names the keys that changed during a tenant's flush", async () => {
  await runRound('MSET t:{a}1 x t:{a}2 x');
  await runRound(`${flushTenantKeys} t:{a}1, SET t:{a}2 y, ${flushTenantKeys} t:{a}2`);
  await runRound('');
  expect(await undo({ command: 'flushdb' })).toEqual(['0 t:{a}1=x', '0 t:{a}2=x']);
  expect(warnings).toEqual([expect.stringContaining('between them to "t:{a}2" in database 0')]);
});

it('names the keys that it cannot delete', async () => {
  await runRound('SET a x, MSET a y {a}new y');
  expect(await undo({ command: 'mset' })).toEqual(['0 a=x']);
  expect(warnings).toEqual([expect.stringMatching(/never deletes.*: "\{a\}new" in database 0$/)]);
});

it('says that other shards are older, and refuses them across a gap', async () => {
  await runRound('SET a x, DEL a', 'SET b x');
  archive.time += 60_000;
  await runRound('SET a y, DEL a', 'SET b y');
  const [near, far] = await findPositions({ command: 'del' });
  expect(await exportKeys({ before: near })).toEqual(['0 a=x']);
  expect(warnings).toEqual([expect.stringContaining(`shard ${b.shard} is taken from`)]);
  await expect(exportKeys({ before: far })).rejects.toMatchObject({ code: 'STALE' });
  expect(await exportKeys({ before: far, shards: [a.shard] })).toEqual(['0 a=y']);
  expect(await exportKeys({ before: far, allowStale: true })).toEqual(['0 a=y', '0 b=x']);
});

it('refuses to undo a flush if the archive lacks the log of a shard', async () => {
  await runRound('SET a x', 'SET b x');
  archive.time += 60_000;
  await archive.append(a, flushAll);
  await archive.mark(a);
  b = await addShard(archive, b.slots, { replicationId: b.replicationId, start: 5000 });
  await runRound('');
  await expect(undo({ command: 'flushall' })).rejects.toMatchObject({ code: 'STALE' });
  expect(await undo({ command: 'flushall' }, { allowStale: true })).toEqual(['0 a=x', '0 b=x']);
});

it('takes a migrating slot from the shard that had it', async () => {
  const record = (state: string): string[] => ['SET', RECORD_KEY, `${state} - - 8192-16383`];
  await runRound('MSET {a}1 x {a}2 x', 'SET b x');
  await archive.append(a, 'DEL {a}1', `${sweepKeys} {a}2`);
  await archive.append(b, 'SELECT 15', record('staged'), 'SELECT 0', 'SET {a}2 copy', 'DEL b');
  await archive.append(b, 'SELECT 15', record('taken'), 'SELECT 0', 'SET {a}2 y', 'FLUSHDB');
  await archive.mark({ ...b, slots: ALL_SLOTS });
  const [onSource, whileStaged, ...others] = await findPositions({ command: 'del' });
  expect(others).toEqual([]);
  expect(await exportKeys({ before: onSource, touched: true })).toEqual(['0 {a}1=x']);
  expect(await exportKeys({ before: whileStaged })).toEqual(['0 b=x', '0 {a}1=x', '0 {a}2=x']);
  expect(await undo({ command: 'flushdb' })).toEqual(['0 {a}2=y']);
});

it('tells apart the same offset on both sides of a failover', async () => {
  const start = a.end;
  await runRound('SET a x, DEL a');
  a = await archive.addTimeline({ parent: a.name, start }, a.slots);
  await runRound('SET a y, DEL a');
  const [lost, kept] = await findPositions({ command: 'del' });
  expect(await exportKeys({ before: lost, touched: true })).toEqual(['0 a=x']);
  expect(warnings).toEqual([expect.stringContaining('a failover has lost the write')]);
  expect(await exportKeys({ before: kept, touched: true })).toEqual(['0 a=y']);
  expect(warnings).toEqual([]);
});

it('selects databases and shards, and finds the journal of a move on another shard', async () => {
  const temporary = 'undermoon:moving:{a}1';
  const entry = encodeCommand(['value', 'a', 'b', temporary, '']).toString();
  await archive.append(b, ['HSET', 'undermoon:journal:{3}', entry, '0']);
  await runRound(
    `SET a x, RENAME a ${temporary}, SELECT 1, SET k x`,
    'SET {b}1 x, SELECT 3, SET k y',
  );
  expect(await exportKeys({ databases: [1, 3] })).toEqual(['1 k=x', '3 k=y']);
  expect(await exportKeys({ shards: [b.shard] })).toEqual(['0 {b}1=x', '3 k=y']);
  expect(warnings).toEqual([]);
  expect(await exportKeys({ shards: [a.shard], databases: [0] })).toEqual(['0 a=x']);
  expect(warnings).toEqual([expect.stringContaining('rolled back')]);
});

it('undoes FUNCTION FLUSH with the libraries alone', async () => {
  const code = "#!lua name=lib\nredis.register_function('f', function() end)";
  for (const shard of [a, b]) await archive.append(shard, ['FUNCTION', 'LOAD', code]);
  await runRound('FUNCTION FLUSH', 'SET b x, FUNCTION FLUSH');
  const [, before] = await findPositions({ command: 'function' });
  expect(await exportKeys({ before, touched: true })).toEqual(['function']);
});

it('rejects positions and options that select nothing definite', async () => {
  await runRound('DEL a, DEL a');
  const [first] = await findPositions({});
  const cases: [Partial<ExportOptions>, string][] = [
    [{ before: '2027-01-05' }, 'expected a position'],
    [{ before: `${first}1` }, 'no write at the position'],
    [{ before: first, at: 2000 }, 'either options.at or options.before'],
    [{ touched: true }, 'options.touched needs options.before'],
    [{ shards: [9] }, 'has the shards 1, 2, but not 9'],
    [{ databases: [] }, 'expected database numbers'],
  ];
  for (const [options, message] of cases)
    await expect(exportKeys(options)).rejects.toThrow(message);
});
