import { encodeCommand } from '@undermoon/resp';
import { KeyPlacement, SLOT_COUNT, stringKeySlot } from '@undermoon/slots';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { getBulkPayload, splitElements } from './replies.ts';
import { planSplit, splitBySlot } from './split-command.ts';

const placement = new KeyPlacement([]);
const decode = (command: Buffer): string[] =>
  splitElements(command).map((arg) => String(getBulkPayload(arg)));
const slots = Int16Array.from({ length: SLOT_COUNT }, (_, slot) => (slot % 5) - 1);
const isSingleSlot = (target: number): boolean => target >= 2;

function checkMget(keys: readonly string[]): void {
  const plan = planSplit(encodeCommand(['MGET', ...keys]), { slots, placement, isSingleSlot });
  const parts = plan?.parts ?? [];
  const getGroup = (key: string): string => {
    const target = slots[stringKeySlot(key)] ?? 0;
    return `${target} ${isSingleSlot(target) ? stringKeySlot(key) : ''}`;
  };
  const sent = parts.map(({ command }) => decode(command).slice(1));
  expect(sent.flatMap((own) => [...new Set(own.map(getGroup))]).toSorted()).toEqual(
    [...new Set(keys.map(getGroup))].toSorted(),
  );
  expect(parts.map(({ target }) => target)).toEqual(
    sent.map(([key = '']) => slots[stringKeySlot(key)]),
  );
  const runs = parts.filter(({ target }, i) => target !== parts[i - 1]?.target);
  expect(runs).toHaveLength(new Set(parts.map(({ target }) => target)).size);
  // Each key has its name as its value.
  const merged = plan?.merge(
    parts,
    sent.map((own) => encodeCommand(own)),
  );
  expect(String(merged)).toBe(String(encodeCommand(keys)));
}

test('makes one part per server or slot, and merges the values in the order of the keys', async () => {
  const key = fc.oneof(
    fc.string({ maxLength: 70, size: 'max' }),
    fc.constantFrom('{a}1', '{a}2', '{b}1', '{c}1'),
  );
  await fc.assert(
    fc.property(fc.array(key, { minLength: 1, maxLength: 40, size: 'max' }), checkMget),
  );
  checkMget(Array.from({ length: 5000 }, (_, i) => `key:${i}`));
});

test('repeats the options of MSETEX in each part', () => {
  const plan = splitBySlot(encodeCommand('MSETEX 3 a 1 b 2 a 3 EX 9'.split(' ')), placement);
  expect(plan?.parts.map(({ command }) => decode(command).join(' '))).toEqual([
    'MSETEX 2 a 1 a 3 EX 9',
    'MSETEX 1 b 2 EX 9',
  ]);
});

test('does not repeat long options', () => {
  expect(
    splitBySlot(encodeCommand(`MSETEX 2 a 1 b 2 ${'x'.repeat(200)}`.split(' ')), placement),
  ).toBeNull();
});

test.for([
  ['DEL a b', [':1', ':1'], ':2'],
  ['DEL a b', [':1', '-ERR b'], '-ERR b'],
  ['MSET a 1 b 2', ['+OK', '+OK'], '+OK'],
  ['MSET a 1 b 2', ['-OOM a', '+OK'], '-OOM a'],
  ['MSET a 1 b 2', ['+OK', '-OOM b'], '-OOM b'],
  ['MGET a b', ['-ERR a', '-ERR b'], '-ERR a'],
  ['MGET a b', ['*1\r\n_', '*0'], '-ERR a server sent an unexpected reply'],
  ['MGET a b', ['*-1', '*1\r\n_'], '-ERR a server sent an unexpected reply'],
] as const)('%s: merges %j', ([command, replies, expected]) => {
  const plan = splitBySlot(encodeCommand(command.split(' ')), placement);
  const merged = plan?.merge(
    plan.parts,
    replies.map((reply) => Buffer.from(`${reply}\r\n`)),
  );
  expect(String(merged).slice(0, expected.length)).toBe(expected);
});
