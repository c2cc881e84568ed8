import { encodeCommand } from '@undermoon/resp';
import { keySlot } from '@undermoon/slots';
import { expect, it } from 'vitest';

import { findLastCommands, type SettledShard } from '../src/standby/final-cut.ts';
import { createTransaction, splitCommand, type Command } from './transaction-commands.ts';

const encode = (commands: readonly Command[]): Buffer =>
  Buffer.concat(commands.map((command) => encodeCommand(splitCommand(command))));

function createShard(
  key: string,
  settled: Command[],
  later: Command[],
  stored: Command[] = [],
): SettledShard {
  const records = stored.map(splitCommand).filter(([name]) => name === 'HSET');
  return {
    slots: [[keySlot(key), keySlot(key)]],
    hasStrayKeys: false,
    records: records.map(([, ...args]) => args.map((arg) => Buffer.from(arg))),
    tail: encode([...settled, ...later]),
    settledBytes: encode(settled).length,
    database: 0,
  };
}

function createSides() {
  const [a, b] = createTransaction('1', { a: ['SET a 1'], b: ['SET b 1'] });
  return { a: a!, b: b! };
}

it('ends before a part whose other shard has no record yet', async () => {
  const { a } = createSides();
  const [first] = await findLastCommands([
    createShard('a', [], [...a.prepare, ...a.run()]),
    createShard('b', [], []),
  ]);
  expect(first?.log).toEqual(encode(a.prepare));
});

it('keeps a part whose other shard has deleted its record before its settled offset', async () => {
  const { a, b } = createSides();
  const shards = [
    createShard('a', [], a.run(), a.prepare),
    createShard('b', [...b.run(), ...b.remove], [], b.prepare),
  ];
  expect((await findLastCommands(shards)).map(({ log }) => log)).toEqual(
    shards.map(({ tail }) => tail),
  );
});

it('stores a committed record again if another shard is still prepared', async () => {
  const { a, b } = createSides();
  const [first, second] = await findLastCommands([
    createShard('a', [], [], a.prepare),
    createShard('b', b.prepare, [...b.run(), ...b.remove]),
  ]);
  expect(first?.bookkeeping.map(([name]) => name)).toEqual(['DEL']);
  expect(second?.bookkeeping[0]?.map(String)).toEqual(splitCommand(b.prepare[1]!).slice(0, 4));
});

it('has the proxy sweep the slots of other shards', async () => {
  const [last] = await findLastCommands([
    { ...createShard('a', [], []), slots: [[0, 99]], hasStrayKeys: true },
  ]);
  expect(last?.bookkeeping.at(-1)).toEqual(['SET', 'undermoon:migrations', 'staged - - 100-16383']);
});
