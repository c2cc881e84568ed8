// Scripted logs with transactions across shards, which a real server replays.
import { RECORD_KEY, TAGGED_COMMANDS } from '@undermoon/cluster-meta';
import { formatTime } from '@undermoon/runtime';
import { beforeEach, describe, expect, it } from 'vitest';

import { formatPartName } from '../src/archive/layout.ts';
import type { ExportOptions } from '../src/index.ts';
import { ScriptedArchive, type ScriptedTimeline } from './scripted-archive.ts';
import { addShard, exportStrings, listWrites } from './scripted-shards.ts';
import { createTransaction, type Command, type Participant } from './transaction-commands.ts';

const HOUR_MS = 3_600_000;
let archive: ScriptedArchive;
/** Each has the key and the hash tag of its name. */
let a: ScriptedTimeline;
let b: ScriptedTimeline;
let c: ScriptedTimeline;

beforeEach(async () => {
  archive = new ScriptedArchive();
  archive.time = Date.now() - HOUR_MS;
  a = await addShard(archive, [[10_000, 16_383]]);
  b = await addShard(archive, [[0, 4999]]);
  c = await addShard(archive, [[5000, 9999]]);
  await archive.append(a, 'SET a 100');
  await archive.append(b, 'SET b 100');
  await archive.append(c, 'SET c 100');
  await archive.mark(a, b, c);
});

function createPair(...args: Parameters<typeof createTransaction>): [Participant, Participant] {
  const [first, second] = createTransaction(...args);
  return [first!, second!];
}

function createTransfer(from: string, to: string, amount: number): [Participant, Participant] {
  const parts = { [from]: [`DECRBY ${from} ${amount}`], [to]: [`INCRBY ${to} ${amount}`] };
  return createPair(`${from}${to}${amount}`, parts);
}

/** The first pass of a round. */
function settle(): void {
  for (const shard of [a, b, c]) shard.settledOffset = shard.end;
}

/** Ends a round, and exports it. */
async function exportRound(options?: Partial<ExportOptions>): Promise<Record<string, string>> {
  await archive.mark(a, b, c);
  const { values, problems } = await exportStrings(archive, options);
  expect(problems).toEqual([]);
  return values;
}

async function findPosition(command: string): Promise<string | undefined> {
  return (await listWrites(archive)).find((entry) => entry.command === command)?.position;
}

it('rolls back a transaction until all shards are prepared, and then completes it', async () => {
  const [onA, onB] = createTransfer('a', 'b', 1);
  await archive.append(a, ...onA.prepare);
  expect(await exportRound()).toEqual({ a: '100', b: '100', c: '100' });
  await archive.append(b, ...onB.prepare);
  expect(await exportRound()).toEqual({ a: '99', b: '101', c: '100' });
  await archive.append(a, ...onA.run());
  expect(await exportRound({ shards: [b.shard] })).toEqual({ b: '101' });
  // The sample of A is later than that of B.
  settle();
  await archive.append(a, ...onA.remove);
  expect(await exportRound({ match: 'b' })).toEqual({ b: '101' });
});

it('rolls back a transaction that another shard has refused', async () => {
  const [onA, onB] = createTransfer('a', 'b', 1);
  await archive.append(a, ...onA.prepare);
  await archive.append(b, ...onB.refuse);
  expect(await exportRound()).toEqual({ a: '100', b: '100', c: '100' });
});

it('ends each replay before the parts that another lacks, however they depend on each other', async () => {
  const [first, second] = [createTransfer('a', 'b', 1), createTransfer('a', 'c', 10)];
  settle();
  await archive.append(a, 'SET {a}kept 1', ...first[0].prepare, ...first[0].run());
  await archive.append(a, ...second[0].prepare, ...second[0].run());
  await archive.append(c, ...second[1].prepare, ...second[1].run(), 'SET {c}later 1');
  expect(await exportRound()).toEqual({ a: '100', b: '100', c: '100', '{a}kept': '1' });
  expect((await exportStrings(archive, { shards: [c.shard] })).values).toEqual({ c: '100' });
});

