// Scripted logs of a cluster that changes its key prefixes, which a real server replays.
import { Buffer } from 'node:buffer';

import { buildDump } from '@undermoon/replication-stream';
import { beforeEach, expect, it } from 'vitest';

import { HIGH, LOW } from './memory-archive.ts';
import { ScriptedArchive, type ScriptedTimeline } from './scripted-archive.ts';
import { addShard, exportStrings, listWrites } from './scripted-shards.ts';

let archive: ScriptedArchive;
/** Has the slots of `bull:` and `bull:q:1`. */
let low: ScriptedTimeline;
/** Has the slots of `bull:q:2`, `bull:q:3`, `bull:q:6` and `a`. */
let high: ScriptedTimeline;

beforeEach(async () => {
  archive = new ScriptedArchive();
  low = await addShard(archive, LOW);
  high = await addShard(archive, HIGH);
  await archive.mark(low, high);
});

type Command = string | (string | Buffer)[];

async function runRound(onLow: Command[], onHigh: Command[], prefixes?: string[]): Promise<void> {
  if (onLow.length > 0) await archive.append(low, ...onLow);
  if (onHigh.length > 0) await archive.append(high, ...onHigh);
  archive.keyPrefixes = prefixes;
  await archive.mark(low, high);
}

const COPY = ['RESTORE', 'bull:q:2', '0', buildDump('list', [Buffer.of(1)]), 'REPLACE', 'ABSTTL'];

/** Adds the rule `bull:`. Clients write before and after it, between the same two marks. */
async function addRule(): Promise<void> {
  await runRound(['SET bull:q:1 one'], ['SET bull:q:2 two', 'SET bull:q:3 three', 'SET a a']);
  await runRound(
    // A proxy that has crashed copies the key again.
    [COPY, COPY, 'SET bull:q:2 middle', 'SET bull:q:2 late', 'SET bull:q:6 new'],
    ['SET bull:q:2 early', 'UNLINK bull:q:3', 'UNLINK bull:q:2', 'SET a late'],
    ['bull:'],
  );
}

async function findPosition(command: string, key?: string, index = -1): Promise<string> {
  const writes = await listWrites(archive);
  return writes
    .filter((one) => one.command === command && one.keys[0]?.toString() === key)
    .at(index)!.position;
}

it('takes the keys of each point by its own rules', async () => {
  await addRule();
  // This copy is in the plain slot of its key, as a slot migration can leave it.
  await runRound([], ['SET bull:q:2 stray'], ['bull:']);
  expect((await exportStrings(archive, { at: 2000 })).values).toEqual({
    'bull:q:1': 'one',
    'bull:q:2': 'two',
    'bull:q:3': 'three',
    a: 'a',
  });
  expect(await exportStrings(archive)).toMatchObject({
    problems: [],
    values: { 'bull:q:1': 'one', 'bull:q:2': 'late', 'bull:q:6': 'new', a: 'late' },
  });
  expect((await exportStrings(archive, { shards: [high.shard] })).values).toEqual({ a: 'late' });
});

it("lists the clients' writes on both sides of a change, and not its moves", async () => {
  await addRule();
  await runRound(['UNLINK bull:q:6'], [], ['bull:']);
  await runRound(['UNLINK bull:q:2'], [COPY, 'DEL bull:q:2']);
  const writes = (await listWrites(archive)).slice(4);
  expect(writes.map(({ shard, command, keys }) => `${shard} ${command} ${keys.join()}`)).toEqual([
    '1 SET bull:q:2',
    '1 SET bull:q:2',
    '1 SET bull:q:6',
    '2 SET bull:q:2',
    '2 UNLINK bull:q:3',
    '2 SET a',
    '1 UNLINK bull:q:6',
    '2 DEL bull:q:2',
  ]);
});

it('undoes a write within a change by the rules that it ran under', async () => {
  await addRule();
  const undo = async (before: string): Promise<unknown> =>
    (await exportStrings(archive, { before, touched: true })).values;
  expect(await undo(await findPosition('UNLINK', 'bull:q:3'))).toEqual({ 'bull:q:3': 'three' });
  expect(await undo(await findPosition('SET', 'bull:q:2', -1))).toEqual({ 'bull:q:2': 'two' });
  expect(await undo(await findPosition('SET', 'bull:q:2', -2))).toEqual({ 'bull:q:2': 'middle' });
});

it('stops all shards before a write after a change, but not within one', async () => {
  await addRule();
  await runRound(['FLUSHDB'], ['FLUSHDB'], ['bull:']);
  const flush = await findPosition('FLUSHDB');
  for (const touched of [true, false]) {
    const { values } = await exportStrings(archive, { before: flush, touched });
    expect(values).toEqual({ 'bull:q:1': 'one', 'bull:q:2': 'late', 'bull:q:6': 'new', a: 'late' });
  }
  // Its shard has given up a key that the other shard's last mark lacks.
  const before = await findPosition('SET', 'a');
  await expect(exportStrings(archive, { before, allowStale: true })).rejects.toThrow(
    /key prefixes changed.*options\.at 1970-01-01T00:00:02/,
  );
});

it('does not mix the marks from both sides of a change', async () => {
  await runRound([], ['SET bull:q:2 two']);
  await archive.append(high, 'UNLINK bull:q:2');
  archive.keyPrefixes = ['bull:'];
  await archive.mark(high);
  const { values, problems } = await exportStrings(archive, { allowStale: true });
  expect(values).toEqual({ 'bull:q:2': 'two' });
  expect(problems).toEqual([expect.stringContaining('key prefixes were changed')]);
});