it('keeps a part whose other record was deleted before that shard was first sampled', async () => {
  const [onA, onB] = createTransfer('a', 'b', 1);
  a.settledOffset = a.end;
  await archive.append(a, ...onA.prepare, ...onA.run());
  await archive.append(b, ...onB.prepare, ...onB.run(), ...onB.remove);
  expect(await exportRound()).toEqual({ a: '99', b: '101', c: '100' });
});

it('writes back what a home has computed, and lists neither its copies nor records', async () => {
  const [home, lender] = createPair('1', { a: [], b: [] }, { home: 'a' });
  await archive.append(b, ...lender.prepare);
  expect(await exportRound()).toEqual({ a: '100', b: '100', c: '100' });
  const effects = ['SET b 100', 'RENAME b a', 'SET b 7', 'UNLINK b'];
  await archive.append(a, ...home.commit(effects, { b: ['SET b 7'] }));
  expect(await exportRound()).toEqual({ a: '100', b: '7', c: '100' });
  await archive.append(b, ...lender.run('SET b 7'), ...lender.remove);
  await archive.mark(a, b, c);
  const writes = (await listWrites(archive)).map(
    ({ command, keys }) => `${command} ${keys.join()}`,
  );
  expect(writes).toEqual(['RENAME a', 'SET b']);
});

it('does not list the copy of a key whose slot has migrated away from the home', async () => {
  [a.slots, c.slots] = [[[12_000, 16_383]], [[5000, 11_999]]];
  await archive.mark(a, b, c);
  const [home] = createPair('1', { a: [], d: [] }, { home: 'a' });
  await archive.append(a, ...home.commit(['SET d 1', 'SET a 1', 'UNLINK d'], {}));
  await archive.mark(a, b, c);
  expect((await listWrites(archive)).map(({ keys }) => keys.join())).toEqual(['a']);
});

it('runs a part as of the point, also if it is a script', async () => {
  const { time } = archive;
  const script = `redis.call('SET', KEYS[1], redis.call('INCR', KEYS[2]), 'PX', 5000)`;
  const [onA, onB] = createPair('1', {
    'a {a}live {a}expired {a}absolute': [
      ['EVAL', script, '2', 'a', '{a}live'],
      'INCR {a}expired',
      'BLPOP {a}absolute 0',
      `SET {a}absolute 1 PXAT ${time + 2 * HOUR_MS}`,
    ],
    b: ['LPUSH b wrong-type', 'INCR b'],
  });
  await archive.append(a, `SET {a}live 5 PXAT ${time + 9000}`, `SET {a}expired 5 PXAT ${time - 1}`);
  await archive.append(a, ...onA.prepare);
  await archive.append(b, ...onB.prepare);
  const unexpired = { '{a}expired': '1', '{a}absolute': '1', b: '101', c: '100' };
  expect(await exportRound()).toEqual(unexpired);
  const { values, expiries } = await exportStrings(archive, { ttl: 'remaining' });
  expect(values).toEqual({ ...unexpired, a: '6', '{a}live': '6' });
  expect(expiries['{a}absolute']! - expiries['{a}live']!).toBe(2 * HOUR_MS - 9000);
  expect(expiries['a']).toBeGreaterThanOrEqual(expiries['{a}live']! - 4000);
  expect(expiries['a']).toBeLessThan(expiries['{a}live']! + HOUR_MS / 2);
});

it("never runs a restricted user's script, but takes its effects from the later log", async () => {
  const user = { kind: 'strict', name: 'app', rules: '~a ~b +@all', tenant: null } as const;
  const script = `redis.call('INCR', KEYS[1]) redis.call('SET', '{a}denied', 1)`;
  const [onA, onB] = createPair('1', { a: [['EVAL', script, '1', 'a']], b: ['DECR b'] }, { user });
  await archive.append(a, ...onA.prepare);
  await archive.append(b, ...onB.prepare);
  await archive.mark(a, b, c);
  expect(await exportStrings(archive)).toMatchObject({
    problems: [expect.stringMatching(/^left out EXEC on "a" .* restricted user/)],
  });
  await archive.append(a, 'SET {a}later 1', ...onA.run('INCR a'), 'INCR a');
  expect(await exportStrings(archive)).toEqual({
    values: { a: '101', b: '99', c: '100' },
    expiries: {},
    problems: [],
  });
});

it('names the keys of a part that it cannot run or decide', async () => {
  const [onA, onB] = createPair('1', { a: ['MODULE.SET a 1'], b: ['SET b 1'] });
  await archive.append(a, ...onA.prepare);
  await archive.append(b, ...onB.prepare);
  await archive.mark(a, b, c);
  expect((await exportStrings(archive)).problems).toEqual([
    expect.stringMatching(/^left out EXEC on "a" .* lack a module/),
  ]);
  archive.objects.delete(formatPartName(a.name, 0));
  expect((await exportStrings(archive, { shards: [b.shard] })).problems).toEqual([
    expect.stringMatching(/^left out EXEC on "b" .* unreadable/),
  ]);
  expect(await exportRound({ shards: [c.shard] })).toEqual({ c: '100' });
});

it('has the whole transactions before a write, and nothing of its own', async () => {
  const [earlier, own] = [
    createTransfer('a', 'c', 1),
    createPair('2', { a: ['DEL a'], b: ['UNLINK b'] }),
  ];
  // B runs its part one round before A does.
  await archive.append(b, ...own[1].prepare);
  await archive.append(a, ...own[0].prepare);
  await archive.append(b, ...own[1].run());
  await archive.mark(a, b, c);
  await archive.append(a, ...own[0].run(), 'SET a 100');
  await archive.mark(a, b, c);
  await archive.append(a, ...earlier[0].prepare, ...earlier[0].run(), 'APPEND a 0');
  await archive.append(c, ...earlier[1].prepare, ...earlier[1].run(), 'SET c later');
  await archive.mark(a, b, c);
  const exportBefore = async (command: string, touched = false) =>
    (await exportStrings(archive, { before: await findPosition(command), touched })).values;
  expect(await exportBefore('DEL')).toEqual({ a: '100', b: '100', c: '100' });
  expect(await exportBefore('UNLINK')).toEqual({ a: '100', b: '100', c: '100' });
  expect(await exportBefore('DEL', true)).toEqual({ a: '100' });
  expect(await exportBefore('APPEND')).toEqual({ a: '99', c: '101' });
});

it('leaves out a transaction that a flush has divided', async () => {
  const [onA, onB] = createTransfer('a', 'b', 1);
  const { flushAll } = TAGGED_COMMANDS;
  await archive.append(a, ...onA.prepare, ...onA.run(), flushAll);
  await archive.append(b, flushAll, ...onB.prepare, ...onB.run());
  await archive.append(c, flushAll);
  await archive.mark(a, b, c);
  const { values, problems } = await exportStrings(archive, {
    before: await findPosition('FLUSHALL'),
  });
  expect(values).toEqual({ a: '100', b: '100', c: '100' });
  expect(problems).toEqual([
    expect.stringContaining('shard 1 stops before an earlier transaction'),
  ]);
});

describe('before a write during a migration from A to C of the slot of d', () => {
  const setRecord = (state: string): Command[] => [
    'SELECT 15',
    ['SET', RECORD_KEY, `${state} - - 10000-11999`],
    'SELECT 0',
  ];
  /** The last point before the handover. */
  let at: number;

  beforeEach(async () => {
    await archive.append(a, 'SET d 100');
    at = archive.time;
    await archive.mark(a, b, c);
    // A transaction within one shard leaves no record.
    await archive.append(a, 'MULTI', 'DECRBY a 1', 'INCRBY d 1', 'EXEC');
    await archive.append(c, ...setRecord('staged'), 'SET d 101', ...setRecord('taken'));
    [a.slots, c.slots] = [[[12_000, 16_383]], [[5000, 11_999]]];
  });

  it.each([
    ['before the source has deleted the key', false],
    ['after the source has deleted one of the keys', true],
  ])('takes the slot from its new owner %s', async (_, isSwept) => {
    await archive.append(c, 'SET {d}new 1');
    await archive.mark(a, b, c);
    const [onA, onC] = createTransfer('a', 'd', 10);
    await archive.append(a, ...onA.prepare, ...onA.run());
    await archive.append(c, ...onC.prepare, ...onC.run());
    if (isSwept) await archive.append(a, `${TAGGED_COMMANDS.sweepKeys} d`);
    await archive.append(a, 'APPEND a 0');
    await archive.mark(a, b, c);
    const { values } = await exportStrings(archive, { before: await findPosition('APPEND') });
    expect(values).toEqual({ a: '89', b: '100', c: '100', d: '111', '{d}new': '1' });
  });

  it('undoes a flush with the keys that the new owner has created', async () => {
    await archive.mark(a, b, c);
    await archive.append(c, 'SET {d}new 1');
    for (const shard of [a, b, c]) await archive.append(shard, TAGGED_COMMANDS.flushAll);
    await archive.mark(a, b, c);
    const before = await findPosition('FLUSHALL');
    const { values } = await exportStrings(archive, { before, touched: true });
    expect(values).toEqual({ a: '99', b: '100', c: '100', d: '101', '{d}new': '1' });
  });

  it('does not follow a transaction across the handover', async () => {
    const [onB, onC] = createTransfer('b', 'd', 10);
    await archive.append(b, ...onB.prepare, ...onB.run(), 'APPEND b 0');
    await archive.append(c, ...onC.prepare, ...onC.run());
    await archive.mark(a, b, c);
    expect(await exportStrings(archive, { before: await findPosition('APPEND') })).toMatchObject({
      values: { a: '100', b: '100', c: '100', d: '100' },
      problems: expect.arrayContaining([
        expect.stringContaining('shard 2 stops before an earlier'),
      ]) as string[],
    });
  });

  it.each(['source', 'destination'])(
    'refuses a write on the %s that no point separates from the handover',
    async (side) => {
      await archive.append(a, `${TAGGED_COMMANDS.sweepKeys} d`);
      const key = side === 'source' ? 'a' : 'd';
      await archive.append(side === 'source' ? a : c, `APPEND ${key} 0`);
      await archive.mark(a, b, c);
      const before = await findPosition('APPEND');
      await expect(exportStrings(archive, { before })).rejects.toMatchObject({
        code: 'STALE',
        message: expect.stringMatching(`migrated .* options.at ${formatTime(at)}`) as string,
      });
      const { values } = await exportStrings(archive, { at });
      expect(values).toEqual({ a: '100', b: '100', c: '100', d: '100' });
      const undone = await exportStrings(archive, { before, touched: true });
      expect(undone.values).toEqual(side === 'source' ? { a: '99' } : { d: '101' });
      const { problems } = await exportStrings(archive, { before, allowStale: true });
      expect(problems).toContainEqual(expect.stringContaining('half of a transaction'));
    },
  );
});

it('has whole transactions before a write while another shard has no marks', async () => {
  const [onA, onB] = createTransfer('a', 'b', 1);
  await archive.append(a, ...onA.prepare, ...onA.run(), ...onA.remove);
  await archive.append(b, ...onB.prepare, ...onB.run(), ...onB.remove);
  await archive.mark(a, c);
  await archive.append(c, 'APPEND c 0');
  await archive.mark(a, b, c);
  const { values } = await exportStrings(archive, { before: await findPosition('APPEND') });
  expect(values).toEqual({ a: '99', b: '101', c: '100' });
});

it('needs the log between the last point and a write, which a new snapshot replaces', async () => {
  const [onA, onB] = createTransfer('a', 'b', 1);
  await archive.append(a, ...onA.prepare, ...onA.run(), ...onA.remove);
  await archive.append(b, ...onB.prepare, ...onB.run(), ...onB.remove);
  const next = await addShard(archive, a.slots, { replicationId: a.replicationId, start: a.end });
  await archive.append(next, 'APPEND a 0', 'SET a 1', 'INCR a');
  await archive.mark(next, b, c);
  const { values } = await exportStrings(archive, { before: await findPosition('APPEND') });
  expect(values).toEqual({ a: '99', b: '101', c: '100' });
  await expect(exportStrings(archive, { before: await findPosition('INCR') })).rejects.toThrow(
    /shard 1 starts with a snapshot .* options.at/,
  );
});
